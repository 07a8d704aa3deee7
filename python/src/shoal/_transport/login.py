"""How to reach a mesh: its peers, a key, and whom to trust. The command `shoal login` stores one."""

from __future__ import annotations

import json
import os
import re
import ssl
from dataclasses import dataclass, field
from pathlib import Path

from .._error import Error
from .._windows import ON_WINDOWS

#: The longest certificate that is read, in bytes.
CERTIFICATE_BYTES_MAX = 16 << 10


@dataclass(frozen=True)
class Login:
    #: The first is asked, and another when that is lost.
    peers: tuple[str, ...] = ()
    key: str | None = field(default=None, repr=False)
    #: ``None`` trusts the issuers that the system trusts.
    trust: ssl.SSLContext | None = None
    #: Peers to go on at if the first hangs before it has told the members, and the id of their mesh if it is known.
    standbys: tuple[str, ...] = ()
    mesh: str | None = None


def checked_key(key: str) -> str:
    """A key that can go into a header. The error does not repeat it."""
    if not re.fullmatch(r"shoal_\w+", key.strip(), re.ASCII):
        hint = "a key begins with shoal_; make one with: shoal key new NAME"
        raise Error("what was given as a key is none", hint, "unauthenticated")
    return key.strip()


def trusting_issuers(pem: str) -> ssl.SSLContext:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    # A bundle may have comments in any language between its certificates.
    context.load_verify_locations(cadata=pem.encode("ascii", "ignore").decode())
    return context


def trusting_mesh(authority: str) -> ssl.SSLContext:
    """A mesh's authority signs only for its peers, so host names are not compared, and a tunnel may lie between."""
    context = trusting_issuers(authority)
    context.check_hostname = False
    return context


def stored_login() -> Login | None:
    """What `shoal login` has stored, if anything."""
    path = _file()
    if path is None or not os.path.exists(path):
        return None
    try:
        stored = json.loads(path.read_bytes())
        first, *others = map(str, stored["peers"])
        trust = stored["trust"]
        if trust == "system":
            context = None
        else:
            context = trusting_mesh(trust["mesh"]) if "mesh" in trust else trusting_issuers(trust["issuer"])
        return Login((first, *others), stored["key"], context)
    except (OSError, ValueError, LookupError, TypeError):
        raise Error(f"'{path}' holds no login", "remove it" if ON_WINDOWS else "remove it: shoal logout") from None


def _file() -> Path | None:
    named, config, home = (os.environ.get(name) for name in ("SHOAL_LOGIN_FILE", "XDG_CONFIG_HOME", "HOME"))
    if named:
        return Path(named)
    if config and os.path.isabs(config):
        return Path(config) / "shoal/login.json"
    if ON_WINDOWS:
        home = home or os.environ.get("USERPROFILE")
    return Path(home) / ".config/shoal/login.json" if home else None
