"""Does for an actor what Python does at its exit, but waits for no thread or child process."""

from __future__ import annotations

import atexit
import gc
import io
import sys
from collections.abc import Iterator
from contextlib import contextmanager, suppress

#: The files of these modules are whole only once they are closed.
_COMPRESSORS = ("gzip", "bz2", "lzma")


def run_exit_handlers() -> None:
    if join_children := getattr(sys.modules.get("multiprocessing.util"), "_exit_function", None):
        atexit.unregister(join_children)
    atexit._run_exitfuncs()


@contextmanager
def flushing_files() -> Iterator[None]:
    """Flushes all files after the block. It holds them, since the collector may close a file before its buffer."""
    files = [its for its in gc.get_objects() if issubclass(type(its), io.IOBase)]
    yield
    texts = [its.flush for its in files if isinstance(its, io.TextIOWrapper)]
    compressed = [its.close for its in files if type(its).__module__ in _COMPRESSORS]
    buffers = [its.flush for its in files if isinstance(its, (io.BufferedWriter, io.BufferedRandom))]
    for finish in (*texts, *compressed, *buffers):
        try:
            # It may be closed already.
            with suppress(ValueError):
                finish()
        except OSError as error:
            print(f"the actor cannot write the rest of a file: {error}", file=sys.stderr)
