"""Calls of functions on the peers, as futures."""

from __future__ import annotations

import os
import pickle
import threading
import time
from collections import Counter, deque
from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import Future
from itertools import takewhile
from typing import TYPE_CHECKING, Any

import pyarrow as pa

from .._error import Error
from .._named_actors.handle import Address
from .._pickling.blobs import Blob
from .._pickling.function import Function, pack, pack_arguments
from .._pickling.generators import packing_one_call
from .._pickling.packed import bytes_of
from .._pickling.packing import packing_for
from .._transport.http import Gateway, PeersLost
from .._transport.submission import JobOptions
from .._worker.control import CALLS_SECONDS_MAX, Outcome, outcomes_in
from .._worker.kept import KEPT_BYTES_MIN
from .._worker.wire import Wire, batch_of
from .call_options import CallOptions
from .futures import Call, Input, await_inputs, follow, sending
from .gathered import Gathered, Unwanted, end_call
from .kept import KeptCall, KeptValues
from .left_files import Destination
from .nested import key_for_calls, nesting_for
from .raised import explained, refusal_of
from .run import BLOB_FILES, Work, run, stream_of, tables_of

if TYPE_CHECKING:
    from .._session import Session

#: How long calls wait for company, in seconds. They do so several times while more come and other jobs run.
GATHER_SECONDS = 0.003
GATHERS_MAX = 16
#: Calls of a task are to take about so long together, in seconds: results come task by task.
TASK_SECONDS = 0.2
#: The most calls of a task, and of bytes that they take along.
TASK_CALLS_MAX = 10_000
TASK_BYTES_MAX = 8 << 20
#: How long the second call of a function waits to hear how long the first one takes, in seconds.
FIRST_SECONDS_MAX = 0.5
#: The most jobs at a time. Each has a thread here.
JOBS_MAX = 64
#: After so many seconds without calls, a thread ends.
IDLE_SECONDS_MAX = 5.0
#: How long the number of the mesh's slots is taken for true, in seconds.
SLOTS_SECONDS_MAX = 10.0
#: How often a call is sent again that peers lose. Before that it waits for so many seconds, then for twice as many.
RETRIES_MAX = 9
RETRY_SECONDS_MIN = 0.5
RETRY_SECONDS_MAX = 8.0
#: The most bytes of calls in a job's table, which each peer gets with the plan. Tasks beyond go as files.
TABLE_BYTES_MAX = 16 << 20
#: Functions of which it is remembered how long they take.
FUNCTIONS_MAX = 4096
#: A call goes to the peer that has so many bytes of its inputs, unless as many jobs for each slot are there already.
NEAR_BYTES_MIN = 256 << 10
NEAR_JOBS_PER_SLOT = 4

#: Kinds of errors that are no call's fault.
_TRANSIENT = {
    "bad_frame", "busy", "chunk_lost", "no_quorum", "not_ready", "output_lost", "stale_layout", "timeout", "unreachable"
}  # fmt: skip
#: These outcomes say nothing of how long a call takes.
_UNTIMED = Outcome.DIED, Outcome.LOST


