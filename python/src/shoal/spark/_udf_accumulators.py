"""Accumulators in the functions of DataFrames.

Their answers have no place for what they add. A worker on the driver's machine appends it to a file instead, which
the driver reads when it is asked for the value.
"""

from __future__ import annotations

import fcntl
import os
import pickle
import tempfile
import weakref
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any, BinaryIO

from pyspark import accumulators, cloudpickle

from ._class_names import NamedAsInSpark


class Accumulator(accumulators.Accumulator, metaclass=NamedAsInSpark):  # type: ignore[misc]
    """The driver's side."""

    _path: str | None = None
    _value: Any

    @property
    def value(self) -> Any:
        self._take_terms()
        return self._value

    @value.setter
    def value(self, value: Any) -> None:
        self._take_terms()
        self._value = value

    def __str__(self) -> str:
        return str(self.value)

    def __repr__(self) -> str:
        return f"Accumulator<id={self.aid}, value={self.value}>"

    def reduce_for_udf(self) -> tuple[Any, ...]:
        if not self._path:
            descriptor, self._path = tempfile.mkstemp(prefix="shoal-spark-accumulator-")
            os.close(descriptor)
            weakref.finalize(self, os.remove, self._path)
        return _Appender, (self._path, self.accum_param, self.accum_param.zero(self._value))

    def _take_terms(self) -> None:
        if self._path:
            with open(self._path, "r+b") as file, _locked(file):
                while file.peek(1):
                    self.add(pickle.load(file))
                file.truncate(0)


class _Appender:
    """The worker's side."""

    def __init__(self, path: str, param: Any, zero: Any) -> None:
        self._file = os.fdopen(os.open(path, os.O_WRONLY | os.O_APPEND), "ab")
        self._param, self._zero = param, cloudpickle.dumps(zero)

    def add(self, term: Any) -> None:
        total = self._param.addInPlace(pickle.loads(self._zero), term)
        with _locked(self._file):
            self._file.write(cloudpickle.dumps(total))
            self._file.flush()

    def __iadd__(self, term: Any) -> _Appender:  # noqa: PYI034
        self.add(term)
        return self


@contextmanager
def _locked(file: BinaryIO) -> Iterator[None]:
    fcntl.flock(file, fcntl.LOCK_EX)
    try:
        yield
    finally:
        fcntl.flock(file, fcntl.LOCK_UN)
