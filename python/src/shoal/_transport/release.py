"""The release of this package, and the peers that it can use."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Any

from .._error import Error

#: The version in the workspace's ``Cargo.toml``. The package also runs without its metadata, from a zip on a peer.
RELEASE = "0.7.0"
#: The first release that has every route, parameter and error code that this package needs.
PEER_RELEASE_MIN = "0.6.0"


def refuse_old_peers(status: Mapping[str, Any]) -> None:
    """Raises if a status lists a live peer that is too old for this package."""
    for peer in status["members"]:
        if peer["state"] == "alive" and () < _numbers_of(peer["version"]) < _numbers_of(PEER_RELEASE_MIN):
            raise Error(
                f"the peer {peer['name']} runs Shoal {peer['version']}, "
                f"and this package ({RELEASE}) needs {PEER_RELEASE_MIN} or later",
                "upgrade the peer: see docs/operate/upgrade.md; without a mesh, upgrade the command 'shoal'",
            )


def _numbers_of(version: str) -> tuple[int, ...]:
    """A peer whose version is not known yet has none."""
    return tuple(map(int, re.findall(r"\d+", version)[:3]))
