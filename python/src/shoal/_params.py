"""Values of the program in a query, written as SQL writes them."""

from __future__ import annotations

import datetime
import decimal
import math
import re
from collections.abc import Iterable, Mapping, Sequence
from typing import Any, Union

from ._error import Error

#: Values by their names, or by their places.
Params = Union[Mapping[str, Any], Sequence[Any]]

#: What a query can hold: texts, quoted names and comments, in which a `$` is only a letter, and `$name`.
_TOKENS = re.compile(
    r"""'(?:[^']|'')*' | "(?:[^"]|"")*" | --[^\n]* | /\*.*?\*/ | \$(?P<tag>\w*)\$.*?\$(?P=tag)\$ | \$(?P<name>\w+)""",
    re.DOTALL | re.VERBOSE,
)
#: What stands before a list.
_IN = re.compile(r"\b(IN|VALUES)\s*$", re.IGNORECASE)
_IN_BRACKET = re.compile(r"\bIN\s*\(\s*$", re.IGNORECASE)
_ANY_BRACKET = re.compile(r"\b(ANY|ALL|SOME|UNNEST)\s*\(\s*$", re.IGNORECASE)


def bind(query: str, params: Params) -> str:
    """The query with each `$name` or `$1` replaced by its value."""
    by_name = params if isinstance(params, Mapping) else {str(at): value for at, value in enumerate(params, 1)}
    used = set()

    def value(piece: re.Match[str]) -> str:
        name = piece["name"]
        if name is None:
            return piece[0]
        if name not in by_name:
            raise Error(f"the query has ${name}, which is not in params", _names(by_name), query=query)
        used.add(name)
        return _placed(by_name[name], f"${name}", query[: piece.start()], query[piece.end() :])

    text = _TOKENS.sub(value, query)
    unused = [name for name in by_name if name not in used]
    if unused:
        raise Error(f"params has {', '.join(unused)}, and the query has no ${unused[0]}", "", query=query)
    return text


def _placed(value: Any, name: str, before: str, after: str) -> str:
    """A value as SQL, for its place in the query: a list is the values behind `IN`, and elsewhere a list."""
    if not _is_list(value):
        return literal(value, name)
    if _IN_BRACKET.search(before) and after.lstrip().startswith(")"):
        return literal(value, name)[1:-1]
    if _IN.search(before) or (isinstance(value, tuple) and not _ANY_BRACKET.search(before)):
        return literal(value, name)
    return _list_literal(value, name)


def _is_list(value: Any) -> bool:
    is_single = isinstance(value, (str, bytes, bytearray, Mapping)) or getattr(value, "ndim", None) == 0
    return isinstance(value, Iterable) and not is_single


def _list_literal(values: Iterable[Any], name: str) -> str:
    return f"[{', '.join(_list_literal(its, name) if _is_list(its) else literal(its, name) for its in values)}]"


def literal(value: Any, name: str) -> str:
    """A value as SQL; a list as what can stand behind `IN`."""
    if hasattr(value, "item") and not isinstance(value, type) and getattr(value, "ndim", 0) == 0:
        if getattr(getattr(value, "dtype", None), "kind", None) in ("M", "m"):
            return _numpy_time(value, name)
        # A number of numpy.
        value = value.item()
    if value is None or type(value).__name__ in ("NaTType", "NAType"):
        return "NULL"
    if isinstance(value, bool):
        return "TRUE" if value else "FALSE"
    if isinstance(value, int):
        return f"({value})"
    if isinstance(value, float):
        text = "NaN" if math.isnan(value) else repr(value)
        return f"CAST('{text}' AS DOUBLE)"
    if isinstance(value, decimal.Decimal) and value.is_finite():
        text = f"{value:f}"
        digits, places = sum(letter.isdigit() for letter in text), len(text.partition(".")[2])
        return f"CAST('{text}' AS DECIMAL({digits}, {places}))"
    if isinstance(value, str):
        return "'" + value.replace("'", "''") + "'"
    if isinstance(value, (bytes, bytearray)):
        return f"X'{value.hex()}'"
    if isinstance(value, datetime.datetime):
        kind = "TIMESTAMP" if value.tzinfo is None else "TIMESTAMPTZ"
        # Nanoseconds, which the type has by default, reach from 1677 to 2262.
        fits = 1677 < value.year < 2262 or bool(getattr(value, "nanosecond", None))
        precision = "" if fits else "(6)"
        return f"CAST('{value.isoformat()}' AS {kind}{precision})"
    if isinstance(value, datetime.date):
        return f"DATE '{value.isoformat()}'"
    if isinstance(value, datetime.time) and value.tzinfo is None:
        return f"TIME '{value.isoformat()}'"
    if isinstance(value, datetime.timedelta):
        # Only pandas has nanoseconds.
        micros = (value.days * 86_400 + value.seconds) * 10**6 + value.microseconds
        return _interval(micros * 1_000 + getattr(value, "nanoseconds", 0))
    if _is_list(value):
        values = [literal(one, name) for one in value]
        return f"({', '.join(values)})" if values else "(SELECT NULL WHERE FALSE)"
    hint = "numbers, texts, bytes, dates, times of a day, durations, truth values and lists of them can be"
    raise Error(f"{name} is a {type(value).__name__}, which cannot be a value in a query", hint)


def _numpy_time(value: Any, name: str) -> str:
    """A `datetime64` or `timedelta64`. As values of Python, those with nanoseconds are plain numbers."""
    plain, unit = value.item(), value.dtype.name.partition("[")[2].rstrip("]")
    if not isinstance(plain, int):
        return literal(plain, name)
    if value.dtype.kind == "M":
        whole = value.astype("datetime64[us]")
        is_whole = whole == value and not isinstance(whole.item(), int)
        return literal(whole.item(), name) if is_whole else f"CAST('{value}' AS TIMESTAMP(9))"
    if unit in ("Y", "M"):
        return f"INTERVAL '{plain * (12 if unit == 'Y' else 1)} months'"
    return _interval(value.astype("timedelta64[ns]").item())


def _interval(nanos: int) -> str:
    sign = "-" if nanos < 0 else ""
    days, rest = divmod(abs(nanos), 86_400 * 10**9)
    return f"INTERVAL '{sign}{days} days {sign}{rest} nanoseconds'"


def _names(known: Iterable[str]) -> str:
    names = ", ".join(known)
    return f"there are: {names}" if names else ""
