"""Named actors in great number, with a large state, and under the loss of their host. With -s they print figures."""

from __future__ import annotations

import os
import re
import signal
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path

import pytest

from .secure_mesh import start_mesh
from .test_named_actor_peers import OPTIONS, connect
from .test_named_actors import result

pytestmark = pytest.mark.slow

MIB = 1 << 20
HOSTS = ["127.0.0.1"] * 3


class Counter:
    def __init__(self, size=0):
        self.count, self.notes = 0, os.urandom(size)

    def add(self):
        self.count += 1
        return self.count

    def host(self):
        return os.environ["SHOAL_HOST"].split()[1]


def disk_bytes(folder):
    total = 0
    for parent, _, names in os.walk(folder):
        for name in names:
            with suppress(FileNotFoundError):
                total += os.stat(os.path.join(parent, name)).st_size
    return total


@pytest.mark.parametrize("fate", [signal.SIGKILL, signal.SIGSTOP])
def test_an_actor_counts_on_after_its_host_is_lost(tmp_path, fate):
    with start_mesh(tmp_path, HOSTS, *OPTIONS) as peers:
        gateway = result(connect(peers[0]).named_actor(Counter, "b/counter").host())
        host, other, _ = sorted(peers, key=lambda peer: peer.gateway != gateway)
        counter = connect(other).named_actor(Counter, "b/counter")
        assert result(counter.add()) == 1
        began = time.monotonic()
        host.process.send_signal(fate)
        assert result(counter.add()) == 2
        print(f"the next answer after {fate.name}: {time.monotonic() - began:.1f} s")
        assert result(counter.host()) != gateway


def test_the_disk_levels_off_under_the_turns_of_a_large_state(tmp_path):
    with start_mesh(tmp_path, HOSTS, *OPTIONS) as peers:
        counter, most = connect(peers[0]).named_actor(Counter, "b/large", args=[MIB]), 0
        for turn in range(1, 10_001):
            assert result(counter.add()) == turn
            most = max(most, disk_bytes(peers[0].folder)) if turn % 100 == 0 else most
        print(f"10,000 turns of 1 MiB: at most {most // MIB} MiB on a peer's disk")
        assert most < 2048 * MIB


def test_small_peers_hold_a_hundred_thousand_sleeping_actors(tmp_path):
    with start_mesh(tmp_path, HOSTS, *OPTIONS, "--memory", "512MiB") as peers:
        mesh = connect(peers[0])
        with ThreadPoolExecutor(32) as threads:
            sum(1 for _ in threads.map(lambda n: mesh.named_actor(Counter, f"b/{n}"), range(100_000)))
        assert {result(mesh.named_actor(Counter, f"b/{n}").add()) for n in range(0, 100_000, 500)} == {1}
        statuses = [Path(f"/proc/{peer.process.pid}/status").read_text() for peer in peers]
        peaks = [int(re.search(r"VmHWM:\s*(\d+)", status)[1]) >> 10 for status in statuses]
        print(f"100,000 actors: the peers took at most {peaks} MiB")
        assert max(peaks) < 512
