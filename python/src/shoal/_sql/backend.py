"""How a session reaches its engine: whom it asks, what a name means there, and where uploads go."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Callable, Mapping
from contextlib import ExitStack
from types import FrameType
from typing import TYPE_CHECKING, Any, TypeVar

import pyarrow as pa

from .._error import Error
from .._listing import Object
from .._transport.http import Gateway, PeerLost
from .._worker.copies import copy_table
from .frames import referenced_frames, to_arrow, visible_frames
from .read_only import statements_of
from .state import ConnectionState, Transaction, part_of

if TYPE_CHECKING:
    from .._named_actors.mailbox import PostOffice

_Answered = TypeVar("_Answered")


class Backend(ABC):
    """The private part of a session, which a mesh and a folder each complete."""

    _state: ConnectionState
    #: The transaction of all statements, in the copy that :meth:`transaction` gives.
    _bound: Transaction | None = None

    @abstractmethod
    def _put(self, source: Any, name: str, guard: str) -> Object:
        """Stores a file or a frame under exactly this name. ``guard`` is the value of ``x-shoal-guard``."""

    @abstractmethod
    def _gateway(self, before: Gateway | None = None) -> Gateway:
        """Whom to ask now; for a query that runs again, with who was asked before."""

    def _failover(self, _lost: Gateway) -> Gateway | None:
        """Whom to ask when that one is lost."""
        return None

    def _refresh_peers(self) -> None:
        """Learns, now and then, whom else to ask: peers come and go during a long job."""

    def _post_office(self) -> PostOffice:
        raise Error("named actors need a mesh", "start a peer with: shoal up -d --allow-exec")

    def _transaction(self) -> Transaction | None:
        return self._bound or self._state.transaction()

    def _refuse_in_transaction(self, what: str) -> None:
        if self._transaction():
            raise Error(f"{what} cannot take part in a transaction", "do it before or after")

    def _is_table(self, name: str) -> bool:
        """Whether a plain name is a table without any frame: temporary, of a schema in use, or stored."""
        transaction = self._transaction()
        session = transaction.text if transaction else self._state.text
        paths = [f"{schema}/{name}" for schema in part_of(session, "settings").get("search_path", [])]
        return name in part_of(session, "temporary") or any(map(self._exists, paths or [name]))

    def _with_failover(
        self,
        ask: Callable[[Gateway], _Answered],
        before: Gateway | None = None,
        *,
        is_repeatable: bool = True,
        losses: list[str] | None = None,
    ) -> _Answered:
        """Asks, and asks one more peer if the first is lost under the request.

        Peers that refuse the connection do not count. What must not be done twice goes on only after those.
        ``losses`` has the losses of earlier tries of this request, and gets those of this one.
        """
        now = self._gateway(before)
        losses = [] if losses is None else losses
        while True:
            try:
                return ask(now)
            except PeerLost as lost:
                lost.count_in(losses)
                other = self._failover(now) if is_repeatable or lost.was_refused else None
                if other is None:
                    raise
                now = other

    @abstractmethod
    def _exists(self, table: str) -> bool:
        """Whether a plain name is a table without any frame."""

    @abstractmethod
    def _upload_frame(self, gateway: Gateway, table: pa.Table, cleanup: ExitStack) -> str:
        """Brings a frame to where it can be read, until the cleanup; gives its name there."""

    @abstractmethod
    def _upload_file(self, path: str, cleanup: ExitStack) -> str:
        """The same for a file of this machine. Its name there has the same ending."""

    @abstractmethod
    def _store_blob(self, data: bytes) -> str:
        """Brings bytes to where workers get them; gives their name there."""

    @abstractmethod
    def _has_blob(self, name: str) -> bool:
        """Whether they are still there."""

    @abstractmethod
    def _remove_blob(self, name: str) -> None:
        """Removes them, if it can."""

    def _frames_of(
        self,
        query: str,
        caller: FrameType | None,
        values: Mapping[str, Any],
        tables: Mapping[str, Any] | None,
        gateway: Gateway,
    ) -> dict[str, pa.Table]:
        """The frames that a query names."""
        # A text may name a table, and so a frame.
        texts = {f"${name}": value for name, value in values.items() if isinstance(value, str)}
        words = " ".join([query, *texts.values()])
        given = dict(tables or {})
        seen = visible_frames(caller, words)

        def tables_read() -> list[str]:
            parts = statements_of(query)
            parts = parts if len(parts) > 1 else [query]
            named = self._with_failover(lambda now: [its for part in parts for its in _tables_of(now, part)], gateway)
            return [table for table in (texts.get(its, its) for its in named) if table not in given]

        found = referenced_frames(words, seen, tables_read, self._is_table)
        # Taken as they are now: the program may change them before the query runs again.
        return {name: copy_table(to_arrow(frame, name)) for name, frame in {**found, **given}.items()}


def _tables_of(gateway: Gateway, query: str) -> list[str]:
    """The tables that a query names, as the engine reads it. One that a parameter names is `$name`."""
    tables: list[str] = gateway.json("POST", "sql/tables", send={"sql": query})["tables"]
    return tables
