"""What peers need to reuse the results of a function."""

from __future__ import annotations

import shlex
import sys
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from ._python import Python
    from ._run import Work

#: Each peer runs this script once in a job. What it prints stands for the command and the function in a result's key.
IDENTITY_SCRIPT = "shoal-identity"

#: Prints the versions of a peer's packages, from the names of their folders. A process's HOME is not its user's.
_LIST_PACKAGES = """
import os, pwd, site, sys
folders = list(sys.path)
try:
    if site.ENABLE_USER_SITE:
        folders.append(site.getusersitepackages().replace(os.path.expanduser("~"), pwd.getpwuid(os.getuid()).pw_dir, 1))
except KeyError:
    pass
names = {name for folder in folders if os.path.isdir(folder) for name in os.listdir(folder)}
print(ascii(sorted(name for name in names if name.endswith((".dist-info", ".egg-info", ".egg")))))
"""


def identity_files(work: Work, python: Python) -> dict[str, bytes]:
    """The script for a job that reuses results; nothing for others."""
    if "identity" not in work.told:
        return {}
    script = f"echo {work.kind} {sys.version_info.major}.{sys.version_info.minor} {work.told['identity']}\n"
    if not (work.options.terms.packages or python.packages):
        script += f"exec {shlex.quote(python.path)} -c {shlex.quote(_LIST_PACKAGES)}\n"
    return {IDENTITY_SCRIPT: script.encode()}
