"""What peers need to reuse the results of a function."""

from __future__ import annotations

import shlex
import sys
from typing import TYPE_CHECKING, Any

from ._identity import identity_of

if TYPE_CHECKING:
    from ._calling import Calling
    from ._python import Python
    from ._run import Work

#: Each peer runs this script once in a job. What it prints stands for the command and the function in a result's key.
IDENTITY_SCRIPT = "shoal-identity"

#: Prints the versions of a peer's packages, from the names of their folders. A process's HOME is not its user's.
#: A package from a folder, a file or Git can change and keep its version, so the hashes of its files count too.
_LIST_PACKAGES = """
import os, pwd, site, sys
folders = list(sys.path)
try:
    if site.ENABLE_USER_SITE:
        folders.append(site.getusersitepackages().replace(os.path.expanduser("~"), pwd.getpwuid(os.getuid()).pw_dir, 1))
except KeyError:
    pass
found = set()
for folder in filter(os.path.isdir, folders):
    for name in os.listdir(folder):
        if name.endswith((".dist-info", ".egg-info", ".egg")):
            found.add(name)
            origin, record = (os.path.join(folder, name, its) for its in ("direct_url.json", "RECORD"))
            if os.path.exists(origin) and os.access(record, os.R_OK):
                lines = open(record, encoding="latin-1").read().splitlines()
                found.update(its for its in lines if ".pyc," not in its and not its.startswith(("..", name)))
print(ascii(sorted(found)))
"""


def identity_for_reuse(function: Any, calling: Calling) -> str:
    """The hash of a function, and of the options that change its results."""
    # Results with failed rows are not kept, so "raise" and "skip" give the same. "null" adds a column.
    options = int(calling.batch_size or 0), calling.on_error == "null"
    return identity_of((calling.bind(function), options))


def identity_files(work: Work, python: Python) -> dict[str, bytes]:
    """The script for a job that reuses results; nothing for others."""
    if "identity" not in work.told:
        return {}
    script = f"echo {work.kind} {sys.version_info.major}.{sys.version_info.minor} {work.told['identity']}\n"
    if not (work.options.terms.packages or python.packages):
        script += f"exec {shlex.quote(python.path)} -c {shlex.quote(_LIST_PACKAGES)}\n"
    return {IDENTITY_SCRIPT: script.encode()}
