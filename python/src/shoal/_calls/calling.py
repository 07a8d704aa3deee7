"""How ``map`` calls a function or a class."""

from __future__ import annotations

import functools
import numbers
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Literal, get_args

from .._error import Error

OnError = Literal["raise", "skip", "null"]


@dataclass(frozen=True)
class Calling:
    """See :meth:`shoal.Mesh.map`."""

    args: Sequence[Any] = ()
    kwargs: Mapping[str, Any] | None = None
    batch_size: int | None = None
    on_error: OnError = "raise"
    max_consecutive_errors: int | None = None
    keep_warm: bool = False

    def __post_init__(self) -> None:
        if not isinstance(self.args, (list, tuple)):
            raise Error(f"args is a {type(self.args).__name__}, and a list is wanted", "for one argument: args=[value]")
        if not isinstance(self.kwargs or {}, Mapping):
            raise Error(f"kwargs is a {type(self.kwargs).__name__}, and a dict is wanted", "kwargs={'name': value}")
        if self.on_error not in get_args(OnError):
            raise Error(f"on_error is {self.on_error!r}", "say 'raise', 'skip' or 'null'")
        check_count("batch_size", self.batch_size)
        check_count("max_consecutive_errors", self.max_consecutive_errors)

    def bind(self, function: Any) -> Any:
        """A class with the arguments of its constructor, or a function as it is."""
        if not self.args and not self.kwargs:
            return function
        if not _is_callable_class(function):
            what = "args and kwargs are for the constructor of a class with a method __call__(self, batch)"
            raise Error(what, "give a function its arguments with functools.partial")
        return functools.partial(function, *self.args, **(self.kwargs or {}))

    def told(self, function: Any) -> dict[str, Any]:
        """What the worker must know."""
        told: dict[str, Any] = {}
        if self.batch_size is not None:
            told["batch_size"] = int(self.batch_size)
        if self.on_error != "raise":
            told["on_error"] = self.on_error
            told["max_consecutive_errors"] = self.max_consecutive_errors and int(self.max_consecutive_errors)
        if _is_callable_class(function):
            told["is_class"] = True
        elif self.keep_warm:
            what = "keep_warm is for a class with a method __call__(self, batch)"
            raise Error(what, "in a function, load the model with functools.lru_cache")
        return told


def check_count(name: str, value: object) -> None:
    """Refuses an option that is set, and is no whole number from 1."""
    if value is not None and (isinstance(value, bool) or not isinstance(value, numbers.Integral) or int(value) < 1):
        hint = "give whole bytes, such as 8 << 30" if name == "memory" else "give a whole number, 1 or more"
        raise Error(f"{name} is {value!r}", hint)


def _is_callable_class(function: Any) -> bool:
    """Any other class, such as ``polars.DataFrame``, is a function of the batch."""
    if isinstance(function, functools.partial):
        return _is_callable_class(function.func)
    return isinstance(function, type) and any("__call__" in vars(base) for base in function.__mro__)
