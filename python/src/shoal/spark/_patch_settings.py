"""A classic DataFrame keeps the time zone, the ANSI mode and the regard for case with which it was made."""

from __future__ import annotations

import functools
import json
import re
import threading
import weakref
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from pyspark.sql.connect import proto
from pyspark.sql.connect.client import SparkConnectClient
from pyspark.sql.connect.conf import RuntimeConf
from pyspark.sql.connect.plan import SubqueryAlias
from pyspark.sql.connect.session import SparkSession

#: The server computes what stands below this hint with the settings in its parameter.
_HINT = "settings of a view"
_KEYS = ("session.timeZone", "caseSensitive", "ansi.enabled", "legacy.sizeOfNull")
_NAMES_ONE = re.compile(r"(?i)time\s*zone|casesensitive|ansi\.enabled|sizeofnull")
_CHANGES = re.compile(r"(?is)(?:\s|--[^\n]*|/\*.*?\*/)*(set|reset)\b")

#: The settings of the plan whose input is being encoded.
_enclosing = threading.local()


def apply() -> None:
    configure, sql = SparkConnectClient.config, SparkSession.sql

    @functools.wraps(configure)
    def configure_noting_change(self: Any, operation: Any) -> Any:
        keys = [*(pair.key for pair in operation.set.pairs), *operation.unset.keys]
        with _changing(self, any(map(_NAMES_ONE.search, keys))):
            return configure(self, operation)

    @functools.wraps(sql)
    def sql_noting_change(self: Any, sqlQuery: str, *arguments: Any, **options: Any) -> Any:
        verb = _CHANGES.match(sqlQuery)
        # A variable or a format argument may name the setting.
        may_matter = verb and (verb[1].lower() == "reset" or "{" in sqlQuery or _NAMES_ONE.search(sqlQuery))
        with _changing(self.client, bool(may_matter)):
            return sql(self, sqlQuery, *arguments, **options)

    SparkConnectClient.config, SparkSession.sql = configure_noting_change, sql_noting_change


def note_plan(plan: Any, client: Any) -> None:
    # The target of a merge must stay a table.
    if not isinstance(plan, SubqueryAlias) and not type(plan).__module__.startswith("delta."):
        vars(client).setdefault("_recent_plans", weakref.WeakSet()).add(plan)


@contextmanager
def _changing(client: Any, may_matter: bool) -> Iterator[None]:
    if not may_matter or "_recent_plans" not in vars(client):
        yield
        return
    before = _settings(client)
    yield
    client._settings = _settings(client)
    if client._settings != before:
        plans, client._recent_plans = list(client._recent_plans), weakref.WeakSet()
        for plan in plans:
            vars(plan).setdefault("plan", functools.partial(_encode_with, before, weakref.ref(plan)))


def _settings(client: Any) -> str:
    zone, *flags = (RuntimeConf(client).get(f"spark.sql.{key}").strip() for key in _KEYS)
    has_cases, is_ansi, has_legacy_size = (flag.lower() == "true" for flag in flags)
    has_null_size = is_ansi or not has_legacy_size
    return json.dumps(
        {"time_zone": zone, "is_case_sensitive": has_cases, "is_ansi": is_ansi, "has_null_size": has_null_size}
    )


def _encode_with(settings: str, reference: Any, client: Any) -> Any:
    plan, outer = reference(), getattr(_enclosing, "settings", None)
    _enclosing.settings = settings
    try:
        relation = type(plan).plan(plan, client)
    finally:
        _enclosing.settings = outer
    if settings == (outer or getattr(client, "_settings", settings)):
        return relation
    parameter = proto.Expression(literal=proto.Expression.Literal(string=settings))
    return proto.Relation(hint=proto.Hint(input=relation, name=_HINT, parameters=[parameter]))
