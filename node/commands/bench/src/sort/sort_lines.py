"""Sorts the lines of a file in DuckDB, for `shoal bench sort` to compare with.

The arguments are the file, a folder to spill to, and the bytes of memory. All
rows are read as Arrow batches, and dropped.
"""

import sys

import duckdb


def main() -> None:
    path, spill, memory = sys.argv[1:]
    connection = duckdb.connect(config={"memory_limit": f"{memory}B", "temp_directory": spill})
    lines = connection.read_csv(path, header=False, columns={"line": "VARCHAR"})
    for _ in lines.order("line").to_arrow_reader(8192):
        pass


if __name__ == "__main__":
    main()
