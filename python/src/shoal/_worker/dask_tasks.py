"""Runs Dask's tasks with the program's Dask configuration."""

from __future__ import annotations

from typing import Any, Callable, NoReturn

from .wire import hook


@hook
class UnsentSetting:
    """Stands for a setting that cannot be pickled, and fails the task that uses it."""

    def __init__(self, cause: str) -> None:
        self._cause = cause

    def _refuse(self, *_: Any, **__: Any) -> NoReturn:
        raise RuntimeError(f"{self._cause}; create the value inside the task")

    def __getattr__(self, name: str) -> NoReturn:
        if name.startswith("_"):
            raise AttributeError(name)
        self._refuse()

    __bool__ = __call__ = __enter__ = __exit__ = __getitem__ = __iter__ = __str__ = _refuse


@hook
def run_with_dask_config(settings: dict[str, Any], task: Callable[..., Any], *args: Any) -> Any:
    """Calls a task with these settings on top of the peer's. Later calls see neither them nor the task's changes."""
    import dask.config

    config = dask.config.config
    before, merged = dict(config), dask.config.merge(config, settings)
    config.update(merged)
    try:
        return task(*args)
    finally:
        config.clear()
        config.update(before)
