"""Finds the peer to ask, as the command does."""

from __future__ import annotations

import hashlib
import json
import os
import socket
import ssl
import sys
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace
from pathlib import Path

from ._calls.environment import Variables
from ._calls.packages import Packages
from ._error import Error
from ._folder import Folder
from ._mesh import Mesh
from ._transport.http import CONNECT_SECONDS_MAX, Gateway, PeerLost
from ._transport.login import CERTIFICATE_BYTES_MAX, Login, checked_key, stored_login, trusting_issuers, trusting_mesh
from ._windows import NO_COMMAND_HINT, ON_WINDOWS
from ._worker.local_token import default_data_directory


def connect(
    address: str | Sequence[str] | None = None,
    *,
    key: str | None = None,
    pin: str | None = None,
    ca_file: str | os.PathLike[str] | None = None,
    python: str | None = None,
    memory: int | None = None,
    threads: int = 1,
    packages: Packages | None = None,
    env: Variables | None = None,
) -> Mesh | Folder:
    """The mesh of the peer at ``https://HOST:PORT``, or at ``HOST:PORT`` on this machine.

    Several peers of one mesh are given as a list, or with commas between them.
    If the first is down or hangs, another is asked.

    By default it is the peer that the variable ``SHOAL_PEER`` names, the one
    whose data is in ``SHOAL_DIR``, the mesh of ``shoal login``, or the peer in
    the user's own directory. If that peer is down, it raises. Only where nothing
    names a peer and none has ever run are queries answered on the files of the
    program's folder, and a line on standard error says so. ``shoal.Folder()``
    always uses that folder.
    Inside of a call that Shoal runs, a peer must be named.

    ``key`` is one from ``shoal key new``: by default ``SHOAL_KEY``, or the
    login's. A mesh with certificates of its own is trusted by the ``pin`` that
    ``shoal cert --pin`` prints, or by the login. ``ca_file`` names a PEM file
    of issuers to trust instead of the system's; so does ``SHOAL_CA_FILE``.

    ``python`` is the interpreter that runs functions on the peers, as a path
    there: by default ``python3``, and without a peer the program's own.
    ``memory`` is how many bytes one process of them may use, by default 4 GiB,
    and ``threads`` how many its numerical libraries start.

    ``packages`` go along: a list such as ``["numpy", "tokenizers>=0.20"]``, or
    a requirements file. They are pinned and fetched here, and each peer installs
    them once. Functions then see these, pyarrow and cloudpickle, and no others.

    ``env`` has the environment variables that functions and in-memory actors get:
    a list of names, or a dict with values. Your code fails on a peer if it reads
    another variable that only this program has.
    """
    login = _find(address)
    if login is None:
        if key or pin:
            raise Error("there is a key or a pin, but no peer", 'name one: shoal.connect("https://HOST:PORT", key=…)')
        _check_no_peer_is_meant()
        if _is_in_call():
            raise Error(
                "inside of a call, connect() has no mesh, and its folder is deleted with all that is stored there",
                "let the function refer to the program's mesh; or name a peer: connect(ADDRESS, key=…)",
            )
        remark = "it is deleted with all that is stored there" if _is_run_by_peer() else "start one with: shoal up -d"
        if ON_WINDOWS:
            remark = f"on Windows, queries and functions need a mesh, so {NO_COMMAND_HINT}"
        print(f"no peer runs here: tables are the files of {os.getcwd()}; {remark}", file=sys.stderr)
        return Folder(python, memory, threads, packages=packages, env=env)
    first = Gateway(login.peers[0])
    if pin:
        login = _pinned_at_any(login, pin)
        first = Gateway(login.peers[0])
    elif first.is_tls and (issuers := ca_file or (not login.trust and os.environ.get("SHOAL_CA_FILE"))):
        login = replace(login, trust=_issuers(issuers))
    key = key or os.environ.get("SHOAL_KEY", "").strip() or login.key
    login = replace(login, key=checked_key(key) if key else None)
    mesh = Mesh(first.address, python, memory, threads, login=login, env=env)
    # One of those that are named must be there.
    mesh.status()
    mesh._use_packages(packages)
    return mesh


def _check_no_peer_is_meant() -> None:
    """Local files with the names of the mesh's tables would give another answer."""
    home = _home()
    if home and (home / "library").exists():
        what, remedy = f"the peer in '{home}' is a Rust program, which has no gateway", "connect to a guest of its mesh"
    elif home and (home / "identity").exists():
        what, remedy = f"the peer in '{home}' is down", "start it with: shoal up -d"
    elif os.environ.get("SHOAL_DIR"):
        what, remedy = f"no peer has run in '{home}'", "check SHOAL_DIR, or start one with: shoal up -d"
    else:
        return
    raise Error(what, f"{remedy}; to work on this machine's files instead, use shoal.Folder()", "unreachable")


def _is_in_call() -> bool:
    """Whether this is the worker of functions, actors or SQL, and not a program with a working folder of its own."""
    return _is_run_by_peer() and any(its.startswith(("shoal_worker", "shoal_function_")) for its in list(sys.modules))


