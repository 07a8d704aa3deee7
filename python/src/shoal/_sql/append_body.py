"""Files, frames and rows of Python as the body of an append."""

from __future__ import annotations

import dataclasses
import json
import math
import os
import uuid
from collections.abc import Iterable, Mapping
from datetime import date, datetime, timedelta
from datetime import time as time_of_day
from decimal import Decimal
from enum import Enum
from typing import Any

import pyarrow as pa

from .._error import Error
from .._worker.columns import is_instance
from .files import existing_file
from .frames import is_frame, to_arrow

_FORMATS = {".csv": "csv", ".json": "json", ".jsonl": "json", ".ndjson": "json"}


def encode_rows(rows: Any, bytes_max: int) -> tuple[bytes, str | None]:
    """The body of an append, and its format if the peer cannot tell it."""
    if isinstance(rows, (str, os.PathLike)):
        path = existing_file(rows)
        with open(path, "rb") as file:
            return file.read(bytes_max + 1), _FORMATS.get(os.path.splitext(path)[1].lower())
    if getattr(rows, "shape", None) == (0, 0):
        return b"", "json"
    if is_instance(rows, "pandas", "DataFrame"):
        rows = _with_objects_as_texts(rows)
    if is_frame(rows) or (hasattr(rows, "__arrow_c_stream__") and not is_instance(rows, "pandas", "Series")):
        table, sink = to_arrow(rows), pa.BufferOutputStream()
        with pa.ipc.new_stream(sink, table.schema) as writer:
            writer.write_table(table)
        return sink.getvalue().to_pybytes(), "arrow"
    rows = [rows] if isinstance(rows, Mapping) else rows
    if not isinstance(rows, Iterable) or isinstance(rows, bytes):
        raise Error(f"a {type(rows).__name__} has no rows", "append a dict, a list of dicts, a frame or a file")
    return b"".join(_json_line(number, row) for number, row in enumerate(rows, 1)), "json"


def _with_objects_as_texts(frame: Any) -> Any:
    """Leaves it to the source's columns to type what Arrow would refuse or change."""
    frame = frame.copy(deep=False)
    for at, dtype in enumerate(frame.dtypes):
        if dtype.name == "object" and not _fits_arrow(frame.iloc[:, at]):
            try:
                values = map(_json_value, frame.iloc[:, at])
                frame.isetitem(at, [it if it is None or isinstance(it, str) else json.dumps(it) for it in values])
            except (TypeError, ValueError, RecursionError) as error:
                what = f"the column '{frame.columns[at]}' cannot be appended: {error}"
                raise Error(what, "convert it, as with df[column].astype(str)") from error
    return frame


def _fits_arrow(column: Any) -> bool:
    try:
        kind = pa.array(column, from_pandas=True).type
    except (pa.ArrowException, TypeError, ValueError, OverflowError):
        return False
    while pa.types.is_list(kind):
        kind = kind.value_type
    # As a struct, each dict would get the keys of all others.
    return not pa.types.is_struct(kind)


def _json_line(number: int, row: Any) -> bytes:
    if dataclasses.is_dataclass(row) and not isinstance(row, type):
        row = dataclasses.asdict(row)
    elif hasattr(row, "_asdict"):
        row = row._asdict()
    if not isinstance(row, Mapping):
        raise Error(f"row {number} is a {type(row).__name__}", "a row is a dict of column names and values")
    try:
        return json.dumps(_json_value(row)).encode() + b"\n"
    except (TypeError, ValueError, RecursionError) as error:
        raise Error(f"row {number} cannot be written as JSON: {error}", "append a frame instead") from error


def _json_value(value: Any) -> Any:
    """A value as a source reads it from JSON. As in a frame of pandas, NaN, NaT and NA are missing values."""
    if value is None or isinstance(value, (str, int)):
        return value
    if isinstance(value, float):
        return value if math.isfinite(value) else None if math.isnan(value) else json.dumps(value)
    if isinstance(value, Mapping):
        return {_json_value(key): _json_value(item) for key, item in value.items()}
    if isinstance(value, (list, tuple, set, frozenset)):
        return [_json_value(item) for item in value]
    kind = type(value).__name__
    if kind in ("NAType", "NaTType"):
        return None
    if isinstance(value, (datetime, date, time_of_day)):
        return value.isoformat()
    if isinstance(value, timedelta):
        nanoseconds = value // timedelta(microseconds=1) * 1000 + getattr(value, "nanoseconds", 0)
        seconds = f"{abs(nanoseconds) // 10**9}.{abs(nanoseconds) % 10**9:09}".rstrip("0").rstrip(".")
        return f"{'-' if nanoseconds < 0 else ''}PT{seconds}S"
    if is_instance(value, "pandas", "Period"):
        return value.start_time.isoformat()
    if isinstance(value, Decimal):
        return None if value.is_nan() else format(value, "f")
    if isinstance(value, uuid.UUID) or is_instance(value, "pandas", "Interval"):
        return str(value)
    if isinstance(value, (bytes, bytearray, memoryview)):
        return "\\x" + value.hex()
    if isinstance(value, Enum):
        return _json_value(value.value)
    if isinstance(value, pa.Scalar):
        return _json_value(value.as_py())
    # NumPy gives a time with nanoseconds as a bare number.
    if kind == "datetime64" and isinstance(value.tolist(), int):
        return str(value)
    if kind == "ndarray" and value.ndim and value.dtype.kind in "mM":
        return _json_value(list(value))
    if hasattr(value, "tolist") and kind != "timedelta64":
        return _json_value(value.tolist())
    raise TypeError(f"it has a {kind}")
