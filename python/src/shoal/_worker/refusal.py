"""Reasons for which a peer's Python cannot run a function."""

from __future__ import annotations

import os
import platform
import sys


class Refusal(Exception):
    """A message and a hint. Printed, they are the lines that the program looks for in a job's error."""

    def __str__(self) -> str:
        message, hint = self.args
        return f"python: {' '.join(message.splitlines())}\nhint: {hint}"

    @classmethod
    def of_version(cls, theirs: str) -> Refusal | None:
        """The program has another Python, whose code this one cannot run."""
        ours = "{}.{}".format(*sys.version_info)
        message = f"the program runs on Python {theirs}, and {platform.node()} has {ours} ({sys.executable})"
        return None if theirs == ours else cls(message, f"name a Python {theirs} there: shoal.connect(python=…)")

    @classmethod
    def without(cls, missing: ModuleNotFoundError) -> Refusal:
        """A package is not installed."""
        module = missing.name or str(missing)
        message = f"Python on {platform.node()} has no module '{module}'"
        if "VIRTUAL_ENV" in os.environ:
            return cls(message, "add its package to those that go along: shoal.connect(packages=[…])")
        return cls(
            message,
            "send its package along with shoal.connect(packages=[…]), "
            f"install it there ({sys.executable} -m pip install {module}), "
            "or name another Python: shoal.connect(python=…)",
        )
