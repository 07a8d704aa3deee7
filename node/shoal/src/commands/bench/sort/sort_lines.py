"""Sorts the lines of a file in DuckDB, for `shoal bench sort` to compare with.

The arguments are the file, a folder to spill to, and the bytes of memory. All
rows are read as Arrow batches, and dropped.
"""

import sys

import duckdb

SQL = "SELECT line FROM read_csv($path, header = false, columns = {'line': 'VARCHAR'}) ORDER BY line"


def main() -> None:
    path, spill, memory = sys.argv[1:]
    connection = duckdb.connect(config={"memory_limit": f"{memory}B", "temp_directory": spill})
    for _ in connection.execute(SQL, {"path": path}).to_arrow_reader(8192):
        pass


if __name__ == "__main__":
    main()
