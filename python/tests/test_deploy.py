"""The guide and the scripts for clouds keep a mesh whole."""

from __future__ import annotations

import json
import re
import shlex
import subprocess
from pathlib import Path

import pytest

import shoal

from .conftest import need, wait
from .secure_mesh import attempt, start_mesh

ROOT = Path(__file__).parents[2]


@pytest.mark.slow
def test_the_guide_scales_five_pods_down_to_three_that_tolerate_a_failure(tmp_path: Path) -> None:
    guide = (ROOT / "docs/operate/cloud.md").read_text().partition("### Scale down on Kubernetes")[2]
    commands = re.findall(r"^kubectl exec shoal-0 -- shoal ([^#\n]+)", guide.partition("\n#")[0], re.MULTILINE)
    assert len(commands) == 2
    with start_mesh(tmp_path, ["127.0.0.1"] * 5) as peers:
        mesh = shoal.connect(peers[0].gateway)
        mesh.sql("COPY (FROM range(200000)) TO 'shop/before.csv'")
        for peer in (peers[4], peers[3]):
            peer.process.terminate()
            peer.process.wait()
            leave, health = (shlex.split(line.replace("shoal-4", peer.folder.name)) for line in commands)
            peers[0].run(*leave)
            wait("health", lambda line=health: not attempt(*line, SHOAL_DIR=str(peers[0].folder)).returncode)  # type: ignore[misc]
        peers[2].kill()
        mesh.sql("COPY (FROM 'shop/before.csv') TO 'shop/after.csv'")
        assert mesh.sql("SELECT count(*) FROM 'shop/after.csv'").rows() == [(200_000,)]


def test_azure_lists_the_oldest_machine_first_though_its_id_is_higher() -> None:
    need("jq")
    created = {"0": "2026-03-01T10:00:00+00:00", "10": "2026-01-01T10:00:00+00:00", "2": "2026-02-01T10:00:00+00:00"}
    machines = [{"instanceId": id, "properties": {"timeCreated": time}} for id, time in created.items()]
    addresses = {id: [{"properties": {"privateIPAddress": f"10.0.0.{id}"}}] for id in created}
    cards = [{"virtualMachine": {"id": f"set/{id}"}, "ipConfigurations": its} for id, its in addresses.items()]
    pages = {
        "*virtualMachines*": {"value": machines[:1], "nextLink": "second"},
        "second": {"value": [*machines[1:], {"instanceId": "7", "properties": {}}]},
        "*networkInterfaces*": {"value": [{"properties": its} for its in [*cards, {}]]},
    }
    cases = "".join(f"{pattern}) echo {shlex.quote(json.dumps(page))} ;;" for pattern, page in pages.items())
    # The stand-in for `ask` replaces every request.
    script = f'. "$0"; setting() {{ :; }}; ask() {{ case $2 in {cases} esac; }}; fleet_addresses'
    listed = subprocess.check_output(["bash", "-euc", script, ROOT / "deploy/tofu/azure/cloud.sh"], text=True)
    assert listed.split() == ["10.0.0.10", "10.0.0.2", "10.0.0.0"]
