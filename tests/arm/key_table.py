"""A table with a column of each type of key, which has few rows but is large enough to be shuffled."""

from __future__ import annotations

import random
from collections.abc import Callable
from decimal import Decimal
from pathlib import Path

import pyarrow as pa
import pyarrow.ipc

FILES = 4
ROWS_PER_FILE = 250
DISTINCT_KEYS = 101

#: The planner decides by the size of files, so a column that no query reads makes it shuffle.
PADDING_BYTES = 10_000

#: The type of each key, and its value for a number.
KEYS: dict[str, tuple[pa.DataType, Callable[[int], object]]] = {
    "boolean": (pa.bool_(), lambda n: n % 2 == 0),
    "int8": (pa.int8(), int),
    "int16": (pa.int16(), lambda n: n * 301),
    "int32": (pa.int32(), lambda n: n * 1_000_003),
    "int64": (pa.int64(), lambda n: n**9),
    "uint64": (pa.uint64(), lambda n: n % 2**64),
    "float32": (pa.float32(), lambda n: n / 7),
    "float64": (pa.float64(), lambda n: n / 7),
    "decimal128": (pa.decimal128(30, 2), lambda n: Decimal(n**13) / 100),
    "decimal256": (pa.decimal256(60, 0), lambda n: Decimal(n**31)),
    "date": (pa.date32(), int),
    "time": (pa.time64("us"), lambda n: n**4),
    "timestamp": (pa.timestamp("us", "UTC"), lambda n: n**7),
    "duration": (pa.duration("us"), lambda n: n**5),
    "interval": (pa.month_day_nano_interval(), lambda n: (n, n % 7, n * 1000)),
    "string": (pa.string(), lambda n: f"{n}é" * abs(n) * 2),
    "view": (pa.string_view(), lambda n: f"{n}é" * abs(n)),
    "binary": (pa.binary(), lambda n: bytes([n % 256]) * abs(n)),
    "dictionary": (pa.dictionary(pa.int32(), pa.string()), str),
    "list": (pa.list_(pa.int64()), lambda n: [n] * (n % 4)),
    "struct": (pa.struct([("n", pa.int64()), ("s", pa.string())]), lambda n: {"n": n, "s": str(n)}),
}


def write_key_table(folder: Path) -> None:
    """Each file has every key, and NULL, so that a group is whole only if all peers choose the same bucket."""
    folder.mkdir()
    for file in range(FILES):
        ids = range(file * ROWS_PER_FILE, (file + 1) * ROWS_PER_FILE)
        numbers = [row % DISTINCT_KEYS - DISTINCT_KEYS // 2 for row in ids]
        columns = {
            f"k_{name}": pa.array([None if n == 7 else value(n) for n in numbers], of)
            for name, (of, value) in KEYS.items()
        }
        padding = [random.Random(row).randbytes(PADDING_BYTES) for row in ids]
        table = pa.table({"id": ids, **columns, "padding": padding})
        with pyarrow.ipc.new_file(folder / f"{file}.arrow", table.schema) as writer:
            writer.write_table(table)
