"""A named actor has one state, which only its answered calls change."""

from __future__ import annotations

import enum
import os
import pickle
import socket
import sys
import threading
import time
import uuid
from collections import Counter, namedtuple
from dataclasses import dataclass

import pytest

import shoal
from shoal._named_actors.digest import digests_of

from .conftest import PATIENCE_SECONDS, run_python, wait


@dataclass
class Item:
    name: str


class Cart:
    def __init__(self, *items):
        self.items = list(items)

    def add(self, item):
        self.items.append(item)
        return len(self.items)

    def read(self):
        return self.items

    def add_and(self, item, mishap):
        self.items.append(item)
        mishap(self)

    def give(self, other, *items):
        for item in items:
            other.add(item)

    def give_to_new(self, name, item):
        shoal.this_actor().named_actor(Cart, name, args=["first"]).add(item)

    def ring_in(self, seconds):
        shoal.this_actor().set_alarm(seconds)

    def alarm(self):
        self.items.append("rung")


@pytest.fixture
def name():
    return f"shop/{uuid.uuid4().hex}/cart"


def result(future):
    return future.result(PATIENCE_SECONDS)


def test_calls_keep_their_order_and_other_programs_and_peers_see_them(workers, peers, name):
    cart = workers.named_actor(Cart, name, args=[Item("tea")])
    assert [result(its) for its in [cart.add(n) for n in range(300)]] == list(range(2, 302))
    other = shoal.connect(peers.gateways[1], python=sys.executable).named_actor(Cart, name, args=["not used"])
    assert result(other.read()) == [Item("tea"), *range(300)]
    program = f"import pickle; print(pickle.loads({pickle.dumps(cart)!r}).add('milk').result())"
    assert run_python(program, SHOAL_PEER=peers.gateways[2]).communicate(timeout=PATIENCE_SECONDS) == ("302\n", "")


def test_calls_share_a_connection_and_replace_one_that_has_ended(workers, name, monkeypatch):
    cart, opened, connect = workers.named_actor(Cart, name), [], socket.create_connection

    def open_and_note(*args):
        plain = connect(*args)
        opened.extend([plain] if threading.current_thread().name.startswith("shoal-actors") else [])
        return plain

    monkeypatch.setattr("shoal._transport.idle_sockets.IDLE_SECONDS_MAX", 0)
    monkeypatch.setattr(socket, "create_connection", open_and_note)
    assert result(cart.add("tea")) == 1 and opened
    monkeypatch.setattr("shoal._transport.idle_sockets.IDLE_SECONDS_MAX", PATIENCE_SECONDS)
    before = len(opened)
    assert [result(cart.add("tea")) for _ in range(3)] == [2, 3, 4] and len(opened) == before
    opened[-1].shutdown(socket.SHUT_RDWR)
    assert result(cart.add("tea")) == 5 and len(opened) == before + 1


def test_an_exception_keeps_its_changes_and_other_mishaps_change_nothing(workers, name):
    cart = workers.named_actor(Cart, name, timeout=4)
    calls = [
        cart.add_and("raised", lambda _: {}["sugar"]),
        cart.add_and("crashed", lambda _: os._exit(3)),
        cart.add("between"),
        cart.add_and("locked", lambda self: setattr(self, "lock", threading.Lock())),
        cart.add_and("large", lambda self: setattr(self, "load", bytes(17 << 20))),
    ]
    raised, crashed, between, locked, large = (its.exception(PATIENCE_SECONDS) for its in calls)
    assert isinstance(raised, KeyError) and between is None
    assert "exit code 3" in str(crashed) and "cannot be pickled" in str(locked) and "16 MiB" in str(large)
    assert result(cart.read()) == ["raised", "between"]


@pytest.mark.slow
def test_a_call_that_passes_its_timeout_changes_nothing(workers, name):
    cart = workers.named_actor(Cart, name, timeout=4)
    with pytest.raises(shoal.Error, match="has not ended within"):
        result(cart.add_and("stuck", lambda _: time.sleep(600)))
    assert result(cart.read()) == []


