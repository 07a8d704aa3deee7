"""The token by which a peer recognizes its owner where the kernel cannot name the account of a connection."""

from __future__ import annotations

import os


def default_data_directory() -> str | None:
    data, home = os.environ.get("XDG_DATA_HOME", ""), os.environ.get("HOME")
    if os.path.isabs(data):
        return os.path.join(data, "shoal")
    return os.path.join(home, ".local/share/shoal") if home else None


def token_headers(address: str) -> dict[str, str]:
    """Returns the header with this account's token for the gateway at ``HOST:PORT``. Empty if there is none."""
    folder = os.environ.get("SHOAL_TOKENS", "")
    if not os.path.isabs(folder):
        data = default_data_directory()
        if data is None:
            return {}
        folder = os.path.join(data, "tokens")
    try:
        with open(os.path.join(folder, address), encoding="ascii") as file:
            return {"x-shoal-token": file.read()}
    except (OSError, ValueError):
        return {}
