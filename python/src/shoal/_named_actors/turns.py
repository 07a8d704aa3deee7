"""The process of named actors: it gets a state and calls, and gives the next state and their outcomes.

It keeps nothing of an actor, so any such process can run any turn.
"""

from __future__ import annotations

import io
import json
import os
import pickle
import sys
import time
import traceback
import types
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from datetime import UTC, datetime
from typing import Any

from .._error import Error
from .._worker import classes, scope  # noqa: F401, pickles name their hooks
from .._worker.environment import checked_reads, guarded_stored_code
from .._worker.refusal import Refusal
from . import context, printing
from .class_attributes import changed_attribute, snapshot_attributes
from .handle import loading_post, opening_handles
from .outcome import JobOutcome, decode_outcome
from .parts import LENGTH, decode_parts, encode_parts
from .pickling import Key, class_named, code_classes, dump, dump_state, forget_brought, load_code

#: So many last letters of what a call prints go back to its caller.
PRINTED_LETTERS_MAX = 4096
#: A state of up to so many bytes is pickled before each call of another actor, to tell whether a failure has changed it.
COMPARED_STATE_BYTES_MAX = 16 << 10


def main(code: bytes, carried: list[Key], on_import: list[str], in_calls: list[str]) -> None:
    # What a method prints must not get among the answers, and it must not read the turns.
    turns, answers = os.fdopen(os.dup(0), "rb"), os.fdopen(os.dup(1), "wb")
    os.dup2(os.open(os.devnull, os.O_RDONLY), 0)
    os.dup2(2, 1)
    printing.replace_standard_streams()
    loading_post.set(context.send_letter)
    modules = scope.Scope({}).__enter__()
    with guarded_stored_code(on_import):
        load_code(lambda: modules.load(pickle.loads(code)), carried)
    guarded_stored_code(in_calls).__enter__()
    while length := turns.read(LENGTH.size):
        answers.write(_run_turn(*decode_parts(turns.read(*LENGTH.unpack(length)))))
        answers.flush()


def _run_turn(turn: dict[str, Any], values: list[bytes]) -> bytes:
    """Runs the first calls of a turn. The peer sends the others again.

    A state that cannot be read or written ends the process. The peer then finds the call that is to blame.
    """
    until = time.monotonic() + turn["slice_ms"] / 1000
    clock = context.mesh_clock(turn["now_ms"])
    forget_brought()
    cls = class_named(turn["class"])
    if cls is None:
        sys.exit(f"the code has no class {turn['class']}")
    # The state of a turn without calls is stored only when the code is replaced.
    opening_handles.set(not turn["calls"])
    stored = values.pop(0) if turn["has_state"] else None
    actor = None if stored is None else _load_state(stored, turn["name"])
    own_classes = [its for its in cls.__mro__ if any(its is other for other in code_classes.values())]
    views, results, shared = [], [], snapshot_attributes(own_classes)
    unattended = set(turn["unattended"])
    reply_bytes, reply_bytes_max = 0, turn["reply_bytes"]
    for at, ((call_id, kind), value) in enumerate(zip(turn["calls"], values)):
        call = context.ActorContext(turn["name"], call_id, cls, clock)
        call._actor = actor
        if kind == "alarm":
            call.alarm_time = datetime.fromtimestamp(turn["alarm_ms"] / 1000, UTC)
        context.current = None if kind == "function" else call
        is_compared = at in unattended and stored is not None
        before = _snapshot(actor) if is_compared and at and len(stored or b"") <= COMPARED_STATE_BYTES_MAX else None
        printed, failure = io.StringIO(), None
        method = None
        is_unreadable = False
        try:
            with printing.capture(printed), _checked_variables():
                if kind == "construct":
                    args, kwargs = pickle.loads(value)
                    actor, result = cls(*args, **kwargs), None
                else:
                    method, args, kwargs = _method_for(actor, kind, value)
                    result = _call_method(method, args, kwargs)
            outcome: tuple[bytes, str | None] = dump(None if kind == "outcome" else result), None
        except BaseException as error:  # noqa: BLE001, it is the outcome
            failure = traceback.format_exception_only(type(error), error)[-1].strip()
            outcome = _dump_exception(error), _describe(error)
            is_unreadable = kind == "message" and (method is None or _has_refused_arguments(method, error))
        finally:
            context.current = None
        has_changed_state = None
        if failure is not None and is_compared:
            before = before if at else _snapshot(pickle.loads(stored or b""))
            has_changed_state = False if method is None else before and before != _snapshot(actor)
        reply = dump((*outcome, printed.getvalue()[-PRINTED_LETTERS_MAX:]))
        reply_bytes += len(reply)
        view, pickles = _effects_of(call)
        failure = failure and failure.encode(errors="replace").decode()
        views.append(
            {"failure": failure, "is_unreadable": is_unreadable, "has_changed_state": has_changed_state, **view}
        )
        results += [reply, *pickles]
        if is_unreadable or call._removes_actor or reply_bytes >= reply_bytes_max or time.monotonic() >= until:
            break
    if changed := changed_attribute(own_classes, shared):
        sys.exit(
            f"'{changed}' belongs to the class, which is not stored, so the call has changed nothing\n"
            "set it in __init__; or, if it is a cache, begin its name with an underscore"
        )
    state, carried = _checked_state(actor, turn["name"])
    return encode_parts({"calls": views, "layout": json.dumps(carried) if carried else ""}, [state, *results])


