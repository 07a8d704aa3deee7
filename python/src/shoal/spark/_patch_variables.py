"""A classic DataFrame keeps the values that its `${variables}` had when it was made.

The server would substitute them at each action. So the client does it once, by the same rules.
"""

from __future__ import annotations

import functools
import re
import weakref
from collections.abc import Mapping
from typing import Any

from pyspark.sql.connect import proto
from pyspark.sql.connect.column import Column
from pyspark.sql.connect.conf import RuntimeConf
from pyspark.sql.connect.dataframe import DataFrame
from pyspark.sql.connect.expressions import Expression, SQLExpression
from pyspark.sql.connect.plan import SQL, CachedRelation
from pyspark.sql.connect.window import WindowSpec

from ._patch_paths import statement_in

_SWITCH = "spark.sql.variable.substitute"
_REFERENCE = re.compile(r"\$\{([^}\s]*)(\}?)")
_PREFIXED = re.compile(r"([A-Za-z0-9_]+):(.+)")
_SETTING_PREFIXES = ("spark", "sparkconf", "hivevar", "hiveconf")
_REFUSED_PREFIXES = ("env", "system")
#: The server turns this into `${`, since the variable has no value.
_ESCAPED = "$${shoal.frames.empty}{"

#: The limits of one substitution. A text beyond them is left to the server.
_DEPTH_MAX = 32
_CHARACTERS_MAX = 4 << 20

#: The expressions with variables that are alive. Without any, no plan is searched for them.
_with_variables: weakref.WeakValueDictionary[int, Any] = weakref.WeakValueDictionary()


def apply() -> None:
    _patch_statements()
    _patch_expressions()


def _patch_statements() -> None:
    encode, encode_answer = SQL.plan, CachedRelation.plan

    @functools.wraps(encode)
    def encode_substituted(self: Any, client: Any) -> Any:
        if _is_classic(client):
            _substitute_in_plan(self, client)
            if "${" in self._query and (text := _substituted(self._query, client)) is not None:
                self._query = _escaped(text, client)
        return encode(self, client)

    @functools.wraps(encode_answer)
    def encode_answer_escaped(self: Any, client: Any) -> Any:
        """The server answers a query with its text. The session may have switched substitution on or off since."""
        relation = encode_answer(self, client)
        if _is_classic(client) and "${" in statement_in(relation).query:
            relation = proto.Relation.FromString(relation.SerializeToString())
            statement = statement_in(relation)
            statement.query = _escaped(statement.query.replace(_ESCAPED, "${"), client)
        return relation

    SQL.plan, CachedRelation.plan = encode_substituted, encode_answer_escaped


def _patch_expressions() -> None:
    initialize_expression, initialize_frame = SQLExpression.__init__, DataFrame.__init__

    @functools.wraps(initialize_expression)
    def initialize_noted(self: Any, expr: str) -> None:
        initialize_expression(self, expr)
        if "${" in expr:
            _with_variables[id(self)] = self

    @functools.wraps(initialize_frame)
    def initialize_substituted(self: Any, plan: Any, session: Any) -> None:
        initialize_frame(self, plan, session)
        if _is_classic(session.client):
            _substitute_in_plan(plan, session.client)

    SQLExpression.__init__, DataFrame.__init__ = initialize_noted, initialize_substituted


class _SubstitutedExpression(SQLExpression):  # type: ignore[misc]
    def to_plan(self, client: Any) -> Any:
        message = super().to_plan(client)
        message.expression_string.expression = _escaped(self._expr, client)
        return message


def _is_classic(client: Any) -> bool:
    return bool(getattr(client, "_is_classic", False))


def _substitute_in_plan(plan: Any, client: Any) -> None:
    """Changes one step. Its inputs were substituted when their DataFrames were made."""
    if _with_variables:
        vars(plan).update(_with_values(vars(plan), client))


def _with_values(part: Any, client: Any) -> Any:
    """Returns a part of a plan without variables. It copies what it changes, since a Column may be used again."""
    if type(part) is SQLExpression:
        text = _substituted(part._expr, client) if "${" in part._expr else None
        return part if text is None else _instance(_SubstitutedExpression, {**vars(part), "_expr": text})
    is_object = isinstance(part, (Column, Expression, WindowSpec))
    if not is_object and type(part) not in (list, tuple, dict):
        return part
    items = vars(part) if is_object else part if type(part) is dict else dict(enumerate(part))
    changes = {}
    for key, item in items.items():
        if (changed := _with_values(item, client)) is not item:
            changes[key] = changed
    if not changes:
        return part
    items = {**items, **changes}
    return _instance(type(part), items) if is_object else items if type(part) is dict else type(part)(items.values())


def _instance(kind: type, attributes: Mapping[str, Any]) -> Any:
    instance: object = object.__new__(kind)
    vars(instance).update(attributes)
    return instance


def _escaped(text: str, client: Any) -> str:
    """Returns a text that the server's substitution turns into this one."""
    return text.replace("${", _ESCAPED) if "${" in text and _is_on(RuntimeConf(client).getAll) else text


def _is_on(settings: Mapping[str, str]) -> bool:
    return settings.get(_SWITCH, "true").strip().lower() != "false"


def _substituted(text: str, client: Any) -> str | None:
    """Returns the text with the values of its variables, or `None` if the server is to report an error."""
    settings, characters = RuntimeConf(client).getAll, 0

    def substitute(text: str, depth: int) -> str:
        nonlocal characters
        characters += len(text)
        if depth > _DEPTH_MAX or characters > _CHARACTERS_MAX:
            raise ValueError("the variables are too large")

        def value(reference: re.Match[str]) -> str:
            key = _key_of(reference[1]) if reference[2] else None
            return reference[0] if key is None else substitute(settings.get(key, ""), depth + 1)

        return _REFERENCE.sub(value, text)

    try:
        return substitute(text, 0) if _is_on(settings) else text
    except ValueError:
        return None


def _key_of(name: str) -> str | None:
    """Returns the setting that a variable stands for, or `None` if the reference stays as it is."""
    prefixed = _PREFIXED.fullmatch(name)
    if not prefixed:
        return name or None
    if prefixed[1] in _REFUSED_PREFIXES:
        raise ValueError("the variable is not supported")
    return prefixed[2] if prefixed[1] in _SETTING_PREFIXES else None
