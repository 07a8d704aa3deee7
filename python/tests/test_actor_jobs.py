"""Named actors run jobs and schedules, remove themselves, and keep the calls on which they have failed."""

from __future__ import annotations

import asyncio
import json
import os
import subprocess
import uuid
from concurrent.futures import ThreadPoolExecutor
from datetime import date, timedelta
from zoneinfo import ZoneInfo

import pytest

import shoal
from shoal._transport.process import command

from .conftest import wait
from .test_named_actors import result


@pytest.fixture
def prefix():
    return f"shop/{uuid.uuid4().hex}/"


def divide(number, by):
    return number / by


class Runner:
    def __init__(self):
        self.outcomes, self.rings = {}, []

    def sql(self, query, **options):
        shoal.this_actor().sql(query, **{"then": self.ended, **options})

    def call(self, tag, function, *args, **kwargs):
        shoal.this_actor().submit(function, *args, then="ended", tag=tag, **kwargs)

    def ended(self, outcome):
        self.outcomes.setdefault(outcome.tag, []).append(outcome.error or outcome.result())

    def repeat(self, *every, **cron):
        shoal.this_actor().repeat_alarm(*every, **cron)

    def alarm(self):
        self.rings.append(shoal.this_actor().alarm_time)
        if len(self.rings) == 4:
            shoal.this_actor().cancel_alarm()
        raise ValueError("a failed run")

    def leave(self, heir=None):
        shoal.this_actor().remove()
        if heir:
            heir.sql("SELECT 'farewell'", tag="left")

    def read(self):
        return self.outcomes, self.rings


class Ledger:
    def __init__(self, padding=0):
        self.entries, self.is_open, self.padding = [], False, bytes(padding)

    def open(self):
        self.is_open = True

    def book(self, amount, first=False):
        if first:
            self.entries.append("begun")
        if not self.is_open:
            raise ValueError(f"closed for {amount}")
        self.entries.append(amount)

    def crash(self):
        self.entries.append("lost")
        os._exit(1)

    def send(self, to, *calls):
        for method, *args in calls:
            getattr(to, method)(*args)

    def read(self):
        return self.entries


def listed(mesh, name):
    return mesh.named_actors(name)[0]


def outcomes_of(mesh, runner, name):
    wait("the outcomes", lambda: listed(mesh, name).jobs == 0)
    return result(runner.read())[0]


def test_statements_and_functions_end_with_one_outcome_each(workers, prefix):
    table, name = f"shop.t{uuid.uuid4().hex}", prefix + "runner"
    runner = workers.named_actor(Runner, name)
    runner.sql(f"CREATE TABLE {table} (n INT); INSERT INTO {table} VALUES (1), (2)", script=True, tag="script")
    runner.sql("SELECT $text, $day", params={"text": "'; DROP", "day": date(2026, 1, 31)}, tag="query")
    runner.sql("FROM shop.absent", tag="wrong")
    runner.sql("FROM shop.unheard", then=None)
    runner.call("function", divide, 1, by=4)
    runner.call("raises", divide, 1, 0)
    result(runner.call("crashes", os._exit, 1))

    outcomes = outcomes_of(workers, runner, name)
    assert {len(its) for its in outcomes.values()} == {1} and len(outcomes) == 6
    assert (outcomes["query"], outcomes["function"]) == ([[("'; DROP", date(2026, 1, 31))]], [0.25])
    assert "absent" in outcomes["wrong"][0].message and outcomes["wrong"][0].kind in ("not_found", "invalid")
    assert isinstance(outcomes["raises"][0], ZeroDivisionError) and isinstance(outcomes["crashes"][0], shoal.Error)
    assert workers.sql(f"SELECT sum(n) FROM {table}").rows() == [(3,)]
    assert ["unheard" in its.reason for its in workers.dead_letters(name)] == [True]
    with pytest.raises(shoal.Error, match="not a method"):
        result(runner.sql("SELECT 1", then="absent"))


def test_an_outcome_never_goes_to_a_namesake(workers, prefix):
    class Step:
        def ended(self, outcome): ...

    class Tree(Runner):
        def start(self, which):
            receivers = {"part": Step().ended, "twin": Tree().ended, "base": super().ended, "class": Tree.ended}
            self.sql("SELECT 1", then=receivers[which])

        def ended(self, outcome): ...

    tree = workers.named_actor(Tree, f"{prefix}tree")
    for which in ("part", "twin", "base"):
        with pytest.raises(shoal.Error, match="not a method of the actor Tree itself"):
            result(tree.start(which))
    result(tree.start("class"))


