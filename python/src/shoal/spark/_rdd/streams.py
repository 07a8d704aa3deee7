"""What `zip`, `cartesian` and `pipe` do with partitions, on a peer."""

from __future__ import annotations

import itertools
import pickle
import shlex
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import closing
from typing import Any

from pyspark.errors import PySparkRuntimeError

from . import blocks

#: `cartesian` reads the right side once for so many items of the left.
LEFT_ITEMS = 1024


def zip_exactly(_: int, inputs: Iterator[Iterator[Any]]) -> Iterator[Any]:
    missing = object()
    for left, right in itertools.zip_longest(*inputs, fillvalue=missing):
        if left is missing or right is missing:
            raise ValueError("Can only zip RDDs with same number of elements in each partition")
        yield left, right


def product(_: int, inputs: Iterator[Iterator[Any]]) -> Iterator[Any]:
    left, right = inputs
    with closing(blocks.Spool()) as spool:
        for position, some in enumerate(_chunks(right)):
            spool.add(None, position, blocks.dumps(some))
        for some in _chunks(left):
            for data in spool.read(None):
                yield from itertools.product(some, pickle.loads(data))


def _chunks(items: Iterator[Any]) -> Iterator[list[Any]]:
    return iter(lambda: list(itertools.islice(items, LEFT_ITEMS)), [])


def pipe(items: Iterator[Any], command: str, environment: dict[str, str], is_checked: bool) -> Iterator[str]:
    with tempfile.TemporaryFile() as lines:
        lines.writelines(str(item).rstrip("\n").encode() + b"\n" for item in items)
        lines.seek(0)
        with subprocess.Popen(shlex.split(command), env=environment, stdin=lines, stdout=subprocess.PIPE) as process:
            yield from (line.rstrip(b"\n").decode() for line in process.stdout or ())
    if is_checked and process.returncode:
        parameters = {"func_name": command, "error_code": str(process.returncode)}
        raise PySparkRuntimeError(errorClass="PIPE_FUNCTION_EXITED", messageParameters=parameters)