class Calls:
    """The calls of a program, gathered into jobs.

    A job has a few tasks, and a task as many calls as take a moment together. So
    small calls are cheap, and results come as they are done.
    """

    def __init__(self, session: Session, options: CallOptions, values: KeptValues) -> None:
        self._session, self._options, self.values = session, options, values
        self._keeps = options.keep and session._is_mesh
        self.process = os.getpid()
        self._changed = threading.Condition()
        self._waiting: deque[Call] = deque()
        #: Calls that are sent again, by tasks.
        self._again: deque[list[Call]] = deque()
        self._threads = 0
        self._idle = 0
        #: Threads that are in a callback of a future. It may wait for more calls, so they do not count as senders.
        self._in_callbacks = 0
        self._slots = 1
        self._slots_until = 0.0
        #: By the id of a peer: its slots, and the jobs that were sent there for their inputs.
        self._slots_of: dict[str, int] = {}
        self._near_jobs: Counter[str | None] = Counter()
        # A parent that waits for its first child would hold up the others.
        self._first_seconds = 0.0 if session._nesting else FIRST_SECONDS_MAX
        #: By the function's key: seconds that a call takes, and when the first one was sent.
        self._seconds: dict[Any, float] = {}
        self._first_sent: dict[Any, float] = {}

    def submit(self, function: Any, args: Sequence[Any], kwargs: Mapping[str, Any]) -> Call:
        """Sends a call soon, or once the futures that it refers to are done."""
        if nesting := self._session._nesting:
            nesting.check_child(self._options.terms)
        with packing_for(self._session), packing_one_call():
            packed = pack(function)
            call = (KeptCall if self._keeps else Call)(packed, pack_arguments(packed, args, kwargs))
        call._destination = Destination.next()
        if nesting:
            nesting.note(call)
        self.send(call, KEPT_BYTES_MIN if self._keeps else None)
        return call

    def send(self, call: Call, kept_bytes_min: int | None) -> None:
        call._calls, call._kept_bytes_min = self, kept_bytes_min
        if self._keeps:
            self.values.start()
        if call._function.packed.futures or call._arguments.futures:
            await_inputs(call, self.enqueue, self.values)
        else:
            self.enqueue(call)

    def enqueue(self, call: Call) -> None:
        if holds := call._holds():
            held: Counter[str] = Counter()
            for place in (hold.place for hold in holds if hold.place and hold.is_there):
                held[place.holder] += place.size
            call._near = next((peer for peer, size in held.most_common(1) if size >= NEAR_BYTES_MIN), None)
        with self._changed:
            self._waiting.append(call)
            self._wake()

    def retry(self, call: Call) -> bool:
        """Sends a call again that has failed by itself, if it may be. Returns whether it was."""
        call._failures += 1
        if may := call._failures <= self._options.retries:
            self.enqueue(call)
        return may

    def post_to_actor(
        self, address: Address, method: str, args: tuple[Any, ...], kwargs: dict[str, Any]
    ) -> Future[Any]:
        """Serves the handles in results."""
        return self._session._post_office().post(address, method, args, kwargs)

    def _run_callback(self, callback: Callable[[], object]) -> None:
        """Runs a callback of a future in a sending thread, which another thread may replace meanwhile."""
        with self._changed:
            self._in_callbacks += 1
            if self._waiting or self._again:
                self._wake()
        try:
            callback()
        finally:
            with self._changed:
                self._in_callbacks -= 1

    def _spare_senders(self) -> int:
        """How many more threads may send. It is negative after a thread that was replaced has left its callback."""
        return min(2 * self._slots, JOBS_MAX) - (self._threads - self._in_callbacks)

    def _wake(self) -> None:
        """Has a thread for what waits."""
        if self._idle:
            self._changed.notify()
        elif self._spare_senders() > 0:
            self._threads += 1
            threading.Thread(target=self._serve, name="shoal-calls", daemon=True).start()

    def _serve(self) -> None:
        sending.run_callback = self._run_callback
        while self._wait():
            self._gather()
            self._look_for_slots()
            with self._changed:
                tasks = self._take()
                if tasks and (self._waiting or self._again):
                    self._wake()
            tasks = list(filter(None, [list(filter(self._has_inputs, task)) for task in tasks]))
            if tasks:
                self._run(tasks)
            # An idle thread must not keep their values on the peers.
            del tasks

    def _gather(self) -> None:
        """A job costs this program as much as some twenty calls do."""
        for _ in range(GATHERS_MAX):
            before = len(self._waiting)
            time.sleep(GATHER_SECONDS)
            with self._changed:
                if len(self._waiting) <= before or not any(self._near_jobs.values()):
                    return

    def _has_inputs(self, call: Call) -> bool:
        """A call with lost inputs is sent once those are computed again."""
        lost = [hold.restore() for hold in call._holds() if not hold.is_there]

        def take(outcome: Input) -> None:
            try:
                outcome()
            except BaseException as error:  # noqa: BLE001, it is the outcome
                call._end(error=error.with_traceback(None))
            else:
                self.enqueue(call)

        if lost:
            follow(lost[-1], take)
        return not lost

    def _wait(self) -> bool:
        """Waits for calls. Returns whether there are any: else the thread ends."""
        with self._changed:
            if self._spare_senders() < 0:
                self._threads -= 1
                # The surplus threads may be idle, and must then take over.
                self._changed.notify()
                return False
            while not self._waiting and not self._again:
                self._idle += 1
                has_come = self._changed.wait(IDLE_SECONDS_MAX)
                self._idle -= 1
                if not has_come and not self._waiting and not self._again:
                    self._threads -= 1
                    return False
            return True

    def _look_for_slots(self) -> None:
        """Learns how many tasks the mesh can run at once."""
        now = time.monotonic()
        with self._changed:
            if now < self._slots_until:
                return
            self._slots_until = now + SLOTS_SECONDS_MAX
        try:
            members = self._session.status().details["members"]
        except Error:
            # The next request says what is wrong.
            return
        self._slots_of = {its["id"]: its.get("slots") or 1 for its in members if its["state"] == "alive"}
        self._slots = max(sum(self._slots_of.values()), 1)

    def _take(self) -> list[list[Call]]:
        """The calls of the next job, by tasks."""
        if self._again:
            task = [call for call in self._again.popleft() if not call.done()]
            return [task] if task else []
        tasks: list[list[Call]] = []
        stored: set[Blob] = set()
        while len(tasks) < max(2 * self._slots // JOBS_MAX, 1):
            task = self._take_task(stored)
            if not task:
                break
            tasks.append(task)
            if self._waiting and (task[0]._near or self._waiting[0]._near):
                break
        return tasks

    def _take_task(self, stored: set[Blob]) -> list[Call]:
        """Calls that take a moment together. Adds their stored blobs to those of the job."""
        task: list[Call] = []
        seconds, size, now = 0.0, 0, time.monotonic()
        before, takes = None, None
        counted: set[int] = set()
        while self._waiting:
            call = self._waiting[0]
            if call.done():
                self._waiting.popleft()
                continue
            if task and call._near != task[0]._near:
                break
            function, parts = call._function, list(call._arguments.parts())
            if function is not before:
                parts += (part for part in function.packed.parts() if not before or part != before.packed.body)
                before, takes = function, self._seconds.get(function.key)
            blobs = {part for part in parts if isinstance(part, Blob) and part.is_stored}
            if stored and len(stored | blobs) > max(BLOB_FILES, len(stored)):
                break
            if takes is None:
                # How long it takes is not known: it goes alone.
                sent = self._first_sent.setdefault(function.key, now)
                if not task and (sent == now or now - sent > self._first_seconds):
                    task.append(self._waiting.popleft())
                    stored |= blobs
                break
            seconds += takes
            # The pickle of a task has each object once, such as the sources that many arguments share.
            new = {id(part): part for part in parts if part not in blobs and id(part) not in counted}
            counted.update(new)
            size += sum(len(bytes_of(part)) for part in new.values())
            if task and (seconds > TASK_SECONDS or size > TASK_BYTES_MAX or len(task) >= TASK_CALLS_MAX):
                break
            task.append(self._waiting.popleft())
            stored |= blobs
        return task

    def _run(self, tasks: list[list[Call]]) -> None:
        """Runs a job, and gives each call its outcome."""
        calls = [call for task in tasks for call in task]
        for call in calls:
            call._attempts += 1
        watch = Gathered(tasks, self._free)
        losses = max((call._losses for call in calls), key=len).copy()
        for call in calls:
            call._losses = losses
        near = calls[0]._near
        with self._changed:
            near = near if self._near_jobs[near] < NEAR_JOBS_PER_SLOT * self._slots_of.get(near or "", 0) else None
            self._near_jobs[near] += 1
        try:
            work = self._work_of(tasks, near)
            answer = self._session._with_failover(lambda gateway: self._ask(gateway, work, watch), losses=losses)
            self._deliver(tasks, answer, watch)
        except Unwanted:
            pass
        except PeersLost as error:
            for call in watch.remove(calls):
                call._end(error=error.with_traceback(None))
        except Error as error:
            if failed := watch.remove(calls):
                self._fail(failed, error, watch)
        except BaseException as error:  # noqa: BLE001
            # Nobody is to wait for ever.
            for call in watch.remove(calls):
                call._end(error=error)
        finally:
            with self._changed:
                self._near_jobs[near] -= 1

    def _ask(self, gateway: Gateway, work: Work, watch: Gathered) -> memoryview:
        """The outcomes of all tasks."""
        records = run(self._session, gateway, work, watch)
        try:
            tables = tables_of(pa.ipc.open_stream(records), watch)
            return memoryview(b"".join(piece.as_buffer() for table in tables for piece in table["bytes"]))
        finally:
            records.close()

    def _deliver(self, tasks: list[list[Call]], answer: memoryview, watch: Gathered) -> None:
        outcomes = (its for its in outcomes_in(answer) if its[0] != Outcome.DEADLINE)
        ended: list[tuple[Call, tuple[int, float, memoryview]]] = []
        left: list[Call] = []
        for task in tasks:
            own = list(takewhile(lambda outcome: outcome[0] != Outcome.END, outcomes))
            if not own:
                raise Error(f"a task of {len(task)} calls has no outcome", "report it, please", "bug")
            ended += zip(task, own)
            left += task[len(own) :]
        self._learn([(call._function, seconds) for call, (kind, seconds, _) in ended if kind not in _UNTIMED])
        self._take_back(watch.remove(left))
        for call, (kind, _, data) in ended:
            if watch.remove([call]):
                end_call(call, kind, data)

    def _free(self, calls: list[Call], slow: Call) -> None:
        """Sends calls again that wait behind a slow one. More of its function may be slow, so the next go alone."""
        self._learn([(slow._function, CALLS_SECONDS_MAX)])
        self._take_back(calls)

    def _take_back(self, calls: list[Call]) -> None:
        """Has calls wait again that their task did not get to."""
        for call in calls:
            call._attempts -= 1
        with self._changed:
            self._waiting.extendleft(reversed(calls))
            if calls:
                self._wake()

    def _learn(self, took: list[tuple[Function, float]]) -> None:
        """Remembers how long calls take: half by these, half by those before."""
        by_key: dict[Any, list[float]] = {}
        for function, seconds in took:
            by_key.setdefault(function.key, []).append(seconds)
        with self._changed:
            if len(self._first_sent) > FUNCTIONS_MAX:
                self._seconds.clear()
                self._first_sent.clear()
            for key, all_seconds in by_key.items():
                mean = sum(all_seconds) / len(all_seconds)
                self._seconds[key] = (self._seconds.get(key, mean) + mean) / 2

    def _fail(self, calls: list[Call], error: Error, watch: Gathered) -> None:
        """Sends calls again that may do better; the others fail."""
        reason = refusal_of(error)
        is_transient = error.kind in _TRANSIENT or error.code == "answer_lost"
        retries = max(call._retries for call in calls)
        if reason is None and is_transient and retries < RETRIES_MAX:
            for call in calls:
                call._retries += 1
            time.sleep(min(RETRY_SECONDS_MIN * 2**retries, RETRY_SECONDS_MAX))
            again = [calls]
        elif reason is None and watch.has_started and len(calls) > 1:
            # The peer has ended their process, for one of them. Alone, none shares that fate again.
            again = [[call] for call in calls]
        else:
            watch.read_log()
            # How the package asked is of no use to who reads the traceback.
            outcome = (reason or explained(error, calls[0]._function)).with_traceback(None)
            for call in calls:
                if reason or not watch.has_started or not self.retry(call):
                    call._end(error=outcome)
            return
        with self._changed:
            self._again.extend(again)
            self._wake()

    def _work_of(self, tasks: list[list[Call]], near: str | None) -> Work:
        """Each task as one pickle, in which a function that comes again stands once."""
        blobs: dict[Blob, None] = {}
        functions: dict[Wire, Wire] = {}
        batches, size = [], 0
        for number, task in enumerate(tasks):
            calls = []
            for call in task:
                function = call._function.packed.wire(blobs)
                function, arguments = functions.setdefault(function, function), call._arguments.wire(blobs)
                calls.append((call._function.name, function, arguments, call._kept_bytes_min))
            data = pickle.dumps((number, calls), pickle.HIGHEST_PROTOCOL)
            if size + len(data) > TABLE_BYTES_MAX:
                blob = Blob(data)
                blobs[blob], data = None, pickle.dumps(blob.id)
            size += len(data)
            batches.append(batch_of(data))
        title = f"{tasks[0][0]._function.name} × {sum(map(len, tasks)):,}"
        told: dict[str, Any] = {"owner": self.values.owner, "key": key_for_calls(self._session._key)}
        if any(call._function.packed.needs_mesh() or call._arguments.needs_mesh() for task in tasks for call in task):
            told["nesting"] = nesting_for(self._session, self._options.terms, blobs)
        return Work(
            "calls", {"title": title}, blobs, stream_of(batches), told, JobOptions(terms=self._options.terms, near=near)
        )
