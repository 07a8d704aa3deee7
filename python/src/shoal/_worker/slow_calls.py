"""Frees the calls that share a task with a slow one.

A task is answered as a whole, but its log can be read while it runs. So once a task is overdue, its supervisor notes
there the outcomes so far, and which calls will not begin. The program sends those again.
"""

from __future__ import annotations

import base64
import pickle
import re
import sys
import time
import zlib
from collections.abc import Iterator
from typing import Callable, NamedTuple

from .control import Outcome, outcomes_in

#: A note has at most so many bytes of outcomes, since a peer keeps only the end of a log. Larger ones wait.
NOTE_BYTES_MAX = 32 << 10
#: The pause between two notes, in seconds: the program must have read the first. A task writes at most so many.
NOTE_SECONDS = 2.5
NOTES_MAX = 64

NOTE_LINE = re.compile(r"^overdue task: ([\w+/=]+)\n", re.MULTILINE)


class Note(NamedTuple):
    """What an overdue task tells."""

    #: Its number in the job, and the number of its calls that have begun or may yet begin.
    task: int
    begun: int
    #: The number of a call in the task, the kind of its outcome, and the pickle of that.
    outcomes: list[tuple[int, int, bytes]]


def shared_clock() -> float:
    """Seconds that are the same in all processes of a machine."""
    return time.clock_gettime(time.CLOCK_MONOTONIC)


def notes_in(log: str) -> Iterator[Note]:
    for line in NOTE_LINE.findall(log):
        yield Note(*pickle.loads(zlib.decompress(base64.b64decode(line))))


class OverdueWatch:
    """Looks at the spool of one task, and writes the notes."""

    def __init__(self, spooled: Callable[[], memoryview]) -> None:
        self._spooled = spooled
        self._next_look = shared_clock() + 0.1
        self._notes = 0
        #: The number of outcomes that were noted or passed over.
        self._told = 0

    def look(self) -> None:
        now = shared_clock()
        if now < self._next_look or self._notes == NOTES_MAX:
            return
        outcomes = outcomes_in(self._spooled())
        kind, deadline, task = next(outcomes, (None, 0.0, b""))
        if kind != Outcome.DEADLINE or now <= deadline:
            return
        # The runner reads the clock after each outcome. So it ends with the first call that has none yet.
        done, size = list(outcomes), 0
        noted: list[tuple[int, int, bytes]] = []
        for kind, _, data in done[self._told :]:
            if len(data) <= NOTE_BYTES_MAX:
                size += len(data) + 8
                if noted and size > NOTE_BYTES_MAX:
                    break
                noted.append((self._told, kind, bytes(data)))
            self._told += 1
        note = zlib.compress(pickle.dumps((int(bytes(task)), len(done) + 1, noted)))
        print(f"overdue task: {base64.b64encode(note).decode()}", file=sys.stderr, flush=True)
        self._notes += 1
        # The first notes are repeated: what the slow call prints may push one out of the log.
        self._next_look = now + NOTE_SECONDS * (1 if self._told < len(done) else min(2**self._notes, 1000))
