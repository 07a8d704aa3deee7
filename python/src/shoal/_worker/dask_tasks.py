"""Runs Dask's tasks with the program's Dask configuration."""

from __future__ import annotations

from typing import Any, Callable

from .wire import hook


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
