"""Times graphs of calls and named actors, for `shoal bench programs`.

The argument is JSON with `gateway`, `cores`, `runs`, `ray` and `mb`. It prints JSON.
"""

import json
import statistics
import sys
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import numpy as np
import shoal
from local_ray import local_ray

BLOCK_BYTES = 4 << 20
#: The graph of small tasks has so many for each megabyte of the tree sum.
TASKS_PER_MB = 100
CALLERS = 64
RUN_SECONDS = 2.0

Submit = Callable[..., Any]


def block(number: int) -> Any:
    return np.full(BLOCK_BYTES // 8, number)


def add(one: Any, other: Any) -> Any:
    return one + other


def same(number: int) -> int:
    return number


class Account:
    def __init__(self) -> None:
        self.count, self.notes = 0, bytes(1024)

    def add(self) -> int:
        self.count += 1
        return self.count


def time_tree(submit: Submit, get: Callable[[Any], Any], leaf: Submit, leaves: int, runs: int) -> float:
    """Adds the leaves in pairs. Returns the median of the seconds."""
    times = []
    for count in [min(leaves, 64), *[leaves] * runs]:
        started, level = time.perf_counter(), [submit(leaf, number) for number in range(count)]
        while len(level) > 1:
            pairs = range(0, len(level) - 1, 2)
            level = [submit(add, level[at], level[at + 1]) for at in pairs] + level[2 * len(pairs) :]
        if not np.all(get(level[0]) == count * (count - 1) // 2):
            sys.exit("the sum of a tree is wrong")
        times.append(time.perf_counter() - started)
    return statistics.median(times[1:])


def time_actors(mesh: Any, gateway: str) -> dict[str, float]:
    def median_seconds(call: Callable[[], object]) -> float:
        times = [time.perf_counter()]
        while times[-1] < times[0] + RUN_SECONDS:
            call()
            times.append(time.perf_counter())
        return statistics.median(np.diff(times).tolist())  # type: ignore[no-any-return]

    def count_calls(caller: Any) -> int:
        count, until = 0, time.perf_counter() + RUN_SECONDS
        while time.perf_counter() < until:
            count += bool(caller.add().result())
        return count

    account, name = mesh.named_actor(Account, "bench/account"), "bench/account"
    callers = [shoal.connect(gateway, python=sys.executable).named_actor(Account, name) for _ in range(CALLERS)]
    with ThreadPoolExecutor(CALLERS) as threads:
        calls = sum(threads.map(count_calls, callers))
        shared_calls = sum(threads.map(count_calls, [account] * CALLERS))
    started = time.perf_counter()
    if [account.add() for _ in range(20_000)][-1].result() != calls + shared_calls + 20_000:
        sys.exit("an actor has miscounted")
    return {
        f"durable calls a second, {CALLERS} callers": calls / RUN_SECONDS,
        f"durable calls a second, {CALLERS} threads of one caller": shared_calls / RUN_SECONDS,
        "durable calls a second, pipelined": 20_000 / (time.perf_counter() - started),
        "a durable call, ms": 1000 * median_seconds(lambda: account.add().result()),
        "a put of 1 KiB, ms": 1000 * median_seconds(lambda: mesh._store_blob(bytes(1024))),
    }


def main(gateway: str, cores: int, runs: int, ray: bool, mb: int) -> Any:
    trees: dict[str, tuple[Submit, int]] = {
        f"a tree sum of {mb} MiB, s": (block, max((mb << 20) // BLOCK_BYTES, 1)),
        f"a tree of {mb * TASKS_PER_MB} small tasks, s": (same, mb * TASKS_PER_MB // 2),
    }
    mesh = shoal.connect(gateway, python=sys.executable)
    submit = mesh.options(keep=True).submit
    ours = {what: time_tree(submit, lambda it: it.result(), *tree, runs) for what, tree in trees.items()}
    ours.update(time_actors(mesh, gateway))
    theirs = {}
    if ray:
        with local_ray(cores) as node:
            remote = {it: node.remote(enable_task_events=False)(it).remote for it in (block, add, same)}
            for what, tree in trees.items():
                theirs[what] = time_tree(lambda it, *args: remote[it](*args), node.get, *tree, runs)
    return [{"what": what, "mesh": figure, "ray": theirs.get(what)} for what, figure in ours.items()]


if __name__ == "__main__":
    print(json.dumps(main(**json.loads(sys.argv[1]))))
