"""Functions with the values that their variables have now.

Spark pickles a function when the program shuffles, caches or unites its RDD, not when an action runs. Loops rely on it.
"""

from __future__ import annotations

import io
import pickle
from collections.abc import Callable
from typing import Any, TypeVar, cast

from .._shared import Broadcast
from .._shipping import Pickled, pickle_data
from .._udf_accumulators import Accumulator

F = TypeVar("F", bound=Callable[..., Any])


def snapshot(function: F) -> F:
    """Returns what unpickles as the function. It cannot be called in the driver."""
    shared: list[object] = []

    class WithoutShared(Pickled):
        """A stage holds each broadcast once, however many of its functions use it."""

        def persistent_id(self, value: object) -> int | None:
            if not isinstance(value, (Broadcast, Accumulator)):
                return None
            shared.append(value)
            return len(shared) - 1

    return cast(F, _Snapshot(pickle_data(function, WithoutShared).data, shared))


class _Snapshot:
    def __init__(self, data: bytes, shared: list[object]) -> None:
        self._arguments = data, shared

    def __reduce__(self) -> tuple[Any, ...]:
        return _restore, self._arguments


def _restore(data: bytes, shared: list[object]) -> Any:
    class WithShared(pickle.Unpickler):
        def persistent_load(self, at: int) -> object:
            return shared[at]

    return WithShared(io.BytesIO(data)).load()
