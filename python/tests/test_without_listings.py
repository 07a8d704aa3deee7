"""Objects, data frames and named actors need no complete listing."""

from __future__ import annotations

import json
import sys
from contextlib import ExitStack
from pathlib import Path

import pyarrow as pa
import pytest

import shoal

from .conftest import wait
from .secure_mesh import Peer, start_peer
from .test_named_actors import Cart, result

OPTIONS = ("--allow-exec", "--local-access", "owner", "--https", "127.0.0.1:0")
# Without the last two members no listing can be proved complete, yet practically every name keeps its quorum.
WEIGHTS = (1_000_000, 1_000_000, 1_000_000, 1, 1)


def is_settled(peer: Peer) -> bool:
    layout = json.loads(peer.run("status", "--json"))["layout"]
    return bool(layout and not layout["joint"] and len(layout["members"]) == len(WEIGHTS))


def test_objects_frames_and_named_actors_work_while_listings_fail(tmp_path: Path) -> None:
    with ExitStack() as stack:
        peers: list[Peer] = []
        for number, weight in enumerate(WEIGHTS):
            join = ["--join", peers[0].listen] if peers else ["--new", "--replicas", "2"]
            role = ["--zone", f"zone-{number}", "--weight", str(weight)]
            peers.append(stack.enter_context(start_peer(tmp_path / f"peer-{number}", *join, *role, *OPTIONS)))
        wait("one mesh", lambda: all(map(is_settled, peers)))
        peers[0].run("settings", "--repair-delay", "1h")
        for peer in peers[3:]:
            peer.kill()

        mesh = shoal.connect(peers[0].gateway, python=sys.executable)
        assert isinstance(mesh, shoal.Mesh)
        frame = pa.table({"n": range(300_000)})
        mesh.put(frame, "shop/numbers.parquet")
        joined = mesh.sql(
            "SELECT count(*) AS n FROM 'shop/numbers.parquet' JOIN mine USING (n)", tables={"mine": frame}
        )
        assert joined.arrow().to_pylist() == [{"n": 300_000}]
        mesh.rm("shop/numbers.parquet")
        assert result(mesh.named_actor(Cart, "shop/cart", args=["tea"]).add("milk")) == 2
        with pytest.raises(shoal.Error, match="no quorum"):
            mesh.ls("shop/")