def _is_run_by_peer() -> bool:
    """A peer gives each process one scratch folder as its home and for temporary files. Tasks also get their job."""
    scratch = os.environ.get("TMPDIR", "")
    is_scratch = os.environ.get("HOME") in (scratch, os.path.dirname(scratch))
    return "SHOAL_JOB" in os.environ or ("SHOAL_CACHE" in os.environ and is_scratch)


def _named_peers(address: str | Sequence[str] | None) -> tuple[str, ...]:
    """The addresses that the argument names, or else ``SHOAL_PEER``."""
    if address is None or isinstance(address, str):
        text = address or os.environ.get("SHOAL_PEER", "").strip()
        if not text:
            return ()
        address = text.split(",")
    if not all(isinstance(its, str) for its in address):
        raise Error("the address of a peer is a string", 'for example: shoal.connect("127.0.0.1:7480")')
    gateways = [Gateway(its.strip()) for its in address if its.strip()]
    if not gateways:
        raise Error("the list of peers is empty", "name at least one as HOST:PORT or https://HOST:PORT")
    if len({its.is_tls for its in gateways}) > 1:
        raise Error("only some of the peers have https://", "give it to all of them, or to none")
    return tuple(its.address for its in gateways)


def _find(address: str | Sequence[str] | None) -> Login | None:
    named = _named_peers(address)
    if named:
        # The key of a login goes only to the peers that are stored with it, or prove to be of their mesh.
        stored = stored_login()
        if stored and named[0] in stored.peers:
            return replace(stored, peers=named, standbys=stored.peers)
        return replace(_local_login(named[0]), peers=named)
    running, home = _running(), _home()
    # A peer that is down is still meant: the login may be to another mesh.
    has_peer = running or (home and (home / "identity").exists())
    is_local_meant = "SHOAL_PEER" in os.environ or (has_peer and os.environ.get("SHOAL_DIR"))
    return (None if is_local_meant else stored_login()) or (_local_login(running) if running else None)


def _local_login(address: str) -> Login:
    """The login for one peer, with the others that its directory or `shoal dev` lists."""
    home = _home()
    with suppress(OSError, ValueError, LookupError, TypeError):
        listed = json.loads((home / "neighbours.json").read_bytes()) if home else {}
        if address in listed["gateways"]:
            return Login((address,), standbys=tuple(listed["gateways"]), mesh=listed["mesh"])
    of_dev = tuple(os.environ.get("SHOAL_DEV_PEERS", "").split(","))
    return Login((address,), standbys=of_dev if address in of_dev else ())


def _pinned_at_any(login: Login, pin: str) -> Login:
    """Takes the mesh's authority from the first peer that answers, and moves that peer to the front."""
    losses = []
    for at, address in enumerate(login.peers):
        try:
            return replace(login, trust=_pinned(address, pin), peers=login.peers[at:] + login.peers[:at])
        except PeerLost as lost:
            losses.append(lost)
    raise losses[0]


def _pinned(address: str, pin: str) -> ssl.SSLContext:
    """Fetches the mesh's authority, without a key, and trusts it if it has this fingerprint."""
    anybody = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    anybody.check_hostname, anybody.verify_mode = False, ssl.CERT_NONE
    with Gateway(address, login=Login(trust=anybody)).ask("GET", "authority", seconds_max=60) as response:
        try:
            authority = ssl.PEM_cert_to_DER_cert(response.read(CERTIFICATE_BYTES_MAX).decode())
        except (OSError, ValueError):
            raise Error(f"the peer at {address} sends no certificate", "is it a peer of Shoal?", "bad_frame") from None
    found = hashlib.sha256(authority).hexdigest()
    if found != pin.strip().lower().removeprefix("sha256:").replace(":", ""):
        what = f"the authority at {address} has the pin sha256:{found}, not the one given; no key was sent"
        raise Error(what, "compare it with what 'shoal cert --pin' prints on a peer", "unauthenticated")
    return trusting_mesh(ssl.DER_cert_to_PEM_cert(authority))


def _issuers(file: str | os.PathLike[str]) -> ssl.SSLContext:
    try:
        return trusting_issuers(Path(file).read_text("utf-8", "ignore"))
    except (OSError, ValueError) as error:
        raise Error(f"cannot read certificates from '{file}': {error}", "a PEM file is wanted") from None


def _running() -> str | None:
    """The gateway of the peer that has announced itself here, if it takes connections."""
    home = _home()
    if home is None:
        return None
    try:
        gateway = str(json.loads((home / "peer.json").read_bytes())["gateway"])
        host, _, port = gateway.rpartition(":")
        socket.create_connection((host.strip("[]"), int(port)), CONNECT_SECONDS_MAX).close()
    except (OSError, ValueError, LookupError, TypeError):
        return None
    return gateway


def _home() -> Path | None:
    directory = os.environ.get("SHOAL_DIR") or default_data_directory()
    return Path(directory) if directory else None
