"""Counts the calls that one actor answers in a second, for `shoal bench programs`.

The argument is JSON with `gateway`, `cores`, `runs` and `ray`. It prints JSON.
"""

import json
import statistics
import sys
import time
from collections.abc import Callable
from typing import Any

import shoal
from local_ray import local_ray

#: A run lasts at least so long.
RUN_SECONDS = 2.0
#: So many pipelined calls are made before their results are read.
PIPELINED_CALLS = 1_000


class Counter:
    def __init__(self) -> None:
        self.total = 0

    def add(self, amount: int) -> int:
        self.total += amount
        return self.total


def measure(who: str, add: Callable[[int], Any], results_of: Callable[[list[Any]], list[int]], runs: int) -> Any:
    total, is_equal = 0, True

    def rate(calls: int, seconds: float) -> float:
        nonlocal total, is_equal
        before, started = total, time.perf_counter()
        while (elapsed := time.perf_counter() - started) < seconds:
            is_equal &= results_of([add(1) for _ in range(calls)]) == list(range(total + 1, total + calls + 1))
            total += calls
        return (total - before) / elapsed

    def median_rate(calls: int) -> float:
        rate(calls, RUN_SECONDS / 2)
        return statistics.median(rate(calls, RUN_SECONDS) for _ in range(runs))

    results_of([add(0)])
    pipelined, one_by_one = median_rate(PIPELINED_CALLS), median_rate(1)
    return {"who": who, "one_by_one_per_second": one_by_one, "pipelined_per_second": pipelined, "equal": is_equal}


def main(gateway: str, cores: int, runs: int, ray: bool) -> Any:
    with shoal.connect(gateway, python=sys.executable).actor(Counter) as counter:
        rates = [measure("mesh", counter.add, lambda futures: [it.result() for it in futures], runs)]
    if ray:
        with local_ray(cores) as node:
            # The events of tasks serve only the dashboard, and cost time.
            handle = node.remote(enable_task_events=False)(Counter).remote()
            rates.append(measure("ray", handle.add.remote, node.get, runs))
    return rates


if __name__ == "__main__":
    print(json.dumps(main(**json.loads(sys.argv[1]))))
