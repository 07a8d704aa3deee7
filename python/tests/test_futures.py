"""Futures as arguments, values that are sent once, and the executor."""

from __future__ import annotations

import asyncio
import gc
import socket
import sys
from concurrent.futures import CancelledError, Executor, Future
from typing import Any

import numpy
import pyarrow as pa
import pytest

import shoal

from .conftest import PATIENCE_SECONDS, LocalMesh, run_python


@pytest.fixture
def sent(monkeypatch: pytest.MonkeyPatch) -> list[int]:
    """The sizes of all that the program sends."""
    sizes: list[int] = []
    send = socket.socket.send

    def counting(self: socket.socket, data: bytes) -> int:
        count = send(self, data)
        sizes.append(count)
        return count

    monkeypatch.setattr(socket.socket, "send", counting)
    return sizes


def stored(mesh: shoal.Mesh) -> set[str]:
    return {its.name for its in mesh.ls("shoal-frames/")}


def test_an_awaited_call_raises_stop_iteration_as_a_coroutine_does(workers: shoal.Mesh) -> None:
    async def wait() -> None:
        call: Any = workers.submit(next, iter(()))
        await asyncio.wait_for(call, PATIENCE_SECONDS)

    with pytest.raises(RuntimeError, match="StopIteration"):
        asyncio.run(wait())


def test_a_future_stands_for_its_result_wherever_it_is(workers: shoal.Mesh) -> None:
    gate: Any = Future()
    parts: Any = [workers.submit(pow, gate, n) for n in range(4)]
    total = workers.submit(lambda named: sum(named["parts"]), named={"parts": parts})
    assert not total.done() and not total.running()
    gate.set_result(2)
    assert total.result(PATIENCE_SECONDS) == 15
    assert workers.submit(lambda: parts[3]).result() == 8
    assert workers.map(lambda batch: {"n": total}, pa.table({"n": [1]})).rows() == [(15,)]


def test_a_future_that_is_given_twice_is_one_value(workers):
    one, other = workers.submit(list, "a"), workers.submit(list, "b")
    both = workers.submit(lambda *args, last: (args, last, args[0] is last), one, 7, other, last=one)
    assert both.result(PATIENCE_SECONDS) == ((["a"], 7, ["b"]), ["a"], True)


def test_a_failure_passes_down_a_long_chain_of_calls(workers: shoal.Mesh) -> None:
    gate: Future[int] = Future()
    last: Future[Any] = workers.submit(divmod, 1, gate)
    for _ in range(2 * sys.getrecursionlimit()):
        last = workers.submit(abs, last)
    gate.set_result(0)
    assert isinstance(last.exception(PATIENCE_SECONDS), ZeroDivisionError)


def test_a_call_is_cancelled_with_the_one_that_it_waits_for(workers: shoal.Mesh) -> None:
    first = workers.submit(str, Future())
    second = workers.submit(str, first)
    assert first.cancel()
    with pytest.raises(CancelledError):
        second.result(PATIENCE_SECONDS)


def test_a_scattered_value_is_sent_once_as_it_was(workers: shoal.Mesh, sent: list[int]) -> None:
    array = numpy.arange(1 << 19)
    shared = workers.scatter({"array": array})
    array[:] = 0
    assert [workers.submit(lambda its, at: its["array"][at], shared, at).result() for at in range(5)] == [*range(5)]
    assert array.nbytes < sum(sent) < 1.5 * array.nbytes


def test_a_large_variable_is_not_sent_again_for_each_call(workers: shoal.Mesh, sent: list[int]) -> None:
    array = numpy.random.default_rng().random(1 << 18)
    assert [workers.submit(lambda at: array[at], at).result() for at in range(6)] == list(array[:6])
    assert sum(sent) < 2.5 * array.nbytes


def test_a_scattered_value_that_somebody_has_removed_is_stored_again(workers: shoal.Mesh) -> None:
    shared = workers.scatter(bytes(200_000))
    assert workers.submit(len, shared).result() == 200_000
    for name in stored(workers):
        workers.rm(name)
    assert workers.submit(len, shared).result() == 200_000


def test_a_scattered_value_is_removed_with_its_future(workers: shoal.Mesh) -> None:
    before, shared = stored(workers), workers.scatter(numpy.random.default_rng().random(1 << 16))
    assert workers.submit(len, shared).result() == 1 << 16
    assert stored(workers) - before
    del shared
    gc.collect()
    workers.submit(abs, 1).result()
    assert not stored(workers) - before


def test_a_program_leaves_no_values_behind(workers: shoal.Mesh, peers: LocalMesh) -> None:
    before = stored(workers)
    program = f"""
import shoal, sys
mesh = shoal.connect("{peers.gateways[0]}", python=sys.executable)
assert mesh.submit(len, mesh.scatter(bytes(1 << 20))).result() == 1 << 20
"""
    assert run_python(program).wait(PATIENCE_SECONDS) == 0
    assert stored(workers) <= before


def test_large_results_come_back_and_go_on(workers: shoal.Mesh) -> None:
    assert workers.submit(numpy.ones, 70 << 17).result().nbytes == 70 << 20
    # Together they are more than fits into a job's table.
    pieces = [workers.submit(bytes, 100_000 + n) for n in range(200)]
    assert workers.submit(lambda all: sum(map(len, all)), pieces).result() == sum(range(100_000, 100_200))


def test_the_executor_is_one_of_concurrent_futures(workers: shoal.Mesh) -> None:
    async def in_loop(executor: Executor) -> int:
        return await asyncio.get_running_loop().run_in_executor(executor, abs, -3)

    with workers.executor() as executor:
        assert list(executor.map(pow, [2, 3], [3, 2], chunksize=2)) == [8, 9]
        assert asyncio.run(in_loop(executor)) == 3
        last = executor.submit(abs, -1)
    assert last.done()
    with pytest.raises(RuntimeError, match="shutdown"):
        executor.submit(abs, 1)
    executor = workers.executor()
    waiting = executor.submit(str, Future())
    executor.shutdown(cancel_futures=True)
    assert waiting.cancelled()
