"""What peers need to reuse the results of a function."""

from __future__ import annotations

import os
import shlex
import sys
from pathlib import Path
from typing import TYPE_CHECKING, Any

from .._pickling.identity import identity_of

if TYPE_CHECKING:
    from .calling import Calling
    from .python import Python
    from .run import Work

#: Each peer runs this script once in a job. What it prints stands for the command and the function in a result's key.
IDENTITY_SCRIPT = "shoal-identity"


def identity_for_reuse(function: Any, calling: Calling) -> str:
    """The hash of a function, and of the options that change its results."""
    # Results with failed rows are not kept, so "raise" and "skip" give the same. "null" adds a column.
    options = int(calling.batch_size or 0), calling.on_error == "null"
    return identity_of((calling.bind(function), options))


def identity_files(work: Work, python: Python, variables: dict[str, str]) -> dict[str, bytes]:
    """The script for a job that reuses results; nothing for others."""
    if "identity" not in work.told:
        return {}
    script = f"echo {work.kind} {sys.version_info.major}.{sys.version_info.minor} {work.told['identity']}\n"
    if variables:
        script += f"echo {identity_of(sorted(variables.items()))}\n"
    if not (work.options.terms.packages or python.packages):
        source = (Path(__file__).parent.with_name("_worker") / "list_packages.py").read_text(encoding="utf-8")
        program = os.path.abspath(getattr(sys.modules.get("__main__"), "__file__", None) or os.devnull)
        script += f"exec {shlex.join([python.path, '-c', source, program])}\n"
    return {IDENTITY_SCRIPT: script.encode(errors="surrogateescape")}
