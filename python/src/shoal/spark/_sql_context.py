"""The entry point of Spark 1, which is a thin layer over a session."""

from __future__ import annotations

from operator import attrgetter
from typing import Any

from ._context import SparkContext

#: Where the session has each member.
_MEMBERS = {
    **{name: name for name in ("createDataFrame", "range", "read", "readStream", "sql", "streams", "table", "udf")},
    **{name: f"catalog.{name}" for name in ("cacheTable", "clearCache", "createExternalTable", "uncacheTable")},
    "dropTempTable": "catalog.dropTempView",
    "getConf": "conf.get",
    "registerFunction": "udf.register",
    "setConf": "conf.set",
}


class SQLContext:
    def __init__(self, sparkContext: SparkContext, sparkSession: Any = None) -> None:
        # Programs also pass a session for the context.
        self._sc = getattr(sparkContext, "sparkContext", sparkContext)
        self.sparkSession = sparkSession or self._sc._session

    @classmethod
    def getOrCreate(cls, sc: SparkContext) -> SQLContext:
        return cls(sc)

    def __getattr__(self, name: str) -> Any:
        if name not in _MEMBERS:
            raise AttributeError(f"'SQLContext' object has no attribute '{name}'")
        return attrgetter(_MEMBERS[name])(self.sparkSession)

    def newSession(self) -> SQLContext:
        return SQLContext(self._sc, self.sparkSession.newSession())

    def registerDataFrameAsTable(self, df: Any, tableName: str) -> None:
        df.createOrReplaceTempView(tableName)

    def tables(self, dbName: str | None = None) -> Any:
        tables = self.sparkSession.catalog.listTables(dbName)
        rows = [(table.database or "", table.name, table.isTemporary) for table in tables]
        return self.sparkSession.createDataFrame(rows, "namespace string, tableName string, isTemporary boolean")

    def tableNames(self, dbName: str | None = None) -> list[str]:
        return [table.name for table in self.sparkSession.catalog.listTables(dbName)]
