"""Peers that serve HTTPS, and a client of their API that is not the package."""

from __future__ import annotations

import http.client
import json
import os
import ssl
import subprocess
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

from shoal._transport.process import command

from .conftest import PATIENCE_SECONDS, wait


def attempt(*args: str, stdin: str = "", **variables: str) -> subprocess.CompletedProcess[str]:
    """Runs the command with none of the caller's settings."""
    environment = {"PATH": os.environ["PATH"], **variables}
    return subprocess.run(
        [command(), *args],
        input=stdin,
        env=environment,
        capture_output=True,
        check=False,
        text=True,
        timeout=5 * PATIENCE_SECONDS,
    )


def run(*args: str, stdin: str = "", **variables: str) -> str:
    done = attempt(*args, stdin=stdin, **variables)
    assert done.returncode == 0, f"{args}\n{done.stderr}"
    return done.stdout.strip()


@dataclass(frozen=True)
class Peer:
    folder: Path
    process: subprocess.Popen[bytes]
    gateway: str
    https: str
    listen: str

    def run(self, *args: str, stdin: str = "") -> str:
        """Runs a command as the peer's owner."""
        return run(*args, stdin=stdin, SHOAL_DIR=str(self.folder))

    def new_key(self, name: str, *options: str) -> str:
        return self.run("key", "new", name, *options)

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()


@contextmanager
def start_peer(folder: Path, *options: str, **more_variables: str) -> Iterator[Peer]:
    folder.mkdir(0o700)
    line = [command(), "up", "--dir", str(folder), "--name", folder.name, "--no-mdns", "--parent", str(os.getpid())]
    line += ["--listen", "127.0.0.1:0", "--gateway", "127.0.0.1:0", *options]
    variables = {
        "PATH": os.environ["PATH"],
        "SHOAL_SECRET": "the secret of a mesh under test",
        "SHOAL_ANSWER_CACHE": "0",
        **more_variables,
    }
    with (folder / "log").open("ab") as log, subprocess.Popen(line, env=variables, stderr=log) as process:
        try:
            wait("the start of a peer", lambda: process.poll() is not None or (folder / "peer.json").exists())
            assert process.poll() is None, (folder / "log").read_text()
            told = json.loads((folder / "peer.json").read_text())
            yield Peer(folder, process, told["gateway"], told["faces"]["https"], told["listen"][0])
        finally:
            process.kill()


@contextmanager
def start_mesh(folder: Path, hosts: list[str], *options: str) -> Iterator[list[Peer]]:
    """A peer for each host, once all are in the layout."""
    with ExitStack() as stack:
        peers: list[Peer] = []
        for number, host in enumerate(hosts, 1):
            join = ["--join", peers[0].listen] if peers else ["--new"]
            peer = start_peer(folder / f"peer-{number}", "--https", f"{host}:0", *join, *options)
            peers.append(stack.enter_context(peer))

        def is_settled(peer: Peer) -> bool:
            layout = json.loads(peer.run("status", "--json"))["layout"]
            return bool(layout and not layout["joint"] and len(layout["members"]) == len(hosts))

        wait("one mesh", lambda: all(map(is_settled, peers)))
        yield peers


def send(
    url: str,
    method: str = "GET",
    body: Any = None,
    *,
    key: str | None = None,
    trust: ssl.SSLContext | None = None,
    headers: Mapping[str, str] | None = None,
) -> tuple[int, bytes]:
    """The status and the body of one request. A body that is not bytes goes as JSON. A watch has no end."""
    parts = urlsplit(url)
    connection = (
        http.client.HTTPSConnection(parts.netloc, timeout=PATIENCE_SECONDS, context=trust)
        if parts.scheme == "https"
        else http.client.HTTPConnection(parts.netloc, timeout=PATIENCE_SECONDS)
    )
    try:
        data = body if body is None or isinstance(body, bytes) else json.dumps(body).encode()
        authorization = {} if key is None else {"authorization": f"Bearer {key}"}
        connection.request(method, url.split(parts.netloc, 1)[1], data, {**authorization, **(headers or {})})
        answer = connection.getresponse()
        return answer.status, answer.readline() if url.endswith("/watch") else answer.read()
    finally:
        connection.close()
