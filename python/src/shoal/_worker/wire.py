"""What the program and the worker send each other. Both have the same version of this folder."""

from __future__ import annotations

import struct
import sys
import types
from typing import TYPE_CHECKING, Any, Callable, Optional, TypeVar, Union

if TYPE_CHECKING:
    import pyarrow as pa

#: Bytes, or the id of a large value that has them.
Part = Union[bytes, str]
#: A value: its pickle, the buffers of that, and the values of the futures in it. Then the sources of its own
#: modules, and the variables that their imports need. Often the pickle alone.
Wire = Union[bytes, tuple[Part, tuple[Part, ...], tuple["Wire", ...], Optional[Part], Optional["Wire"]]]
#: An own module: its file, its text, and whether it is a package.
Source = tuple[str, bytes, bool]


def batch_of(data: bytes | memoryview) -> pa.RecordBatch:
    """Bytes of calls or outcomes as a batch. ``pa.array`` would copy them, and import pandas."""
    # Actors import this module, and start faster without Arrow.
    import pyarrow as pa

    buffers = [None, pa.py_buffer(struct.pack("=qq", 0, len(data))), pa.py_buffer(data)]
    return pa.RecordBatch.from_arrays([pa.Array.from_buffers(pa.large_binary(), 1, buffers)], names=["bytes"])


_Hook = TypeVar("_Hook", bound=Callable[..., Any])
_hooks = sys.modules["shoal_hooks"] = types.ModuleType("shoal_hooks")


def hook(function: _Hook) -> _Hook:
    """Lets a pickle name a function of this folder, which is another module on a peer than in the program."""
    function.__module__ = _hooks.__name__
    setattr(_hooks, function.__name__, function)
    return function
