"""Named actors outlive peers and meshes, and heed keys and quotas."""

from __future__ import annotations

import json
import os
import signal
import subprocess
import sys
from pathlib import Path

import pytest

import shoal

from . import secure_mesh
from .conftest import PATIENCE_SECONDS, wait
from .secure_mesh import start_mesh
from .test_named_actors import Cart, result

OPTIONS = ("--allow-exec", "--local-access", "owner")
BANK = Path(__file__).parents[2] / "examples/bank/bank.py"


def connect(peer, key=None):
    return shoal.connect(peer.gateway, python=sys.executable, **({"key": key} if key else {}))


@pytest.mark.parametrize("fate", [signal.SIGKILL, pytest.param(signal.SIGSTOP, marks=pytest.mark.slow)])
def test_the_bank_makes_each_transfer_once_though_its_peer_is_lost(tmp_path, fate):
    with start_mesh(tmp_path, ["127.0.0.1"] * 3, *OPTIONS) as peers:
        variables = {"SHOAL_PEER": peers[0].gateway}
        pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE, "text": True}
        with subprocess.Popen([sys.executable, BANK], env={**os.environ, **variables}, **pipes) as bank:
            said = bank.stderr.readline()
            peers[0].process.send_signal(fate)
            printed, rest = bank.communicate(timeout=3 * PATIENCE_SECONDS)
    assert "transfers are made" in said and bank.returncode == 0, said + rest
    balances = [10_000] * 6
    for n in range(120):
        balances[n % 6] -= n
        balances[(n * n + 1) % 6] += n
    assert printed.splitlines() == [f"bank/account-{number} {its}" for number, its in enumerate(balances)]


def test_state_and_alarm_come_back_from_a_backup(tmp_path):
    with start_mesh(tmp_path, ["127.0.0.1"], *OPTIONS) as (peer,):
        cart = connect(peer).named_actor(Cart, "shop/cart", args=["tea"])
        result(cart.ring_in(6))
        peer.run("backup", str(tmp_path / "saved"))
    (tmp_path / "later").mkdir()
    with start_mesh(tmp_path / "later", ["127.0.0.1"], *OPTIONS) as (peer,):
        peer.run("restore", str(tmp_path / "saved"))
        mesh = connect(peer)
        cart = mesh.named_actor(Cart, "shop/cart")
        wait("the alarm", lambda: result(cart.read()) == ["tea", "rung"])
        assert [its["name"] for its in json.loads(peer.run("actor", "ls", "--json"))["named"]] == ["shop/cart"]
        peer.run("actor", "rm", "shop/cart")
        assert mesh.named_actors() == []


def test_health_reports_the_lost_state_and_code_of_an_actor(tmp_path):
    class Weights:
        constants = os.urandom(200_000)

        def __init__(self):
            self.values = os.urandom(200_000)

    with start_mesh(tmp_path, ["127.0.0.1"], *OPTIONS) as (peer,):
        connect(peer).named_actor(Weights, "lab/weights")
        whole = json.loads(peer.run("health", "--json"))
        assert (whole["names"], whole["chunks"]) == (0, 2)
        for chunk in (peer.folder / "chunks").rglob("*"):
            if chunk.is_file() and chunk.stat().st_size > 100_000:
                chunk.unlink()
        secure_mesh.attempt("scrub", SHOAL_DIR=str(peer.folder))
        done = secure_mesh.attempt("health", "--json", SHOAL_DIR=str(peer.folder))
    code, state = json.loads(done.stdout)["lost"]
    assert done.returncode == 4 and code.startswith(".shoal/actor-code/lab/") and state == ".shoal/actors/lab/weights"


@pytest.mark.slow
def test_keys_and_quotas_bound_actors(tmp_path):
    with start_mesh(tmp_path, ["127.0.0.1"], *OPTIONS) as (peer,):
        keys = {
            "writer": ["--bucket", "shop"],
            "runner": ["--bucket", "shop", "--exec"],
            "stranger": ["--bucket", "lab", "--exec"],
        }
        writer, runner, stranger = (connect(peer, peer.new_key(name, *its)) for name, its in keys.items())
        cart = runner.named_actor(Cart, "shop/cart")
        for other in writer, stranger:
            for attempt in (lambda it: it.named_actor(Cart, "shop/cart"), lambda it: it.remove_actor("shop/cart")):
                with pytest.raises(shoal.Error, match="key"):
                    attempt(other)
        assert len(writer.named_actors()) == 1 and stranger.named_actors() == [] and writer.ls("shop/") == []

        peer.run("bucket", "set", "shop", "--quota", "1MiB")
        wait("the quota", lambda: "quota" in str(cart.add(bytes(2 << 20)).exception(PATIENCE_SECONDS)))
        peer.run("bucket", "set", "shop", "--quota", "none")

        result(cart.ring_in(3))
        peer.run("key", "rm", "runner")
        owner = connect(peer)
        assert "its alarm has ended" in wait("the end of the alarm", lambda: owner.named_actors()[0].failure)
        assert "rung" not in result(owner.named_actor(Cart, "shop/cart").read())
