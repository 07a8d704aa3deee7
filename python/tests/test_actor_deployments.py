"""Named actors lose no call and no alarm while their code is replaced, or a call takes too long."""

from __future__ import annotations

import array
import collections
import dataclasses
import json
import logging
import os
import subprocess
import sys
import time
import types
import uuid

import numpy as np
import pytest

import shoal
from shoal._named_actors.class_attributes import changed_attribute, snapshot_attributes
from shoal._named_actors.handle import address_of
from shoal._transport.process import command

from .conftest import wait
from .test_named_actors import result


@pytest.fixture
def prefix():
    return f"shop/{uuid.uuid4().hex}/"


def ledger_class(edition):
    class Ledger:
        def __init__(self):
            self.entries = []

        def read(self):
            return self.entries

        def fail(self):
            self.entries.append("failed")
            return len(None)

    def book(self, amount):
        self.entries.append(amount)

    def book_in_currency(self, amount, currency="EUR"):
        self.entries.append(amount)

    Ledger.book = book if edition == 1 else book_in_currency
    if edition == 2:
        Ledger.refund = book
    return Ledger


class Late:
    """An argument that cannot be unpickled until a file exists."""

    def __init__(self, file):
        self.file = str(file)

    def __reduce__(self):
        return os.path.getsize, (self.file,)


class Till:
    def send(self, ledger, *calls):
        for method, *args in calls:
            getattr(ledger, method)(*args)

    def send_late(self, ledger, file):
        ledger.book(Late(file))


def newer_handle(mesh, name):
    """Opening the actor with the newer class would give it that code."""
    return shoal.NamedActor(address_of(ledger_class(2), name), mesh._post_office().post)


def listed(mesh, name):
    return mesh.named_actors(name)[0]


def test_calls_that_older_code_cannot_read_wait_for_newer_code(workers, prefix, tmp_path):
    ledgers = [workers.named_actor(ledger_class(1), f"{prefix}ledger/{number}") for number in range(3)]
    tills = [workers.named_actor(Till, f"{prefix}till/{number}") for number in range(3)]
    newer = [newer_handle(workers, f"{prefix}ledger/{number}") for number in range(2)]
    result(tills[0].send(newer[0], ("book", 1), ("refund", 2), ("book", 3)))
    result(tills[1].send(newer[1], ("book", 1), ("book", 2, "USD"), ("book", 3)))
    result(tills[2].send_late(ledgers[2], tmp_path / "late"))
    for number, cause in enumerate(["refund", "positional arguments", "FileNotFoundError"]):
        wait("the refusal", lambda: cause in (listed(workers, f"{prefix}till/{number}").failure or ""))  # noqa: B023
    waiting = [(its.unsent, its.unsent_to) for its in workers.named_actors(f"{prefix}till/")]
    assert waiting == [(count, (f"{prefix}ledger/{number}",)) for number, count in enumerate([2, 2, 1])]

    # Other pairs go on, and a method that has begun is not repeated.
    result(tills[0].send(ledgers[1], ("fail",), ("book", "other")))
    wait("the other pair", lambda: result(ledgers[1].read()) == [1, "failed", "other"])

    (tmp_path / "late").write_text("four")
    replaced = workers.replace_actor_code(ledger_class(2), prefix)
    assert replaced == [f"{prefix}ledger/{number}" for number in range(3)]
    wait("all calls", lambda: not any(its.unsent for its in workers.named_actors(prefix)))
    assert [result(its.read()) for its in ledgers] == [[1, 2, 3], [1, "failed", "other", 2, 3], [4]]


def test_only_unreadable_calls_are_discarded(workers, peers, prefix):
    ledger = workers.named_actor(ledger_class(1), f"{prefix}ledger")
    till = workers.named_actor(Till, f"{prefix}till")
    calls = ("refund", 1), ("book", 2), ("refund", 3), ("refund", 4), ("book", 5), ("refund", 6)
    result(till.send(newer_handle(workers, f"{prefix}ledger"), *calls))
    words = [command(), "actor", "discard", f"{prefix}till", f"{prefix}ledger", "--json", "--peer", peers.gateways[1]]
    assert json.loads(subprocess.check_output(words)) == {"discarded": 4}
    assert listed(workers, f"{prefix}till").unsent == 0
    result(till.send(ledger, ("book", 7)))
    assert workers.discard_unreadable_calls(f"{prefix}till", f"{prefix}ledger") == 0
    wait("the last call", lambda: result(ledger.read()) == [2, 5, 7])


