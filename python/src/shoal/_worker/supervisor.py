"""The process that a peer starts. It runs no function, so it outlives their crashes."""

from __future__ import annotations

import json
import mmap
import os
import pickle
import select
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
from contextlib import suppress
from typing import NoReturn

from .control import ANSWER, BEGUN, DONE, FAILED, FAILED_ROWS, OUTCOME_HEAD, REQUEST_FILE, TASK, Outcome, outcomes_in
from .prints import Prints
from .refusal import Refusal
from .slow_calls import OverdueWatch

#: Runners of other programs that are kept, so that programs which take turns do not import everything again.
OTHER_RUNNERS_MAX = 2
#: The share of the memory limit that these may hold together.
OTHER_RUNNERS_SHARE_MAX = 1 / 8
#: How often it is looked whether a runner lives, in seconds.
LOOK_SECONDS = 0.25
#: The most that a pipe holds.
PIPE_BYTES_MAX = 1 << 20


class Supervisor:
    """Has each task done by the runner of its program, and answers for it."""

    def __init__(self, kind: str, memory_bytes: int) -> None:
        self._kind = kind
        self._memory_bytes = memory_bytes
        self._source, self._sink = os.dup(0), os.dup(1)
        self._spool = open("shoal-spool", "a+b", buffering=0)  # noqa: SIM115, it goes with the process
        #: By program; the last one that was used is last.
        self._runners: dict[str, RunnerProcess] = {}

    def serve(self) -> None:
        """Answers until the input ends."""
        source = select.poll()
        source.register(self._source, select.POLLIN)
        try:
            while source.poll()[0][1] & select.POLLIN:
                with open(REQUEST_FILE, "rb") as file:
                    request = json.load(file)
                if refusal := Refusal.of_version(request["python"]):
                    sys.exit(str(refusal))
                self._do_task(request["program"], request.get("is_class", False), request["is_stored"])
        finally:
            for runner in self._runners.values():
                runner.wait()

    def _do_task(self, program: str, is_class: bool, is_stored: bool) -> None:
        runner, prints = self._runner_of(program, is_class), Prints()
        said = runner.tell(TASK, prints, OverdueWatch(self._spooled) if self._kind == "calls" else None)
        printed = prints.end()
        if FAILED in said:
            sys.exit(bytes(self._spooled()).decode())
        if DONE not in said:
            if BEGUN not in said:
                _end_like(runner.wait())
            self._blame_current_call(runner.wait())
            # The next one answers for it.
            runner = self._runner_of(program, is_class)
        if self._kind == "calls":
            self._spool.write(OUTCOME_HEAD.pack(Outcome.END, 0, 0))
        metadata = None if is_stored else printed
        if self._kind != "calls" and (count := bytes(self._spooled()).decode()):
            print(f"reporter:counter:{','.join(FAILED_ROWS)},{count}", file=sys.stderr, flush=True)
            metadata = {**(metadata or {}), "failed_rows": count}
        if DONE not in runner.tell(ANSWER + json.dumps(metadata).encode(), Prints()):
            _end_like(runner.wait())
        self._spool.truncate(0)

    def _spooled(self) -> memoryview:
        is_empty = not os.fstat(self._spool.fileno()).st_size
        return memoryview(b"" if is_empty else mmap.mmap(self._spool.fileno(), 0, access=mmap.ACCESS_READ))

    def _blame_current_call(self, status: int) -> None:
        """Gives the death of a runner to the first call without an outcome."""
        self._spool.truncate(sum(OUTCOME_HEAD.size + len(data) for _, _, data in outcomes_in(self._spooled())))
        data = pickle.dumps(status)
        self._spool.write(OUTCOME_HEAD.pack(Outcome.DIED, 0, len(data)) + data)

    def _runner_of(self, program: str, is_class: bool) -> RunnerProcess:
        runner = self._runners.pop(program, None)
        if runner is not None and not runner.lives():
            runner.end()
            runner = None
        others = self._runners
        # The others would keep their models on the GPU.
        others_max = 0 if os.environ.get("CUDA_VISIBLE_DEVICES") else OTHER_RUNNERS_MAX
        while len(others) > others_max or (
            sum(its.memory_bytes() for its in others.values()) > self._memory_bytes * OTHER_RUNNERS_SHARE_MAX
        ):
            others.pop(next(iter(others))).end()
        if runner is None:
            # Hugging Face, PyTorch and others keep their downloads there.
            cache = os.environ.get("SHOAL_CACHE")
            defaults = {"XDG_CACHE_HOME": cache} if is_class and cache else {}
            runner = RunnerProcess(self._kind, defaults, self._source, self._sink, self._spool.fileno())
        self._runners[program] = runner
        return runner


