"""Tells a peer that hangs from one that is slow, by the same rules as the command.

A request takes as long as it takes. The kernel still accepts connections for a stopped process, so when nothing has
moved for a while the peer is asked for its status. Any answer to any request shows that it is there. If none comes,
another member is asked whether the mesh takes it for dead.
"""

from __future__ import annotations

import threading
from collections.abc import Callable

#: The seconds of silence before the peer is asked for its status.
QUIET_SECONDS = 2.0
#: Those before another member is asked about it. A peer that the mesh takes for dead is then given up.
DOUBT_SECONDS = 8.0
#: Those before a peer is given up for another, although the mesh reaches it.
UNREACHED_SECONDS = 30.0
#: Those before a peer is given up for none.
ALONE_SECONDS = 50.0


class Background:
    """Work that runs in a thread, once at a time."""

    def __init__(self, work: Callable[[], None]) -> None:
        self._work = work
        self._thread: threading.Thread | None = None

    def start(self) -> None:
        if not (self._thread and self._thread.is_alive()):
            self._thread = thread = threading.Thread(target=self._work, name="shoal-members", daemon=True)
            thread.start()


class Liveness:
    """The signs of life of one peer, shared by all requests to it.

    ``probe`` asks the peer for its status. ``is_dead`` asks another member, and gives ``None`` if none answers.
    A peer that ``is_one_of_several`` and has never answered is given up as soon as another answers.
    """

    def __init__(
        self, probe: Callable[[], None], is_dead: Callable[[], bool | None], *, is_one_of_several: bool = False
    ) -> None:
        self._is_one_of_several = is_one_of_several
        #: How often it was heard.
        self.signs = 0
        #: Whether it was given up since it was last heard.
        self.is_silent = False
        self._is_dead: bool | None = None

        def inquire() -> None:
            signs, opinion = self.signs, is_dead()
            if signs == self.signs and opinion is not None:
                self._is_dead = opinion

        self.probe = Background(probe)
        self._inquiry = Background(inquire)

    def hear(self) -> None:
        self.signs += 1
        self._is_dead, self.is_silent = None, False

    def bear_silence(self, seconds: float) -> None:
        """Raises ``TimeoutError`` if so long a silence is too long."""
        is_replaceable = self._is_one_of_several and self.signs == 0
        if self._is_dead is None:
            seconds_max = ALONE_SECONDS
        elif is_replaceable:
            seconds_max = QUIET_SECONDS
        elif self.is_silent:
            seconds_max = 2 * QUIET_SECONDS
        else:
            seconds_max = DOUBT_SECONDS if self._is_dead else UNREACHED_SECONDS
        if seconds >= seconds_max:
            self.is_silent = True
            raise TimeoutError("it takes connections but does not answer")
        if seconds >= QUIET_SECONDS or is_replaceable:
            self.probe.start()
        if seconds >= (QUIET_SECONDS if is_replaceable else DOUBT_SECONDS):
            self._inquiry.start()


class Silence:
    """One wait for a peer. It adds up short waits, so the time for which this program was stopped does not count."""

    def __init__(self, liveness: Liveness | None) -> None:
        self._liveness = liveness
        self._signs = liveness.signs if liveness else 0
        self._seconds = 0.0

    def add(self, seconds: float) -> None:
        if self._liveness is None:
            return
        before, self._seconds = self._seconds, self._seconds + seconds
        if self._signs != self._liveness.signs:
            self._signs, self._seconds = self._liveness.signs, 0.0
        # Four looks in each quiet time are enough.
        elif before // (QUIET_SECONDS / 4) != self._seconds // (QUIET_SECONDS / 4):
            self._liveness.bear_silence(self._seconds)
