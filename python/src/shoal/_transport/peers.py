"""The peer that is asked, and the other peers of its mesh that can take its place."""

from __future__ import annotations

import errno
import hmac
import http.client
import json
import queue
import secrets
import socket
import sys
import threading
import time
from dataclasses import replace
from typing import Any

from .._error import Error
from .http import Gateway, PeerLost
from .liveness import ALONE_SECONDS, Liveness
from .login import CERTIFICATE_BYTES_MAX, Login, trusting_mesh
from .release import refuse_old_peers

#: While requests are made, the members are asked for again after so many seconds.
REFRESH_SECONDS = 2.0
#: The most peers that are tried in the place of a lost one.
OTHERS_MAX = 16
#: How long another peer may take to show that it is there, in seconds.
PROBE_SECONDS_MAX = 15.0
#: The head start of each peer before the next one is tried beside it, in seconds.
HEAD_START_SECONDS = 0.1
#: The longest answer with a proof, in bytes.
PROOF_BYTES_MAX = 1 << 10

StatusView = dict[str, Any]


class Peers:
    """What a program knows of its mesh. It may be used by several threads."""

    def __init__(self, address: str, login: Login) -> None:
        self._login = login
        self._failover_turn = threading.Lock()
        #: The id of the first mesh that has told its status, and the addresses in its last one, the living first.
        self._mesh: str | None = None
        self._members: list[str] = []
        #: The member ids of the peers that were asked, by address.
        self._ids: dict[str, str | None] = {}
        self._refresh_at = 0.0
        self._has_no_authority = False
        self.current, self._liveness = self._watch(address, is_one_of_several=len(login.peers) > 1)

    @property
    def mesh_id(self) -> str | None:
        return self._mesh

    def status_of(self, peer: Gateway) -> StatusView:
        status: StatusView = peer.json("GET", "status")
        refuse_old_peers(status)
        self._learn(peer, status)
        return status

    def refresh(self) -> None:
        """Asks for the members in the background, now and then: a peer that is lost can no longer tell them."""
        if time.monotonic() > self._refresh_at:
            self.put_off_refresh()
            self._liveness.probe.start()

    def put_off_refresh(self) -> None:
        self._refresh_at = time.monotonic() + REFRESH_SECONDS

    def failover(self, lost: Gateway) -> Gateway | None:
        """Turns to the first other peer that answers."""
        with self._failover_turn:
            if self.current.address != lost.address:
                # Another thread was faster.
                return self.current
            found = self._find_other(lost.address, with_standbys=self._liveness.is_silent)
            if found is None:
                return None
            address, status = found
            print(f"the peer at {lost.address} was lost; asking the one at {address}", file=sys.stderr)
            self.current, self._liveness = self._watch(address)
            self._learn(self.current, status)
            return self.current

    def _watch(self, address: str, *, is_one_of_several: bool = False) -> tuple[Gateway, Liveness]:
        """A gateway whose requests end if its peer hangs."""
        unwatched = Gateway(address, login=self._login)

        def probe() -> None:
            try:
                status = _ask_status(unwatched, ALONE_SECONDS)
            except (Error, ValueError) as error:
                if not _is_silence(error):
                    liveness.hear()
                return
            liveness.hear()
            self._learn(unwatched, status)

        liveness = Liveness(probe, lambda: self._is_dead(unwatched.address), is_one_of_several=is_one_of_several)
        return Gateway(address, login=self._login, liveness=liveness), liveness

    def _learn(self, peer: Gateway, status: StatusView) -> None:
        if status["mesh"] is None or self._mesh not in (None, status["mesh"]):
            return
        members = sorted(status["members"], key=lambda its: its["state"] != "alive")
        # Without TLS only the gateways on this machine can be reached: those whose process is told.
        told = [] if peer.is_tls else [its["gateway"] for its in members if its["pid"]]
        if peer.is_tls or (self._login.key and len(told) < len(members) and self._trusts_authority_of(peer)):
            told += [its["faces"].get("https") for its in members]
        self._mesh, self._members = status["mesh"], [address for address in told if address]
        self._ids[peer.address] = next((its["id"] for its in members if its["self"]), None)

    def _trusts_authority_of(self, peer: Gateway) -> bool:
        """Asks a peer on this machine for the mesh's authority, to reach those on other machines."""
        if self._login.trust is None and not self._has_no_authority:
            try:
                with peer.ask("GET", "authority", seconds_max=PROBE_SECONDS_MAX) as response:
                    trust = trusting_mesh(response.read(CERTIFICATE_BYTES_MAX).decode())
                self._login = replace(self._login, trust=trust)
            except (Error, http.client.HTTPException, OSError, ValueError) as error:
                self._has_no_authority = not isinstance(error, PeerLost)
        return self._login.trust is not None

    def _is_dead(self, address: str) -> bool | None:
        """Whether another member takes this peer for dead; ``None`` if none answers."""
        found, known_id = self._find_other(address, with_standbys=True), self._ids.get(address)
        if found is None:
            return None
        for its in found[1]["members"]:
            if its["id"] == known_id if known_id else its["pid"] and its["gateway"] == address:
                return bool(its["state"] == "dead")
        # A mesh forgets a member that has been dead for long, and a guest at once.
        was_listed = self._login.mesh is not None and address in self._login.standbys
        return known_id is not None or was_listed

    def _find_other(self, lost: str, *, with_standbys: bool) -> tuple[str, StatusView] | None:
        standbys = self._login.standbys if with_standbys and self._mesh is None else ()
        others = [its for its in dict.fromkeys([*self._members, *self._login.peers, *standbys]) if its != lost]
        answers: queue.SimpleQueue[tuple[str, StatusView] | None] = queue.SimpleQueue()

        def ask(address: str) -> None:
            found = None
            try:
                found = self._try_other(address)
            finally:
                answers.put(found)

        waiting, under_way = others[:OTHERS_MAX], 0
        while waiting or under_way:
            if waiting:
                threading.Thread(target=ask, args=[waiting.pop(0)], name="shoal-members", daemon=True).start()
                under_way += 1
            try:
                found = answers.get(timeout=HEAD_START_SECONDS)
            except queue.Empty:
                continue
            under_way -= 1
            if found is not None:
                return found
        return None

    def _try_other(self, address: str) -> tuple[str, StatusView] | None:
        try:
            other = Gateway(address, login=self._login)
            if not _may_get_key(other.address, self._login):
                return None
            status = _ask_status(other, PROBE_SECONDS_MAX)
            is_own_mesh = (self._mesh or self._login.mesh) in (None, status["mesh"])
        except (Error, http.client.HTTPException, OSError, ValueError, LookupError, TypeError):
            return None
        return (other.address, status) if is_own_mesh else None