def test_actors_call_and_make_each_other_and_never_wait(workers, name):
    one, other = workers.named_actor(Cart, name), workers.named_actor(Cart, f"{name}-other")
    for start in range(0, 600, 100):
        one.give(other, *range(start, start + 100))
    wait("all letters", lambda: len(result(other.read())) >= 600)
    assert result(other.read()) == list(range(600))
    result(one.give_to_new(f"{name}-new", "second"))
    wait("the new actor", lambda: workers.named_actors(f"{name}-new"))
    new = workers.named_actor(Cart, f"{name}-new")
    wait("its first call", lambda: result(new.read()) == ["first", "second"])
    with pytest.raises(shoal.Error, match="cannot wait for another"):
        result(one.add_and("waited", lambda _: other.read().result()))
    with pytest.raises(shoal.Error, match="another bucket"):
        result(one.give(workers.named_actor(Cart, f"far-{name}"), "tea"))


def test_an_alarm_rings_once_and_a_later_one_replaces_it(workers, name):
    cart = workers.named_actor(Cart, name)
    result(cart.ring_in(3600))
    assert 3500 < workers.named_actors(name)[0].alarm.timestamp() - time.time() <= 3601
    result(cart.ring_in(0.2))
    wait("the alarm", lambda: workers.named_actors(name)[0].alarm is None)
    assert result(cart.read()) == ["rung"]


def test_new_code_keeps_the_state_and_old_code_returns_only_on_request(workers, name):
    def version(factor):
        class Meter:
            count = 0

        Meter.add = {
            1: lambda self: vars(self).update(count=self.count + 1) or self.count,
            10: lambda self: self.count * 10,
        }[factor]
        return Meter

    assert result(workers.named_actor(version(1), name).add()) == 1
    assert result(workers.named_actor(version(10), name).add()) == 10
    assert result(workers.named_actor(version(1), name).add()) == 10
    with pytest.warns(UserWarning, match="keep the options"):
        workers.named_actor(version(10), name, timeout=7)
    assert result(workers.named_actor(version(1), name, replace_code=True).add()) == 2
    with pytest.raises(shoal.Error, match="is a Python Meter, not a Python Cart"):
        workers.named_actor(Cart, name)


def test_a_failed_constructor_makes_no_actor_and_a_removed_one_is_gone(workers, name):
    with pytest.raises(TypeError, match="colour"):
        workers.named_actor(Cart, name, kwargs={"colour": "red"})
    assert workers.named_actors(name) == []
    cart = workers.named_actor(Cart, name, args=["tea"])
    assert [(its.name, its.class_name) for its in workers.named_actors(name)] == [(name, "Cart")]
    workers.remove_actor(name)
    with pytest.raises(shoal.Error, match="there is no actor"):
        result(cart.add("milk"))
    assert result(workers.named_actor(Cart, name).read()) == []


@pytest.mark.parametrize("wrong", ["cart", "shop/", "shop/../cart", ".shoal/keys/all", "shop/" + "x" * 600])
def test_what_is_no_name_is_refused(workers, wrong):
    with pytest.raises(shoal.Error, match="name|bucket"):
        workers.named_actor(Cart, wrong)


PRICES = """
import decimal, functools, threading

decimal.getcontext().prec = 3
LOCK = threading.Lock()

@functools.lru_cache
def third():
    return str(decimal.Decimal(1) / 3)

class Till:
    def origin(self):
        return "module"
"""

TILL = """
import functools, sys, prices, shoal
from shoal._named_actors.code import pack_class

class Till(prices.Till):
    @functools.cached_property
    def third(self):
        return prices.third()

    def origin(self):
        return "script"

    def read(self, other):
        import later

        return self.origin(), other.origin(), self.third, later.SEVEN

till = shoal.connect(python=sys.executable).named_actor(Till, NAME)
print(*till.read(prices.Till()).result(), pack_class(Till, 1).id)
"""


@pytest.mark.slow
def test_own_modules_go_along_as_for_functions_and_alike_in_each_run(peers, name, tmp_path):
    (tmp_path / "prices.py").write_text(PRICES)
    (tmp_path / "later.py").write_text("SEVEN = 7")
    program = f"import sys; sys.path.insert(0, {str(tmp_path)!r}); NAME = {name!r}\n{TILL}"
    first, second = (
        run_python(program, SHOAL_PEER=peers.gateways[0]).communicate(timeout=PATIENCE_SECONDS) for _ in range(2)
    )
    assert first[0].startswith("script module 0.333 7 ") and first[1] == "" and second == first


