"""A function that calls the tasks of another library under their own name."""

from __future__ import annotations

import functools
from collections.abc import Callable
from typing import Any

#: So many callers are kept, which spares packing them again.
CALLERS_MAX = 256


@functools.lru_cache(maxsize=CALLERS_MAX)
def caller_named(name: str) -> Callable[..., Any]:
    """Returns ``call(task, *args)`` under a name, which jobs and errors show.

    Each name has code of its own, so ``submit`` learns for each how long its calls take.
    """

    # A local function is pickled by value: peers need not have this package.
    def call(task: Any, *args: Any) -> Any:
        return task(*args)

    call.__code__ = call.__code__.replace(co_name=name)
    call.__name__ = call.__qualname__ = name
    return call
