"""Finds the peer to ask, as the command does."""

from __future__ import annotations

import json
import os
import socket
import sys
from pathlib import Path

from ._folder import Folder
from ._http import CONNECT_SECONDS_MAX
from ._mesh import Mesh


def connect(
    address: str | None = None, *, python: str | None = None, memory: int | None = None, threads: int = 1
) -> Mesh | Folder:
    """The mesh of the peer at ``HOST:PORT``; by default of the one that runs on this machine.

    That is the one that the variable ``SHOAL_PEER`` names, or whose data is in
    ``SHOAL_DIR`` or the user's own directory. Where none runs, queries are
    answered on the files of the program's folder, and a line on standard error
    says so.

    ``python`` is the interpreter that runs functions on the peers, as a path
    there: by default ``python3``, and without a peer the program's own.
    ``memory`` is how many bytes one process of them may use, by default 4 GiB,
    and ``threads`` how many its numerical libraries start.
    """
    # One that is named is meant, and must be there.
    found = address or os.environ.get("SHOAL_PEER", "").strip() or _running()
    if found:
        mesh = Mesh(found, python, memory, threads)
        mesh.status()
        return mesh
    print(f"no peer runs here: tables are the files of {os.getcwd()}; start one with: shoal up -d", file=sys.stderr)
    return Folder(python, memory, threads)


def _running() -> str | None:
    """The gateway of the peer that has announced itself here, if it takes connections."""
    home = _home()
    if home is None:
        return None
    try:
        gateway = str(json.loads((home / "peer.json").read_text())["gateway"])
        host, _, port = gateway.rpartition(":")
        socket.create_connection((host.strip("[]"), int(port)), CONNECT_SECONDS_MAX).close()
    except (OSError, ValueError, LookupError, TypeError):
        return None
    return gateway


def _home() -> Path | None:
    directory, data, home = (os.environ.get(name) for name in ("SHOAL_DIR", "XDG_DATA_HOME", "HOME"))
    if directory:
        return Path(directory)
    if data and os.path.isabs(data):
        return Path(data) / "shoal"
    return Path(home) / ".local/share/shoal" if home else None
