"""Values of the program in a query, as the JSON that goes beside its text."""

from __future__ import annotations

import datetime
import decimal
import math
from collections.abc import Iterable, Mapping, Sequence
from typing import Any

from ._error import Error

#: Values by their names, or by their places.
Params = Mapping[str, Any] | Sequence[Any]


def encode_params(params: Params | None) -> dict[str, Any]:
    """The values as JSON, by their names. That of the first of a list is `1`."""
    if params is None:
        return {}
    named = params.items() if isinstance(params, Mapping) else enumerate(params, 1)
    return {str(name): _encode(value, f"${name}") for name, value in named}


def _encode(value: Any, name: str) -> Any:
    if hasattr(value, "item") and not isinstance(value, type) and getattr(value, "ndim", 0) == 0:
        if getattr(getattr(value, "dtype", None), "kind", None) in ("M", "m"):
            return _numpy_time(value, name)
        # A number of numpy.
        value = value.item()
    if value is None or type(value).__name__ in ("NaTType", "NAType"):
        return None
    if isinstance(value, (bool, int, str)):
        return value
    if isinstance(value, float):
        return value if math.isfinite(value) else {"double": "NaN" if math.isnan(value) else repr(value)}
    if isinstance(value, decimal.Decimal) and value.is_finite():
        return {"decimal": f"{value:f}"}
    if isinstance(value, (bytes, bytearray)):
        return {"bytes": value.hex()}
    if isinstance(value, datetime.datetime):
        return {"timestamp" if value.tzinfo is None else "timestamptz": value.isoformat()}
    if isinstance(value, datetime.date):
        return {"date": value.isoformat()}
    if isinstance(value, datetime.time) and value.tzinfo is None:
        return {"time": value.isoformat()}
    if isinstance(value, datetime.timedelta):
        # Only pandas has nanoseconds.
        micros = (value.days * 86_400 + value.seconds) * 10**6 + value.microseconds
        return _interval(micros * 1_000 + getattr(value, "nanoseconds", 0))
    if isinstance(value, Iterable) and not isinstance(value, Mapping):
        items = [_encode(item, name) for item in value]
        return {"row": items} if isinstance(value, tuple) else items
    hint = "numbers, texts, bytes, dates, times of a day, durations, truth values and lists of them can be"
    raise Error(f"{name} is a {type(value).__name__}, which cannot be a value in a query", hint)


def _numpy_time(value: Any, name: str) -> Any:
    """A `datetime64` or `timedelta64`. As values of Python, those with nanoseconds are plain numbers."""
    plain, unit = value.item(), value.dtype.name.partition("[")[2].rstrip("]")
    if not isinstance(plain, int):
        return _encode(plain, name)
    if value.dtype.kind == "M":
        whole = value.astype("datetime64[us]")
        is_whole = whole == value and not isinstance(whole.item(), int)
        return _encode(whole.item(), name) if is_whole else {"timestamp": str(value)}
    if unit in ("Y", "M"):
        return {"interval": f"{plain * (12 if unit == 'Y' else 1)} months"}
    return _interval(value.astype("timedelta64[ns]").item())


def _interval(nanos: int) -> dict[str, str]:
    sign = "-" if nanos < 0 else ""
    days, rest = divmod(abs(nanos), 86_400 * 10**9)
    return {"interval": f"{sign}{days} days {sign}{rest} nanoseconds"}
