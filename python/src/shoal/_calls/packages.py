"""Packages that go along with functions: pinned here, and stored where the peers read them."""

from __future__ import annotations

import os
from abc import ABC, abstractmethod
from collections.abc import Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from types import MappingProxyType
from typing import Any, Union

from .._error import Error
from .python import Python

#: Requirements as pip takes them, requirements files, or the name of a stored lock file.
Packages = Union[str, "os.PathLike[str]", Sequence[Union[str, "os.PathLike[str]"]]]

#: The worker imports these.
WORKER_PACKAGES = ("cloudpickle", "pyarrow")


class PackageStore(ABC):
    """The part of a session that brings packages to the peers."""

    _python: Python
    #: What this session has pinned: for each stored lock file, the cache and its files.
    _pinned: Mapping[str, tuple[Path, list[str]]] = MappingProxyType({})

    def _use_packages(self, packages: Packages | None) -> None:
        """Makes all functions of this session run in an environment with these packages."""
        if packages is not None:
            lock = self._packages_lock(packages)
            self._python = replace(self._python, path="python3", packages=lock, base=self._python.path)

    def _packages_lock(self, packages: Packages | None = None) -> str | None:
        """The name of the stored lock file of these packages; by default that of the session's, if it has any."""
        return self._python.packages if packages is None else self._pin_and_store(packages, None)

    def _lasting_lock(self, packages: Packages | None, bucket: str) -> str | None:
        """Like ``_packages_lock``, for a stored function: it does not expire, and all keys for the bucket read it."""
        packages = self._python.packages if packages is None else packages
        return None if packages is None else self._pin_and_store(packages, bucket)

    def _pin_and_store(self, packages: Packages, bucket: str | None) -> str:
        from .pinning import PinningError, is_lock, pin, split

        try:
            items = [packages] if isinstance(packages, (str, os.PathLike)) else packages
            wanted = [part for item in items for part in split(_text_of(item))]
        except TypeError:
            wanted = None
        # A dict would lose its versions.
        if wanted is None or isinstance(packages, dict):
            raise Error(f"packages is {packages!r}", "a list such as ['numpy==2.1.0'] is wanted, or 'requirements.txt'")
        is_stored = len(wanted) == 1 and is_lock(wanted[0])
        if is_stored and wanted[0] not in self._pinned:
            return wanted[0]
        base = self._python.base or self._python.path
        interpreter = None if base == "python3" else base
        try:
            if is_stored:
                pinned = self._pinned[wanted[0]]
            else:
                pinned = pin(wanted, WORKER_PACKAGES, interpreter, self._peer_platforms())
            lock = self._store_packages(*pinned, bucket)
        except PinningError as error:
            raise Error(*error.args) from None
        self._pinned = {**self._pinned, lock: pinned}
        return lock

    def _peer_platforms(self) -> Sequence[Mapping[str, Any]]:
        """Returns the platforms that the peers report. Without any, wheels are chosen for this machine."""
        return ()

    @abstractmethod
    def _store_packages(self, cache: Path, files: Sequence[str], bucket: str | None) -> str:
        """Brings files of the cache to where peers read them, in order. Returns the name of the last one there.

        They may expire only if ``bucket`` is ``None``.
        """


def _text_of(item: str | os.PathLike[str]) -> str:
    """``Path("./tools")`` reads ``tools``, which pip would look up in its index."""
    text = os.fspath(item)
    return text if isinstance(item, str) or os.sep in text else os.path.join(os.curdir, text)