def test_a_stored_handle_reaches_new_methods_once_its_holder_has_new_code(workers, prefix):
    def order_class(edition):
        class Order:
            def __init__(self, ledger):
                self.ledger = ledger

            def cancel(self):
                self.ledger.refund(edition)

        return Order

    ledger = workers.named_actor(ledger_class(1), f"{prefix}ledger")
    order = workers.named_actor(order_class(1), f"{prefix}order", args=[ledger])
    with pytest.raises(AttributeError, match="no method 'refund'"):
        result(order.cancel())
    workers.replace_actor_code(ledger_class(2), prefix)
    workers.replace_actor_code(order_class(2), prefix)
    result(order.cancel())
    wait("the refund", lambda: result(ledger.read()) == [2])


def test_a_class_that_a_program_cannot_find_is_replaced_once_the_code_names_it(workers, prefix):
    def classes(tax):
        class Line:
            def gross(self):
                return 100 + tax

        class Bill:
            def set(self, line):
                self.line = line

            def total(self):
                return self.line.gross()

        return Bill, Line

    bill_class, line_class = classes(10)
    bill = workers.named_actor(bill_class, f"{prefix}bill")
    result(bill.set(line_class()))
    bill_class, line_class = classes(20)
    bill_class.keeps = (line_class,)
    assert result(workers.named_actor(bill_class, f"{prefix}bill", replace_code=True).total()) == 120

    del bill_class.keeps
    with pytest.raises(shoal.Error, match="1 of 1 actors may still have their old code"):
        workers.replace_actor_code(bill_class, prefix)
    with pytest.raises(shoal.Error, match="names no bucket"):
        workers.replace_actor_code(bill_class, "shop")


SHOP = """
import sys, shoal

class Line:
    def gross(self):
        return 100 + {tax}

class Cart:
    def __init__(self):
        self.lines = []

    def add(self, line):
        self.lines.append(line)

    def total(self):
        return sum(line.gross() for line in self.lines) - {rebate}

cart = shoal.connect(sys.argv[1], python=sys.executable).named_actor(Cart, sys.argv[2])
if sys.argv[3:]:
    cart.add(Line())
print(cart.total().result())
"""


def test_an_edit_or_a_revert_reaches_the_actor_and_an_old_script_does_not(peers, prefix, tmp_path):
    def write(folder, tax, rebate):
        (tmp_path / folder).mkdir(exist_ok=True)
        (tmp_path / folder / "shop.py").write_text(SHOP.format(tax=tax, rebate=rebate))

    def run(folder, *args):
        words = [sys.executable, "shop.py", peers.gateways[0], f"{prefix}cart", *args]
        return int(subprocess.check_output(words, cwd=tmp_path / folder))

    write("old", 10, 0)
    assert run("old", "add") == 110
    write("new", 20, 0)
    assert (run("new"), run("old")) == (120, 120)
    write("new", 20, 5)
    assert (run("new"), run("old", "add")) == (115, 235)
    write("new", 10, 0)
    assert run("new") == 220


def test_a_lone_call_that_is_overdue_runs_once(workers, prefix, tmp_path):
    class Payment:
        def charge(self, log):
            with open(log, "a") as file:
                print("charged", file=file)
            time.sleep(600)

    payment = workers.named_actor(Payment, f"{prefix}payment", timeout=3)
    with pytest.raises(shoal.Error, match="has not ended within"):
        result(payment.charge(str(tmp_path / "log")))
    assert (tmp_path / "log").read_text() == "charged\n"


