"""Frames as files, by the ending of a name."""

from __future__ import annotations

import os
import uuid
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pyarrow as pa

from .._error import Error

#: Rows in a batch of an Arrow file: what is decoded at a time.
BATCH_ROWS = 64 * 1024

#: The files that make a folder a Delta, Hudi or Iceberg table, or a view.
_TABLE_LOGS = ("_delta_log/*", ".hoodie/*", "metadata/*.metadata.json*", "_shoal_view.json")


def write_arrow(table: pa.Table, path: str) -> None:
    """Writes an Arrow IPC file."""
    with pa.OSFile(path, "wb") as file, pa.ipc.new_file(file, table.schema) as writer:
        writer.write_table(table, BATCH_ROWS)


def write_parquet(table: pa.Table, path: str) -> None:
    import pyarrow.parquet

    pyarrow.parquet.write_table(table, path, compression="zstd")


def write_csv(table: pa.Table, path: str) -> None:
    import pyarrow.csv

    pyarrow.csv.write_csv(table, path)


_WRITERS: dict[str, Callable[[pa.Table, str], None]] = {
    ".parquet": write_parquet,
    ".arrow": write_arrow,
    ".csv": write_csv,
}


def writer_of(name: str) -> Callable[[pa.Table, str], None]:
    """What writes a frame as the ending of a name says."""
    writer = _WRITERS.get(Path(name).suffix.lower())
    if writer is None:
        hint = "a frame is written as one of: " + ", ".join(f"NAME{ending}" for ending in _WRITERS)
        raise Error(f"'{name}' does not say how to write a frame", hint)
    return writer


def target_of(source: Any, name: str) -> str:
    """The name under which a file goes into a folder that ends in a slash."""
    if not name.endswith("/"):
        return name
    if not isinstance(source, (str, os.PathLike)):
        raise Error(f"'{name}' is a folder, and what is put there has no name", f"say one: '{name}NAME.parquet'")
    return name + os.path.basename(os.fspath(source))


def is_table(folder: Path) -> bool:
    """Whether a local folder is a table or a view."""
    return any(next(folder.glob(log), None) for log in _TABLE_LOGS)


def is_meant_as_it_is(source: Any, name: str) -> bool:
    """Whether a file may go into a table's folder: by its whole name, or to its place in a copy of its table."""
    if not isinstance(source, (str, os.PathLike)):
        return False
    if not name.endswith("/"):
        return True
    folder = Path(source).resolve().parent
    table = next(filter(is_table, [folder, *folder.parents]), None)
    return table is not None and (folder == table or name.endswith(f"/{folder.relative_to(table).as_posix()}/"))


def temporary_name(path: str) -> str:
    """A new name with the endings of a file, which say its format and compression."""
    return uuid.uuid4().hex + "".join(ending for ending in Path(path).suffixes[-2:] if ending[1:].isalnum())


def existing_file(source: Any) -> str:
    """The path of a file that is to be put."""
    path = os.fspath(source)
    if os.path.isdir(path):
        raise Error(f"'{path}' is a directory", f"put its files one by one, or with the command: shoal put {path} …")
    if not os.path.isfile(path):
        raise Error(f"there is no file '{path}'", "", "not_found")
    return str(path)
