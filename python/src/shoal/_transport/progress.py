"""How far a query is: a line in a terminal, a bar in a notebook."""

from __future__ import annotations

import sys
import time
from collections.abc import Mapping
from types import TracebackType
from typing import TYPE_CHECKING, Any, Self

if TYPE_CHECKING:
    from .http import Gateway

#: A query shorter than this shows nothing of its way, in seconds.
SHOWN_AFTER_SECONDS = 1.0
_WIDTH = 30
#: The classic console of Windows prints escape sequences instead of following them.
CLEAR_LINE = f"\r{' ' * 79}\r" if sys.platform == "win32" else "\r\x1b[K"


class Progress:
    """Counts the tasks that are done, and draws once that takes long."""

    def __init__(self) -> None:
        self._began = time.monotonic()
        self._tasks = 0
        self._done = 0
        self._lost = 0
        self._is_shown = False
        self._is_over = False
        self._notebook: Any = None

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        """Takes the line away: rows come, or an error."""
        self._is_over = True
        if self._notebook is not None:
            self._notebook.update({"text/plain": "", "text/html": ""}, raw=True)
        elif self._is_shown:
            sys.stderr.write(CLEAR_LINE)
            sys.stderr.flush()

    def begin(self, gateway: Gateway, job: str) -> None:
        """Takes the job's id, and who runs it."""

    def take(self, event: Mapping[str, Any]) -> None:
        """Takes an event of the job."""
        kind = event.get("event")
        if kind == "planned":
            self._tasks, self._done = int(event["tasks"]), 0
        elif kind == "finished":
            self._done = min(self._done + 1, self._tasks)
        elif kind == "peer_lost":
            self._lost += 1
        self.tick()

    def tick(self) -> None:
        """Draws, where somebody looks on and it takes long."""
        seconds = time.monotonic() - self._began
        if self._is_over or seconds < SHOWN_AFTER_SECONDS:
            return
        if _is_notebook():
            self._draw_in_notebook(self._text(seconds))
        elif sys.stderr is not None and sys.stderr.isatty():
            full = _WIDTH * self._done // max(self._tasks, 1)
            bar = "━" * full + "╺" * (_WIDTH - full)
            sys.stderr.write(f"{CLEAR_LINE}{bar} {self._text(seconds)}")
            sys.stderr.flush()
            self._is_shown = True

    def _text(self, seconds: float) -> str:
        if not self._tasks:
            return f"planning, {seconds:.0f} s"
        lost = {0: "", 1: ", a peer was lost"}.get(self._lost, f", {self._lost} peers were lost")
        return f"{self._done}/{self._tasks} tasks, {seconds:.0f} s{lost}"

    def _draw_in_notebook(self, text: str) -> None:
        html = f'<progress value="{self._done}" max="{max(self._tasks, 1)}"></progress> {text}'
        shown = {"text/plain": text, "text/html": html}
        if self._notebook is None:
            from IPython.display import display

            self._notebook = display(shown, raw=True, display_id=True)
        else:
            self._notebook.update(shown, raw=True)


def _is_notebook() -> bool:
    """Whether this runs in a kernel that shows rich output."""
    ipython = sys.modules.get("IPython")
    shell = ipython.get_ipython() if ipython is not None else None
    return shell is not None and hasattr(shell, "kernel")
