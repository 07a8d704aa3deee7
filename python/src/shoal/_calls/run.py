"""Requests for jobs that run the package's worker on the peers."""

from __future__ import annotations

import io
import json
import os
import shlex
import sys
import uuid
import zipfile
from collections.abc import Collection, Iterable, Iterator, Mapping
from contextlib import ExitStack
from dataclasses import dataclass, field, replace
from functools import cache
from pathlib import Path
from typing import TYPE_CHECKING, Any

import cloudpickle
import pyarrow as pa

from .._error import Error
from .._job import JobHandle, send_detached
from .._pickling.blobs import Blob, BlobStore
from .._pickling.identity import identity_of
from .._transport.http import Gateway
from .._transport.records import Records
from .._transport.submission import DEFAULT_OPTIONS, JobOptions, Submission
from .._worker.control import REQUEST_FILE
from .environment import environment_for
from .left_files import names_in_working_directory
from .printed import Printed
from .reuse import identity_files

if TYPE_CHECKING:
    from .._session import Session
    from .python import Python

#: How long a task may run, in seconds: the program that waits for it decides.
SECONDS_MAX = 365 * 24 * 3600
#: The memory that a peer allows a process unless it is told, in bytes.
MEMORY_BYTES_DEFAULT = 4 << 30
#: A process that waits only takes jobs with the same names of files. So blobs go in sets of so many files.
BLOB_FILES = 16

#: The worker's folder on a peer, and its name as a module there.
_MODULE = "shoal_worker"
#: This file tells a peer which model a process holds.
_MODEL_FILE = "shoal-model"
_PROGRAM = uuid.uuid4().hex
#: The worker's ``__init__.py``. Python's own importer would compile each module once more, only to name its file.
_PACKAGE = b"""
import sys, zipimport

class Importer(zipimport.zipimporter):
    def get_filename(self, name):
        return f"{self.archive}/{name.rpartition('.')[2]}.py"

__path__.append(__path__[0] + "/modules.zip")
sys.path_importer_cache[__path__[-1]] = Importer(__path__[-1])
"""


@dataclass(frozen=True)
class Work:
    """What a job has the worker do."""

    kind: str
    #: Keys of the request.
    head: Mapping[str, Any]
    #: The blobs that it names. Those that are not stored go along.
    blobs: Collection[Blob]
    #: An Arrow stream, if that is the input.
    table: bytes = b""
    #: What the worker is told besides.
    told: Mapping[str, Any] = field(default_factory=dict)
    options: JobOptions = DEFAULT_OPTIONS


def run(session: Session, gateway: Gateway, work: Work, printed: Printed) -> Records:
    """Starts a job of the worker."""
    store = session._blob_store()
    store.remove_unwanted()

    def start() -> Records:
        body = _body_of(work, session, store)
        options = _options_of(work, session._python)
        submission = Submission(session, gateway, "run", body, options, is_write="output" in work.head)
        return Records(submission, ExitStack(), progress=printed)

    # Each blob may have to be stored once more.
    for _ in work.blobs:
        try:
            return start()
        except Error as error:
            if error.kind != "not_found" or not store.forget_lost(work.blobs):
                raise
    return start()


def detach_work(session: Session, work: Work) -> JobHandle:
    """Hands a job of the worker to the mesh. Its blobs go along: stored ones are removed when this program ends."""
    body = _body_of(work, session, None)
    return send_detached(Submission(session, session._gateway(), "run", body, _options_of(work, session._python)))


def _options_of(work: Work, python: Python) -> JobOptions:
    terms = work.options.terms
    return replace(work.options, terms=replace(terms, packages=terms.packages or python.packages))


def program_id(session: Session) -> str:
    """Calls with one id share processes."""
    return session._nesting.program if session._nesting else f"{_PROGRAM}-{os.getpid()}"