@contextmanager
def _checked_variables() -> Iterator[None]:
    try:
        with checked_reads():
            yield
    except Refusal as refusal:
        raise Error(*refusal.args) from None


def _method_for(actor: Any, kind: str, value: bytes) -> tuple[Callable[..., Any], tuple[Any, ...], dict[str, Any]]:
    """Returns what a call runs, with its arguments."""
    if kind == "alarm":
        return actor.alarm, (), {}
    if kind == "outcome":
        then, outcome = decode_outcome(value)
        # A failure that no method receives becomes a dead letter.
        return (_raise_failure if then is None else getattr(actor, then)), (outcome,), {}
    target, args, kwargs = pickle.loads(value)
    if kind == "function":
        return target, args, kwargs
    return getattr(actor, target), args, kwargs


def _raise_failure(outcome: JobOutcome) -> None:
    if outcome.error is not None:
        raise outcome.error


def _effects_of(call: context.ActorContext) -> tuple[dict[str, Any], list[bytes]]:
    """Returns what a call has sent and set as JSON, and the pickles of its letters and jobs."""
    letters = []
    pickles: list[bytes] = []
    for address, message in call._letters:
        letters.append({"to": address.name, "class": address.class_name, "has_arguments": bool(address.arguments)})
        pickles += filter(None, (address.arguments, message))
    pickles += [pickled for _, values in call._jobs for pickled in values]
    alarm = {"sets_alarm": call._sets_alarm, "alarm_ms": call._alarm_ms, "schedule": call._schedule}
    jobs = [view for view, _ in call._jobs]
    return {"letters": letters, "jobs": jobs, "removes_actor": call._removes_actor, **alarm}, pickles


def _snapshot(actor: Any) -> bytes | None:
    try:
        return dump_state(actor)[0]
    except Exception:  # noqa: BLE001, the end of the turn reports it
        return None


def _has_refused_arguments(method: Callable[..., Any], error: BaseException) -> bool:
    """Whether the arguments do not fit the method's parameters, so that its body has not begun."""
    *_, (innermost, _) = traceback.walk_tb(error.__traceback__)
    is_python = isinstance(getattr(method, "__func__", method), types.FunctionType)
    return is_python and isinstance(error, TypeError) and innermost.f_code is _call_method.__code__


def _call_method(method: Callable[..., Any], args: tuple[Any, ...], kwargs: dict[str, Any]) -> Any:
    result = method(*args, **kwargs)
    if isinstance(result, types.CoroutineType):
        import asyncio

        return asyncio.run(result)
    return result


def _load_state(state: bytes, name: str) -> Any:
    try:
        return pickle.loads(state)
    except Exception as error:  # noqa: BLE001, a pickle can raise anything
        sys.exit(
            f"this code cannot read the state of '{name}': {type(error).__name__}: {error}\n"
            "new code must name each class of the state, as in an attribute of the class: keeps = (Line,)"
        )


def _checked_state(actor: Any, name: str) -> tuple[bytes, list[Key]]:
    """A state that cannot be read again must not be stored."""
    try:
        state, carried = dump_state(actor)
        pickle.loads(state)
    except Exception as error:  # noqa: BLE001, a pickle can raise anything
        sys.exit(
            f"the state of '{name}' cannot be pickled, so the call has changed nothing: {error}\n"
            "keep files, locks and connections out of its attributes, or leave them out in __getstate__"
        )
    return state, carried


def _dump_exception(error: BaseException) -> bytes:
    try:
        return dump(error)
    except Exception:  # noqa: BLE001, the traceback tells it
        return dump(None)


def _describe(error: BaseException) -> str:
    """The traceback, from where the method begins."""
    trace = error.__traceback__
    while trace is not None and trace.tb_frame.f_globals is globals():
        trace = trace.tb_next
    return "".join(traceback.format_exception(type(error), error, trace))
