"""A mesh from another machine: TLS, `shoal login`, `connect`, and going on when a peer dies."""

from __future__ import annotations

import json
import ssl
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pyarrow as pa
import pytest

import shoal
from shoal._transport.process import command

from .conftest import PATIENCE_SECONDS, need, wait
from .secure_mesh import Peer, attempt, run, send, start_mesh, start_peer

COUNT = "SELECT count(*) AS n FROM 'b/x.csv'"


@pytest.fixture(scope="module")
def three(tmp_path_factory: pytest.TempPathFactory) -> Iterator[list[Peer]]:
    with start_mesh(tmp_path_factory.mktemp("login"), ["0.0.0.0", "127.0.0.1", "127.0.0.1"]) as peers:
        peers[0].run("put", "-", "b/x.csv", stdin="n\n1\n2\n")
        yield peers


@pytest.fixture(scope="module")
def key(three: list[Peer]) -> str:
    return three[0].new_key("ada", "--bucket", "b")


@pytest.fixture(scope="module")
def pin(three: list[Peer]) -> str:
    return three[1].run("cert", "--pin")


def beyond_loopback(peer: Peer) -> str:
    """The peer's own gateway, by an address that is not a loopback one."""
    return peer.gateway.replace("127.0.0.1", "0.0.0.0")


def test_one_authority_vouches_for_every_peer(three: list[Peer], key: str) -> None:
    (authority,) = {peer.run("cert") for peer in three}
    trust = ssl.create_default_context(cadata=authority)
    for peer in three:
        status, answer = send(f"{peer.https}/v1/status", key=key, trust=trust)
        assert status == 200
        assert {its["faces"]["https"] for its in json.loads(answer)["members"]} == {its.https for its in three}
        assert b"PRIVATE" not in send(f"{peer.https}/v1/authority", trust=trust)[1]


def test_a_login_needs_the_pin_and_a_valid_key(three: list[Peer], key: str, pin: str, tmp_path: Path) -> None:
    url, home, file = three[0].https, str(tmp_path), tmp_path / ".config/shoal/login.json"
    for args, given, said in [
        ([url], key, f"{pin}\nhint: compare"),
        ([url, "--pin", "sha256:" + "0" * 64], key, "no key was sent"),
        ([url, "--pin", pin], key[:-8] + "a" * 8, "key"),
        ([url, "--pin", pin], "", "no key was given"),
        ([f"http://{beyond_loopback(three[0])}"], key, "only with TLS"),
    ]:
        done = attempt("login", *args, stdin=given, HOME=home)
        assert done.returncode in (1, 2) and said in done.stderr and key[-32:-8] not in done.stderr, done.stderr
        assert not file.exists()
    assert "shoal login" in attempt("ls", "--peer", url, HOME=home, SHOAL_KEY=key).stderr

    run("login", url, "--pin", pin, stdin=key, HOME=home)
    assert file.stat().st_mode & 0o777 == 0o600
    assert run("cat", "b/x.csv", "--peer", three[2].https, HOME=home) == "n\n1\n2"
    assert "no access to the bucket 'c'" in attempt("put", "-", "c/x", stdin="x" * (4 << 20), HOME=home).stderr
    assert "'self' names none" in attempt("leave", HOME=home).stderr
    run("logout", HOME=home)
    assert not file.exists() and attempt("ls", HOME=home).returncode == 3


