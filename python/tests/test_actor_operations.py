"""Named actors and transactions through backups, restores, key rotation and the death of a peer."""

from __future__ import annotations

import json
import os
import socket
import subprocess
import sys
import threading
from contextlib import contextmanager
from pathlib import Path
from urllib.parse import urlsplit

import shoal

from . import secure_mesh
from .conftest import wait
from .secure_mesh import start_mesh
from .test_named_actor_peers import OPTIONS, connect
from .test_named_actors import result

WORKFLOW = Path(__file__).parents[2] / "examples/workflow/nightly.py"


class Clock:
    """Each alarm runs a query."""

    def __init__(self):
        self.answers = []

    def start(self, query):
        self.query = query
        shoal.this_actor().repeat_alarm(0.2)

    def alarm(self):
        shoal.this_actor().sql(self.query, then=self.answered)

    def answered(self, outcome):
        self.answers.append(outcome.error.kind if outcome.error else outcome.result()[0][0])

    def read(self):
        return self.answers


class Account:
    def __init__(self, padding=0):
        self.balance, self.padding = 1000, bytes(padding)

    def pay(self, to, rounds):
        """Keeps money moving between two accounts."""
        self.balance -= 1
        to.receive(shoal.this_actor().name, rounds)

    def receive(self, sender, rounds):
        self.balance += 1
        if rounds:
            self.pay(shoal.this_actor().named_actor(Account, sender), rounds - 1)

    def read(self):
        return self.balance


@contextmanager
def lone_peer(folder):
    folder.mkdir()
    with start_mesh(folder, ["127.0.0.1"], *OPTIONS) as (peer,):
        yield peer


@contextmanager
def relay(peer, before_listing):
    """Yields an address of the peer, at which a function runs before each request for a page of a backup."""
    gateway = urlsplit(f"//{peer.gateway}")

    def carry(source, target):
        with source:
            while piece := source.recv(1 << 16):
                if piece.startswith(b"GET /v1/backup"):
                    before_listing()
                target.sendall(piece)

    def accept():
        while True:
            try:
                client = listener.accept()[0]
            except OSError:
                return
            server = socket.create_connection((gateway.hostname, gateway.port))
            for ends in (client, server), (server.dup(), client.dup()):
                threading.Thread(target=carry, args=ends, daemon=True).start()

    with socket.create_server(("127.0.0.1", 0)) as listener:
        threading.Thread(target=accept, daemon=True).start()
        yield f"127.0.0.1:{listener.getsockname()[1]}"


def wait_for_answers(clock):
    before = len(result(clock.read()))
    return wait("two more answers", lambda: len(answers := result(clock.read())) > before + 1 and answers)


def test_a_workflow_writes_each_run_once_without_its_program_and_a_peer(tmp_path):
    with start_mesh(tmp_path, ["127.0.0.1"] * 3, *OPTIONS) as peers:
        subprocess.run([sys.executable, WORKFLOW], env={**os.environ, "SHOAL_PEER": peers[0].gateway}, check=True)
        jobs = wait("a job", lambda: [its for its in connect(peers[0]).jobs() if "INSERT" in its.title])
        # The actor's host coordinates its jobs.
        names = {its.id: its.name for its in connect(peers[0]).status().members}
        host = next(peer for peer in peers if peer.folder.name == names[jobs[0].details["coordinator"]])
        host.kill()
        mesh = connect(next(peer for peer in peers if peer is not host))
        wait("the last run", lambda: (its := mesh.named_actors()[0]).alarm is None and its.jobs == 0)
        assert mesh.dead_letters("sales/nightly") == []
        assert mesh.sql("SELECT count(*) FROM sales.orders GROUP BY run").rows() == [(1000,)] * 5
        reports = "SELECT summary, count(*), count(DISTINCT run) FROM sales.reports GROUP BY ALL"
        assert mesh.sql(reports).rows() == [("4 cities, 499500 cents", 5, 5)]


