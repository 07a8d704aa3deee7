"""``python -m shoal_worker KIND THREADS MEMORY``: answers each Arrow stream with another one.

``calls`` gets calls of functions, and gives the outcome of each. ``tables`` gives
each batch to one function, whose first error ends the job; so does ``stored``,
where the answer is to be a file.
"""

from __future__ import annotations

import os
import pwd
import site
import sys
from contextlib import suppress

from .control import FAILED, THREADS_VARS
from .refusal import Refusal


def main() -> None:
    if sys.argv[1] == "runner":
        run(sys.argv[2], *map(int, sys.argv[3:]))
        return
    from .supervisor import Supervisor

    kind, threads, memory = sys.argv[1:]
    os.environ.update(dict.fromkeys(THREADS_VARS, threads))
    Supervisor(kind, int(memory)).serve()


def run(kind: str, *descriptors: int) -> None:
    """Is a runner, with the descriptors that its supervisor has left open."""
    for descriptor in descriptors:
        os.set_inheritable(descriptor, False)
    source, sink, spool, control = descriptors
    add_user_packages()
    try:
        import pyarrow  # noqa: F401, it is the first to be missed

        from .runner import Runner
    except ModuleNotFoundError as missing:
        os.write(spool, str(Refusal.without(missing)).encode())
        os.write(control, FAILED)
        return
    Runner(kind, source, sink, spool).serve(control)


def add_user_packages() -> None:
    """Finds packages that were installed for the user alone (``pip install --user``): HOME is another one here."""
    with suppress(KeyError):
        home = pwd.getpwuid(os.getuid()).pw_dir
        if site.ENABLE_USER_SITE:
            site.addsitedir(site.getusersitepackages().replace(os.path.expanduser("~"), home, 1))


if __name__ == "__main__":
    main()
