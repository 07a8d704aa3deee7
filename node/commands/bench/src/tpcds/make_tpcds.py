"""Makes the tables and queries of TPC-DS for `shoal bench tpcds`, by DuckDB's extension.

The arguments are a folder and the scale factor: the folder gets a Parquet file
for each table, and the queries as `queries/NN.sql`.
"""

import pathlib
import sys

import duckdb


def main() -> None:
    folder, scale = pathlib.Path(sys.argv[1]), float(sys.argv[2])
    connection = duckdb.connect()
    connection.execute("INSTALL tpcds")
    connection.execute("LOAD tpcds")
    connection.execute("CALL dsdgen(sf = $scale)", {"scale": scale})
    for (table,) in connection.execute("SELECT table_name FROM duckdb_tables()").fetchall():
        path = str(folder / f"{table}.parquet").replace("'", "''")
        connection.execute(f"COPY {table} TO '{path}' (FORMAT parquet)")
    queries = folder / "queries"
    queries.mkdir()
    for number, sql in connection.execute("SELECT query_nr, query FROM tpcds_queries()").fetchall():
        (queries / f"{number:02}.sql").write_text(sql)


if __name__ == "__main__":
    main()
