"""The command ``shoal`` as an engine for local files: one process, kept running."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
import sysconfig
import tempfile
import threading
import weakref
from pathlib import Path

from .._error import Error
from .._windows import NO_COMMAND_HINT, ON_WINDOWS
from .http import Gateway
from .release import refuse_old_peers

#: Names the command to run, instead of the one that came with the package or is on ``PATH``.
COMMAND_VAR = "SHOAL"
#: How long the process may take to end by itself, in seconds.
END_SECONDS_MAX = 2.0

_lock = threading.Lock()
_current: Engine | None = None


def command() -> str:
    """The path of the command."""
    if ON_WINDOWS:
        raise Error("this needs the command 'shoal', which does not run on Windows", NO_COMMAND_HINT)
    named = os.environ.get(COMMAND_VAR)
    if named:
        return named
    scripts = [sysconfig.get_path("scripts"), os.path.dirname(sys.executable)]
    try:
        scripts.append(sysconfig.get_path("scripts", f"{os.name}_user"))
    except KeyError:
        pass
    found = shutil.which("shoal", path=os.pathsep.join(scripts)) or shutil.which("shoal")
    if found is None:
        raise Error(
            "the command 'shoal' is not installed; without it, this package can only connect to a mesh",
            "put it on PATH with the install.sh of a release, build it in a clone with 'pip install ./python', "
            f"or name it: {COMMAND_VAR}=PATH",
        )
    return found


class Engine(Gateway):
    """A process that answers queries on the files of one folder.

    It listens on a socket that only this user can reach. It ends with this
    program, however that ends, and before that once nothing refers to it.
    """

    def __init__(self, folder: str) -> None:
        self.folder = folder
        program = command()
        with tempfile.TemporaryFile() as stderr:
            try:
                # In a session of its own, Ctrl-C in a terminal is not meant for it.
                self.process = subprocess.Popen(
                    [program, "serve"],
                    cwd=folder,
                    env={"SHOAL_PYTHON": sys.executable or "python3", **os.environ},
                    stdin=subprocess.PIPE,
                    stdout=subprocess.PIPE,
                    stderr=stderr,
                    start_new_session=True,
                )
            except OSError as error:
                raise Error(f"cannot run {program}: {error.strerror}", f"name another: {COMMAND_VAR}=PATH") from error
            weakref.finalize(self, _end, self.process, os.getpid())
            assert self.process.stdout is not None
            socket = self.process.stdout.readline().decode().rstrip("\n")
            if not socket:
                self.process.wait()
                stderr.seek(0)
                said = stderr.read().decode(errors="replace").strip()
                raise Error(f"{program} does not start: {said}", f"it may be of another version; see {COMMAND_VAR}")
        super().__init__(socket, is_path=True)
        refuse_old_peers(self.json("GET", "status"))
        #: Where files for it can be put, which go with it.
        self.scratch = Path(socket).parent

    def runs(self) -> bool:
        """Whether the process is there."""
        return self.process.poll() is None


def engine(folder: str) -> Engine:
    """The process for this folder; relative paths of a query begin there."""
    global _current
    with _lock:
        if _current is None or _current.folder != folder or not _current.runs():
            # One for another folder ends with the last answer that refers to it.
            _current = Engine(folder)
        return _current


def _end(process: subprocess.Popen[bytes], owner: int) -> None:
    """Ends the process, unless a fork of the program that started it asks for it."""
    if os.getpid() != owner:
        return
    assert process.stdin is not None and process.stdout is not None
    process.stdin.close()
    process.stdout.close()
    try:
        process.wait(END_SECONDS_MAX)
    except subprocess.TimeoutExpired:
        process.kill()
        process.wait()
