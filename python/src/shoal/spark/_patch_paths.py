"""Relative paths start at the folder in which the session was made, as in Spark. A local server may have another."""

from __future__ import annotations

import functools
import importlib
import os
import re
from typing import Any

from pyspark.sql.connect.client import SparkConnectClient
from pyspark.sql.connect.plan import SQL, DataSource, WriteOperation, WriteStreamOperation

from ._imports import after_import
from ._shipping import is_local

_PATH_OPTIONS = {"path", "checkpointlocation", "basepath"}
_HAS_ROOT = re.compile(r"/|[A-Za-z][A-Za-z0-9+.-]*:")
#: A path in SQL, or else a text or a comment, which is passed over.
_IN_SQL = re.compile(
    r"""(?ix)
    (?P<before>\b(?:parquet|csv|json|orc|text|avro|delta|binaryfile)\s*\.\s*`
              |\b(?:location|directory|inpath|path)\b['"]?\s*=?\s*['"])
    (?P<path>[^`'"]+[`'"])
    |'(?:[^'\\]|\\.)*'|"(?:[^"\\]|\\.)*"|--[^\n]*
    """
)
_STATEMENTS_WITH_PATHS = re.compile(r"(?i)\b(?:create|alter|insert\s+overwrite\s+directory|load\s+data)\b")


def apply() -> None:
    initialize = SparkConnectClient.__init__

    @functools.wraps(initialize)
    def initialize_here(self: Any, *arguments: Any, **options: Any) -> None:
        initialize(self, *arguments, **options)
        served = os.environ.get("SHOAL_SPARK_FOLDER") if is_local() else None
        self._folder = os.getcwd() if served and os.path.realpath(served) != os.getcwd() else None

    SparkConnectClient.__init__ = initialize_here
    _patch(DataSource, "plan", lambda it, folder: _move_paths(it.read.data_source, folder))
    _patch(WriteOperation, "command", lambda it, folder: _move_paths(it.write_operation, folder))
    _patch(WriteStreamOperation, "command", lambda it, folder: _move_paths(it.write_stream_operation_start, folder))
    _patch(SQL, "plan", lambda it, folder: setattr(it.sql, "query", _in_statement(it.sql.query, folder)))
    after_import("delta.connect.tables", _patch_delta)


def _patch(kind: Any, name: str, move: Any) -> None:
    encode = getattr(kind, name)

    @functools.wraps(encode)
    def encode_with_paths(self: Any, client: Any) -> Any:
        message = encode(self, client)
        if folder := getattr(client, "_folder", None):
            move(message, folder)
        return message

    setattr(kind, name, encode_with_paths)


def _patch_delta() -> None:
    tables = importlib.import_module("delta.connect.tables")

    def with_path(call: Any) -> Any:
        def call_with_path(sparkSession: Any, path: str, *arguments: Any, **options: Any) -> Any:
            return call(sparkSession, _absolute(path, sparkSession.client._folder), *arguments, **options)

        return staticmethod(call_with_path)

    for_path, is_table = tables.DeltaTable.forPath, tables.DeltaTable.isDeltaTable
    locate = tables.DeltaTableBuilder.location
    tables.DeltaTable.forPath = with_path(for_path)
    tables.DeltaTable.isDeltaTable = staticmethod(
        lambda sparkSession, identifier: is_table(sparkSession, _absolute(identifier, sparkSession.client._folder))
    )
    tables.DeltaTableBuilder.location = lambda self, location: locate(
        self, _absolute(location, self._spark.client._folder)
    )


def _absolute(path: str, folder: str | None) -> str:
    return path if not folder or not path or _HAS_ROOT.match(path) else os.path.normpath(os.path.join(folder, path))


def _move_paths(message: Any, folder: str) -> None:
    if hasattr(message, "paths"):
        message.paths[:] = [_absolute(path, folder) for path in message.paths]
    elif message.path:
        message.path = _absolute(message.path, folder)
    for key in [key for key in message.options if key.lower() in _PATH_OPTIONS]:
        message.options[key] = _absolute(message.options[key], folder)


def _in_statement(text: str, folder: str) -> str:
    def move(found: re.Match[str]) -> str:
        before, path = found["before"], found["path"]
        # A column of a query may be called location or path.
        if not before or not before.endswith("`") and not _STATEMENTS_WITH_PATHS.match(text.lstrip()):
            return found[0]
        if not before.endswith("`") and re.search(r"(?i)\b(?:select|where|values)\b", text[: found.start()]):
            return found[0]
        return before + _absolute(path[:-1], folder) + path[-1]

    return _IN_SQL.sub(move, text)
