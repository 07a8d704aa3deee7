"""A classic DataFrame is fixed and checked when it is made: its database, functions, seeds, columns and values."""

from __future__ import annotations

import copy
import functools
import importlib
import json
import re
from typing import Any

from pyspark.errors import PySparkAttributeError
from pyspark.sql.connect.dataframe import DataFrame
from pyspark.sql.connect.expressions import PythonUDF
from pyspark.sql.connect.plan import LogicalPlan
from pyspark.sql.connect.session import SparkSession
from pyspark.sql.types import DataType, StructType, _make_type_verifier

from . import _patch_settings, _shipping
from ._imports import after_import

_FORMER_DATABASES = "shoal.frames.formerDatabases"
_USE = re.compile(r"(?is)(?:\s|--[^\n]*|/\*.*?\*/)*use\b")


def apply() -> None:
    _patch_use()
    _patch_settings.apply()
    _patch_plans()
    _patch_functions()
    _patch_columns()
    _patch_local_rows()
    after_import("delta.connect.tables", _patch_delta)


def _is_classic(session: Any) -> bool:
    return session is not None and "spark.remote" not in vars(session).get("_options", ["spark.remote"])


def _note_database(session: Any) -> None:
    """Tells the server that the DataFrames so far mean the present database, which is about to change."""
    if _is_classic(session):
        changes, present = vars(session).setdefault("_former_databases", []), session.catalog.currentDatabase()
        if changes and changes[-1][1] == present:
            changes.pop()
        changes.append([LogicalPlan._fresh_plan_id(), present])
        session.conf.set(_FORMER_DATABASES, json.dumps(changes))


def _patch_use() -> None:
    sql = SparkSession.sql

    @functools.wraps(sql)
    def sql_noting_use(self: Any, sqlQuery: str, *arguments: Any, **options: Any) -> Any:
        if _USE.match(sqlQuery):
            _note_database(self)
        return sql(self, sqlQuery, *arguments, **options)

    def patch_catalog() -> None:
        catalog = importlib.import_module("pyspark.sql.connect.catalog").Catalog
        use = catalog.setCurrentDatabase

        @functools.wraps(use)
        def use_noted(self: Any, dbName: str) -> None:
            _note_database(self._sparkSession)
            use(self, dbName)

        catalog.setCurrentDatabase = use_noted

    SparkSession.sql = sql_noting_use
    after_import("pyspark.sql.connect.catalog", patch_catalog)


def _patch_delta() -> None:
    table = importlib.import_module("delta.connect.tables").DeltaTable
    for_name = table.forName

    def for_whole_name(sparkSession: Any, tableOrViewName: str) -> Any:
        found = for_name(sparkSession, tableOrViewName)
        if _is_classic(sparkSession) and "." not in tableOrViewName:
            database = sparkSession.catalog.currentDatabase().replace("`", "``")
            return for_name(sparkSession, f"`{database}`.{tableOrViewName}")
        return found

    table.forName = staticmethod(for_whole_name)


def _patch_plans() -> None:
    initialize = DataFrame.__init__

    @functools.wraps(initialize)
    def initialize_fixed(self: Any, plan: Any, session: Any) -> None:
        initialize(self, plan, session)
        if _is_classic(session):
            _patch_settings.note_plan(plan, session.client)
            for name, value in list(vars(plan).items()):
                if type(value) in (list, dict):
                    setattr(plan, name, copy.copy(value))
                elif isinstance(value, StructType):
                    setattr(plan, name, StructType(list(value.fields)))

    DataFrame.__init__ = initialize_fixed


def _patch_functions() -> None:
    initialize = PythonUDF.__init__

    @functools.wraps(initialize)
    def initialize_pickled(self: Any, *arguments: Any, **options: Any) -> None:
        initialize(self, *arguments, **options)
        if _is_classic(SparkSession.getActiveSession() or SparkSession._get_default_session()):
            self._func = _shipping.PickledUdf(self._func)

    PythonUDF.__init__ = initialize_pickled


def _patch_columns() -> None:
    attribute, item, select = DataFrame.__getattr__, DataFrame.__getitem__, DataFrame.select

    def may_be_missing(frame: Any, name: object) -> bool:
        """Only the server knows fields, qualifiers and hidden columns."""
        if not isinstance(name, str) or not name.isidentifier() or not _is_classic(frame._session):
            return False
        return name not in frame.columns

    def checked_attribute(self: Any, name: str) -> Any:
        if not name.startswith("_") and may_be_missing(self, name):
            raise PySparkAttributeError(errorClass="ATTRIBUTE_NOT_SUPPORTED", messageParameters={"attr_name": name})
        return attribute(self, name)

    def checked_item(self: Any, key: Any) -> Any:
        if may_be_missing(self, key):
            _ = select(self, key).schema
        return item(self, key)

    @functools.wraps(select)
    def checked_select(self: Any, *columns: Any) -> Any:
        selected = select(self, *columns)
        listed = columns[0] if len(columns) == 1 and isinstance(columns[0], list) else columns
        if any(may_be_missing(self, column) for column in listed):
            _ = selected.schema
        return selected

    DataFrame.__getattr__, DataFrame.__getitem__, DataFrame.select = checked_attribute, checked_item, checked_select


def _patch_local_rows() -> None:
    create = SparkSession.createDataFrame

    @functools.wraps(create)
    def create_checked(
        self: Any, data: Any, schema: Any = None, samplingRatio: float | None = None, verifySchema: bool = True
    ) -> Any:
        if verifySchema and isinstance(data, (list, tuple)) and data and _is_classic(self):
            schema = self._parse_ddl(schema) if isinstance(schema, str) else schema
            if isinstance(schema, DataType):
                verify = _make_type_verifier(schema, name=None if isinstance(schema, StructType) else "field value")
                for row in data:
                    verify(row)
        # Arrow would share their memory.
        if type(data).__module__.partition(".")[0] in ("pandas", "numpy") and _is_classic(self):
            data = data.copy()
        return create(self, data, schema, samplingRatio, verifySchema)

    SparkSession.createDataFrame = create_checked
