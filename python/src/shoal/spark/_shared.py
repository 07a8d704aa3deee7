"""Broadcast values and added files, as the driver and the functions see them."""

from __future__ import annotations

import os
import pickle
import uuid
import zlib
from typing import Any, Generic, TypeVar

from . import _shipping
from ._class_names import NamedAsInSpark

T = TypeVar("T")

#: The broadcasts that a worker keeps unpickled between tasks.
_RECEIVED_MAX = 8
_received: dict[str, Broadcast[Any]] = {}


class Broadcast(Generic[T], metaclass=NamedAsInSpark):
    """A value that is pickled once, and unpickled once in each process that reads it."""

    _value: T

    def __init__(self, key: str, packed: bytes) -> None:
        self._key, self._packed = key, packed

    @staticmethod
    def _of(value: T) -> Broadcast[T]:
        return Broadcast(uuid.uuid4().hex, zlib.compress(_shipping.dumps(value), 1))

    @property
    def value(self) -> T:
        try:
            return self._value
        except AttributeError:
            self._value = pickle.loads(zlib.decompress(self._bytes()))
            return self._value

    def unpersist(self, blocking: bool = False) -> None:
        """The peers drop their copies by themselves."""

    def destroy(self, blocking: bool = False) -> None:
        self._packed = b""

    def _bytes(self) -> bytes:
        if not self._packed:
            raise RuntimeError("Attempted to use a Broadcast after it was destroyed")
        return self._packed

    def __reduce__(self) -> tuple[Any, ...]:
        return _receive, (self._key, self._bytes())


def _receive(key: str, packed: bytes) -> Broadcast[Any]:
    _received[key] = _received.pop(key, Broadcast(key, packed))
    if len(_received) > _RECEIVED_MAX:
        del _received[next(iter(_received))]
    return _received[key]


class SparkFiles:
    """Finds the files of `SparkContext.addFile`."""

    @classmethod
    def get(cls, filename: str) -> str:
        return os.path.abspath(os.path.join(cls.getRootDirectory(), filename))

    @classmethod
    def getRootDirectory(cls) -> str:
        return os.environ.get("SHOAL_SPARK_FILES") or _shipping.added_folder()
