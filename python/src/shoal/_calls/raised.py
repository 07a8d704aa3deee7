"""Exceptions of functions that ran on peers, as the program gets them."""

from __future__ import annotations

import base64
import linecache
import re
import signal
import zlib
from contextlib import suppress
from typing import Any

from .._error import Error, reworded
from .._pickling.function import Function
from .._windows import ON_WINDOWS
from .._worker.control import PRINTED_LINE, Outcome
from .._worker.outcomes import loads

#: The number of the signal on the peers. Windows lacks it, and numbers other signals differently.
_SIGKILL = 9

#: What the worker prints last, where a function that takes tables raised: the exception, packed.
_RAISED = re.compile(r"^raised: ([\w+/=]+)$", re.MULTILINE)
#: The same where the peer's Python cannot run the function.
_REFUSED = re.compile(r"^python: (.*)\nhint: (.*)$", re.MULTILINE)
_PLACE_WITHOUT_SOURCE = re.compile(r'^  File "(.+)", line (\d+), in (.+)\n(?!    )', re.MULTILINE)
#: A note of an overdue task, whose start may be cut off.
_NOTE = re.compile(r"^(overdue task: [\w+/=]+|…?[\w+/=]{1000,})$\n?", re.MULTILINE)
#: How a peer calls a process of the worker.
_PROCESS = re.compile(r"^map 'export PYTHONHASHSEED.*' on partition \d+")
#: What helps in Python, by error code. The peer's hints name options of the command.
_HINTS: dict[str | None, str] = {
    "memory_limit": "if it needs more: shoal.connect(memory=BYTES)",
    "output_limit": "have it return less at a time",
    "answer_lost": "store it: .save(FOLDER)",
    "output_exists": "name another folder, or replace what is there with overwrite=True",
    "task_failed": "",
    "command_not_found": "name the Python of the peers: shoal.connect(python=PATH)",
}


class PeerTraceback(Exception):
    """The traceback of an exception on a peer: the last cause of the one that the program gets."""

    def __str__(self) -> str:
        return f"\n\n{self.args[0]}"


def with_traceback(error: BaseException, text: str, function: Function) -> BaseException:
    """An exception with its traceback on the peer, which is printed above its own.

    The lines of the program, which only its own machine has, are put in.
    """

    def with_source(place: re.Match[str]) -> str:
        number = int(place[2])
        file = function.file_of(place[3], number) or place[1]
        line = linecache.getline(file, number).strip()
        return f'  File "{file}", line {number}, in {place[3]}\n' + (f"    {line}\n" if line else "")

    error.__cause__ = PeerTraceback(_PLACE_WITHOUT_SOURCE.sub(with_source, text))
    return error


def refusal_of(error: Error) -> Error | None:
    """The reason, if a peer's Python could not run the function."""
    found = _REFUSED.search(error.message)
    return reworded(error, found[1], found[2]) if found else None


def explained(error: Error, function: Function) -> Error:
    """An error of a job in the words of Python, where the peer has those of the command."""
    message = _PROCESS.sub(
        lambda _: f"the process of '{function.name}'", PRINTED_LINE.sub(r"\3", _NOTE.sub("", error.message))
    )
    return reworded(error, message, _HINTS.get(error.code, error.hint))


def exception_of(error: Error, function: Function) -> BaseException | None:
    """The function's own exception, if one ended the job."""
    found = _RAISED.search(error.message)
    if found is None:
        return None
    try:
        raised = loads(zlib.decompress(base64.b64decode(found[1])))
    except Exception:  # noqa: BLE001, a pickle can raise anything
        # Its class is not known here.
        text = error.message[: found.start()]
        raised = None, text[max(text.find("Traceback (most recent call last)"), 0) :]
    return error_of_outcome(Outcome.RAISED, raised, function)


def _task_failed(message: str, hint: str = "") -> Error:
    error = Error(message, hint)
    error.code = "task_failed"
    return error


def error_of_outcome(kind: Outcome, told: Any, function: Function) -> BaseException:
    """What a call raises that has no result."""
    if kind == Outcome.REFUSED:
        return Error(*told)
    if kind == Outcome.DIED:
        if told >= 0:
            return _task_failed(f"the process of '{function.name}' ended with exit code {told}")
        hint = "the machine may have run out of memory" if -told == _SIGKILL else ""
        description = "" if ON_WINDOWS else f" ({signal.strsignal(-told)})"
        return _task_failed(f"the process of '{function.name}' was ended by signal {-told}{description}", hint)
    raised, text, *causes = told
    if raised is None:
        raised = Error("the function raised " + text.strip().rpartition("\n")[2])
    last = raised
    # A cause whose class is not known here ends the chain. The traceback still shows it.
    with suppress(Exception):
        for cause in causes:
            last.__cause__ = loads(cause)
            last = last.__cause__
    with_traceback(last, text, function)
    error: BaseException = raised
    return error
