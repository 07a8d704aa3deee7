"""Sends a job to a peer, and again to others under the same request id if that peer is lost."""

from __future__ import annotations

import http.client
import secrets
import sys
import time
from dataclasses import dataclass
from datetime import timedelta
from typing import TYPE_CHECKING, Literal

from .._calls.terms import NO_TERMS, Terms
from .._error import Error, unknown_outcome
from .._verification import warn_of_findings
from .http import Gateway, PeerLost, PeersLost, Tick

if TYPE_CHECKING:
    from .._session import Session

Priority = int | Literal["low", "normal", "high"]
#: Seconds, or a ``timedelta``.
Duration = float | timedelta

#: A request is given up once so many peers were lost under it, unless its job has outlived them.
LOSSES_MAX = 2
#: How long a request is repeated while the mesh recovers from a death, and the pause between tries, in seconds.
RECOVERY_SECONDS_MAX = 30.0
RETRY_SECONDS = 0.2
#: Marks a request id that the user has not named. The mesh forgets it an hour after the answer has arrived.
DRAWN_ID_PREFIX = b"drawn-id".hex()
#: The kinds of errors that may pass while the mesh recovers.
PASSING = frozenset({"unreachable", "no_quorum", "timeout", "busy", "stale_layout", "not_ready"})


@dataclass(frozen=True)
class JobOptions:
    """How a job is run and kept; see :meth:`shoal.Mesh.sql`."""

    detach: bool = False
    priority: Priority | None = None
    timeout: Duration | None = None
    keep: Duration | None = None
    request_id: str | None = None
    speculate: bool = False
    terms: Terms = NO_TERMS
    #: The id of the peer that has its inputs.
    near: str | None = None

    def parameters(self) -> dict[str, object]:
        """The options that are set, as the gateway takes them."""
        every = {
            "detach": "true" if self.detach else None,
            "priority": self.priority,
            "timeout_s": seconds_of(self.timeout),
            "keep_s": seconds_of(self.keep),
            "request_id": self.request_id,
            "speculate": "true" if self.speculate else None,
            "near": self.near,
            **self.terms.parameters(),
        }
        return {name: value for name, value in every.items() if value is not None}


DEFAULT_OPTIONS = JobOptions()


def seconds_of(duration: Duration | None) -> float | None:
    return duration.total_seconds() if isinstance(duration, timedelta) else duration


class Submission:
    """One request for a job, or for the stored answer of one if there is no ``body``."""

    def __init__(
        self,
        session: Session,
        gateway: Gateway,
        path: str,
        body: bytes | None = None,
        options: JobOptions = DEFAULT_OPTIONS,
        *,
        is_write: bool = False,
    ) -> None:
        self._session = session
        self._path = path
        self._body = body
        self._parameters = options.parameters()
        if not session._is_mesh and (options.detach or options.keep is not None or options.request_id is not None):
            raise Error("detach, keep and request_id need a mesh", "start a peer with: shoal up -d; then connect()")
        if session._nesting and not options.detach:
            self._parameters.update(session._nesting.job_parameters(options.priority))
        self._terms = options.terms
        if session._is_mesh and body is not None:
            self._parameters.setdefault("request_id", DRAWN_ID_PREFIX + secrets.token_hex(8))
        self._request_id = self._parameters.get("request_id")
        self._is_write = is_write or options.detach
        self._is_resent = False
        #: The peers that were lost since the job was last seen to outlive one.
        self._losses: list[str] = []
        #: The peer that is asked now.
        self.gateway = session._gateway() if session._is_mesh else gateway
        #: The job's id. It changes if a short query begins anew at another peer.
        self.job = ""

    def connect(self, tick: Tick | None = None) -> http.client.HTTPResponse:
        """Sends the request until a peer takes it."""

        def while_waiting() -> None:
            self._session._refresh_peers()
            if tick is not None:
                tick()

        until = time.monotonic() + RECOVERY_SECONDS_MAX
        while True:
            try:
                response = self._send(while_waiting)
            except Error as error:
                has_time = time.monotonic() < until
                if isinstance(error, PeerLost) and not error.was_refused:
                    self.move_on(error)
                elif has_time and (isinstance(error, PeerLost) or error.kind == "not_ready"):
                    self._switch(error)
                    time.sleep(RETRY_SECONDS if error.kind == "not_ready" else 0)
                elif has_time and self._is_resent and error.kind in PASSING:
                    time.sleep(RETRY_SECONDS)
                else:
                    raise self._explained(error)
                continue
            before, self.job = self.job, response.headers.get("x-shoal-job", "")
            if before == self.job:
                self._losses.clear()
            if "x-shoal-repeated" in response.headers and not self._is_resent:
                print(f"job {self.job} has this request id already, so nothing runs again", file=sys.stderr)
            return response

    def move_on(self, lost: Error) -> None:
        """Turns to another peer after one that may have the request. Raises if it must not or cannot be sent again."""
        if self._is_write and self._request_id is None:
            hint = "it was not sent again; before you repeat it, see whether it took effect: DESCRIBE HISTORY 'TABLE'"
            raise unknown_outcome(lost.message, hint, lost.kind) from None
        self._is_resent = True
        self._losses.append(lost.message)
        self._switch(lost)
        if len(self._losses) >= LOSSES_MAX and not self._has_job_survived():
            what = f"two peers were lost under this request, so no other is asked: {'; '.join(self._losses)}"
            hint = "the request may be what ends them: read their logs before you repeat it"
            raise PeersLost(what, f"{hint}; {self._remedy()}" if self._is_write else hint, lost.kind) from None

    def warn_of_verification(self, *, is_done: bool) -> None:
        """Tells what a verified job has found, once it has ended."""
        if self._terms.verify:
            warn_of_findings(self.job, lambda: self.gateway.json("GET", f"jobs/{self.job}/report"), is_done=is_done)

    def _send(self, tick: Tick) -> http.client.HTTPResponse:
        """Sends the request once."""
        if self._body is None:
            return self.gateway.ask("GET", self._path, tick=tick)
        resent = {"resent": "true"} if self._is_resent and self._request_id else {}
        return self.gateway.ask("POST", self._path, {**self._parameters, **resent}, body=self._body, tick=tick)

    def _switch(self, lost: Error) -> None:
        other = self._session._failover(self.gateway)
        if other is None:
            raise self._explained(lost)
        self.gateway = other

    def _has_job_survived(self) -> bool:
        """Whether the mesh still knows the job. It then bounds the job's attempts itself."""
        try:
            return bool(self.job and self.gateway.json("GET", f"jobs/{self.job}"))
        except Error as error:
            return error.kind != "not_found"

    def _explained(self, error: Error) -> Error:
        """The error of a write that may go on is final, and has a remedy."""
        is_open = error.kind in PASSING and (self._is_resent or error.kind == "timeout")
        if is_open and self._is_write and self._request_id is not None:
            return PeersLost(error.message, self._remedy(), error.kind)
        return error

    def _remedy(self) -> str:
        return f"the job may go on; repeat it at any peer with request_id={self._request_id!r}, and it is made once"
