"""What goes wrong, as Shoal says it."""

from __future__ import annotations

import pickle
import re
from collections.abc import Mapping
from typing import Any

_PLACE = re.compile(r"\(line (\d+), column (\d+)\)$")
_CONTROL = re.compile(r"[\x00-\x08\x0b-\x1f\x7f-\x9f]")


class Error(Exception):
    """A request that failed.

    Printed, it has the message, the place in the query where there is one, and
    what to do next.
    """

    #: What kind of error it is, for programs: ``invalid``, ``not_found``,
    #: ``no_quorum``, … The manual's page on HTTP lists them.
    kind: str
    #: Its cause, where the kind does not tell it: ``undefined_table``, ``division_by_zero``, …
    code: str | None = None
    #: What happened.
    message: str
    #: What to do next; may be empty.
    hint: str
    #: The query that failed, if one did.
    query: str | None

    def __init__(self, message: str, hint: str = "", kind: str = "invalid", query: str | None = None) -> None:
        super().__init__(message, hint, kind, query)
        self.message = message
        self.hint = hint
        self.kind = kind
        self.query = query

    def __str__(self) -> str:
        parts = [self.message]
        excerpt = _excerpt(self.query, self.message) if self.query else None
        if excerpt:
            parts.append(excerpt)
        if self.hint:
            parts.append(f"hint: {self.hint}")
        # Names and values in a message must not drive the terminal.
        return _CONTROL.sub(lambda control: repr(control[0])[1:-1], "\n".join(parts).replace("\r\n", "\n"))


class PicklingError(Error, pickle.PicklingError):
    """A function or value cannot be sent to the peers. Code written for process pools catches it too."""


def unknown_outcome(cause: str, hint: str, kind: str = "invalid") -> Error:
    """The error of a job that may have taken effect."""
    error = Error(f"the outcome of the job is unknown: {cause}", hint, kind)
    error.code = "unknown_outcome"
    return error


def reworded(error: Error, message: str, hint: str) -> Error:
    """Returns an error with the same kind and code, and another text."""
    other = Error(message, hint, error.kind)
    other.code = error.code
    return other


def error_of(view: Mapping[str, Any], query: str | None = None) -> Error:
    """The error that a peer tells as JSON."""
    error = Error(str(view.get("message", "")), str(view.get("hint", "")), str(view.get("kind", "bug")), query)
    error.code = view.get("code")
    return error


def _excerpt(query: str, message: str) -> str | None:
    """The line of the query that a message names, with a mark below the place."""
    place = _PLACE.search(message)
    if place is None:
        return None
    line_number, column = int(place[1]), int(place[2])
    lines = query.split("\n")
    if not (1 <= line_number <= len(lines) and 1 <= column <= len(lines[line_number - 1]) + 1):
        return None
    line = lines[line_number - 1]
    # Tabs stay, so that the mark stands below its letter.
    before = "".join(letter if letter == "\t" else " " for letter in line[: column - 1])
    return f"\n  {line}\n  {before}^"
