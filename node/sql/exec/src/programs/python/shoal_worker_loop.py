"""The main loop of the Python processes that answer an Arrow stream with another.

A task begins with a line of JSON. An error goes to the standard error, and ends the process.
"""

from __future__ import annotations

import json
import os
import traceback
from collections.abc import Callable
from typing import Any, BinaryIO, NoReturn

END_OF_STREAM = b"\xff\xff\xff\xff\0\0\0\0"
#: The peer takes what follows this text for the whole error.
ERROR_MARK = os.environ.pop("WORKER_ERROR_MARK")


def exit_with(message: bytes) -> NoReturn:
    os.write(2, b"\n" + ERROR_MARK.encode() + message)
    os._exit(1)


def user_traceback(error: BaseException, *hidden_files: str) -> str:
    """Formats an exception without the frames of the worker."""
    report = traceback.TracebackException.from_exception(error)
    report.stack[:] = [frame for frame in report.stack if frame.filename not in ("<worker>", *hidden_files)]
    return "".join(report.format())


def serve(answer: Callable[[Any, BinaryIO, BinaryIO], None]) -> None:
    """Calls `answer` for each task, with its JSON, the rest of its input, and the sink of its Arrow messages."""
    # What functions print goes to the log of the job, and their standard input is empty.
    source, sink = os.fdopen(os.dup(0), "rb"), os.fdopen(os.dup(1), "wb")
    os.dup2(os.open(os.devnull, os.O_RDONLY), 0)
    os.dup2(2, 1)
    while line := source.readline():
        answer(json.loads(line), source, sink)
        sink.write(END_OF_STREAM)
        sink.flush()
