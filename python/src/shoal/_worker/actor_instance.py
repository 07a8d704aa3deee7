"""The object behind an actor. Unlike a function's call, a method sees all that earlier ones have changed."""

from __future__ import annotations

import faulthandler
import gc
import inspect
import os
import pickle
import platform
import sys
import tempfile
import types
import weakref
from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING, Any, Callable

from . import classes, environment, log_levels, scope  # noqa: F401, pickles name their hooks
from .actor_exit import flushing_files, run_exit_handlers
from .control import Outcome
from .left_files import CALL_BYTES_MAX, LeftFiles
from .outcomes import dump, dump_raised
from .refusal import Refusal
from .surroundings import Surroundings
from .wire import Wire, hook

if TYPE_CHECKING:
    from .actor_loop import ActorLoop

#: The classes that have come so far, and those that came with the constructor.
_filled: weakref.WeakSet[type] = weakref.WeakSet()
_own: set[type] = set()


class Instance:
    """The first call builds the object from its class. The others name a method."""

    def __init__(self) -> None:
        self.is_built = False
        self._object: Any = None
        self._pid = os.getpid()
        self._scope = scope.Scope({}).__enter__()
        self._sentinels = self._scope.sentinels
        self._loop: ActorLoop | None = None
        folder = os.path.abspath("work")
        os.environ["TMPDIR"] = tempfile.tempdir = tempfile.mkdtemp()
        self._surroundings = Surroundings(folder)
        self._left_files = LeftFiles(folder)
        hook(fill_class)
        faulthandler.enable(2)

    def call(self, target: Any, arguments: Wire) -> tuple[Outcome, bytes]:
        try:
            with environment.checked_reads():
                value = (self._call_method if self.is_built else self._build)(target, arguments)
            outcome = Outcome.VALUE, dump(value, self._scope.sentinels)
            if files := self._left_files.collect(CALL_BYTES_MAX):
                outcome = Outcome.WITH_FILES, pickle.dumps((files, int(Outcome.VALUE), outcome[1]))
        except Refusal as refusal:
            outcome = Outcome.REFUSED, dump(refusal.args)
        except BaseException as error:  # noqa: BLE001, it is the outcome
            outcome = Outcome.RAISED, dump_raised(error)
        if os.getpid() != self._pid:
            # A fork that the method has made, and has not ended.
            os._exit(0)
        _flush_prints()
        scope.garbage.collect()
        return outcome

    def idle(self, read_call: Callable[[], Any]) -> Any:
        """Waits for the next call. The object's tasks run meanwhile."""
        return self._loop.run_during(read_call) if self._loop else read_call()

    def release(self) -> None:
        """Drops the object, as the end of a program would."""
        if self._loop:
            self._loop.cancel_tasks()
        with flushing_files():
            run_exit_handlers()
            self._object = None
            gc.collect()
        _flush_prints()

    def _build(self, constructor: Wire, arguments: Wire) -> None:
        args, kwargs = self._load(arguments, "an argument")
        cls = self._load(constructor, "the class")
        _own.update(_filled)
        is_async = any(inspect.iscoroutinefunction(its) for base in cls.__mro__ for its in vars(base).values())
        build = partial(cls, *args, **kwargs)
        self._object = self._event_loop().call_inside(build) if is_async else build()
        self._left_files.keep_for_object()
        self.is_built = True

    def _call_method(self, name: str, arguments: Wire) -> Any:
        args, kwargs = self._load_apart(arguments)
        value = getattr(self._object, name)(*args, **kwargs)
        return self._event_loop().run(value) if isinstance(value, types.CoroutineType) else value

    def _event_loop(self) -> ActorLoop:
        if self._loop is None:
            from .actor_loop import ActorLoop

            self._loop = ActorLoop()
        return self._loop

    def _load_apart(self, arguments: Wire) -> Any:
        """Loads arguments with their own copies of the program's modules: the actor's variables are its state."""
        own, self._scope.modules = self._scope.modules, {}
        self._scope.sentinels = {key: its for key, its in self._sentinels.items() if not getattr(its, "__dict__", None)}
        try:
            return self._load(arguments, "an argument")
        finally:
            for name, copy in self._scope.modules.items():
                kept = own.setdefault(name, copy)
                for variable in vars(copy).keys() - vars(kept).keys():
                    vars(kept)[variable] = vars(copy)[variable]
                if sys.modules.get(name) is copy:
                    sys.modules[name] = kept
            self._scope.modules = own

    def _load(self, wire: Wire, what: str) -> Any:
        try:
            return self._scope.load(wire)
        except Refusal:
            raise
        except ModuleNotFoundError as missing:
            raise Refusal.without(missing) from None
        except Exception as error:  # noqa: BLE001, a pickle can raise anything
            message = f"{platform.node()} cannot read {what} of the actor: {type(error).__name__}: {error}"
            raise Refusal(message, "have the same packages there and here") from None


def fill_class(made: type, given: Any) -> None:
    """Replaces the hook of that name. The actor's own classes keep their attributes if an argument has them too."""
    if made not in _own:
        scope.fill_class(made, given)
        _filled.add(made)


def _flush_prints() -> None:
    # A method may have closed or replaced them.
    with suppress(OSError, ValueError, AttributeError):
        sys.stdout.flush()
        sys.stderr.flush()
