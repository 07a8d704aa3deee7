"""Relative paths start at the folder in which the session was made, as in Spark. A local server may have another."""

from __future__ import annotations

import functools
import importlib
import os
import re
from typing import Any

from pyspark.sql.connect.client import SparkConnectClient
from pyspark.sql.connect.plan import (
    SQL,
    CreateTable,
    DataSource,
    Read,
    WriteOperation,
    WriteOperationV2,
    WriteStreamOperation,
)

from ._imports import after_import
from ._shipping import is_local
from ._sql_paths import with_paths

_PATH_OPTIONS = {"path", "checkpointlocation", "basepath"}
_HAS_ROOT = re.compile(r"/|[A-Za-z][A-Za-z0-9+.-]*:/")
_CHECKPOINTS = "spark.sql.streaming.checkpointLocation"


def apply() -> None:
    initialize = SparkConnectClient.__init__

    @functools.wraps(initialize)
    def initialize_here(self: Any, *arguments: Any, **options: Any) -> None:
        initialize(self, *arguments, **options)
        served = os.environ.get("SHOAL_SPARK_FOLDER") if is_local() else None
        self._folder = os.getcwd() if served and os.path.realpath(served) != os.getcwd() else None

    SparkConnectClient.__init__ = initialize_here
    _patch(DataSource, "plan", lambda it, folder: _move_paths(it.read.data_source, folder))
    _patch(Read, "plan", lambda it, folder: _move_name(it.read.named_table, "unparsed_identifier", folder))
    _patch(CreateTable, "plan", lambda it, folder: _move_paths(it.catalog.create_table, folder))
    _patch(WriteOperation, "command", _move_write)
    _patch(WriteOperationV2, "command", _move_write_to)
    _patch_streams()
    _patch(SQL, "plan", lambda it, folder: _move_query(statement_in(it), folder))
    after_import("delta.connect.tables", _patch_delta)


def statement_in(relation: Any) -> Any:
    """Returns the SQL of a relation. One with DataFrames among its arguments has it a level deeper."""
    return (relation.with_relations.root if relation.HasField("with_relations") else relation).sql


def _patch(kind: Any, name: str, move: Any) -> None:
    encode = getattr(kind, name)

    @functools.wraps(encode)
    def encode_with_paths(self: Any, client: Any) -> Any:
        message = encode(self, client)
        if folder := getattr(client, "_folder", None):
            move(message, folder)
        return message

    setattr(kind, name, encode_with_paths)


def _move_query(statement: Any, folder: str) -> None:
    statement.query = _in_statement(statement.query, folder)


def _move_write(command: Any, folder: str) -> None:
    _move_paths(command.write_operation, folder)
    if command.write_operation.HasField("table"):
        _move_name(command.write_operation.table, "table_name", folder)


def _move_write_to(command: Any, folder: str) -> None:
    write = command.write_operation_v2
    _move_paths(write, folder)
    _move_name(write, "table_name", folder)
    if "location" in write.table_properties:
        write.table_properties["location"] = _absolute(write.table_properties["location"], folder)


def _patch_streams() -> None:
    _patch(WriteStreamOperation, "command", lambda it, folder: _move_paths(it.write_stream_operation_start, folder))
    configure = SparkConnectClient.config

    @functools.wraps(configure)
    def configure_with_paths(self: Any, operation: Any) -> Any:
        for pair in operation.set.pairs:
            if pair.key == _CHECKPOINTS:
                pair.value = _absolute(pair.value, self._folder)
        return configure(self, operation)

    SparkConnectClient.config = configure_with_paths


def _patch_delta() -> None:
    tables = importlib.import_module("delta.connect.tables")

    def with_path(call: Any) -> Any:
        def call_with_path(sparkSession: Any, path: str, *arguments: Any, **options: Any) -> Any:
            return call(sparkSession, _absolute(path, sparkSession.client._folder), *arguments, **options)

        return staticmethod(call_with_path)

    for_path, is_table = tables.DeltaTable.forPath, tables.DeltaTable.isDeltaTable
    locate = tables.DeltaTableBuilder.location
    for_name, convert = tables.DeltaTable.forName, tables.DeltaTable.convertToDelta
    tables.DeltaTable.forPath = with_path(for_path)
    tables.DeltaTable.forName = staticmethod(
        lambda sparkSession, tableOrViewName: for_name(sparkSession, _in_name(tableOrViewName, sparkSession))
    )
    tables.DeltaTable.convertToDelta = staticmethod(
        lambda sparkSession, identifier, partitionSchema=None: convert(
            sparkSession, _in_name(identifier, sparkSession), partitionSchema
        )
    )
    tables.DeltaTable.isDeltaTable = staticmethod(
        lambda sparkSession, identifier: is_table(sparkSession, _absolute(identifier, sparkSession.client._folder))
    )
    tables.DeltaTableBuilder.location = lambda self, location: locate(
        self, _absolute(location, self._spark.client._folder)
    )


def _absolute(path: str, folder: str | None) -> str:
    if not folder or not path or _HAS_ROOT.match(path):
        return path
    return os.path.normpath(os.path.join(folder, path.removeprefix("file:")))


def _move_paths(message: Any, folder: str) -> None:
    if hasattr(message, "paths"):
        message.paths[:] = [_absolute(path, folder) for path in message.paths]
    elif getattr(message, "path", None):
        message.path = _absolute(message.path, folder)
    for key in [key for key in message.options if key.lower() in _PATH_OPTIONS]:
        message.options[key] = _absolute(message.options[key], folder)


def _move_name(message: Any, field: str, folder: str) -> None:
    setattr(message, field, _in_statement(f"TABLE {getattr(message, field)}", folder).removeprefix("TABLE "))


def _in_name(name: str, session: Any) -> str:
    return _in_statement(f"TABLE {name}", session.client._folder).removeprefix("TABLE ")


def _in_statement(text: str, folder: str | None) -> str:
    return with_paths(text, lambda path: _absolute(path, folder))
