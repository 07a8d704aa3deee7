"""What a method of a named actor knows of its call, and what it can do beside changing the object."""

from __future__ import annotations

import json
import math
import time
from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import Future
from datetime import datetime, timedelta, tzinfo
from typing import Any, NoReturn

from .._error import Error
from .._params import Params, encode_params
from .handle import Address, NamedActor, address_of

#: More seconds than these, some 30 years, are a time that was meant as a date.
ALARM_SECONDS_MAX = 1e9

#: A turn may wait this long for its process. A machine's clock that is no further ahead is taken to be right.
TURN_DELAY_SECONDS_MAX = 60

#: The method that receives the outcome of a job, or its name.
Then = Callable[..., Any] | str | None

#: That of the call that runs in this process.
current: ActorContext | None = None


def this_actor() -> ActorContext:
    """Inside a method of a named actor: its name, its alarm, its jobs, and the way to other actors."""
    if current is None:
        raise Error("this_actor() is for the methods of a named actor", "make one with mesh.named_actor(Class, name)")
    return current


def mesh_clock(now_ms: int) -> Callable[[], float]:
    """Returns a clock that continues from the mesh time of a turn. Alarms ring by that time, not by the machine's."""
    if -1 <= time.time() - now_ms / 1000 <= TURN_DELAY_SECONDS_MAX:
        return time.time
    origin = now_ms / 1000 - time.monotonic()
    return lambda: origin + time.monotonic()


