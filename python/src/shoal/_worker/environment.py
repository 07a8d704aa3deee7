"""The environment variables of the program, as far as its work gets them."""

from __future__ import annotations

import os
import time
from typing import Any, TypedDict

from .module_table import is_called_by_own_code
from .refusal import Refusal

#: Modules whose frames lie between a reader and ``os.environ``.
_ACCESSORS = ("os", "posixpath", "collections.abc", "_collections_abc", __name__)

#: The variables that only the program has.
withheld: frozenset[str] = frozenset()
#: The first of those that the current call has read. The call may have caught the exception.
_first_read: str | None = None
_is_stored = False


class Environment(TypedDict):
    """The variables that work gets, and the names of the program's other variables."""

    values: dict[str, str]
    others: list[str]


def adopt(environment: Environment) -> None:
    """Sets the variables. The program's own code then fails if it reads one that only the program has."""
    global withheld
    os.environ.update(environment["values"])
    time.tzset()
    withheld = frozenset(environment["others"]).difference(os.environ)
    os.environ.__class__ = _GuardedEnviron


class checked_reads:
    """A block that ends with a refusal if it has read a withheld variable, whatever it has caught or raised."""

    def __enter__(self) -> None:
        global _first_read
        _first_read = None

    def __exit__(self, *_: object) -> None:
        if _first_read is not None:
            raise _refusal(_first_read) from None


class guarded_stored_code(checked_reads):
    """A block for code that outlives its program, and so gets none of its variables. ``names`` are those it mentions."""

    def __init__(self, names: list[str]) -> None:
        self._names = frozenset(names)

    def __enter__(self) -> None:
        global withheld, _is_stored
        super().__enter__()
        withheld, _is_stored = self._names, True
        os.environ.__class__ = _GuardedEnviron


class _GuardedEnviron(os._Environ):  # type: ignore[type-arg]
    def __getitem__(self, name: str) -> Any:
        global _first_read
        if name in withheld and self.encodekey(name) not in self._data and is_called_by_own_code(_ACCESSORS):  # type: ignore[attr-defined]
            _first_read = _first_read or name
            raise _refusal(name)
        return super().__getitem__(name)


def _refusal(name: str) -> Refusal:
    remedy = f"start the peers with --pass-env {name}" if _is_stored else f"send it with shoal.connect(env=[{name!r}])"
    return Refusal(
        f"your code reads the environment variable {name}, which is set in your program but is not sent to the peers",
        f"{remedy}, or pass its value as an argument",
    )
