"""The event loop of an actor with ``async`` methods. Only such actors pay for importing ``asyncio``."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable
from concurrent.futures import ThreadPoolExecutor
from typing import Any, Callable

#: How long cancelled tasks may take to clean up, in seconds.
CLEANUP_SECONDS_MAX = 5.0


class ActorLoop:
    """One loop for all calls, since connections that the object keeps belong to one."""

    def __init__(self) -> None:
        self._loop = asyncio.new_event_loop()
        asyncio.set_event_loop(self._loop)
        self._waiter = ThreadPoolExecutor(1)

    def run(self, work: Awaitable[Any]) -> Any:
        return self._loop.run_until_complete(work)

    def call_inside(self, function: Callable[[], Any]) -> Any:
        """Calls a function that may start tasks."""

        async def call() -> Any:
            return function()

        return self.run(call())

    def run_during(self, wait: Callable[[], Any]) -> Any:
        """Runs the object's tasks until a blocking function returns."""
        return self.run(self._loop.run_in_executor(self._waiter, wait))

    def cancel_tasks(self) -> None:
        if tasks := asyncio.all_tasks(self._loop):
            for task in tasks:
                task.cancel()
            self.run(asyncio.wait(tasks, timeout=CLEANUP_SECONDS_MAX))