def test_a_peer_that_is_down_does_not_hand_its_writes_to_the_login(
    three: list[Peer], key: str, pin: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    here = {"HOME": str(tmp_path), "SHOAL_DIR": str(tmp_path / "peer")}
    run("login", three[0].https, "--pin", pin, stdin=key, **here)
    assert run("cat", "b/x.csv", **here) == "n\n1\n2"
    (tmp_path / "peer").mkdir()
    (tmp_path / "peer/identity").touch()
    for args in (["put", "-", "b/stray"], ["sql", "CREATE TABLE b.stray (n INT)"], ["append", "b.stray"]):
        assert attempt(*args, stdin="n\n1\n", **here).returncode == 3, args
    for name, value in {**here, "SHOAL_LOGIN_FILE": str(tmp_path / ".config/shoal/login.json")}.items():
        monkeypatch.setenv(name, value)
    with pytest.raises(shoal.Error, match="is down"):
        shoal.connect()


def test_python_connects_with_a_key_and_a_pin(three: list[Peer], key: str, pin: str, tmp_path: Path) -> None:
    url, authority = three[1].https, tmp_path / "mesh.pem"
    for given, pinned, said in [(key, None, "not trusted"), (key, "00", "no key was sent"), (None, pin, "wants a key")]:
        with pytest.raises(shoal.Error, match=said):
            shoal.connect(url, key=given, pin=pinned)
    with pytest.raises(shoal.Error, match="only with TLS"):
        shoal.connect(beyond_loopback(three[0]), key=key)
    authority.write_text(three[0].run("cert"))
    for mesh in (shoal.connect(url, key=key, pin=pin), shoal.connect(url, key=key, ca_file=authority)):
        frame = pa.table({"n": range(100_000)})
        assert mesh.sql("FROM frame ORDER BY n", tables={"frame": frame}).arrow().equals(frame)
        with pytest.raises(shoal.Error) as refused:
            mesh.put(frame, "c/x.parquet")
        assert refused.value.kind == "forbidden"


def test_commands_and_python_go_on_when_their_peer_dies(
    three: list[Peer], key: str, pin: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """It is the last test of this mesh."""
    file, victim = tmp_path / "login.json", three[0]
    login = {"SHOAL_LOGIN_FILE": str(file)}
    run("login", victim.https, "--pin", pin, SHOAL_KEY=key, **login)
    first = file.read_text()
    monkeypatch.setenv("SHOAL_LOGIN_FILE", str(file))
    mesh = shoal.connect()
    assert victim.https in repr(mesh)

    # The download is under way: it is longer than all buffers, and its reader has paused.
    large = "0123456789abcde\n" * (3 << 19)
    run("put", "-", "b/large", stdin=large, **login)
    with subprocess.Popen([command(), "cat", "b/large"], env=login, stdout=subprocess.PIPE) as cat:
        assert cat.stdout and cat.stdout.read(1) == b"0"
        victim.kill()
        is_whole = cat.stdout.read() == large[1:].encode()
        assert is_whole and cat.wait(PATIENCE_SECONDS) == 0

    assert mesh.sql(COUNT).arrow().to_pylist() == [{"n": 2}]
    for args, stdin, said in [
        (["put", "-", "b/later"], "later", ""),
        (["cat", "b/later"], "", "later"),
        (["sql", "--format", "csv", COUNT], "", "n\n2"),
        (["rm", "b/later"], "", ""),
    ]:
        # Each begins at the dead peer, and leaves a living one for the next.
        file.write_text(first)
        assert said in run(*args, stdin=stdin, **login)
        assert json.loads(file.read_text())["peers"][0] != victim.https, args
    file.write_text(first)
    assert [its.name for its in shoal.connect().ls("b/")] == ["b/large", "b/x.csv"]


def test_a_certificate_of_the_users_is_served_and_renewed(tmp_path: Path) -> None:
    need("openssl")

    def make_certificate() -> str:
        line = "openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=test -keyout key.pem -out cert.pem -days 2"
        extensions = ["-addext", "subjectAltName=IP:127.0.0.1", "-addext", "basicConstraints=CA:FALSE"]
        subprocess.run([*line.split(), *extensions], cwd=tmp_path, check=True, capture_output=True)
        return (tmp_path / "cert.pem").read_text()

    make_certificate()
    cert, home = str(tmp_path / "cert.pem"), str(tmp_path)
    options = ["--new", "--https", "127.0.0.1:0", "--tls-cert", cert, "--tls-key", str(tmp_path / "key.pem")]
    with start_peer(tmp_path / "peer", *options) as peer:
        key = wait("a key", lambda: attempt("key", "new", "ada", SHOAL_DIR=str(peer.folder)).stdout.strip())
        assert "--ca-file" in attempt("login", peer.https, stdin=key, HOME=home).stderr
        run("login", peer.https, "--ca-file", cert, stdin=key, HOME=home)
        assert peer.https in run("status", HOME=home)
        renewed = make_certificate()
        wait("the new certificate", lambda: ssl.get_server_certificate(("127.0.0.1", port_of(peer))) == renewed)
        assert "not trusted" in attempt("status", HOME=home).stderr


def port_of(peer: Peer) -> int:
    return int(peer.https.rpartition(":")[2])
