"""Constants of the operating system have the peer's values on the peer."""

import importlib
import signal
import socket
from pathlib import Path

import pytest
import shoal


def test_imported_constants_are_the_peers(mesh: shoal.Mesh) -> None:
    from errno import ETIMEDOUT
    from locale import LC_ALL
    from signal import SIGABRT
    from socket import SOL_SOCKET as LEVEL

    assert (ETIMEDOUT, LC_ALL, SIGABRT, LEVEL) == (10060, 0, 22, 65535)
    assert mesh.submit(lambda: (ETIMEDOUT, LC_ALL, int(SIGABRT), LEVEL)).result() == (110, 6, 6, 1)


def test_members_of_enums_are_the_peers_as_arguments(mesh: shoal.Mesh) -> None:
    assert [mesh.submit(int, member).result() for member in (signal.SIGABRT, socket.AF_INET6)] == [6, 10]


@pytest.mark.parametrize("name", ["errno", "locale", "mmap", "signal", "socket"])
def test_a_module_that_imports_all_constants_loads_on_the_peer(mesh: shoal.Mesh, name: str) -> None:
    Path(f"all_of_{name}.py").write_text(f"from {name} import *\n")
    importlib.invalidate_caches()
    own = importlib.import_module(f"all_of_{name}")

    def differing() -> list[str]:
        there = vars(importlib.import_module(name))
        return [key for key, value in vars(own).items() if isinstance(value, int) and there.get(key, value) != value]

    assert mesh.submit(differing).result() == []
