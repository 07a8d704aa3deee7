"""Results that are kept on the peers do not pass through the program, and are computed again when they are lost."""

from __future__ import annotations

import asyncio
import concurrent.futures
import gc
import os
import sys
import time
import weakref
from dataclasses import dataclass
from pathlib import Path

import numpy as np
import pytest

import shoal
from shoal._transport import http as _http

from .conftest import PATIENCE_SECONDS, wait
from .secure_mesh import start_mesh

MISSING = object()


@dataclass
class Block:
    numbers: np.ndarray
    note: object = MISSING


def block(seed):
    return np.random.default_rng(seed).integers(0, 1000, 1 << 17)


def tree_sum(submit, count):
    level = [submit(block, seed) for seed in range(count)]
    while len(level) > 1:
        level = [submit(np.add, *level[at : at + 2]) for at in range(0, len(level), 2)]
    return level[0]


def files_of(peers):
    return [path for peer in peers for path in peer.folder.glob("programs/values/*/*")]


@pytest.fixture
def own_peers(tmp_path):
    with start_mesh(tmp_path, ["127.0.0.1"] * 3, "--allow-exec", "--local-access", "owner") as peers:
        yield peers


def test_a_tree_sum_moves_only_its_result_through_the_program(workers, monkeypatch):
    received, read = [], _http._Reader.readinto
    monkeypatch.setattr(_http._Reader, "readinto", lambda *args: received.append(read(*args)) or received[-1])
    total = tree_sum(workers.options(keep=True).submit, 32).result(PATIENCE_SECONDS)
    assert (total == sum(map(block, range(32)))).all()
    assert total.nbytes <= sum(received) <= total.nbytes + (1 << 20)


def test_each_user_gets_a_copy_of_what_was_returned(workers, peers):
    class Reader:
        def total(self, given):
            return given.numbers.sum()

    def spoil(given):
        given.numbers[:] = 0
        return type(given).__name__, given.note is MISSING

    made, expected = workers.options(keep=True).submit(lambda: Block(block(1))), block(1).sum()
    assert workers.submit(spoil, made).result(PATIENCE_SECONDS) == ("Block", True)
    assert type(made.result()) is Block and made.result().note is MISSING
    made.result().numbers[:] = 0
    other = shoal.connect(peers.gateways[1], python=sys.executable)
    with workers.actor(Reader) as reader:
        totals = [*(its.submit(Reader().total, made) for its in (workers, other)), reader.total(made)]
        assert [its.result(PATIENCE_SECONDS) for its in totals] == [expected] * 3


def test_small_results_and_errors_come_back_as_ever(workers):
    keep = workers.options(keep=True)
    assert keep.submit(dict, keep=1, gpus=2).result(PATIENCE_SECONDS) == {"keep": 1, "gpus": 2}
    with pytest.raises(ZeroDivisionError):
        keep.submit(len, keep.submit(divmod, 1, 0)).result(PATIENCE_SECONDS)


def test_lost_values_are_computed_again_and_dropped_ones_go(own_peers):
    mesh = shoal.connect(own_peers[0].gateway, python=sys.executable)
    keep = mesh.options(keep=True)
    sums, drawn = [tree_sum(keep.submit, 4) for _ in range(4)], keep.submit(os.urandom, 1 << 20)
    concurrent.futures.wait([*sums, drawn], PATIENCE_SECONDS)
    assert mesh.submit(len, drawn).result(PATIENCE_SECONDS) == 1 << 20
    wait("the release of the inner values", lambda: len({its.name for its in files_of(own_peers)}) == 5)

    own_peers[1].kill()
    for path in files_of(own_peers):
        path.unlink()
    expected = sum(map(block, range(4)))
    assert (sums[0].result(PATIENCE_SECONDS) == expected).all()
    assert (mesh.submit(sum, sums).result(PATIENCE_SECONDS) == 4 * expected).all()
    with pytest.raises(shoal.Error, match="came out otherwise"):
        drawn.result(PATIENCE_SECONDS)

    del sums
    wait("the release of all values", lambda: not files_of(own_peers))