def test_a_backup_has_whole_transactions_and_each_message_once(tmp_path):
    saved, transactions = str(tmp_path / "saved"), iter(range(8))
    with lone_peer(tmp_path / "old") as peer:
        mesh = connect(peer)
        peer.run("sql", "CREATE TABLE shop.invoices (id INT); CREATE TABLE shop.orders (id INT)")

        def commit():
            if next(transactions, None) is not None:
                peer.run(
                    "sql", "BEGIN; INSERT INTO shop.invoices VALUES (1); INSERT INTO shop.orders VALUES (1); COMMIT"
                )

        with relay(peer, commit) as address:
            secure_mesh.run("backup", saved + "-tables", "--peer", address, SHOAL_KEY=peer.new_key("admin", "--admin"))

        # The two accounts are on different pages of the listing.
        first, last = (mesh.named_actor(Account, name) for name in ("bank/a", "bank/z"))
        for number in range(20):
            mesh.named_actor(Account, f"bank/m{number}", args=[60_000])
        for _ in range(5):
            result(first.pay(last, 150))
        peer.run("backup", saved)

    with lone_peer(tmp_path / "new") as peer:
        mesh = connect(peer)
        peer.run("restore", saved + "-tables", "--only", "shop")
        assert mesh.sql("FROM shop.invoices").rows() == mesh.sql("FROM shop.orders").rows() != []

        assert json.loads(peer.run("restore", saved, "--only", "bank", "--pause-actors", "--json"))["actors_paused"]
        unsent = sum(its.unsent for its in mesh.named_actors("bank/") if its.is_paused)
        peer.run("actor", "resume")
        accounts = [mesh.named_actor(Account, name) for name in ("bank/a", "bank/z")]
        wait("the last payment", lambda: [result(its.read()) for its in accounts] == [995, 1005])
        wait("the outboxes", lambda: not any(its.unsent for its in mesh.named_actors("bank/")))
        assert [result(its.read()) for its in accounts] == [995, 1005] and unsent <= 10

        again = json.loads(peer.run("restore", saved, "--only", "bank/a", "--json"))
        assert (again["actors_left_out"], result(accounts[0].read())) == (["bank/a"], 995)


def test_scheduled_work_has_the_rights_of_its_key_through_rotation_and_a_restore(tmp_path):
    saved = str(tmp_path / "saved")
    with lone_peer(tmp_path / "old") as peer:
        owner = connect(peer)
        peer.run("sql", "CREATE TABLE private.plans AS SELECT 7 AS n")
        old = peer.new_key("old", "--bucket", "shop", "--exec")
        result(connect(peer, old).named_actor(Clock, "shop/clock").start("FROM private.plans"))
        clock = owner.named_actor(Clock, "shop/clock")
        assert set(wait_for_answers(clock)) == {"forbidden"}
        peer.run("backup", saved)

        assert json.loads(peer.run("key", "rm", "old", "--json"))["actors"] == ["shop/clock"]
        wait("the end of the alarm", lambda: owner.named_actors()[0].alarm is None)
        peer.new_key("weak", "--bucket", "shop")
        refused = secure_mesh.attempt("key", "adopt", "weak", "--from", "old", SHOAL_DIR=str(peer.folder))
        assert "cannot be adopted" in refused.stderr
        peer.new_key("new", "--exec")
        assert json.loads(peer.run("key", "adopt", "new", "--from", "old", "--json"))["actors"] == ["shop/clock"]
        wait("the new rights", lambda: 7 in result(clock.read()))

    with lone_peer(tmp_path / "new") as peer:
        assert json.loads(peer.run("restore", saved, "--json"))["actors_without_keys"] == ["shop/clock"]
        assert set(wait_for_answers(connect(peer).named_actor(Clock, "shop/clock"))) == {"forbidden"}


def test_code_that_no_actor_has_is_collected(tmp_path):
    def code_files():
        return json.loads(peer.run("health", "--json"))["chunks"]

    with lone_peer(tmp_path / "mesh") as peer:
        mesh = connect(peer)
        for edition in range(3):

            class Shop:
                def read(self, edition=edition):
                    return edition

            shop = mesh.named_actor(Shop, "shop/front", replace_code=True)
        wait("the collection", lambda: code_files() == 1)
        peer.run("gc")
        assert result(shop.read()) == 2


