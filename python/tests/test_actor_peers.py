"""Actors on peers that die, freeze, want keys, or have GPUs."""

from __future__ import annotations

import os
import signal
import sys
import time
from pathlib import Path
from typing import Any

import pytest

import shoal

from .conftest import wait
from .secure_mesh import start_mesh
from .test_actors import Counter, has_ended, result

EXEC = ("--allow-exec", "--local-access", "owner")


def slow(*values: Any) -> Any:
    return pytest.param(*values, marks=pytest.mark.slow)


@pytest.mark.parametrize(
    ("is_gateway", "how"),
    [(False, "SIGKILL"), slow(True, "SIGKILL"), slow(False, "SIGSTOP"), slow(True, "SIGSTOP"), slow(True, "SIGTERM")],
)
def test_an_actor_whose_peer_is_lost_fails_its_calls_and_starts_anew(
    tmp_path: Path, is_gateway: bool, how: str
) -> None:
    with start_mesh(tmp_path, ["127.0.0.1"] * 3, *EXEC) as peers:
        mesh = shoal.connect(peers[0].gateway, python=sys.executable)
        with mesh.actor(Counter) as near, mesh.actor(Counter, 10, restarts=1) as far:
            assert (result(near.add()), result(far.add())) == (1, 11)
            host, pid = far.peer(), result(far(os.getpid))
            lost = peers[0] if is_gateway else next(its for its in peers[1:] if its.folder.name == host)
            calls = [far(time.sleep, 1000), far.add()]
            lost.process.send_signal(signal.Signals[how])
            for call in calls:
                with pytest.raises(shoal.ActorDied, match=f"'Counter' on {host} has died"):
                    result(call)
            assert result(far.add()) == 11 and far.peer() != lost.folder.name
            if is_gateway:
                with pytest.raises(shoal.ActorDied, match="restarts=N"):
                    result(near.add())
            else:
                assert result(near.add()) == 2
                lost.process.send_signal(signal.SIGCONT)
            wait("the end of the first process", lambda: has_ended(pid))


@pytest.mark.slow
def test_an_actor_holds_its_gpu_until_it_is_closed(tmp_path: Path) -> None:
    with start_mesh(tmp_path, ["127.0.0.1"], *EXEC, "--gpus", "2", "--label", "site=lab") as (peer,):
        mesh = shoal.connect(peer.gateway, python=sys.executable)
        actors = [mesh.actor(Counter, 0, None, gpus=1, labels={"site": "lab"}) for _ in range(2)]
        devices = [result(its(os.getenv, "CUDA_VISIBLE_DEVICES")) for its in actors]
        assert sorted(devices) == ["0", "1"]
        with pytest.raises(shoal.Error, match="actors hold its GPUs"):
            mesh.actor(Counter, gpus=0.5)
        with pytest.raises(shoal.Error, match="site"):
            mesh.actor(list, labels={"site": "home"})
        with pytest.raises(shoal.Error, match="actors hold its GPUs"):
            mesh.map(lambda batch: batch, sql="SELECT 1 AS n", gpus=1).arrow()
        actors[1].close()
        assert result(mesh.actor(Counter, gpus=1)(os.getenv, "CUDA_VISIBLE_DEVICES")) == devices[1]


@pytest.mark.slow
def test_an_actor_works_over_tls_and_ends_with_its_key(tmp_path: Path) -> None:
    with start_mesh(tmp_path, ["127.0.0.1"], *EXEC) as (peer,):
        key = peer.new_key("ada", "--exec", "--bucket", "b")
        mesh = shoal.connect(peer.https, key=key, pin=peer.run("cert", "--pin"), python=sys.executable)
        with pytest.raises(shoal.Error) as refused:
            mesh.actor(Counter, packages=f"other/{'0' * 64}.lock")
        assert refused.value.kind == "forbidden"
        counter, large = mesh.actor(Counter, restarts=5), os.urandom(8 << 20)
        assert all(result(its) == large for its in [counter(bytes, large) for _ in range(3)])
        pid, asleep = result(counter(os.getpid)), counter(time.sleep, 1000)
        peer.run("key", "rm", "ada")
        with pytest.raises(shoal.ActorDied, match="ada"):
            result(asleep)
        wait("the end of the process", lambda: has_ended(pid))
