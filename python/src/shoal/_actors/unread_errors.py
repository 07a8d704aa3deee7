"""Reports exceptions that the program never looks at. Many calls are made only to change an actor's state."""

from __future__ import annotations

import traceback
import weakref

from .prints import show

_by_identity: weakref.WeakValueDictionary[int, UnreadError] = weakref.WeakValueDictionary()


class UnreadError:
    """Held by all futures that have one exception. It is reported when they are gone, or when the program ends."""

    def __init__(self, method: str, error: BaseException) -> None:
        # Keeps the identity of the exception from being used again.
        self._error = error
        text = "".join(traceback.format_exception_only(type(error), error))
        self._report = weakref.finalize(self, show, f"'{method}' has failed, and its result was never read: {text}")

    @staticmethod
    def of(method: str, error: BaseException) -> UnreadError:
        unread = _by_identity.get(id(error))
        if unread is None:
            unread = _by_identity[id(error)] = UnreadError(method, error)
        return unread

    def mark_read(self) -> None:
        self._report.detach()
