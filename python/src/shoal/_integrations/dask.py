"""Adapts Dask's shuffles to the peers. By default they meet in a folder, of which each peer would see only a part."""

from __future__ import annotations

import sys
from collections.abc import Callable
from contextlib import ExitStack
from typing import Any

_METHOD = "dataframe.shuffle.method"

#: Why a store of that shuffle is not sent, and the remedy.
DISK_SHUFFLE = "Dask shuffles through a folder, and the peers do not share their disks"
DISK_SHUFFLE_HINT = f"have it shuffle by tasks: dask.config.set({{'{_METHOD}': 'tasks'}})"


def shuffle_by_tasks() -> ExitStack:
    """Makes that Dask's default until the stack is closed, unless the program has chosen a method."""
    stack, config = ExitStack(), getattr(sys.modules.get("dask"), "config", None)
    if config is not None and config.get(_METHOD, None) is None:
        stack.enter_context(config.set({_METHOD: "tasks"}))
    return stack


def is_disk_store(kind: type) -> bool:
    return (kind.__module__, kind.__name__) == ("partd.file", "File")


def is_group_hash(function: Callable[..., Any]) -> bool:
    """Whether this function assigns the items of a bag's ``groupby`` to partitions."""
    return function.__name__ == "groupby_tasks_group_hash" and function.__module__ == "dask.bag.chunk"