def test_a_full_dead_letter_queue_holds_messages_at_their_sender(workers, peers, prefix):
    class Books:
        is_open, booked = False, 0

        def book(self, receipt):
            if not self.is_open:
                raise ValueError("the books are closed")
            self.booked += 1

        def open(self):
            self.is_open = True

        def count(self):
            return self.booked

    books, till = workers.named_actor(Books, f"{prefix}books"), workers.named_actor(Till, f"{prefix}till")
    result(till.send(books, *[("book", bytes([at]) * 400_000) for at in range(5)]))
    wait("the refusal", lambda: "is full" in (listed(workers, f"{prefix}till").failure or ""))
    assert (listed(workers, f"{prefix}books").dead_letters, listed(workers, f"{prefix}till").unsent) == (3, 2)
    health = subprocess.run(
        [command(), "health", "--json", "--peer", peers.gateways[0]], capture_output=True, check=False
    )
    assert f"{prefix}books" in json.loads(health.stdout)["full_dead_letter_queues"]
    result(books.open())
    workers.retry_dead_letters(f"{prefix}books")
    wait("all bookings", lambda: result(books.count()) == 5)


def test_a_timeout_applies_to_each_call_and_not_to_their_turn(workers, prefix, tmp_path):
    class Mailer:
        def send(self, log):
            with open(log, "a") as file:
                print("sent", file=file)
            time.sleep(0.6)

    mailer = workers.named_actor(Mailer, f"{prefix}mailer", timeout=5)
    result(workers.named_actor(Till, f"{prefix}till").send(mailer, *[("send", str(tmp_path / "log"))] * 10))
    wait("all calls", lambda: listed(workers, f"{prefix}till").unsent == 0)
    assert len((tmp_path / "log").read_text().split()) == 10


def test_an_alarm_whose_process_crashes_rings_again(workers, prefix, tmp_path):
    class Nightly:
        runs = 0

        def start(self, ready):
            self.ready = ready
            shoal.this_actor().set_alarm(0)

        def alarm(self):
            if not os.path.exists(self.ready):
                os._exit(3)
            self.runs += 1

        def read(self):
            return self.runs

    nightly = workers.named_actor(Nightly, f"{prefix}nightly")
    result(nightly.start(str(tmp_path / "ready")))
    assert "exit code 3" in wait("the crash", lambda: listed(workers, prefix).failure)
    (tmp_path / "ready").touch()
    wait("the next run", lambda: listed(workers, prefix).alarm is None)
    assert result(nightly.read()) == 1


def test_each_call_returns_what_it_has_logged(workers, prefix, capfd):
    class Door:
        def open(self, count):
            logging.getLogger(prefix).handlers or logging.getLogger(prefix).addHandler(logging.StreamHandler())
            logging.getLogger(prefix).warning("opened %d", count)
            sys.stdout = sys.__stdout__

    door = workers.named_actor(Door, f"{prefix}door")
    for count in range(3):
        result(door.open(count))
    assert "".join(capfd.readouterr()).split() == ["opened", "0", "opened", "1", "opened", "2"]


@dataclasses.dataclass
class Settings:
    tags: list[str]


CHANGES = [
    (collections.deque(), lambda its: its.append(1)),
    ({"high": []}, lambda its: its["high"].append(1)),
    (([], []), lambda its: its[1].append(1)),
    ([[1], []], lambda its: its[1].append(its[0].pop())),
    (collections.Counter(a=1000), lambda its: its.update("aa")),
    (collections.UserDict(), lambda its: its.update(a=1)),
    (collections.ChainMap({}), lambda its: its.update(a=1)),
    ({"seen": set()}, lambda its: its["seen"].add(1)),
    (types.SimpleNamespace(count=0), lambda its: setattr(its, "count", 1)),
    (Settings([]), lambda its: its.tags.append("a")),
    (bytearray(2), lambda its: its.__setitem__(0, 1)),
    (array.array("i", [0]), lambda its: its.append(1)),
    ([np.zeros(3)], lambda its: its[0].fill(1)),
]


@pytest.mark.parametrize(("value", "change"), CHANGES)
def test_a_change_at_any_depth_of_a_class_attribute_is_found(value, change):
    cycle: list[object] = []
    cycle.append(cycle)
    cls = type("Queue", (), {"cycle": cycle, "log": logging.getLogger("queue"), "shared": value, "_cache": []})
    before = snapshot_attributes([cls])
    cls.log.isEnabledFor(id(value))
    cls._cache.append(1)
    assert changed_attribute([cls], before) is None
    change(value)
    assert changed_attribute([cls], before) == "shared"