class RunnerProcess:
    """The process that runs the functions of one program, with a home folder of its own."""

    def __init__(self, kind: str, defaults: dict[str, str], *descriptors: int) -> None:
        self._folder = tempfile.mkdtemp(prefix="program-", dir=os.getcwd())
        scratch = os.path.join(self._folder, "tmp")
        os.mkdir(scratch)
        self._control, its_control = socket.socketpair()
        self._output, its_output = os.pipe()
        os.set_blocking(self._output, False)
        descriptors += (its_control.fileno(),)
        # What a function prints must not get among the data, and it must not read them.
        self._process = subprocess.Popen(
            [sys.executable, "-m", str(__package__), "runner", kind, *map(str, descriptors)],
            stdin=subprocess.DEVNULL,
            stdout=its_output,
            stderr=its_output,
            pass_fds=descriptors,
            env={**defaults, **os.environ, "HOME": self._folder, "TMPDIR": scratch},
        )
        its_control.close()
        os.close(its_output)

    def tell(self, line: bytes, prints: Prints, watch: OverdueWatch | None = None) -> bytes:
        """Has it do something. Returns what it said meanwhile; if that is no end, it has died."""
        said, watched = b"", [self._control.fileno(), self._output]
        with suppress(ConnectionError):
            self._control.sendall(line + b"\n")
        while DONE not in said and FAILED not in said:
            ready = select.select(watched, [], [], LOOK_SECONDS)[0]
            if self._output in ready and not self._read_output(prints):
                watched.remove(self._output)
            prints.add(b"")
            if watch is not None and self._control.fileno() not in ready:
                watch.look()
            if self._control.fileno() in ready:
                heard = b""
                with suppress(ConnectionError):
                    heard = self._control.recv(16)
                if not heard:
                    # Python closes its files before it ends.
                    with suppress(subprocess.TimeoutExpired):
                        self._process.wait(LOOK_SECONDS)
                    break
                said += heard
            # Processes that it has started may hold its pipes open.
            elif not self.lives() and not select.select([self._control], [], [], 0)[0]:
                break
        self._read_output(prints)
        return said

    def _read_output(self, prints: Prints) -> bool:
        """Takes what was printed. Returns whether more can come."""
        try:
            data = os.read(self._output, PIPE_BYTES_MAX)
        except BlockingIOError:
            return True
        prints.add(data)
        return bool(data)

    def lives(self) -> bool:
        return self._process.poll() is None

    def wait(self) -> int:
        """Ends it, if it does not end. Returns its exit code, or its signal's number below zero."""
        self._process.kill()
        return self._process.wait()

    def memory_bytes(self) -> int:
        """The memory that it holds, files left out; none where the system does not tell."""
        with suppress(OSError), open(f"/proc/{self._process.pid}/statm", "rb") as file:
            _, resident, shared, *_ = map(int, file.read().split())
            return (resident - shared) * mmap.PAGESIZE
        return 0

    def end(self) -> None:
        """Ends it, and removes what it has left."""
        self.wait()
        self._control.close()
        os.close(self._output)
        shutil.rmtree(self._folder, ignore_errors=True)


def _end_like(status: int) -> NoReturn:
    """Ends as a runner has, for the peer to tell how. To end well would have it run the task again."""
    if status < 0:
        with suppress(OSError):
            signal.signal(-status, signal.SIG_DFL)
        os.kill(os.getpid(), -status)
    sys.exit(status or 1)
