"""A mesh, by one of its peers."""

from __future__ import annotations

import http.client
import json
import os
import tempfile
import threading
import uuid
from collections.abc import Iterable, Mapping, Sequence
from contextlib import ExitStack
from pathlib import Path
from typing import IO, TYPE_CHECKING, Any
from urllib.parse import quote

import pyarrow as pa

from ._calls.environment import Variables, parse_variables
from ._calls.packages import Packages
from ._calls.python import Python
from ._error import Error
from ._listing import (
    DeadLetter,
    Job,
    Listing,
    Object,
    Status,
    StoredActor,
    dead_letter_of,
    job_of,
    object_of,
    status_of,
    stored_actor_of,
)
from ._named_actors.handle import NamedActor
from ._session import Session
from ._sql.files import existing_file, temporary_name, write_arrow, writer_of
from ._sql.frames import to_arrow
from ._sql.state import ConnectionState
from ._sql.streams import Appended, Stream, Tail, append, stream_of
from ._transport.http import Gateway, object_path, plain_path
from ._transport.login import Login
from ._transport.peers import Peers
from ._windows.path_strings import check_mesh_name, local_file_name

if TYPE_CHECKING:
    from ._named_actors.mailbox import PostOffice

#: Where frames are while a query reads them, and large values while calls use them.
FRAMES_BUCKET = "shoal-frames"
#: A frame that a program has left behind goes after so many seconds.
FRAME_SECONDS_MAX = 24 * 3600
#: Where wheels and their lock files are.
PACKAGES_BUCKET = "shoal-packages"
_PIECE = 1 << 20
_office_turn = threading.Lock()


