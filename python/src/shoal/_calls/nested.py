"""The mesh inside of a call: a connection to the call's own peer, with the rights of its job."""

from __future__ import annotations

import concurrent.futures
import copy
import gc
import hashlib
import io
import json
import os
import pickle
import uuid
import zipfile
from concurrent.futures import Future
from dataclasses import asdict
from functools import cache
from pathlib import Path
from typing import TYPE_CHECKING, Any

from .. import _own_modules
from .._error import Error
from .._mesh import Mesh
from .._named_actors.handle import Address, NamedActor
from .._pickling import function, packing
from .._pickling.blobs import Blob
from .._pickling.packed import Packed
from .._pickling.sources import Bundle
from .._sql.state import ConnectionState
from .._transport.http import Gateway
from .._transport.login import Login
from .._worker import kept, nested, scope
from .python import Python
from .run import program_id
from .terms import Terms

if TYPE_CHECKING:
    from .._session import Session

#: Calls within calls go so deep.
DEPTH_MAX = 32
HIGH_PRIORITY = 10

#: By what the program has told.
_meshes: dict[str, _MeshOfCall] = {}
#: By this id, the peer knows all jobs that this process waits for.
_WAITER = uuid.uuid4().hex


class Nesting:
    """Where a call stands among its ancestors, and the calls that it has made."""

    def __init__(self, told: dict[str, Any]) -> None:
        self.depth: int = told["depth"]
        self.program: str = told["program"]
        #: The kinds of resources that it or an ancestor holds.
        self.held: list[str] = told["held"]
        self.open: set[Future[Any]] = set()

    def job_parameters(self, priority: int | str | None) -> dict[str, object]:
        """The slot of a waiting call serves only deeper ones, so no job here may have less than its depth."""
        wanted = HIGH_PRIORITY if priority == "high" else priority if isinstance(priority, int) else 0
        return {"waiter": _WAITER, "priority": max(self.depth, wanted)}

    def check_child(self, terms: Terms) -> None:
        if self.depth >= DEPTH_MAX:
            raise Error(f"calls within calls go {DEPTH_MAX} deep at most", "compute small cases in place")
        if wanted := next((its for its in self.held if getattr(terms, its)), None):
            what = f"a call that holds {wanted} cannot wait for one that needs {wanted}: none may be left"
            raise Error(what, "ask for them only in the inner call")

    def note(self, future: Future[Any]) -> None:
        self.open.add(future)
        future.add_done_callback(self.open.discard)


class _MeshOfCall(Mesh):
    """Its peer ends only with this process, so it asks no other."""

    _nesting: Nesting
    _why_not_returned = "it refers to the mesh, as a query or a function may; return rows, such as answer.arrow()"

    def _gateway(self, before: Gateway | None = None) -> Gateway:
        if kept.host is None:
            raise Error("this peer gives calls no way to the mesh", "run it as 'shoal up'")
        return self._peers.current

    def _failover(self, lost: Gateway) -> Gateway | None:
        return None

    def _end_call(self, has_returned: bool) -> None:
        """A call ends with those that it has made. If it has raised, they are cancelled."""
        while futures := self._nesting.open.copy():
            for future in () if has_returned else futures:
                future.cancel()
            concurrent.futures.wait(futures)
            self._nesting.open -= futures
        packing.inherited = None
        # The peer kills this process, so no blob may wait for its exit.
        if self._blob_store().has_any():
            function.forget_recent()
            gc.collect()
            self._blob_store().remove_unwanted()


def key_for_calls(key: str | None) -> str | None:
    """A process acts for a key by its id. The secret does not go along."""
    return key if key is None or key.startswith("as:") else f"as:SHOAL{key.split('_')[1].upper()}"


def nesting_for(session: Session, terms: Terms, blobs: dict[Blob, None]) -> dict[str, Any]:
    """What a call is told that refers to the mesh. Adds the package to the blobs of its job."""
    (package, digest), above = _package(), session._nesting
    blobs[package] = None
    return {
        "package": package.id,
        "digest": digest,
        "depth": above.depth + 1 if above else 1,
        "held": sorted({*(above.held if above else ()), *(its for its in ("gpus", "memory") if getattr(terms, its))}),
        "program": program_id(session),
        "python": asdict(session._python),
    }


def mesh_of_call(state: str) -> Mesh:
    """A connection with the settings that the program's had."""
    mesh = copy.copy(_shared_mesh())
    mesh._state = ConnectionState()
    mesh._state.text = state
    return mesh


def actor_of_call(address: tuple[Any, ...]) -> NamedActor:
    return NamedActor(Address(*address), _shared_mesh()._post_office().post)


def _shared_mesh() -> _MeshOfCall:
    """The calls in one process share threads, and are one caller to actors."""
    key = kept.request["key"]
    told: dict[str, Any] = {**kept.request["nesting"], "package": None}
    name = json.dumps([told, key, os.getpid()])
    if name not in _meshes:
        address = kept.host.gateway if kept.host else "127.0.0.1:1"
        mesh = _meshes[name] = _MeshOfCall(address, login=Login(key=key))
        mesh._python, mesh._nesting, mesh._calls = Python(**told["python"]), Nesting(told), {}
        mesh._has_removed_stale = True
        # Its copies share these.
        mesh._post_office(), mesh._blob_store()
    mesh = _meshes[name]
    if mesh._end_call not in nested.endings:
        nested.endings.append(mesh._end_call)
        _own_modules.begin_call(scope.current().sources)
        packing.inherited = _inherited
    return mesh


def _inherited() -> tuple[Bundle | None, Packed | None]:
    """The files of the program's modules are not here, so a call passes on the sources that it has got."""
    got = scope.current()
    if not got.bundles:
        return None, None
    names = tuple(dict.fromkeys(name for names, _ in got.bundles for name in names))
    sources = {name: its for _, sources in got.bundles for name, its in sources.items()}
    bundle, wire = Bundle((), pickle.dumps((names, sources), pickle.HIGHEST_PROTOCOL), False), got.handed_out
    if wire is None or isinstance(wire, bytes):
        return bundle, None if wire is None else Packed(wire)
    return bundle, Packed(bytes(got._read(wire[0])), tuple(Blob(bytes(got._read(its))) for its in wire[1]))


@cache
def _package() -> tuple[Blob, str]:
    """This package as an archive, and the hash of that."""
    folder, archive = Path(__file__).parents[1], io.BytesIO()
    with zipfile.ZipFile(archive, "w") as files:
        for path in sorted([*folder.glob("*.py"), *folder.glob("_*/*.py")]):
            files.writestr(
                zipfile.ZipInfo(path.relative_to(folder).as_posix()), path.read_bytes(), zipfile.ZIP_DEFLATED
            )
    return Blob(archive.getvalue()), hashlib.sha256(archive.getvalue()).hexdigest()[:32]
