"""What the calls of a task print."""

from __future__ import annotations

import codecs
import json
import os
import sys
import time
from collections import deque
from contextlib import suppress

#: Of what a task prints, the last so many letters come back with its answer.
KEPT_LETTERS_MAX = 1 << 20
#: A line without an end is shown as it is once it has so many letters, or has waited for so many seconds.
LINE_LETTERS_MAX = 1 << 15
LINE_SECONDS_MAX = 1.0
#: How long the end of a task waits for the peer to read the log, in seconds.
LOG_SECONDS_MAX = 1.0


class Prints:
    """Numbers the lines, writes them to the job's log, and keeps them for the answer.

    The program reads the log while the task runs. By the numbers it shows each line once.
    """

    def __init__(self) -> None:
        self._task = os.urandom(4).hex()
        self._decoder = codecs.getincrementaldecoder("utf-8")("backslashreplace")
        self._count = 0
        self._kept: deque[str] = deque()
        self._kept_letters = 0
        self._partial = ""
        self._partial_since = 0.0

    def add(self, data: bytes) -> None:
        """Takes what was written, which may be nothing."""
        now = time.monotonic()
        had_none = not self._partial
        *lines, self._partial = (self._partial + self._decoder.decode(data)).split("\n")
        if lines or had_none:
            self._partial_since = now
        if len(self._partial) > LINE_LETTERS_MAX or now - self._partial_since > LINE_SECONDS_MAX:
            lines.append(self._partial)
            self._partial = ""
        self._log(lines)

    def end(self) -> dict[str, str] | None:
        """Ends the last line. Gives the metadata of the answer."""
        self._log([self._partial] if self._partial else [])
        if not self._count:
            return None
        _wait_for_log()
        return {"printed": json.dumps([self._task, self._count - len(self._kept), list(self._kept)])}

    def _log(self, lines: list[str]) -> None:
        # Of a progress bar, what a terminal would show.
        lines = [line.rstrip("\r").rpartition("\r")[2] for line in lines]
        sys.stderr.write("".join(f"[{self._task} {at}] {line}\n" for at, line in enumerate(lines, self._count)))
        sys.stderr.flush()
        self._count += len(lines)
        self._kept += lines
        self._kept_letters += sum(map(len, lines)) + len(lines)
        while self._kept_letters > KEPT_LETTERS_MAX:
            self._kept_letters -= len(self._kept.popleft()) + 1


def _wait_for_log() -> None:
    """Waits until standard error is read: what the peer reads after the answer is in no job's log."""
    # Clients import this module too, and Windows has neither of these.
    import fcntl
    import termios

    until = time.monotonic() + LOG_SECONDS_MAX
    with suppress(OSError):
        while any(fcntl.ioctl(2, termios.FIONREAD, bytes(4))) and time.monotonic() < until:
            time.sleep(0.001)
