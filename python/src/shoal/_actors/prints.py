"""Shows what an actor prints."""

from __future__ import annotations

import sys
from contextlib import suppress

from .._worker.prints import Prints


class ActorPrints(Prints):
    """Cuts lines as those of a task are cut, and shows them at once."""

    def _log(self, lines: list[str]) -> None:
        if lines and sys.stderr is not None:
            # A standard error that is closed or full costs no result.
            with suppress(OSError, ValueError):
                sys.stderr.write("".join(line.rstrip("\r").rpartition("\r")[2] + "\n" for line in lines))
                sys.stderr.flush()

    def end_line(self) -> None:
        if self._partial:
            self.add(b"\n")