def test_a_call_runs_where_its_input_is(workers):
    def made():
        return os.environ["SHOAL_HOST"], bytes(1 << 20)

    for _ in range(8):
        value = workers.options(keep=True).submit(made)
        assert workers.submit(lambda given: given[0] == os.environ["SHOAL_HOST"], value).result(PATIENCE_SECONDS)


def test_retries_repeat_exceptions_and_crashes(workers, tmp_path):
    def third_time(path):
        tries = Path(path)
        tries.write_text(tries.read_text() + "x" if tries.exists() else "x")
        if len(tries.read_text()) == 1:
            os._exit(3)
        return 1 / (len(tries.read_text()) - 2)

    assert workers.options(retries=2).submit(third_time, tmp_path / "enough").result(PATIENCE_SECONDS) == 1
    with pytest.raises(ZeroDivisionError):
        workers.options(retries=1).submit(third_time, tmp_path / "few").result(PATIENCE_SECONDS)
    with pytest.raises(shoal.Error, match="retries is -1"):
        workers.options(retries=-1)


def test_calls_get_gpus_on_a_peer_with_their_labels(tmp_path):
    with start_mesh(tmp_path, ["127.0.0.1"], "--allow-exec", "--gpus", "2", "--label", "site=lab") as (peer,):
        mesh = shoal.connect(peer.gateway, python=sys.executable)
        both = mesh.options(gpus=2, labels={"site": "lab"})
        assert both.submit(os.getenv, "CUDA_VISIBLE_DEVICES").result(PATIENCE_SECONDS) == "0,1"
        assert mesh.submit(os.getenv, "CUDA_VISIBLE_DEVICES").result(PATIENCE_SECONDS) == ""
        with pytest.raises(shoal.Error, match="site=office"):
            mesh.options(labels={"site": "office"}).submit(abs, 1).result(PATIENCE_SECONDS)
        with pytest.raises(shoal.Error, match="holds gpus"):
            both.submit(lambda: mesh.options(gpus=1).submit(abs, 1)).result(PATIENCE_SECONDS)


def test_asyncio_gets_a_kept_value_or_why_it_is_lost(workers):
    async def awaited(future):
        return await asyncio.wait_for(asyncio.wrap_future(future), PATIENCE_SECONDS)

    keep = workers.options(keep=True)
    assert (asyncio.run(awaited(keep.submit(block, 1))) == block(1)).all()
    # This is how the asyncio of Python 3.15 reads a future.
    kept = keep.submit(block, 2)
    kept.exception(PATIENCE_SECONDS)
    assert (kept._get_snapshot()[2] == block(2)).all()
    noise = keep.submit(os.urandom, 1 << 17)
    workers.submit(len, noise).result(PATIENCE_SECONDS)
    noise._hold.lose(noise._hold.place)
    with pytest.raises(shoal.Error, match="came out otherwise"):
        asyncio.run(awaited(noise))


def test_a_cancelled_call_keeps_no_input(workers):
    made = workers.options(keep=True).submit(block, 1)
    made.exception(PATIENCE_SECONDS)
    hold, sleeping = weakref.ref(made._hold), workers.submit(lambda _: time.sleep(PATIENCE_SECONDS), made)
    del made
    assert sleeping.cancel()
    wait("the release of the value", lambda: gc.collect() is not None and hold() is None)


def test_the_class_of_a_kept_value_may_refer_to_a_future(workers):
    weights = workers.scatter([7])

    class Model:
        def __init__(self):
            self.numbers = block(1)

        def weight(self):
            return weights[0]

    assert workers.submit(Model.weight, workers.options(keep=True).submit(Model)).result(PATIENCE_SECONDS) == 7
