"""What Python sends under a limited key lies where the other keys of its buckets do not reach."""

from __future__ import annotations

import json
import sys
from pathlib import Path

import pyarrow as pa

import shoal

from .secure_mesh import start_mesh


def test_frames_and_values_lie_in_the_scratch_folder_of_their_key(tmp_path: Path) -> None:
    with start_mesh(tmp_path, ["127.0.0.1"], "--allow-exec") as (peer,):
        key = json.loads(peer.new_key("ada", "--json", "--exec", "--bucket", "open", "--bucket", "secret"))
        mesh = shoal.connect(peer.gateway, key=key["token"], python=sys.executable)
        frame, value = pa.table({"n": range(100_000)}), mesh.scatter(bytes(5_000_000))
        assert mesh.sql("FROM frame ORDER BY n", tables={"frame": frame}).arrow().equals(frame)
        assert mesh.submit(len, value).result() == 5_000_000
        assert peer.run("ls", f"{key['scratch_folder']}/") and not peer.run("ls", "open/")
