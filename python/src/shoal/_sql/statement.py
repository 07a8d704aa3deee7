"""Runs one statement in the session of its connection or its transaction."""

from __future__ import annotations

import atexit
import json
import os
import time
from collections.abc import Mapping
from contextlib import ExitStack, nullcontext, suppress
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING, Any

import pyarrow as pa

from .._error import Error
from .._job import JobHandle, send_detached
from .._transport.http import Gateway
from .._transport.records import Batches, Records
from .._transport.submission import DEFAULT_OPTIONS, JobOptions, Submission
from .answer import Answer
from .read_only import ending_of, is_plain_query, needs_session, only_reads, statements_of
from .state import Transaction, part_of
from .tables import Target

if TYPE_CHECKING:
    from .._session import Session

#: How often a COMMIT is sent while its outcome is unknown, and the pause between, in seconds.
COMMIT_TRIES = 3
COMMIT_PAUSE_SECONDS = 1.0
_REFUSALS = {"invalid", "not_found", "conflict", "forbidden", "unauthenticated", "bad_data"}
_IN_DOUBT = {"unknown_outcome", "lost_sight_of"}


@dataclass(frozen=True)
class Statement:
    """A statement with encoded parameters, and with frames under the names that it has for them."""

    connection: Session
    gateway: Gateway
    query: str
    values: Mapping[str, Any] = field(default_factory=dict)
    frames: Mapping[str, pa.Table] = field(default_factory=dict)
    task_memory: int | None = None
    options: JobOptions = DEFAULT_OPTIONS

    def run(self) -> Answer:
        transaction = self.connection._transaction()
        with transaction.turn if transaction else nullcontext():
            if transaction is None:
                return self._run_in(None)
            transaction.check_open()
            if self.options.request_id is not None:
                hint = "detach the whole transaction as one script, with that id"
                raise Error("a statement inside a transaction takes no request_id", hint)
            ending = ending_of(self.query)
            try:
                return self._commit(transaction) if ending == "COMMIT" else self._run_in(transaction)
            finally:
                if ending:
                    transaction.is_open = False

    def detach(self) -> JobHandle:
        self.connection._refuse_in_transaction("a detached job")
        with ExitStack() as cleanup:
            as_script = len(statements_of(self.query)) > 1 or needs_session(self.query)
            body = self._body(self.connection._state.text or None, cleanup, as_script=as_script)
            submission = Submission(self.connection, self.gateway, "sql", body, self.options)
            # The job reads its frames after this program has ended. They go with a later sweep.
            cleanup.pop_all()
        return send_detached(submission)

    def _run_in(self, transaction: Transaction | None) -> Answer:
        connection, is_write = self.connection, not only_reads(self.query)
        before = session = transaction.text if transaction else connection._state.text

        def ask() -> Batches:
            nonlocal session
            if transaction:
                transaction.check_open()
            with ExitStack() as cleanup:
                body = self._body(session if session or needs_session(self.query) else None, cleanup)
                gateway, is_seen = connection._gateway(self.gateway), is_write and not transaction
                submission = Submission(connection, gateway, "sql", body, self.options, is_write=is_seen)
                batches = Batches(Records(submission, cleanup.pop_all(), query=self.query))
            session = batches.session or session
            return batches

        def means_the_same() -> bool:
            now = connection._transaction()
            text = now.text if now else connection._state.text
            return part_of(text, "settings") == part_of(session, "settings") and transaction in (None, now)

        def write(target: Target) -> Answer:
            # The request id names the query, and not the statements that store its rows.
            unnamed = replace(self.options, request_id=None)
            return target.write_query(self.query, lambda sql: replace(self, query=sql, options=unnamed).run())

        writer = write if is_plain_query(self.query) else None
        answer = Answer(ask, session=connection, write=writer, may_write=means_the_same)
        if is_write:
            # An answer that keeps its rows never runs its statement again.
            answer.arrow()
        if session != before:
            self._adopt(transaction, before, session)
        return answer

    def _adopt(self, transaction: Transaction | None, before: str, after: str) -> None:
        state, is_open = self.connection._state, bool(part_of(after, "transaction"))
        if transaction:
            transaction.text, transaction.is_open = after, is_open
        elif is_open:
            state.begin(before, after)
        if not is_open:
            state.adopt(transaction.before if transaction else before, after)
        if part_of(after, "temporary") and not state.is_closed_at_exit:
            state.is_closed_at_exit = True
            atexit.register(Statement(self.connection, self.gateway, "DISCARD TEMP")._run_at_exit, os.getpid())

    def _run_at_exit(self, process: int) -> None:
        if process == os.getpid() and part_of(self.connection._state.text, "temporary"):
            # What stays expires.
            with suppress(Error):
                self._run_in(None)

    def _commit(self, transaction: Transaction) -> Answer:
        tries = 1
        while True:
            try:
                return self._run_in(transaction)
            except Error as error:
                if error.kind in _REFUSALS and error.code not in _IN_DOUBT:
                    with suppress(Error):
                        Statement(self.connection, self.gateway, "ROLLBACK")._run_in(transaction)
                    raise
                if tries == COMMIT_TRIES:
                    hint = "the transaction may have been committed; before you repeat it, look at DESCRIBE HISTORY"
                    error.hint, error.code = hint, "unknown_outcome"
                    raise error from None
            tries += 1
            time.sleep(COMMIT_PAUSE_SECONDS)

    def _body(self, session: str | None, cleanup: ExitStack, *, as_script: bool = False) -> bytes:
        """The request. Its frames are uploaded, and stay until the cleanup."""
        gateway = self.connection._gateway(self.gateway)
        tables = {name: self.connection._upload_frame(gateway, its, cleanup) for name, its in self.frames.items()}
        request = {
            "sql": self.query,
            "params": self.values or None,
            "task_memory": self.task_memory,
            "tables": tables or None,
            "session": session,
            "script": as_script or None,
        }
        return json.dumps({key: its for key, its in request.items() if its is not None}, separators=(",", ":")).encode()