class Mesh(Session):
    """A mesh of peers. Tables are its objects.

    Made by :func:`shoal.connect`. It may be used by several threads.
    """

    _is_mesh = True
    _office: PostOffice | None = None

    def __init__(
        self,
        address: str,
        python: str | None = None,
        memory: int | None = None,
        threads: int = 1,
        *,
        login: Login | None = None,
        env: Variables | None = None,
    ) -> None:
        self._peers = Peers(address, login or Login())
        self._key = login.key if login else None
        self._state = ConnectionState()
        self._python = Python(python or "python3", memory, threads, variables=parse_variables(env))
        self._frames: str | None = None if login and login.key else f"{FRAMES_BUCKET}/"
        self._has_removed_stale = False

    def __repr__(self) -> str:
        return f"the mesh of the peer at {self._peers.current.address}"

    def get(self, name: str | Object, path: str | os.PathLike[str] | None = None) -> bytes | None:
        """Fetches an object: into a file, or where no path is named, as bytes.

        The file appears once it is whole. To have rows, ask for them with :meth:`sql`.
        """
        name = _name_of(name)
        if path is None:
            with tempfile.SpooledTemporaryFile(_PIECE) as whole:
                self._get_into(name, whole)
                whole.seek(0)
                return whole.read()
        target = os.fspath(path)
        if os.path.isdir(target):
            target = os.path.join(target, local_file_name(name))
        partial = f"{target}.{uuid.uuid4().hex[:8]}.part"
        try:
            with open(partial, "xb") as file:
                self._get_into(name, file)
            os.replace(partial, target)
        except BaseException:
            if os.path.exists(partial):
                os.unlink(partial)
            raise
        return None

    def ls(self, prefix: str = "") -> Listing[Object]:
        """The objects whose names begin so."""
        found: Listing[Object] = Listing()
        after: str | None = None
        while True:
            page = self._json("GET", "objects", {"prefix": plain_path(prefix), "after": after})
            found.extend(object_of(view) for view in page["objects"])
            if not page["more"] or not page["objects"]:
                return found
            after = page["objects"][-1]["name"]

    def rm(self, name: str | Object) -> None:
        """Removes one object."""
        path, headers = object_path(_name_of(name)), _new_request_id()
        self._with_failover(lambda peer: peer.json("DELETE", path, headers=headers))

    def append(self, name: str, rows: Any, *, request_id: str | None = None) -> Appended:
        """Appends rows to a source: all of them, or none. Every query sees them once this returns.

        ``rows`` is a dict, a list of dicts, a frame or the path of a file. If the peer dies or hangs, another one is
        asked, and the rows are appended once. With a ``request_id`` that holds for a repeat by another program too.
        """
        self._refuse_in_transaction("an append to a source")
        return append(self, name, rows, request_id)

    def tail(self, name: str, *, after: int | None = None, follow: bool = False) -> Tail:
        """The rows of a source or an append-only view, behind the append ``after``. With ``follow`` they never end."""
        return Tail(self, name, after, follow)

    def named_actor(
        self,
        cls: type,
        name: str,
        /,
        *,
        args: Sequence[Any] = (),
        kwargs: Mapping[str, Any] | None = None,
        replace_code: bool = False,
        timeout: float = 300,
        packages: Packages | None = None,
        gpus: float | None = None,
        memory: int | None = None,
        labels: Mapping[str, str] | None = None,
    ) -> NamedActor:
        """The actor ``BUCKET/KEY``, which outlives its peer and this program: ``named_actor(Cart, "shop/7").add(1)``.

        If there is none, it is built as ``cls(*args, **kwargs)``. The mesh stores the object after each change, before
        the result leaves, and each call counts once. Edited code replaces the actor's. With ``replace_code``, so do older
        code and the options. A call may take ``timeout`` seconds. The other options are those of :meth:`actor`.
        """
        from ._named_actors.opening import ActorOptions, open_actor

        self._refuse_in_transaction("a named actor")
        options = ActorOptions(timeout, packages, gpus, memory, labels)
        return open_actor(self, cls, name, args, kwargs, replace_code, options)

    def replace_actor_code(
        self,
        cls: type,
        prefix: str,
        /,
        *,
        timeout: float = 300,
        packages: Packages | None = None,
        gpus: float | None = None,
        memory: int | None = None,
        labels: Mapping[str, str] | None = None,
    ) -> list[str]:
        """Replaces the code and options of all actors of this class whose names begin with ``prefix``.

        It returns their names. If it fails for some, it replaces the others and then raises. It is safe to repeat.
        """
        from ._named_actors.opening import ActorOptions, replace_code_under

        self._refuse_in_transaction("a named actor")
        return replace_code_under(self, cls, prefix, ActorOptions(timeout, packages, gpus, memory, labels))

    def discard_unreadable_calls(self, sender: str, receiver: str) -> int:
        """Discards the calls between two named actors that the receiver's code cannot read, and returns their number."""
        total = 0
        while discarded := self._json("DELETE", f"unreadable-calls/{quote(sender)}", {"to": receiver})["discarded"]:
            total += discarded
        return total

    def dead_letters(self, name: str) -> Listing[DeadLetter]:
        """The calls from other actors, and the outcomes of jobs, on which a named actor has failed; oldest first."""
        return Listing(map(dead_letter_of, self._json("GET", f"dead-letters/{quote(name)}")["letters"]))

    def retry_dead_letters(self, name: str, letters: Iterable[DeadLetter | int] | None = None) -> int:
        """Delivers these dead letters of an actor again, or all that it has kept. Returns their number."""
        kept = (its for its in self.dead_letters(name) if its.can_retry) if letters is None else letters
        return self._resolve_dead_letters(name, "retry", kept)

    def drop_dead_letters(self, name: str, letters: Iterable[DeadLetter | int] | None = None) -> int:
        """Deletes these dead letters of an actor, or all. Returns their number."""
        return self._resolve_dead_letters(name, "drop", self.dead_letters(name) if letters is None else letters)

    def _resolve_dead_letters(self, name: str, action: str, letters: Iterable[DeadLetter | int]) -> int:
        ids = [letter if isinstance(letter, int) else letter.id for letter in letters]
        body = json.dumps({"action": action, "ids": ids}).encode()
        answer = self._with_failover(lambda peer: peer.post(f"dead-letters/{quote(name)}", body))
        return int(json.loads(answer)["found"])

    def named_actors(self, prefix: str = "") -> Listing[StoredActor]:
        """The named actors whose names begin so, awake or asleep."""
        found: Listing[StoredActor] = Listing()
        while True:
            page = self._json("GET", "named-actors", {"prefix": prefix, "after": found[-1].name if found else None})
            found.extend(map(stored_actor_of, page["actors"]))
            if not page["more"]:
                return found

    def remove_actor(self, name: str) -> None:
        """Deletes a named actor with its state, its alarm, and the calls that it has yet to send."""
        self._json("DELETE", f"named-actors/{quote(name)}")
        self._post_office().forget(name)

    def streams(self) -> Listing[Stream]:
        """The sources, materialized views and sinks, with their rows and lag."""
        return Listing(stream_of(view) for view in self._json("GET", "streams"))

    def jobs(self) -> Listing[Job]:
        """The queries that run and ran, from all peers, newest first. :meth:`job` gives a handle of one."""
        return Listing(job_of(view) for view in self._json("GET", "jobs"))

    def cancel(self, job: str | Job) -> None:
        """Cancels a query, whoever runs it."""
        self._json("DELETE", f"jobs/{job.id if isinstance(job, Job) else job}")

    def status(self) -> Status:
        """The members, and what is wrong."""
        self._peers.put_off_refresh()
        return status_of(self._with_failover(self._peers.status_of))

    def _post_office(self) -> PostOffice:
        from ._named_actors.mailbox import PostOffice

        with _office_turn:
            # A fork has none of the threads, and must be another caller.
            if self._office is None or self._office.process != os.getpid():
                self._office = PostOffice(self)
            return self._office

    def _refresh_peers(self) -> None:
        self._peers.refresh()

    def _gateway(self, before: Gateway | None = None) -> Gateway:
        self._peers.refresh()
        return self._peers.current

    def _failover(self, lost: Gateway) -> Gateway | None:
        return self._peers.failover(lost)

    def _exists(self, table: str) -> bool:
        page = self._json("GET", "objects", {"prefix": f"{plain_path(table)}/", "limit": 1})
        return bool(page["objects"])

    def _put(self, source: Any, name: str, guard: str) -> Object:
        check_mesh_name(name)
        if not isinstance(source, (str, os.PathLike)):
            write, table = writer_of(name), to_arrow(source)
            with tempfile.TemporaryDirectory(prefix="shoal-") as folder:
                path = os.path.join(folder, "frame")
                write(table, path)
                return self._put_file(path, name, guard)
        return self._put_file(existing_file(source), name, guard)

    def _upload_frame(self, gateway: Gateway, table: pa.Table, cleanup: ExitStack) -> str:
        with tempfile.TemporaryDirectory(prefix="shoal-") as folder:
            path = os.path.join(folder, "frame.arrow")
            write_arrow(table, path)
            return self._upload_file(path, cleanup)

    def _upload_file(self, path: str, cleanup: ExitStack) -> str:
        self._remove_stale_frames()
        there = self._frames_folder() + temporary_name(path)
        cleanup.callback(self._remove_quietly, there)
        self._put_file(path, there, "none")
        return there

    def _store_blob(self, data: bytes) -> str:
        self._remove_stale_frames()
        name = f"{self._frames_folder()}{uuid.uuid4().hex}.bin"
        headers = {"x-shoal-guard": "none", **_new_request_id()}

        def put(peer: Gateway) -> None:
            with peer.ask("PUT", object_path(name), headers=headers, body=data) as response:
                peer.json_of(response)

        self._with_failover(put)
        return name

    def _peer_platforms(self) -> Sequence[Mapping[str, Any]]:
        return list(self._json("GET", "platforms").values())

    def _store_packages(self, cache: Path, files: Sequence[str], bucket: str | None) -> str:
        def is_stored(name: str) -> bool:
            return any(found.name == name for found in self.ls(name))

        key = self._json("GET", "key") or {}
        is_limited = PACKAGES_BUCKET not in (key.get("buckets") or [PACKAGES_BUCKET])
        parent = bucket or (is_limited and key.get("scratch_folder"))
        folder = f"{parent}/_{PACKAGES_BUCKET}" if parent else PACKAGES_BUCKET
        if bucket is None and not is_stored(f"{folder}/{files[-1]}"):
            folder += "/temporary"
        for file in (its for its in files if not is_stored(f"{folder}/{its}")):
            self._put_file(str(cache / file), f"{folder}/{file}", "none")
        return f"{folder}/{files[-1]}"

    def _frames_folder(self) -> str:
        """A key that cannot write to all buckets uses its scratch folder."""
        if self._frames is None:
            parent = self._json("GET", "key").get("scratch_folder")
            self._frames = f"{parent}/_{FRAMES_BUCKET}/" if parent else f"{FRAMES_BUCKET}/"
        return self._frames

    def _has_blob(self, name: str) -> bool:
        first_byte = {"Range": "bytes=0-0"}
        try:
            self._with_failover(lambda peer: peer.ask("GET", object_path(name), headers=first_byte).close())
        except Error as error:
            if error.kind != "not_found":
                raise
            return False
        return True

    def _remove_blob(self, name: str) -> None:
        self._remove_quietly(name)

    def _remove_quietly(self, name: str) -> None:
        try:
            self.rm(name)
        except Error:
            # It was not stored, or goes with a later sweep.
            pass

    def _remove_stale_frames(self) -> None:
        """Removes frames of programs that were killed before they could."""
        if self._has_removed_stale:
            return
        self._has_removed_stale = True
        try:
            frames = self.ls(self._frames_folder())
            now = self._mesh_time() if frames else 0
        except Error:
            # A listing needs more members than the frame that is about to be stored. A later connection cleans up.
            return
        for found in frames:
            if now - found.modified.timestamp() > FRAME_SECONDS_MAX:
                self._remove_quietly(found.name)

    def _mesh_time(self) -> float:
        """Returns the members' median time in seconds."""
        return float(self._json("GET", "time")["now_ms"]) / 1000

    def _json(self, method: str, path: str, parameters: Mapping[str, object] | None = None) -> Any:
        """A small answer of this peer or, if it is gone, of another one. The request must bear a repeat."""
        return self._with_failover(lambda peer: peer.json(method, path, parameters))

    def _put_file(self, path: str, name: str, guard: str) -> Object:
        request_id = _new_request_id()

        def put(peer: Gateway) -> Object:
            headers = {"Content-Length": str(os.path.getsize(path)), "x-shoal-guard": guard, **request_id}
            with open(path, "rb") as body, peer.ask("PUT", object_path(name), headers=headers, body=body) as response:
                return object_of(peer.json_of(response))

        return self._with_failover(put)

    def _get_into(self, name: str, file: IO[bytes]) -> None:
        def get(peer: Gateway) -> None:
            file.seek(0)
            file.truncate()
            with peer.ask("GET", object_path(name)) as response:
                missing = int(response.headers["Content-Length"])
                try:
                    while piece := response.read(min(_PIECE, missing)):
                        file.write(piece)
                        missing -= len(piece)
                except (http.client.HTTPException, OSError) as error:
                    raise peer.lost(error) from error
                # http.client takes a connection that breaks off for the end.
                if missing:
                    raise peer.lost(EOFError(f"{missing:,} bytes are missing"))

        self._with_failover(get)


def _new_request_id() -> dict[str, str]:
    """The header by which a change is made once, however many peers get it."""
    return {"x-shoal-request-id": uuid.uuid4().hex}


def _name_of(named: str | Object) -> str:
    return named.name if isinstance(named, Object) else named