def test_classes_of_one_name_stay_apart(workers, name):
    @dataclass(frozen=True, slots=True)
    class Line:
        count: int = 1

    cart = workers.named_actor(Cart, name, args=[Line(2), enum.Enum("Size", "S M").M])
    result(cart.add(namedtuple("Row", "a b")(1, 2)))
    result(cart.add(namedtuple("Row", "b a")(1, 2)))
    line, size, *rows = result(cart.read())
    assert (line, size.value, [its.a for its in rows]) == (Line(2), 2, [1, 2])
    other = workers.named_actor(Cart, f"{name}-other", args=[enum.Enum("Size", "XS S M").M])
    assert result(other.read())[0].value == 3


def test_an_installed_class_can_be_an_actor(workers, name):
    assert result(workers.named_actor(Counter, name, args=["aab"]).most_common()) == [("a", 2), ("b", 1)]


def test_a_future_among_the_arguments_gives_its_result_or_its_exception(workers, name):
    cart = workers.named_actor(Cart, name)
    result(cart.add(workers.submit(lambda n: n + 1, workers.submit(lambda: time.sleep(0.2) or 1))))
    with pytest.raises(KeyError, match="sugar"):
        cart.add(workers.submit(lambda: {}["sugar"]))
    assert result(cart.read()) == [2]


def test_slips_that_would_lose_an_alarm_are_refused(workers, name):
    cart = workers.named_actor(Cart, name)
    with pytest.raises(shoal.Error, match="seconds from now"):
        result(cart.ring_in(time.time() + 60))
    with pytest.raises(shoal.Error, match="cannot be kept"):
        result(cart.add_and("kept", lambda self: setattr(self, "me", shoal.this_actor())))


@pytest.mark.parametrize("changed", range(6))
def test_code_differs_by_all_that_a_class_reaches(changed):
    text = """
TAX = {}
def gross(net): return net * TAX + {}
class Line:
    def total(self): return {}
class Till:
    limit = {}
    def add(self, count={}): return gross(Line().total())
    @property
    def size(self): return {}
"""

    def digest(numbers, before=""):
        variables = {"__name__": "__main__"}
        exec(before + text.format(*numbers), variables)  # noqa: S102
        return digests_of([variables["Till"]])

    assert digest([1] * 6) == digest([1] * 6, "\n\n") != digest([1 + (at == changed) for at in range(6)])


@pytest.mark.parametrize("constant", ["re.compile('{}')", "pathlib.PurePath('{}')", "{{('open', {})}}", "range({})"])
def test_the_digest_covers_other_constants(constant):
    def digest(number):
        variables = {"__name__": "__main__"}
        exec(f"import pathlib, re\nRULE = {constant.format(number)}\nclass Till: rule = lambda _: RULE", variables)  # noqa: S102
        return digests_of([variables["Till"]])

    assert digest(1) == digest(1) != digest(2)


def test_a_call_that_is_made_while_the_program_ends_arrives(workers, peers, name):
    cart = workers.named_actor(Cart, name)
    program = f"import atexit, pickle; atexit.register(pickle.loads({pickle.dumps(cart)!r}).add, 'last')"
    program = f"import shoal._named_actors.opening; {program}"
    assert run_python(program, SHOAL_PEER=peers.gateways[0]).communicate(timeout=PATIENCE_SECONDS) == ("", "")
    assert result(cart.read()) == ["last"]


def test_a_list_of_the_class_is_not_taken_for_state(workers, name):
    class Tagged:
        tags: list[str] = []  # noqa: RUF012

        def tag(self, word):
            self.tags.append(word)

    with pytest.raises(shoal.Error, match="'tags' belongs to the class"):
        result(workers.named_actor(Tagged, name).tag("ann"))


def test_queries_need_no_cloudpickle():
    program = "import sys; sys.modules['cloudpickle'] = None; import shoal; print(shoal.sql('SELECT 7').rows())"
    assert run_python(program).communicate(timeout=PATIENCE_SECONDS)[0] == "[(7,)]\n"
