"""Restores a function that was registered for SQL. Its statement carries this module and those that it needs."""

from __future__ import annotations

import sys
from typing import Any, Self

from .environment import guarded_stored_code
from .scope import Scope
from .wire import Wire


class BatchScope(Scope):
    """Is entered for each batch, since the functions of one process may have different modules of the same name."""

    _claimed: frozenset[str] = frozenset()

    _guard = guarded_stored_code([])

    def guard(self, variables: list[str]) -> None:
        """From now on, the code fails if it reads one of these variables, and the peer lacks it."""
        self._guard = guarded_stored_code(variables)
        self._guard.__enter__()

    def __enter__(self) -> Self:
        super().__enter__()
        self._guard.__enter__()
        for name in self._claimed:
            self.table.claim(name)
        for name, module in self.modules.items():
            self.table.add(name, module)
        if self.sources:
            sys.meta_path.insert(0, self)
        return self

    def __exit__(self, *_: object) -> None:
        kept = {**{name: sys.modules[name] for name in self.sources if name in sys.modules}, **self.modules}
        # The function keeps the modules that it has borrowed.
        self._claimed, self.borrowed = frozenset(self.table.claimed), []
        super().__exit__()
        self.modules = kept
        self._guard.__exit__()


def restore(wire: Wire, on_import: list[str], in_calls: list[str]) -> tuple[Any, BatchScope]:
    """The function or the object, and the scope to call it in."""
    with BatchScope({}) as scope:
        with guarded_stored_code(on_import):
            function, args, kwargs = scope.load(wire)
        scope.guard(in_calls)
        return function(*args, **kwargs) if isinstance(function, type) else function, scope