def _body_of(work: Work, session: Session, store: BlobStore | None) -> bytes:
    python = session._python
    names = {its: store.name_of(its) for its in work.blobs if its.is_stored} if store else {}
    # Without a mesh, the worker reads them where they are.
    paths = {blob.id: name for blob, name in names.items() if os.path.isabs(name)}
    # The largest has the last file, whatever comes beside it: a process that has it there keeps it.
    placed = sorted((its for its in work.blobs if its.id not in paths), key=lambda its: (its in names, len(its.data)))
    places: list[Blob | None] = [*[None] * (-len(placed) % BLOB_FILES), *placed]
    files, objects = {}, {}
    for at, blob in enumerate(places):
        path = f"shoal-values/{at}"
        if blob is not None:
            paths[blob.id] = path
        if blob is not None and blob in names:
            objects[path] = names[blob]
        else:
            files[path] = blob.data if blob else b""
    program, kind = program_id(session), work.kind
    environment = environment_for(session, is_reused="identity" in work.told)
    if work.told.get("is_class"):
        # Each run builds its own objects unless they are kept warm: a file that the constructor reads may have changed.
        program += f"-{work.told.get('model') or uuid.uuid4().hex}-{identity_of(environment['values'])}"
        # One process serves answers and saves.
        kind = "tables"
        # Files are matched in their order, and stored blobs come last: so this goes before all blobs.
        files = {_MODEL_FILE: program.encode(), **files}
    elif "identity" in work.told:
        # An earlier run's process may hold an old model or package, whose results would be kept under the new key.
        program += f"-{uuid.uuid4().hex}"
    told = {
        "program": program,
        "environment": environment,
        "is_stored": work.kind == "stored",
        "program_names": names_in_working_directory() if work.kind == "stored" else [],
        "python": f"{sys.version_info.major}.{sys.version_info.minor}",
        "cloudpickle": cloudpickle.__version__,
        "values": paths,
        **work.told,
    }
    fixed, identity = _worker_files(), identity_files(work, python, environment["values"])
    files = {**fixed, REQUEST_FILE: json.dumps(told).encode(), **identity, **files}
    arguments = f"{kind} {python.threads} {int(python.memory or MEMORY_BYTES_DEFAULT)}"
    request = {
        "map": f"export PYTHONHASHSEED=0; exec {shlex.quote(python.path)} -m {_MODULE} {arguments}",
        "feed": "arrow",
        "timeout_s": SECONDS_MAX,
        "files": [{"name": name, "bytes": len(data), "replaceable": name not in fixed} for name, data in files.items()],
        **work.head,
    }
    if objects:
        request["stored_files"] = [{"name": path, "object": its, "replaceable": True} for path, its in objects.items()]
    if python.memory is not None:
        request["memory"] = python.memory
    if work.table:
        request["table_bytes"] = len(work.table)
    return b"".join([json.dumps(request).encode(), b"\n", *files.values(), work.table])


def stream_of(batches: list[pa.RecordBatch]) -> bytes:
    """Batches as an Arrow stream. Each is a task."""
    sink = pa.BufferOutputStream()
    with pa.ipc.new_stream(sink, batches[0].schema) as writer:
        for batch in batches:
            writer.write_batch(batch)
    stream: bytes = sink.getvalue().to_pybytes()
    return stream


def tables_of(answer: Iterable[pa.RecordBatch], printed: Printed) -> Iterator[pa.Table]:
    """The tables that tasks have answered with, with their metadata. Shows what the functions have printed."""
    for batch in answer:
        for stream in batch["arrow"]:
            table = pa.ipc.open_stream(stream.as_buffer()).read_all()
            printed.take_answer(table.schema)
            yield table
    printed.end()


@cache
def _worker_files() -> dict[str, bytes]:
    """The worker as an archive, and a package that looks there: each file of a job costs a request to its owners."""
    archive = io.BytesIO()
    with zipfile.ZipFile(archive, "w") as modules:
        for path in sorted(Path(__file__).parent.with_name("_worker").glob("*.py")):
            modules.writestr(zipfile.ZipInfo(path.name), path.read_bytes(), zipfile.ZIP_DEFLATED)
    return {f"{_MODULE}/__init__.py": _PACKAGE, f"{_MODULE}/modules.zip": archive.getvalue()}
