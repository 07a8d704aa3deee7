"""Restores a function that was registered for SQL. Its statement carries this module and those that it needs."""

from __future__ import annotations

import sys
from typing import Any

from .scope import Scope, _is_importable
from .wire import Wire


class BatchScope(Scope):
    """Is entered for each batch, since the functions of one process may have different modules of the same name."""

    def __enter__(self) -> BatchScope:  # noqa: PYI034, typing has no Self in Python 3.9
        super().__enter__()
        sys.modules.update({name: its for name, its in self.modules.items() if _is_importable(name)})
        if self.sources:
            sys.meta_path.append(self)
        return self

    def __exit__(self, *_: object) -> None:
        kept = {**{name: sys.modules[name] for name in self.sources if name in sys.modules}, **self.modules}
        super().__exit__()
        self.modules = kept


def restore(wire: Wire) -> tuple[Any, BatchScope]:
    """The function or the object, and the scope to call it in."""
    with BatchScope({}) as scope:
        function, args, kwargs = scope.load(wire)
        return function(*args, **kwargs) if isinstance(function, type) else function, scope
