"""What a supervisor must understand of tasks and their outcomes. It needs no package, so it starts at once."""

from __future__ import annotations

import re
import struct
from collections.abc import Iterator
from enum import IntEnum

#: The file that says, as JSON, which program asks and where its large values lie.
REQUEST_FILE = "shoal-request"
#: The group and name of the counter for rows that ``on_error`` passes over.
FAILED_ROWS = ("map", "failed rows")

#: By these, numerical libraries are told how many threads to start. Each would take all cores.
THREADS_VARS = (
    "BLIS_NUM_THREADS",
    "MKL_NUM_THREADS",
    "NUMEXPR_NUM_THREADS",
    "OMP_NUM_THREADS",
    "OPENBLAS_NUM_THREADS",
    "POLARS_MAX_THREADS",
    "VECLIB_MAXIMUM_THREADS",
)

#: Lines of the supervisor: read and do a task; answer it, with the metadata that follows as JSON.
TASK, ANSWER = b"t", b"a"
#: Letters of a runner: it has read its calls; it has done as told; it has spooled an error that ends the job.
BEGUN, DONE, FAILED = b"b", b"d", b"f"

#: A line that was printed, in a job's log: its task, its number, its text.
PRINTED_LINE = re.compile(r"^\[([0-9a-f]{8}) (\d+)\] ?(.*)$", re.MULTILINE)

#: After so many seconds, the calls that a task has left go back: they take longer than was thought.
CALLS_SECONDS_MAX = 1.0

#: Before each message of an actor, in either direction: its kind and its length.
MESSAGE_HEAD = struct.Struct("<BQ")
#: Kinds of messages besides the outcomes.
CALL, HEARTBEAT, PRINTED = b"chp"

#: Before each outcome: its kind, the seconds that the call took, and its length.
OUTCOME_HEAD = struct.Struct("<BdQ")


class Outcome(IntEnum):
    """How a call has ended, and what is pickled behind the head."""

    #: What it returned.
    VALUE = 0
    #: The exception, or ``None`` if that cannot travel, and the traceback.
    RAISED = 1
    #: A message and a hint: the call could not begin.
    REFUSED = 2
    #: How its process has ended: an exit code, or a signal's number below zero.
    DIED = 3
    #: No outcome: the task is over. Calls without one have not begun.
    END = 4
    #: No outcome, and only first: its seconds are the time after which no call begins, its bytes the task's number.
    DEADLINE = 5
    #: Its result stays on the peer: the id of that, and the value's name, length and checksum.
    KEPT = 6
    #: The name of a kept value that it needs and cannot get. It has not begun.
    LOST = 7
    #: It has returned and left files: those, and the kind and the pickle of its outcome.
    WITH_FILES = 8


def outcomes_in(data: memoryview) -> Iterator[tuple[int, float, memoryview]]:
    """The outcomes that are whole."""
    at = 0
    while at + OUTCOME_HEAD.size <= len(data):
        kind, seconds, length = OUTCOME_HEAD.unpack_from(data, at)
        start = at + OUTCOME_HEAD.size
        at = start + length
        if at <= len(data):
            yield kind, seconds, data[start:at]
