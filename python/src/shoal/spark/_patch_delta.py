"""Makes `DeltaTable` and `catalog.createTable` behave over Spark Connect as they do in classic Spark."""

from __future__ import annotations

import functools
import importlib
from typing import Any

from ._imports import after_import


def apply() -> None:
    after_import("delta.connect.tables", _patch_tables)
    after_import("pyspark.sql.connect.catalog", _patch_catalog)


def _patch_catalog() -> None:
    catalog = importlib.import_module("pyspark.sql.connect.catalog").Catalog
    create = catalog.createTable

    @functools.wraps(create)
    def create_table(self: Any, tableName: str, *arguments: Any, **options: Any) -> Any:
        # The client's own answer would create the table again with each action.
        create(self, tableName, *arguments, **options)
        return self._sparkSession.table(tableName)

    catalog.createTable = create_table


def _patch_tables() -> None:
    table = importlib.import_module("delta.connect.tables").DeltaTable
    is_delta_table, vacuum = table.isDeltaTable, table.vacuum

    def checked(find: Any) -> Any:
        """Programs create their table when these fail."""

        def find_now(*arguments: Any, **options: Any) -> Any:
            found = find(*arguments, **options)
            _ = found.detail().schema
            return found

        return staticmethod(find_now)

    def vacuum_with_answer(self: Any, *arguments: Any, **options: Any) -> Any:
        vacuum(self, *arguments, **options)
        return self._spark.range(0).drop("id")

    table.forPath, table.forName = checked(table.forPath), checked(table.forName)
    table.isDeltaTable = staticmethod(lambda *arguments, **options: bool(is_delta_table(*arguments, **options)))
    table.vacuum = vacuum_with_answer
