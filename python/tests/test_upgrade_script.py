"""`deploy/upgrade.sh` upgrades real peers. Its machines are folders, with stand-ins for ssh, aws and systemctl."""

from __future__ import annotations

import hashlib
import json
import os
import platform
import socket
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from shoal._transport.process import command

from .conftest import PATIENCE_SECONDS, need

SCRIPT = Path(__file__).parents[2] / "deploy/upgrade.sh"
NAMES = ("one", "two", "three")
TOOLS = {
    "ssh": """
        export DESTDIR=$SITE/${*: -2:1}
        [ -d "$DESTDIR" ] || exit 255
        exec sh -c "${*: -1}"
    """,
    "sudo": 'shift; exec "$@"',
    "systemctl": """
        shoal=$DESTDIR/usr/local/bin/shoal dir=$DESTDIR/var/lib/shoal
        case "$*" in
          *ExecStart*) echo "{ path=$shoal ; argv[]=$shoal up }" ;;
          *MainPID*) jq .pid "$dir/peer.json" 2>/dev/null || echo 0 ;;
          stop*)
            [ ! -e "$DESTDIR/cannot-stop" ] || exit 1
            [ ! -e "$dir/peer.json" ] || { "$shoal" down --dir "$dir" && echo stop >>"$SITE/events"; } ;;
          start*)
            [ ! -e "$dir/peer.json" ] || exit 0
            "$shoal" --version >>"$SITE/events"
            "$shoal" up -d --dir "$dir" --no-mdns --listen "$(cat "$DESTDIR/address")" --gateway 127.0.0.1:0 "${@:4}" ;;
        esac 2>>"$DESTDIR/journal"
    """,
    "aws": """
        arguments=("$@")
        option() { for at in "${!arguments[@]}"; do [ "${arguments[at]}" != "$1" ] || echo "${arguments[at + 1]}"; done; }
        if [ "$2" = send-command ]; then
          export DESTDIR=$SITE/$(option --instance-ids)
          sh -c "$(option --parameters | jq -r '.commands[]')" >"$DESTDIR/out" 2>"$DESTDIR/err" && status=Success
          echo "${status:-Failed}" >"$DESTDIR/status" && echo command-1
        else
          cd "$SITE/$(option --instance-id)"
          jq -n --arg status "$(cat status)" --rawfile out out --rawfile err err \\
            '{Status: $status, StandardOutputContent: $out, StandardErrorContent: $err}'
        fi
    """,
}


def write_program(path: Path, text: str) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(f"#!/usr/bin/env bash\n{text}\n")
    path.chmod(0o755)


def write_binary(path: Path, version: str) -> None:
    write_program(path, f'[ "$1" != --version ] || exec echo shoal {version}\nexec "{command()}" "$@"')


