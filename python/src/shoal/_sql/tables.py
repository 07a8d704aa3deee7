"""Writes rows into a table, with the statements of SQL."""

from __future__ import annotations

import os
from collections.abc import Callable, Sequence
from contextlib import ExitStack
from typing import TYPE_CHECKING, Any, Literal, get_args

from .._error import Error
from .._windows.path_strings import check_mesh_name
from .files import existing_file
from .frames import to_arrow

if TYPE_CHECKING:
    from .._session import Session
    from .answer import Answer

Mode = Literal["create", "append", "replace"]

#: The name of a frame in the statement that stores it.
_FRAME = "frame"

#: Makes a replaced table keep its keys.
_KEEP_KEYS = "TBLPROPERTIES ('shoal.keepKeys' = 'true')"


class Target:
    """A table that gets rows, and what becomes of those that it has."""

    def __init__(self, table: str | os.PathLike[str], mode: Mode, partition_by: str | Sequence[str]) -> None:
        if mode not in get_args(Mode):
            raise Error(f"there is no mode {mode!r}", "there are: " + ", ".join(get_args(Mode)))
        self._name = table_name(table)
        self._mode = mode
        self._partition_by = [partition_by] if isinstance(partition_by, str) else list(partition_by or ())

    def write_source(self, session: Session, source: Any) -> Answer:
        """Writes the rows of a frame or of a file on this machine."""
        with ExitStack() as cleanup:
            if isinstance(source, (str, os.PathLike)):
                name, frames = _text(session._upload_file(existing_file(source), cleanup)), {}
            else:
                name, frames = _identifier(_FRAME), {_FRAME: to_arrow(source)}
            gateway = session._gateway()
            return self.write_query(f"SELECT * FROM {name}", lambda sql: session._run(sql, {}, frames, None, gateway))

    def write_query(self, query: str, run: Callable[[str], Answer]) -> Answer:
        """Writes the rows of a query in one commit. ``run`` runs a statement."""
        columns = ", ".join(map(_identifier, self._partition_by))
        partitions = f" PARTITIONED BY ({columns})" if columns else ""
        definition = f"{self._name}{partitions} AS\n{query}"
        if self._mode == "create":
            return run(f"CREATE TABLE {definition}")
        if self._mode == "replace":
            return run(f"CREATE OR REPLACE TABLE {self._name}{partitions} {_KEEP_KEYS} AS\n{query}")
        insert = f"INSERT INTO {self._name} BY NAME\n{query}"
        try:
            return run(insert)
        except Error as error:
            if error.kind != "not_found":
                raise
        # Another writer may create the table first. Then this statement inserts nothing, or meets a conflict.
        try:
            created = run(f"CREATE TABLE IF NOT EXISTS {definition}")
            if created.arrow()["inserted"][0].as_py():
                return created
        except Error as error:
            if error.kind != "conflict":
                raise
        return run(insert)


def choose_target(
    name: str | None, table: str | os.PathLike[str] | None, mode: Mode, partition_by: str | Sequence[str]
) -> str | Target:
    """Where a call stores rows: under a plain name, or in a table."""
    if name is None and table is not None:
        return Target(table, mode, partition_by)
    if name is None or table is not None:
        raise Error("say where to store it: under a name or in a table, not both", "'trips/', or table='shop.trips'")
    if mode != "create" or partition_by:
        raise Error("mode and partition_by apply only to a table", f"say table={name!r}")
    return name


def table_name(table: str | os.PathLike[str]) -> str:
    """``schema.table`` as quoted names; a path, which has a slash, as a text."""
    check_mesh_name(table)
    if isinstance(table, os.PathLike) or "/" in table:
        return _text(os.fspath(table).replace(os.sep, "/"))
    # A plain word means what it means in a query, which takes no notice of capitals.
    parts = [part.lower() if part.isascii() and part.isidentifier() else part for part in table.split(".")]
    return ".".join(map(_identifier, parts))


def _identifier(name: str) -> str:
    return '"' + name.replace('"', '""') + '"'


def _text(text: str) -> str:
    return "'" + text.replace("'", "''") + "'"