def test_a_repeating_alarm_keeps_its_times_through_exceptions_and_a_wrong_schedule_is_refused(workers, prefix):
    name = prefix + "runner"
    runner = workers.named_actor(Runner, name)
    result(runner.repeat(timedelta(milliseconds=200)))
    rings = wait("four runs", lambda: len(rings := result(runner.read())[1]) == 4 and rings)
    assert len(set(rings)) == 4 and {(its - rings[0]) % timedelta(milliseconds=200) for its in rings} == {timedelta()}

    result(runner.repeat(cron="30 4 1 1 *", time_zone=ZoneInfo("Asia/Tokyo")))
    for wrong, cause in [
        ({"cron": "0 0 31 2 *"}, "no time matches"),
        ({"cron": "@daily", "time_zone": "Oslo"}, "zone"),
    ]:
        with pytest.raises(shoal.Error, match=cause):
            result(runner.repeat(**wrong))
    with pytest.raises(shoal.Error, match="0 is no interval"):
        result(runner.repeat(0))
    with pytest.raises(shoal.Error, match="either"):
        result(runner.repeat(60, cron="@daily"))
    actor = listed(workers, name)
    assert (actor.schedule, f"{actor.alarm:%m-%d %H:%M}") == ("30 4 1 1 * Asia/Tokyo", "12-31 19:30")


def test_an_actor_that_removes_itself_still_sends_its_calls_and_frees_its_name(workers, prefix):
    heir, runner = (workers.named_actor(Runner, prefix + its) for its in ("heir", "runner"))
    result(runner.call("old", divide, 1, 1))
    last, late = runner.leave(heir), runner.read()
    assert result(last) is None and late.exception(60).kind == "not_found"
    wait("the farewell", lambda: result(heir.read())[0] == {"left": [[("farewell",)]]})
    wait("the removal", lambda: [its.name for its in workers.named_actors(prefix)] == [prefix + "heir"])
    assert result(workers.named_actor(Ledger, prefix + "runner").read()) == []


def test_failed_calls_become_dead_letters_that_block_nothing_and_are_retried_by_hand(workers, peers, prefix):
    name = prefix + "ledger"
    ledger, till = workers.named_actor(Ledger, name), workers.named_actor(Ledger, prefix + "till")
    result(till.send(ledger, ("book", 1), ("book", 2, True), ("book", 3), ("crash",), ("open",), ("book", 4)))
    wait("the calls", lambda: result(ledger.read()) == ["begun", 4])
    letters = workers.dead_letters(name)
    assert [(its.sender, its.state_changed) for its in letters] == [
        (prefix + "till", it) for it in (False, True, False, False)
    ]
    assert letters[0].reason == "ValueError: closed for 1" and listed(workers, name).dead_letters == 4

    assert [workers.retry_dead_letters(name, letters[:1]) for _ in range(2)] == [1, 0]
    assert workers.drop_dead_letters(name, letters[1:2]) == 1
    line = [command(), "actor", "dead-letters", name, "--retry", "--json", "--peer", peers.gateways[1]]
    assert json.loads(subprocess.check_output(line)) == {"retried": 2, "left": 1}
    assert result(ledger.read()) == ["begun", 4, 1, 3]

    # A call to an actor that does not exist waits with its sender.
    workers.remove_actor(name)
    result(till.send(ledger, ("open",), ("book", 5)))
    wait("the refusal", lambda: len(workers.dead_letters(prefix + "till")) == 2)
    ledger = workers.named_actor(Ledger, name)
    assert workers.retry_dead_letters(prefix + "till") == 2
    wait("the retry", lambda: result(ledger.read()) == [5])


def test_futures_can_be_awaited(workers, prefix):
    async def main():
        runner = workers.named_actor(Runner, prefix + "runner")
        with pytest.raises(ZeroDivisionError):
            await workers.submit(divide, 1, 0)
        return await asyncio.gather(runner.read(), workers.submit(divide, 1, 2), workers.scatter(3))

    assert asyncio.run(main()) == [({}, []), 0.5, 3]


@pytest.mark.parametrize("megabytes", [1, pytest.param(12, marks=pytest.mark.slow)])
def test_eight_workers_share_large_weights(workers, peers, prefix, megabytes):
    class Weights:
        def __init__(self):
            self.values = bytearray(megabytes << 20)

        def step(self):
            self.values[0] += 1
            return self.values

    weights = workers.named_actor(Weights, prefix + "weights")

    def work(_):
        mesh = shoal.connect(peers.gateways[0], python=workers._python.path)
        return result(mesh.named_actor(Weights, prefix + "weights").step())[0]

    with ThreadPoolExecutor(8) as pool:
        assert sorted(pool.map(work, range(8))) == list(range(1, 9))
    assert result(weights.step())[0] == 9


def test_only_the_messages_after_a_removal_become_dead_letters(workers, prefix):
    order, till = workers.named_actor(Runner, prefix + "order"), workers.named_actor(Ledger, prefix + "till")
    result(order.read())
    result(till.send(order, ("read",), ("leave",), ("read",)))
    wait("the outbox", lambda: not listed(workers, prefix + "till").unsent)
    (letter,) = workers.dead_letters(prefix + "till")
    assert workers.drop_dead_letters(prefix + "till", [letter.id]) == 1
