"""The calls of one job while it runs, and their outcomes."""

from __future__ import annotations

import pickle
import threading
from collections.abc import Callable

from .._error import Error
from .._named_actors.handle import loading_post
from .._worker.control import Outcome
from .._worker.outcomes import load
from .._worker.slow_calls import notes_in
from .futures import Call
from .kept import LOSSES_MAX, Place, Recipe
from .printed import Printed
from .raised import error_of_outcome


class Unwanted(Exception):
    """All calls of a job were cancelled, or have their outcomes."""


class Gathered(Printed):
    """Looks on while a job runs, and draws nothing. Each call leaves it once: with an outcome, or to be sent again."""

    def __init__(self, tasks: list[list[Call]], take_back: Callable[[list[Call], Call], None]) -> None:
        super().__init__()
        self._calls_by_task = tasks
        #: Gets the calls that a task will not begin, and the slow one in their way.
        self._take_back = take_back
        self._calls_turn = threading.Lock()
        self._open = {call for task in tasks for call in task}

    def tick(self) -> None:
        with self._calls_turn:
            if all(call.done() for call in self._open):
                raise Unwanted
        self.follow_log()

    def remove(self, calls: list[Call]) -> list[Call]:
        """Returns those of the calls that have not left before."""
        with self._calls_turn:
            found = [call for call in calls if call in self._open]
            self._open.difference_update(found)
        return found

    def take_log(self, text: str) -> None:
        super().take_log(text)
        for note in notes_in(text):
            task = self._calls_by_task[note.task]
            if left := self.remove(task[note.begun :]):
                self._take_back(left, task[note.begun - 1])
            for at, kind, data in note.outcomes:
                for call in self.remove([task[at]]):
                    end_call(call, kind, data)


def end_call(call: Call, kind: int, data: bytes | memoryview) -> None:
    """Gives a call the outcome that a peer has sent."""
    if kind == Outcome.WITH_FILES:
        files, kind, data = pickle.loads(data)
        try:
            if call._destination and not call.done():
                call._destination.save(call._function.name, files)
        except Error as error:
            call._end(error=error.with_traceback(None))
    before = loading_post.set(call._calls.post_to_actor)
    try:
        value = load(data, call._named)
    except Exception as error:  # noqa: BLE001, a pickle can raise anything
        why = f"the result of '{call._function.name}' cannot be read here: {error}"
        call._end(error=Error(why, "have the same packages here and there"))
        return
    finally:
        loading_post.reset(before)
    if kind == Outcome.KEPT:
        _keep(call, Place(*value))
    elif kind == Outcome.LOST:
        _lose_input(call, value)
    elif kind == Outcome.VALUE and call._restores:
        what = f"the lost result of '{call._function.name}' was computed again, and the peer has no room for it"
        call._end(error=Error(what, "free some of its disk: shoal doctor"))
    elif kind == Outcome.VALUE:
        call._end_with_result(value, data)
    elif kind == Outcome.REFUSED or not call._calls.retry(call):
        call._end(error=error_of_outcome(Outcome(kind), value, call._function))


def _keep(call: Call, place: Place) -> None:
    if call.done():
        call._calls.values.released.append(place.name)
        return
    try:
        hold = (call._restores and call._restores()) or Recipe(call, place).hold()
        hold.settle(place)
    except Error as error:
        call._end(error=error.with_traceback(None))
    else:
        call._hold = None if call._restores else hold
        call._end(call._hold)


def _lose_input(call: Call, name: str) -> None:
    holds = call._holds()
    for hold in holds:
        if hold.place and hold.place.name == name:
            hold.lose(hold.place)
    call._lost_inputs += 1
    if call._lost_inputs <= LOSSES_MAX + len(holds):
        call._calls.enqueue(call)
    else:
        what = f"'{call._function.name}' cannot get its inputs from other peers, though they were computed again"
        call._end(error=Error(what, "see whether the peers reach each other: shoal doctor", "unreachable"))
