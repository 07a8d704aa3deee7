"""Shows what an actor prints."""

from __future__ import annotations

import sys
from contextlib import suppress

from .._worker.prints import Prints


class ActorPrints(Prints):
    """Cuts lines as those of a task are cut, and shows them at once."""

    def _log(self, lines: list[str]) -> None:
        if lines:
            show("".join(line.rstrip("\r").rpartition("\r")[2] + "\n" for line in lines))

    def end_line(self) -> None:
        if self._partial:
            self.add(b"\n")


def show(text: str) -> None:
    """Writes to standard error. One that is missing, closed, full or in use by this thread costs no result."""
    with suppress(AttributeError, OSError, RuntimeError, ValueError):
        sys.stderr.write(text)
        sys.stderr.flush()
