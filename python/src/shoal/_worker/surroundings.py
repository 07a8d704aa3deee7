"""The state of a process that calls change, and that the next call must not see."""

from __future__ import annotations

import itertools
import os
import posix
import random
import shutil
import sys
from contextlib import suppress
from typing import TextIO

from .environment import Environment, adopt


class Surroundings:
    """The environment, the working directory, the standard streams, and the shared random generators."""

    def __init__(self, folder: str) -> None:
        self._folder = folder
        self._inherited = dict(os.environ)
        self._adopted: Environment | None = None
        self._environment = self._inherited
        # The same as bytes, which are compared much faster.
        self._raw_environment = dict(posix.environ)
        self._streams = [_stream(1), _stream(2)]
        self._stdin = sys.stdin
        self._seeds = itertools.count(int.from_bytes(os.urandom(16), "little"))
        self._empty_folder()
        self.restore()

    def use_environment(self, environment: Environment) -> None:
        """Gives the following calls the program's variables."""
        if environment != self._adopted:
            os.environ.clear()
            os.environ.update(self._inherited)
            adopt(environment)
            self._adopted, self._environment, self._raw_environment = environment, dict(os.environ), dict(posix.environ)

    def reseed(self) -> None:
        """Seeds the generators anew: an earlier call may have seeded them."""
        seed = next(self._seeds)
        random.seed(seed)
        if "numpy.random" in sys.modules:
            numpy = sys.modules["numpy"]
            numpy.random.seed(numpy.frombuffer(seed.to_bytes(20, "big"), "uint32"))
        generator = getattr(sys.modules.get("torch"), "default_generator", None)
        if generator is not None:
            generator.seed()

    def restore(self) -> None:
        """Undoes what a call has changed, and passes on what it has printed."""
        for at, stream in enumerate(self._streams):
            try:
                stream.flush()
            except (OSError, ValueError):
                # The call has closed or detached it.
                self._streams[at] = _stream(at + 1)
        sys.stdin, (sys.stdout, sys.stderr) = self._stdin, self._streams
        if posix.environ != self._raw_environment:
            os.environ.clear()
            os.environ.update(self._environment)
            self._raw_environment = dict(posix.environ)
        with suppress(OSError):
            if _stamp_of_folder() == self._stamp:
                return
        self._empty_folder()

    def _empty_folder(self) -> None:
        # Once it has another name, files that cannot be removed are out of the way.
        used = os.path.join(os.path.dirname(self._folder), f".used-{os.urandom(8).hex()}")
        with suppress(OSError):
            os.rename(self._folder, used)
        shutil.rmtree(used, ignore_errors=True)
        os.makedirs(self._folder, exist_ok=True)
        os.chdir(self._folder)
        # Dated back, it shows a change however coarse the file system's clock is.
        os.utime(".", (0, 0))
        self._stamp = _stamp_of_folder()


def _stamp_of_folder() -> tuple[int, ...]:
    """Changes with the working directory, and with the names in it. One system call costs less than a listing."""
    found = os.stat(".")
    return found.st_dev, found.st_ino, found.st_mtime_ns, found.st_mode


def _stream(descriptor: int) -> TextIO:
    return open(descriptor, "w", buffering=1, encoding="utf-8", errors="backslashreplace", closefd=False)
