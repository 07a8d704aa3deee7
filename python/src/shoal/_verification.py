"""Warns of what the verification of a job has found."""

from __future__ import annotations

import warnings
from collections.abc import Callable
from typing import Any

from ._error import Error


def is_finding(warning: str) -> bool:
    return warning.startswith("verify:")


def warn_of_findings(job: str, report: Callable[[], Any], *, is_done: bool) -> None:
    """Reads the report of a verified job that has ended."""
    try:
        found = report().get("warnings", [])
    except Error as error:
        unknown = f"verify: job {job} is verified, but whether a peer differed is not known: {error.message}"
        found = [unknown] if is_done else []
    for warning in filter(is_finding, found):
        warnings.warn(warning, RuntimeWarning, stacklevel=3)
