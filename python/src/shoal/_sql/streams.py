"""Streams: rows into a source, rows out of a log, and the state of sources, views and sinks."""

from __future__ import annotations

import hashlib
import http.client
import json
import struct
import time
import uuid
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any
from urllib.parse import quote

import pyarrow as pa

from .._error import Error, error_of
from .._listing import _Listed
from .._transport.http import Gateway, PeerLost, plain_path
from .append_body import encode_rows

if TYPE_CHECKING:
    from .._mesh import Mesh

#: What a peer takes in one append, in bytes.
APPEND_BYTES_MAX = 64 << 20
#: For how long a request is repeated while the mesh recovers from a death, and the pause between tries, in seconds.
RECOVERY_SECONDS_MAX, RETRY_SECONDS = 30.0, 0.2

_PASSING = ("no_quorum", "not_ready", "timeout", "busy", "stale_layout", "unreachable", "conflict")
_PARTS = "application/x-shoal-appends"
_LENGTH = struct.Struct("<I")
_ERROR_MARK = 0xFFFFFFFF


@dataclass(frozen=True)
class Appended:
    """The receipt of an append."""

    #: The number of the append, which its rows have as ``_append``.
    append: int
    rows: int
    #: Whether this request id was appended before, so that nothing was added now.
    is_repeated: bool


@dataclass(frozen=True)
class Stream(_Listed):
    """A source, a materialized view or a sink."""

    name: str
    #: ``source``, ``view`` or ``sink``.
    kind: str
    rows: int
    #: The rows, records or files that wait for it, and about how long the oldest of them has waited.
    behind_rows: int
    lag_seconds: float
    late_rows: int
    #: Why it makes no progress.
    error: str | None
    #: All that the peer says of it.
    details: dict[str, Any] = field(repr=False, compare=False)

    _names = ("name", "kind", "rows", "behind", "lag", "late", "aside", "error")
    _right_aligned = (False, False, True, True, True, True, True, False)

    @property
    def set_aside(self) -> int:
        """The records that its connector has set aside in ``NAME.errors``."""
        return int(self.details.get("set_aside", 0))

    @property
    def waits_for(self) -> str | None:
        """The input that holds it up, and how."""
        return self.details.get("waits_for")

    def _cells(self) -> list[str]:
        figures = [f"{self.rows:,}", f"{self.behind_rows:,}", f"{self.lag_seconds:.1f} s", f"{self.late_rows:,}"]
        why = self.error or (f"waits for {self.waits_for}" if self.waits_for else "")
        return [self.name, self.kind, *figures, f"{self.set_aside:,}", why]


def stream_of(view: dict[str, Any]) -> Stream:
    figures = view["rows"], view["behind_rows"], view["lag_ms"] / 1000, view["late_rows"]
    return Stream(view["name"], view["kind"], *figures, view["error"], view)


class Tail:
    """The rows of a log in the order of their appends, each as a dict. Made by :meth:`Mesh.tail`.

    If the peer dies, another one goes on: no row is missed or given twice.
    """

    def __init__(self, mesh: Mesh, name: str, after: int | None, follow: bool) -> None:
        self._mesh, self._name, self._follow = mesh, name, follow
        #: The last append of which all rows were given. Another tail can go on from here.
        self.after = after
        self._rows = self._each_row()

    def __iter__(self) -> Tail:
        return self

    def __next__(self) -> dict[str, Any]:
        return next(self._rows)

    def tables(self) -> Iterator[pa.Table]:
        """The same rows as Arrow tables, each of whole appends. This is much faster."""
        for table in self._each_table():
            self.after = _last_append(table)
            yield table

    def _each_row(self) -> Iterator[dict[str, Any]]:
        for table in self._each_table():
            rows = table.to_pylist()
            for row, following in zip(rows, [*rows[1:], None]):
                if following is None or following["_append"] != row["_append"]:
                    self.after = row["_append"]
                yield row

    def _each_table(self) -> Iterator[pa.Table]:
        patience = _Patience(self._mesh)
        while True:
            peer = self._mesh._gateway()
            asked = {"after": self.after, "follow": "true" if self._follow else "false"}
            try:
                with peer.ask(
                    "GET", _path(self._name), asked, {"Accept": _PARTS}, tick=self._mesh._refresh_peers
                ) as body:
                    patience.losses.clear()
                    for table in _read_parts(peer, body):
                        patience = _Patience(self._mesh)
                        yield table.drop_columns([name for name in table.column_names if name == "_watermark"])
                return
            except Error as error:
                patience.bear(error, peer)


def append(mesh: Mesh, name: str, rows: Any, request_id: str | None) -> Appended:
    """Sends rows as one append, at another peer if need be."""
    body, row_format = encode_rows(rows, APPEND_BYTES_MAX)
    if len(body) > APPEND_BYTES_MAX:
        what = f"these rows have {len(body):,} bytes, and an append at most {APPEND_BYTES_MAX:,}"
        raise Error(what, "append them in parts; or put them, and INSERT from there")
    request_id = uuid.uuid4().hex if request_id is None else str(request_id)
    if not (request_id.isascii() and request_id.isprintable()):
        # A header cannot carry it.
        request_id = hashlib.sha256(request_id.encode()).hexdigest()
    headers = {"x-shoal-append-id": request_id, **({"x-shoal-format": row_format} if row_format else {})}
    patience = _Patience(mesh)
    while True:
        peer = mesh._gateway()
        try:
            with peer.ask("POST", _path(name), headers=headers, body=body) as response:
                receipt = peer.json_of(response)
            return Appended(receipt["append"], receipt["rows"], receipt["is_repeated"])
        except Error as error:
            patience.bear(error, peer)


class _Patience:
    """Decides whether a request that may be repeated is tried again."""

    def __init__(self, mesh: Mesh) -> None:
        self._mesh = mesh
        self._until: float | None = None
        #: The peers that were lost under the request since it was last answered.
        self.losses: list[str] = []

    def bear(self, error: Error, peer: Gateway) -> None:
        """Returns when it is time for another try, or raises the error."""
        self._until = self._until or time.monotonic() + RECOVERY_SECONDS_MAX
        if time.monotonic() > self._until:
            raise error
        if isinstance(error, PeerLost):
            error.count_in(self.losses)
            if self._mesh._failover(peer) is None:
                raise error
        elif error.kind in _PASSING:
            time.sleep(RETRY_SECONDS)
        else:
            raise error


def _path(name: str) -> str:
    """``live.bids`` is ``live/bids``, as in SQL."""
    name = plain_path(name)
    return "appends/" + quote(name if "/" in name else name.replace(".", "/", 1))


def _last_append(table: pa.Table) -> int:
    return int(table["_append"][-1].as_py())


def _read_parts(peer: Gateway, body: http.client.HTTPResponse) -> Iterator[pa.Table]:
    while True:
        try:
            head = body.read(_LENGTH.size)
            if not head:
                return
            (length,) = _LENGTH.unpack(head)
            part = body.read(None if length == _ERROR_MARK else length)
        except (http.client.HTTPException, OSError, struct.error) as error:
            raise peer.lost(error) from error
        if length == _ERROR_MARK:
            raise error_of(json.loads(part))
        if part:
            yield pa.ipc.open_stream(part).read_all()
