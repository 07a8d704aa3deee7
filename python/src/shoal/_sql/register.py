"""Writes the ``CREATE FUNCTION`` statement for a function or class of the program."""

from __future__ import annotations

import collections.abc
import dataclasses
import datetime
import inspect
import re
import types
import typing
from collections.abc import Callable, Mapping, Sequence
from typing import Any

import pyarrow as pa

from .._error import Error

_RESULT = "the result"

_SQL_TYPES = {
    bool: "BOOLEAN",
    int: "BIGINT",
    float: "DOUBLE",
    str: "TEXT",
    bytes: "BLOB",
    datetime.date: "DATE",
    datetime.time: "TIME",
    datetime.datetime: "TIMESTAMP",
}


def heading(function: Callable[..., Any], name: str | None, *, replace: bool) -> str:
    """The statement up to its parameters."""
    if not callable(function):
        raise Error(f"{function!r} is no function or class", "for example: register(stem, 'shop.stem')")
    name = name or str(getattr(function, "__name__", ""))
    if not re.fullmatch(r"([\w-]+\.)?\w+", name):
        raise Error(f"{name!r} cannot be the name of a function", "give one: name='stem', or name='shop.stem'")
    kind = "OR REPLACE TEMP " if "." not in name else "OR REPLACE " if replace else ""
    return f"CREATE {kind}FUNCTION " + ".".join(f'"{part}"' for part in name.lower().split("."))


def signature(
    function: Callable[..., Any],
    given: Sequence[Any] | None,
    returns: Any,
    style: str | None,
    strict: bool | None,
) -> str:
    """The parameters, the result, and how the function is called. Annotations tell what is not given."""
    if isinstance(given, (str, Mapping)):
        raise Error(f"parameters is {given!r}", "a list of types is wanted, such as ['TEXT', int]")
    parameters, result = _annotated(function)
    if given is None:
        given = [its.annotation for its in parameters]
    missing = [its.name for its in parameters[len(given) :] if its.default is its.empty]
    if missing:
        raise Error(f"parameters has no type for {missing[0]}", "give one for each parameter without a default")
    parameters = parameters[: len(given)]
    for at in range(len(parameters), len(given)):
        parameters.append(inspect.Parameter(f"argument{at + 1}", inspect.Parameter.POSITIONAL_ONLY))
    listed = ", ".join(
        f'"{its.name}" {_sql_type(declared, f"the parameter {its.name}")}{_default(its.default)}'
        for its, declared in zip(parameters, given)
    )
    if strict is None:
        strict = not any(its.default is None or type(None) in _alternatives(its.annotation) for its in parameters)
    style = style or next(filter(None, (_style_of(its.annotation) for its in parameters)), "scalar")
    returned = _sql_type(result if returns is None else returns, _RESULT)
    return f"({listed}) RETURNS {returned} LANGUAGE python PARAMETER STYLE {_text(style)}{' STRICT' * strict}"


def clauses(**settings: object) -> str:
    return "".join(f" {name.upper()} {_text(value)}" for name, value in settings.items() if value is not None)


def _annotated(function: Callable[..., Any]) -> tuple[list[inspect.Parameter], Any]:
    """The positional parameters and the result, with evaluated annotations."""
    if isinstance(function, type):
        if "__call__" not in dir(function):
            raise Error(f"the class {function.__name__} has no __call__", "define it: it computes the value")
        function = types.MethodType(function.__call__, function)
    try:
        found = inspect.signature(function)
    except ValueError:
        return [], inspect.Parameter.empty
    inner = inspect.unwrap(getattr(function, "func", function))
    scope = getattr(inner if inspect.isroutine(inner) else inner.__call__, "__globals__", {})

    def evaluated(annotation: Any) -> Any:
        if not isinstance(annotation, str):
            return annotation
        try:
            return eval(annotation, scope)
        except (NameError, AttributeError, TypeError, SyntaxError):
            return inspect.Parameter.empty

    for its in found.parameters.values():
        if its.kind == its.KEYWORD_ONLY and its.default is its.empty:
            raise Error(f"SQL cannot pass the keyword-only parameter {its.name}", "set it with functools.partial")
    positional = [its for its in found.parameters.values() if its.kind <= its.POSITIONAL_OR_KEYWORD]
    return [its.replace(annotation=evaluated(its.annotation)) for its in positional], evaluated(found.return_annotation)


def _alternatives(annotation: Any) -> tuple[Any, ...]:
    is_union = typing.get_origin(annotation) in (typing.Union, getattr(types, "UnionType", typing.Union))
    return typing.get_args(annotation) if is_union else (annotation,)


def _style_of(annotation: Any) -> str | None:
    if type(annotation) is not type:
        return None
    if issubclass(annotation, (pa.Array, pa.ChunkedArray)):
        return "arrow"
    return "pandas" if annotation.__module__.startswith("pandas") and annotation.__name__ == "Series" else None


def _sql_type(declared: Any, what: str, within: tuple[type, ...] = ()) -> str:
    if isinstance(declared, str):
        return declared
    kinds = [its for its in _alternatives(declared) if its is not type(None)]
    kind = kinds[0] if len(kinds) == 1 else None
    origin, parts = typing.get_origin(kind), typing.get_args(kind)
    if origin in (list, collections.abc.Sequence) and parts:
        return f"{_sql_type(parts[0], what, within)}[]"
    if origin in (dict, collections.abc.Mapping) and parts:
        return f"MAP({', '.join(_sql_type(part, what, within) for part in parts)})"
    if isinstance(kind, type) and kind in _SQL_TYPES:
        return _SQL_TYPES[kind]
    if isinstance(kind, type) and (dataclasses.is_dataclass(kind) or issubclass(kind, (tuple, dict))):
        # An argument is a plain dict, which only a TypedDict describes.
        fields = _fields(kind) if what == _RESULT or issubclass(kind, dict) else {}
        if fields and kind not in within:
            listed = (f'"{name}" {_sql_type(its, what, (*within, kind))}' for name, its in fields.items())
            return f"STRUCT<{', '.join(listed)} >"
    hint = "annotate it, or name the types: parameters=['TEXT', int], returns='FLOAT[]'"
    raise Error(f"the SQL type of {what} is unknown", hint)


def _fields(record: type) -> dict[str, Any]:
    try:
        hints = typing.get_type_hints(record)
    except (NameError, TypeError):
        return {}
    return {name: its for name, its in hints.items() if typing.get_origin(its) is not typing.ClassVar}


def _default(value: Any) -> str:
    """A call must give the parameters whose defaults are no plain values."""
    if value is None:
        return " DEFAULT NULL"
    return f" DEFAULT {_text(value)}" if type(value) in (bool, int, float, str, datetime.date) else ""


def _text(value: object) -> str:
    return "'" + str(value).replace("'", "''") + "'"
