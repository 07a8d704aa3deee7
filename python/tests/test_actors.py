"""Actors keep their state between ordered calls."""

from __future__ import annotations

import asyncio
import ctypes
import itertools
import os
import random
import struct
import time
import traceback
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import ExitStack, suppress
from functools import partial
from pathlib import Path
from typing import Any

import pytest

import shoal
from shoal._actors.frames import ChunkDecoder, FrameDecoder

from .conftest import PATIENCE_SECONDS, wait

ADDED = 0


class Overdrawn(Exception):
    pass


class Counter:
    calls = 0

    def __init__(self, total: int = 0, labels: Any = None) -> None:
        self.total, self.labels = int(total), labels

    def add(self, amount: int = 1) -> int:
        global ADDED
        if self.total + amount < 0:
            raise Overdrawn(self.total)
        ADDED += 1
        Counter.calls += 1
        self.total += amount
        return self.total

    def counts(self, _other: object) -> tuple[int, int]:
        return ADDED, Counter.calls

    async def same_loop(self) -> bool:
        return vars(self).setdefault("loop", asyncio.get_running_loop()) is asyncio.get_running_loop()

    def __call__(self, function: Any, *args: Any) -> Any:
        return function(*args)


def result(future: Future[Any]) -> Any:
    return future.result(PATIENCE_SECONDS)


def has_ended(pid: int) -> bool:
    try:
        os.kill(pid, 0)
        return ") Z" in Path(f"/proc/{pid}/stat").read_text()
    except OSError as error:
        return isinstance(error, ProcessLookupError)


def test_actors_spread_over_the_peers_and_each_takes_its_calls_in_order(workers: shoal.Mesh) -> None:
    large = random.Random(1).randbytes(3 << 20)
    with ExitStack() as stack, ThreadPoolExecutor(4) as pool:
        counters = [stack.enter_context(workers.actor(Counter, total=10)) for _ in range(3)]
        assert {its.peer() for its in counters} == {its["name"] for its in workers.status().details["members"]}
        for counter in counters:
            assert [result(its) for its in [counter.add() for _ in range(500)]] == list(range(11, 511))
            assert sorted(map(result, pool.map(counter.add, [1] * 100))) == list(range(511, 611))
            assert all(result(its) == large for its in [counter(bytes, large) for _ in range(2)])
        last = [its(os.getpid) for its in counters]
    assert all(has_ended(its.result(0)) for its in last)
    with pytest.raises(shoal.Error, match="is closed"):
        counters[0].add()


def test_a_call_that_waits_for_a_future_keeps_its_place(workers: shoal.Mesh) -> None:
    with workers.actor(Counter, workers.scatter(1)) as counter:
        amount: Future[int] = Future()
        first, dropped, failed = counter.add(amount), counter.add(1000), counter.add(counter.add(-99))
        last = counter.add(first)
        assert dropped.cancel()
        amount.set_result(4)
        assert (result(first), result(last)) == (5, 10)
        assert isinstance(failed.exception(), Overdrawn)
        assert result(workers.submit(str, counter.add())) == "11"


def test_errors_and_prints_come_back_and_the_state_stays(
    workers: shoal.Mesh, capfd: pytest.CaptureFixture[str]
) -> None:
    with workers.actor(Counter, 3) as counter:
        with pytest.raises(Overdrawn) as raised:
            result(counter.add(-4))
        assert "raise Overdrawn(self.total)" in "".join(traceback.format_exception(raised.type, raised.value, None))
        result(counter(lambda: (os.system("seq 50000"), print("ünd", end=""))))
        assert capfd.readouterr().err.split() == [*map(str, range(1, 50001)), "ünd"]
        with pytest.raises(TypeError, match="generator"):
            result(counter(lambda: (its for its in "ab")))
        with pytest.raises(shoal.Error, match="only the program that made an actor"):
            workers.submit(lambda: counter.add())
        with pytest.raises(AttributeError, match="has no method 'total'"):
            counter.total()
        assert result(counter.same_loop()) and result(counter.same_loop())
        assert result(counter.add()) == 4
        # The argument brings the class and its module again, as this program has them.
        assert result(counter.counts(Counter())) == (1, 1)


def test_an_actor_that_cannot_be_built_says_why(workers: shoal.Mesh) -> None:
    counter = workers.actor(partial(Counter, labels=[]), "many", restarts=3)
    for call in (counter.add, counter.ready, counter.add):
        with pytest.raises(ValueError, match="many"):
            result(call())
    with pytest.raises(shoal.Error, match="is no class"):
        workers.actor(print)
    with pytest.raises(shoal.Error, match="both an option"):
        workers.actor(Counter, labels={"a": "b"})
    with pytest.raises(shoal.Error, match="(?s)no peer can run the actor.*GPU"):
        workers.actor(Counter, gpus=1)


def test_a_crashed_actor_starts_anew_as_often_as_asked(workers: shoal.Mesh) -> None:
    counter = workers.actor(Counter, 10, restarts=1)
    assert result(counter.add()) == 11
    with pytest.raises(shoal.ActorDied, match="signal 11"):
        result(counter(ctypes.string_at, 0))
    assert result(counter.add()) == 11
    for call in (partial(counter, os._exit, 3), counter.add):
        with pytest.raises(shoal.ActorDied, match="exit code 3"):
            result(call())


def test_an_actor_ends_when_it_is_killed_or_dropped(workers: shoal.Mesh) -> None:
    counters = [workers.actor(Counter) for _ in range(2)]
    pids = [result(its(os.getpid)) for its in [*counters, workers.actor(Counter)]]
    for counter in counters:
        asleep = counter(time.sleep, 1000)
        wait("the call", asleep.running)
        assert not asleep.cancel()
        counter.kill()
        assert isinstance(asleep.exception(0), shoal.ActorDied)
    wait("the end of the processes", lambda: all(map(has_ended, pids)))


@pytest.mark.usefixtures("folder")
def test_without_a_mesh_an_actor_runs_on_this_machine() -> None:
    with shoal.connect().actor(list, "ab") as letters:
        letters.append("c")
        assert result(letters.copy()) == ["a", "b", "c"]


def test_frames_come_back_whole_however_they_are_cut() -> None:
    rng, head = random.Random(7), struct.Struct("<BI")

    def cut(data: bytes) -> list[bytes]:
        ends = sorted({0, len(data), *rng.choices(range(len(data)), k=rng.randrange(40))})
        return [data[start:end] for start, end in itertools.pairwise(ends)]

    for _ in range(300):
        sent = [(rng.randrange(256), bytes(rng.choices(b"0a;-\r\n", k=rng.randrange(30)))) for _ in range(5)]
        content = b"".join(head.pack(kind, len(data)) + data for kind, data in sent)
        body = b"".join(b"%X\r\n%s\r\n" % (len(chunk), chunk) for chunk in [*cut(content), b""])
        chunks, frames = ChunkDecoder(), FrameDecoder(head)
        assert [frame for piece in cut(body) for frame in frames.decode(chunks.decode(piece))] == sent
        assert chunks.has_ended
        with suppress(ValueError):
            assert len(ChunkDecoder().decode(sent[0][1])) <= len(sent[0][1])
