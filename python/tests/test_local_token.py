"""Where the kernel cannot name accounts, the package and its workers find the peer's token."""

from __future__ import annotations

import sys

import pytest

import shoal

from .conftest import PATIENCE_SECONDS, LocalMesh


def test_clients_and_nested_calls_send_the_token(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("SHOAL_LOCAL_ACCESS", "token")
    peers = LocalMesh(1, "--allow-exec")
    try:
        mesh = shoal.connect(peers.gateways[0], python=sys.executable)
        assert mesh.status().details["local_access"] == "token"
        assert mesh.submit(lambda: mesh.submit(abs, -7).result()).result(PATIENCE_SECONDS) == 7
        monkeypatch.setenv("SHOAL_TOKENS", "/no tokens here")
        with pytest.raises(shoal.Error, match="owner's token"):
            shoal.connect(peers.gateways[0])
    finally:
        peers.end()
