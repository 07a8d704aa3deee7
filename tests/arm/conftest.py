"""Two meshes with the same tables: one x86 peer alone, and an x86 peer with an ARM peer under qemu."""

from __future__ import annotations

import os
import shlex
from collections.abc import Iterator
from pathlib import Path

import pyarrow.parquet
import pytest
from harness import Shoal, free_port, is_settled, peer, peers, wait
from key_table import write_key_table


@pytest.fixture(scope="session")
def tables(tmp_path_factory: pytest.TempPathFactory) -> Path:
    folder = tmp_path_factory.mktemp("tables")
    write_key_table(folder / "keys")
    Shoal(folder, {}).run("generate", "tpch", "--sf", "0.01", "tpch")
    # Without compression, this table is large enough for its queries to be shuffled.
    lineitem = folder / "tpch/lineitem.parquet"
    rows = pyarrow.parquet.read_table(lineitem)
    pyarrow.parquet.write_table(rows, lineitem, compression="none", use_dictionary=False, row_group_size=8000)
    return folder


@pytest.fixture(scope="session")
def alone(tmp_path_factory: pytest.TempPathFactory, tables: Path) -> Iterator[Shoal]:
    with peers(Shoal(tmp_path_factory.mktemp("alone"), {}), 1) as [only]:
        store(only.shoal, tables)
        yield only.shoal


@pytest.fixture(scope="session")
def mixed(tmp_path_factory: pytest.TempPathFactory, tables: Path) -> Iterator[dict[str, Shoal]]:
    """Native commands that ask the peers `x86` and `arm`, and the `emulated` command, which asks the latter."""
    home = tmp_path_factory.mktemp("mixed")
    emulated = home / "shoal-arm"
    binary = shlex.quote(os.environ["SHOAL_ARM"])
    emulated.write_text(f'#!/bin/sh\nexec qemu-aarch64 -cpu neoverse-n1 -L /usr/aarch64-linux-gnu {binary} "$@"\n')
    emulated.chmod(0o755)
    address = f"127.0.0.1:{free_port()}"
    with (
        peer(Shoal(home, {}), "x86", "--listen", address, "--new") as x86,
        peer(Shoal(home, {}, binary=str(emulated)), "arm", "--listen", "127.0.0.1:0", "--join", address) as arm,
    ):
        wait("one mesh", lambda: is_settled(x86, 2) and is_settled(arm, 2))
        store(x86.shoal, tables)
        yield {"x86": x86.shoal, "arm": Shoal(arm.folder, arm.shoal.environment), "emulated": arm.shoal}


def store(shoal: Shoal, tables: Path) -> None:
    for name in ("keys", "tpch"):
        shoal.run("put", f"{tables / name}/", f"{name}/")
