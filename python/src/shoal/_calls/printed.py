"""Shows what functions print on the peers, while they run."""

from __future__ import annotations

import json
import sys
import threading
import time
from collections.abc import Iterable, Mapping
from contextlib import suppress
from itertools import groupby
from typing import Any

import pyarrow as pa

from .._error import Error
from .._transport.http import Gateway
from .._transport.progress import CLEAR_LINE, Progress
from .._worker.control import PRINTED_LINE

#: The log of a job is read after so many seconds, and less often the longer it runs.
READ_SECONDS_MIN = 0.3
READ_SECONDS_MAX = 2.0


class Printed(Progress):
    """Follows a job. Lines come from its log and with its answer, and each is shown once."""

    def __init__(self) -> None:
        super().__init__()
        #: Whether a peer has begun with the job.
        self.has_started = False
        self._log: tuple[Gateway, str] | None = None
        self._read_at = 0.0
        self._reader: threading.Thread | None = None
        self._turn = threading.Lock()
        #: By task: the number of its next line, and those of earlier ones that the log did not have any more.
        self._next: dict[str, int] = {}
        self._missed: dict[str, list[range]] = {}

    def begin(self, gateway: Gateway, job: str) -> None:
        self._log = gateway, f"jobs/{job}/logs"

    def take(self, event: Mapping[str, Any]) -> None:
        if event.get("event") == "started" and not self.has_started:
            self.has_started, self._read_at = True, time.monotonic() + READ_SECONDS_MIN
        super().take(event)

    def tick(self) -> None:
        self.follow_log()
        super().tick()

    def follow_log(self) -> None:
        """Reads the log if it is time. A thread does that, so that a slow peer holds up no result."""
        now = time.monotonic()
        if self.has_started and now > self._read_at and not (self._reader and self._reader.is_alive()):
            self._read_at = now + min(max((now - self._began) / 10, READ_SECONDS_MIN), READ_SECONDS_MAX)
            self._reader = threading.Thread(target=self.read_log, name="shoal-prints", daemon=True)
            self._reader.start()

    def read_log(self) -> None:
        """Shows the new lines of the job's log."""
        if self._log is None:
            return
        gateway, path = self._log
        # What is wrong is told by the job's own request.
        with suppress(Error):
            for log in gateway.json("GET", path):
                self.take_log(log["stderr"])

    def take_log(self, text: str) -> None:
        """Takes the end of what a process has written."""
        for task, lines in groupby(PRINTED_LINE.findall(text), lambda line: line[0]):
            self._show(task, ((int(number), text) for _, number, text in lines))

    def take_answer(self, schema: pa.Schema) -> None:
        """Shows the lines that come with a task's answer."""
        printed = (schema.metadata or {}).get(b"printed")
        if printed:
            task, first, lines = json.loads(printed)
            self._show(task, enumerate(lines, first))

    def end(self) -> None:
        """Tells of the lines that will not come."""
        with self._turn:
            count = sum(len(gap) for gaps in self._missed.values() for gap in gaps)
            self._missed.clear()
            if count:
                self._write([f"({count:,} printed lines are left out: they came too fast)"])

    def _show(self, task: str, lines: Iterable[tuple[int, str]]) -> None:
        with self._turn:
            new, gaps = [], self._missed.setdefault(task, [])
            for number, text in lines:
                expected = self._next.get(task, 0)
                if number >= expected:
                    self._next[task] = number + 1
                    gaps += [range(expected, number)] if number > expected else []
                    new.append(text)
                elif gap := next((gap for gap in gaps if number in gap), None):
                    gaps.remove(gap)
                    gaps += filter(None, (range(gap.start, number), range(number + 1, gap.stop)))
                    new.append(text)
            self._write(new)

    def _write(self, lines: list[str]) -> None:
        if lines and sys.stderr is not None:
            # A standard error that is closed or full costs no result.
            with suppress(OSError, ValueError):
                bar = CLEAR_LINE if self._is_shown else ""
                sys.stderr.write(bar + "".join(f"{line}\n" for line in lines))
                sys.stderr.flush()