class ActorContext:
    """One call of a named actor. What it sends or sets is stored together with the state, or not at all."""

    def __init__(self, name: str, call_id: str, cls: type, clock: Callable[[], float] = time.time) -> None:
        #: The actor's own name.
        self.name = name
        #: The same whenever this call is run: another system can tell a repeat by it.
        self.call_id = call_id
        #: Within ``alarm()``, the time in UTC for which the alarm was set. It identifies one run of a schedule.
        self.alarm_time: datetime | None = None
        self._class = cls
        #: ``None`` in the constructor.
        self._actor: Any = None
        self._clock = clock
        self._letters: list[tuple[Address, bytes]] = []
        self._sets_alarm = False
        self._alarm_ms: int | None = None
        self._schedule: dict[str, Any] | None = None
        #: Each job as JSON, with its pickles.
        self._jobs: list[tuple[dict[str, Any], list[bytes]]] = []
        self._removes_actor = False

    def __reduce__(self) -> NoReturn:
        raise TypeError("this_actor() serves one call and cannot be kept; call it again in each method")

    def set_alarm(self, when: float | timedelta | datetime) -> None:
        """Has the method ``alarm()`` called after so many seconds, or at a time. It replaces an earlier alarm."""
        self._require_alarm_method()
        if isinstance(when, datetime):
            at = when.timestamp() if when.utcoffset() is not None else math.nan
        elif isinstance(when, timedelta):
            at = self._clock() + when.total_seconds()
        else:
            at = self._clock() + when if when < ALARM_SECONDS_MAX else math.nan
        if not math.isfinite(at) or at >= 1 << 37:
            hint = "give the seconds from now, a timedelta, or a datetime with its zone"
            raise Error(f"{when!r} is no time for an alarm", hint)
        self._sets_alarm, self._alarm_ms, self._schedule = True, max(math.ceil(at * 1000), 0), None

    def repeat_alarm(
        self, every: float | timedelta | None = None, *, cron: str | None = None, time_zone: str | tzinfo = "UTC"
    ) -> None:
        """Has ``alarm()`` called every so many seconds, or at the times of a cron expression in a time zone.

        It replaces an earlier alarm. Setting the same schedule again keeps its next time.
        """
        self._require_alarm_method()
        seconds = every.total_seconds() if isinstance(every, timedelta) else every
        schedule: dict[str, Any]
        if isinstance(cron, str) and every is None:
            schedule = {"Cron": {"pattern": _checked_text(cron), "zone": _checked_text(str(time_zone))}}
        elif cron is None and isinstance(seconds, (int, float)):
            if not 0.1 <= seconds < ALARM_SECONDS_MAX:
                raise Error(f"{every!r} is no interval for an alarm", "give a finite one of at least 0.1 seconds")
            if str(time_zone) != "UTC":
                raise Error("an interval has no time zone", "for times of day, use repeat_alarm(cron='30 2 * * *')")
            schedule = {"Interval": {"ms": round(seconds * 1000)}}
        else:
            hint = "repeat_alarm(3600), with at least 0.1 seconds; or repeat_alarm(cron='30 2 * * *', time_zone='UTC')"
            raise Error("repeat_alarm takes either an interval or a cron expression", hint)
        self._sets_alarm, self._alarm_ms, self._schedule = True, None, schedule

    def cancel_alarm(self) -> None:
        self._sets_alarm, self._alarm_ms, self._schedule = True, None, None

    def sql(
        self, query: str, *, params: Params | None = None, script: bool = False, then: Then = None, tag: Any = None
    ) -> None:
        """Starts a statement, or with ``script`` several, once the state is stored. A write commits exactly once.

        The method ``then`` later gets a :class:`shoal.JobOutcome` with this ``tag``.
        """
        if not isinstance(query, str):
            raise Error(f"the query is a {type(query).__name__}", "give SQL as a string")
        if script and params is not None:
            raise Error(
                "a script takes no params", "start its statements one by one, each from the outcome of the last"
            )
        values = None if params is None else json.dumps(encode_params(params))
        view = {"kind": "script" if script else "sql", "text": _checked_text(query), "params": values}
        self._jobs.append((view, [self._envelope(then, tag, is_function=False)]))

    def submit(
        self, function: Callable[..., Any], /, *args: Any, then: Then = None, tag: Any = None, **kwargs: Any
    ) -> None:
        """Starts ``function(*args, **kwargs)`` in another process once the state is stored, so the actor stays free.

        The method ``then`` later gets a :class:`shoal.JobOutcome` with this ``tag``, once, even if the function is repeated.
        """
        from .pickling import dump

        if not callable(function):
            raise Error(f"a {type(function).__name__} cannot be called", "submit(function, argument, then=self.method)")
        pickles = [self._envelope(then, tag, is_function=True), dump((function, args, kwargs))]
        self._jobs.append(({"kind": "function"}, pickles))

    def remove(self) -> None:
        """Removes the actor when this call ends. The calls and jobs that it has started still run."""
        self._removes_actor = True

    def named_actor(
        self, cls: type, name: str, /, *, args: Sequence[Any] = (), kwargs: Mapping[str, Any] | None = None
    ) -> NamedActor:
        """The handle of an actor in the same bucket. If there is none, its first call makes it with this one's code."""
        from .pickling import class_named, dump

        address = address_of(cls, name)
        if class_named(address.class_name) is not cls:
            what = f"{cls.__name__} is not part of this actor's code"
            raise Error(what, "name a class of your program in a method, or give the actor a handle as an argument")
        return NamedActor(address._replace(arguments=dump((tuple(args), dict(kwargs or {})))), send_letter)

    def _envelope(self, then: Then, tag: Any, *, is_function: bool) -> bytes:
        """What comes back with the outcome of a job."""
        from .pickling import dump

        name = getattr(then, "__name__", then)
        if then is not None and not (isinstance(name, str) and self._is_own_method(then, name)):
            what = f"then={then!r} is not a method of the actor {self._class.__name__} itself"
            raise Error(what, "give such a method, as in then=self.loaded; it can pass the outcome on")
        return dump((name, tag, is_function))

    def _is_own_method(self, then: Then, name: str) -> bool:
        """Only the name is stored, so it must lead to the same method of the same object."""
        of_class, owner = getattr(self._class, name, None), getattr(then, "__self__", None)
        if isinstance(then, str) or then == of_class:
            return callable(of_class)
        is_actor = type(owner) is self._class if self._actor is None else owner is self._actor
        return is_actor and callable(of_class) and getattr(owner, name) == then

    def _require_alarm_method(self) -> None:
        if not callable(getattr(self._class, "alarm", None)):
            raise Error(f"{self._class.__name__} sets an alarm, and has no method alarm(self)", "add that method")


def _checked_text(text: str) -> str:
    """Raises for a lone surrogate, which a peer could not read."""
    text.encode()
    return text


class _Unanswered(Future[Any]):
    """Stands for a call from one actor to another."""

    def result(self, timeout: float | None = None) -> NoReturn:
        what = "a named actor cannot wait for another: its calls leave once its own state is stored"
        raise Error(what, "have the other one call back, with a handle or a name")

    def exception(self, timeout: float | None = None) -> NoReturn:
        self.result()

    def add_done_callback(self, fn: Any) -> NoReturn:
        self.result()


def send_letter(address: Address, method: str, args: tuple[Any, ...], kwargs: dict[str, Any]) -> Future[Any]:
    # `import shoal` must work without cloudpickle.
    from .pickling import dump

    this_actor()._letters.append((address, dump((method, args, kwargs))))
    return _Unanswered()