class Importer:
    def __init__(self):
        self.errors = []

    def start(self):
        shoal.this_actor().sql("INSERT INTO shop.runs VALUES (1); SELECT 1", script=True, then=self.ended)

    def ended(self, outcome):
        self.errors.append(outcome.error and outcome.error.kind)

    def read(self):
        return self.errors


def test_a_restored_script_is_not_run_again(tmp_path):
    saved = str(tmp_path / "saved")
    with lone_peer(tmp_path / "old") as peer:
        peer.run("sql", "CREATE TABLE shop.runs (id INT)")
        peer.run("actor", "pause", "shop/")
        result(connect(peer).named_actor(Importer, "shop/x").start())
        peer.run("backup", saved)

    with lone_peer(tmp_path / "new") as peer:
        peer.run("restore", saved)
        assert [its.is_paused for its in connect(peer).named_actors("shop/")] == [True]
        peer.run("actor", "resume", "shop/")
        importer = connect(peer).named_actor(Importer, "shop/x")
        assert wait("the outcome", lambda: result(importer.read())) == ["unknown_outcome"]
        assert connect(peer).sql("FROM shop.runs").rows() == []


SLOW_FUNCTION = """CREATE FUNCTION shop.gate(path TEXT) RETURNS INT LANGUAGE python AS $$
import os, time
open(path + '.reached', 'w').close()
while not os.path.exists(path):
    time.sleep(0.05)
return 1
$$"""


def test_a_write_that_runs_during_a_backup_is_made_once_when_it_is_repeated(tmp_path):
    saved, gate = str(tmp_path / "saved"), tmp_path / "gate"
    load = "--request-id", "load", f"INSERT INTO shop.runs SELECT shop.gate('{gate}')"
    with lone_peer(tmp_path / "old") as peer:
        peer.run("sql", "CREATE TABLE shop.runs (id INT)")
        peer.run("sql", SLOW_FUNCTION)
        peer.run("sql", "--detach", *load)
        wait("the write", (tmp_path / "gate.reached").exists)
        peer.run("backup", saved)
    gate.touch()
    with lone_peer(tmp_path / "new") as peer:
        peer.run("restore", saved)
        for _ in range(2):
            peer.run("sql", *load)
            assert connect(peer).sql("FROM shop.runs").rows() == [(1,)]


class Writer(Importer):
    def start(self, gate):
        shoal.this_actor().sql("INSERT INTO shop.runs SELECT shop.gate($1)", params=[gate], then=self.ended)


def test_a_running_write_ends_with_a_cancellation_and_survives_a_rotation(tmp_path):
    with lone_peer(tmp_path / "mesh") as peer:
        mesh = connect(peer)
        mesh.sql("CREATE TABLE shop.runs (id INT)")
        mesh.sql(SLOW_FUNCTION)
        old = peer.new_key("old", "--exec")
        peer.new_key("new", "--exec")

        def start(name):
            result(connect(peer, old).named_actor(Writer, f"shop/{name}").start(str(tmp_path / name)))
            wait("the write", (tmp_path / f"{name}.reached").exists)
            return mesh.named_actor(Writer, f"shop/{name}")

        def running():
            return [its for its in mesh.jobs() if its.state == "running"]

        cancelled = start("cancelled")
        peer.run("job", "cancel", running()[0].id)
        assert wait("the outcome", lambda: result(cancelled.read())) in (["cancelled"], ["unknown_outcome"])

        rotated = start("rotated")
        (first,) = running()
        peer.run("key", "adopt", "new", "--from", "old")
        peer.run("key", "rm", "old")
        wait("the next attempt", lambda: any(its.id != first.id for its in running()))
        for name in ("cancelled", "rotated"):
            (tmp_path / name).touch()
        assert wait("the outcome", lambda: result(rotated.read())) == [None]
        assert mesh.sql("FROM shop.runs").rows() == [(1,)]
