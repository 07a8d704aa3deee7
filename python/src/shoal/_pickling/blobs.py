"""Large values: known by their content, and stored once for all calls that use them."""

from __future__ import annotations

import atexit
import os
import threading
import uuid
import weakref
from collections import deque
from collections.abc import Iterable
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from .._session import Session

#: Bytes of a value from which they are a blob.
BLOB_BYTES_MIN = 128 << 10
#: A blob that only one call uses goes with that call, unless it has more bytes than this.
INLINE_BYTES_MAX = 4 << 20
#: The last blobs are kept, to know them again: so many, of so many bytes together.
RECENT_MAX = 32
RECENT_BYTES_MAX = 1 << 30


class Blob:
    """Bytes that never change."""

    def __init__(self, data: bytes) -> None:
        self.data = data
        self.id = uuid.uuid4().hex
        #: Whether it is stored in the mesh, from where each peer fetches it once.
        self.is_stored = len(data) > INLINE_BYTES_MAX


class RecentBlobs:
    """Gives the same blob for the same bytes. Comparing them is several times faster than hashing."""

    def __init__(self) -> None:
        self._blobs: list[Blob] = []

    def blob_of(self, data: bytes | memoryview) -> Blob:
        """A copy of the bytes, or an earlier one."""
        for blob in reversed(self._blobs):
            if len(blob.data) == len(data) and blob.data.startswith(data):
                self._blobs.remove(blob)
                blob.is_stored = True
                break
        else:
            blob = Blob(bytes(data))
        self._blobs.append(blob)
        return blob

    def clear(self) -> None:
        self._blobs.clear()

    def forget_old(self, but: int) -> None:
        """Keeps to the bounds; the last few stay however large they are."""
        blobs = self._blobs
        while len(blobs) > but and (len(blobs) > RECENT_MAX or sum(len(its.data) for its in blobs) > RECENT_BYTES_MAX):
            del blobs[0]


class BlobStore:
    """The blobs that a session has stored. Each is removed once nothing refers to it, or when the program ends."""

    def __init__(self, session: Session) -> None:
        self._session = session
        self.process = os.getpid()
        self._turn = threading.Lock()
        self._names: weakref.WeakKeyDictionary[Blob, str] = weakref.WeakKeyDictionary()
        #: A finalizer may run anywhere, so it only notes the name.
        self._unwanted: deque[str] = deque()
        self._stored: set[str] = set()

    def name_of(self, blob: Blob) -> str:
        """Where a blob is stored: an object, or without a mesh the path of a file."""
        with self._turn:
            name = self._names.get(blob)
            if name is None or (os.path.isabs(name) and not os.path.exists(name)):
                name = self._names[blob] = self._session._store_blob(blob.data)
                if not self._stored:
                    atexit.register(self._remove_all)
                self._stored.add(name)
                weakref.finalize(blob, self._unwanted.append, name).atexit = False
            return name

    def forget_lost(self, blobs: Iterable[Blob]) -> bool:
        """Forgets those of the blobs that somebody has removed. Returns whether there is one."""
        with self._turn:
            lost = [its for its in blobs if its in self._names and not self._session._has_blob(self._names[its])]
            for blob in lost:
                del self._names[blob]
            return bool(lost)

    def has_any(self) -> bool:
        return bool(self._stored)

    def remove_unwanted(self) -> None:
        if not self._unwanted:
            return
        with self._turn:
            while self._unwanted:
                name = self._unwanted.popleft()
                self._session._remove_blob(name)
                self._stored.discard(name)
            if not self._stored:
                atexit.unregister(self._remove_all)

    def _remove_all(self) -> None:
        if os.getpid() == self.process:
            for name in list(self._stored):
                self._session._remove_blob(name)