class Site:
    """Three machines whose peers run release 1.0.0, and the files of release 2.0.0."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.release = folder / "a release"
        self.binary = self.release / f"shoal-2.0.0-{platform.machine()}-linux"
        self.variables = {**os.environ, "SITE": str(folder), "PATH": f"{folder}/tools:{os.environ['PATH']}"}
        for name, text in TOOLS.items():
            write_program(folder / "tools" / name, text)
        for name in NAMES:
            write_binary(folder / name / "usr/local/bin/shoal", "1.0.0")
        self.publish("2.0.0")

    def publish(self, version: str) -> None:
        write_binary(self.binary, version)
        self.sum = hashlib.sha256(self.binary.read_bytes()).hexdigest()
        (self.release / "SHA256SUMS").write_text(f"{self.sum}  {self.binary.name}\n")

    def start(self, name: str, *options: str) -> None:
        # A machine keeps its address when its peer restarts.
        with socket.create_server(("127.0.0.1", 0)) as free:
            (self.folder / name / "address").write_text(f"127.0.0.1:{free.getsockname()[1]}")
        invite = [] if name == "one" else ["--invite", str(self.folder / "invite")]
        line = [str(self.folder / "tools/systemctl"), "start", "--no-block", "shoal", "--name", name, *invite, *options]
        subprocess.run(line, env={**self.variables, "DESTDIR": str(self.folder / name)}, check=True)
        (self.folder / "invite").write_text(self.ask("one", "invite"))
        (self.folder / "events").write_text("")

    def ask(self, name: str, *arguments: str) -> str:
        variables = {**os.environ, "SHOAL_DIR": str(self.folder / name / "var/lib/shoal")}
        return subprocess.check_output([command(), *arguments], env=variables, text=True, timeout=PATIENCE_SECONDS)

    def upgrade(self, *arguments: str | Path) -> subprocess.CompletedProcess[str]:
        variables = {**self.variables, "SHOAL_UPGRADE_SECONDS": str(int(PATIENCE_SECONDS))}
        return subprocess.run([SCRIPT, *arguments], env=variables, capture_output=True, text=True, check=False)

    def events(self) -> list[str]:
        """Each stop of a peer, and the release of each start."""
        return (self.folder / "events").read_text().splitlines()

    def refusal(self, *arguments: str | Path) -> str:
        """The output of an upgrade that must fail before it stops a peer."""
        done = self.upgrade(*arguments)
        assert (done.returncode, self.events()) == (1, []) and "no peer was stopped" in done.stderr, done
        return done.stdout


@pytest.fixture
def site(tmp_path: Path) -> Iterator[Site]:
    need("jq")
    made = Site(tmp_path)
    try:
        made.start("one")
        made.start("two")
        yield made
    finally:
        for name in NAMES:
            if running := next((tmp_path / name).glob("var/lib/shoal/peer.json"), None):
                os.kill(json.loads(running.read_text())["pid"], 9)


def test_all_peers_stop_before_any_starts_and_the_data_stays(site: Site) -> None:
    site.start("three")
    site.ask("one", "put", __file__, "kept/file")
    done = site.upgrade(site.release, *NAMES)
    assert (done.returncode, site.events()) == (0, ["stop"] * 3 + ["shoal 2.0.0"] * 3), done
    assert site.ask("three", "cat", "kept/file") == Path(__file__).read_text()
    assert os.listdir(site.folder / "one/usr/local/bin") == ["shoal"]


def test_no_peer_stops_unless_every_machine_is_ready(site: Site) -> None:
    assert "gone: FAILED" in site.refusal(site.release, "one", "two", "gone")
    site.binary.write_text("damaged")
    assert "but SHA256SUMS says" in site.refusal(site.release, "one", "two")
    site.publish("0.9.0")
    assert "is older than the installed" in site.refusal(site.release, "one", "two")
    site.publish("2.0.0")
    site.start("three", "--drain")
    assert "three: the peer runs with --drain" in site.refusal(site.release, *NAMES)


def test_the_old_release_runs_again_if_a_peer_does_not_stop(site: Site) -> None:
    (site.folder / "two/cannot-stop").touch()
    done = site.upgrade(site.release, "one", "two")
    assert (done.returncode, site.events()) == (1, ["stop", "shoal 1.0.0"]), done
    (site.folder / "two/cannot-stop").unlink()
    done = site.upgrade(site.release, "one", "two")
    assert (done.returncode, site.events()[2:]) == (0, ["stop"] * 2 + ["shoal 2.0.0"] * 2), done


def test_the_machines_of_a_fleet_fetch_and_verify_the_binary(site: Site) -> None:
    site.start("three", "--guest")
    for name in NAMES:
        write_program(
            site.folder / name / "usr/local/lib/shoal/cloud.sh", 'fetch_binary() { cp "$(setting binary_url)" "$1"; }'
        )
        (site.folder / name / "etc/shoal").mkdir(parents=True)
        (site.folder / name / "etc/shoal/fleet.json").write_text('{"binary_url": "old", "cloud": "aws"}')
    assert "does not have the checksum" in site.refusal("--ssm", "--sha256", "0" * 64, site.binary, *NAMES)
    done = site.upgrade("--ssm", "--sha256", site.sum, site.binary, *NAMES)
    assert (done.returncode, site.events()) == (0, ["stop"] * 3 + ["shoal 2.0.0"] * 3), done
    settings = json.loads((site.folder / "three/etc/shoal/fleet.json").read_text())
    assert settings == {"binary_url": str(site.binary), "binary_sha256": site.sum, "cloud": "aws"}
