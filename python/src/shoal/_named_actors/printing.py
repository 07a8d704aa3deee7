"""Collects what each call of a named actor prints or logs."""

from __future__ import annotations

import io
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

_captured: io.StringIO | None = None


class _Stream:
    """Writes to the current call's output, or else to the real stream.

    A logging handler keeps the stream that it was created with, so the same object must serve all calls.
    """

    def __init__(self, real: Any) -> None:
        self._real = real

    def write(self, text: str) -> int:
        return int((_captured or self._real).write(text))

    def writelines(self, lines: Iterator[str]) -> None:
        self.write("".join(lines))

    def __getattr__(self, name: str) -> Any:
        return getattr(self._real, name)


def replace_standard_streams() -> None:
    """Call it before the actor's code is loaded, which may configure logging."""
    sys.stdout, sys.stderr = _Stream(sys.stdout), _Stream(sys.stderr)


@contextmanager
def capture(output: io.StringIO) -> Iterator[None]:
    """Also restores the standard streams, in case the call replaces them."""
    global _captured
    streams = sys.stdout, sys.stderr
    _captured = output
    try:
        yield
    finally:
        _captured = None
        sys.stdout, sys.stderr = streams