def _ask_status(peer: Gateway, seconds_max: float) -> StatusView:
    with peer.ask("GET", "status", seconds_max=seconds_max) as response:
        status: StatusView = peer.json_of(response)
    return status


def _is_silence(error: Exception) -> bool:
    """Whether nothing has answered. A peer that refuses a connection is ending, and its requests end by themselves."""
    cause = error.__cause__ if isinstance(error, PeerLost) else None
    is_unreachable = isinstance(cause, OSError) and cause.errno in (errno.EHOSTUNREACH, errno.ENETUNREACH)
    return is_unreachable or isinstance(cause, (TimeoutError, socket.timeout))


def _may_get_key(address: str, login: Login) -> bool:
    """Whether a server proves that it holds the key already. A port that a member has left may be anybody's."""
    keyless = Gateway(address, login=replace(login, key=None))
    # The mesh's own authority signs only for its peers.
    if not login.key or (keyless.is_tls and login.trust is not None and not login.trust.check_hostname):
        return True
    _, key_id, secret = login.key.split("_", 2)
    nonce = secrets.token_hex(16)
    challenge = {"key": f"SHOAL{key_id.upper()}", "nonce": nonce}
    try:
        with keyless.ask("GET", "proof", challenge, seconds_max=PROBE_SECONDS_MAX) as response:
            given = json.loads(response.read(PROOF_BYTES_MAX))["proof"]
    except Error:
        return False
    place = "tls" if keyless.is_tls else address.replace("localhost", "127.0.0.1")
    return bool(given == hmac.new(secret.encode(), f"shoal proof\n{place}\n{nonce}".encode(), "sha256").hexdigest())
