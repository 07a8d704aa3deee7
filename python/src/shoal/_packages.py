"""Packages that go along with functions: pinned here, and stored where the peers read them."""

from __future__ import annotations

import os
from abc import ABC, abstractmethod
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path
from typing import Union

from ._error import Error
from ._python import Python

#: Requirements as pip takes them, requirements files, or the name of a stored lock file.
Packages = Union[str, "os.PathLike[str]", Sequence[Union[str, "os.PathLike[str]"]]]

#: The worker imports these.
WORKER_PACKAGES = ("cloudpickle", "pyarrow")


class PackageStore(ABC):
    """The part of a session that brings packages to the peers."""

    _python: Python

    def _use_packages(self, packages: Packages | None) -> None:
        """Makes all functions of this session run in an environment with these packages."""
        if packages is not None:
            lock = self._packages_lock(packages)
            self._python = replace(self._python, path="python3", packages=lock, base=self._python.path)

    def _packages_lock(self, packages: Packages | None = None) -> str | None:
        """The name of the stored lock file of these packages; by default that of the session's, if it has any."""
        if packages is None:
            return self._python.packages
        from ._pinning import PinningError, is_lock, pin, split

        try:
            items = [packages] if isinstance(packages, (str, os.PathLike)) else packages
            wanted = [part for item in items for part in split(_text_of(item))]
        except TypeError:
            wanted = None
        # A dict would lose its versions.
        if wanted is None or isinstance(packages, dict):
            raise Error(f"packages is {packages!r}", "a list such as ['numpy==2.1.0'] is wanted, or 'requirements.txt'")
        if len(wanted) == 1 and is_lock(wanted[0]):
            return wanted[0]
        base = self._python.base or self._python.path
        try:
            cache, files = pin(wanted, WORKER_PACKAGES, None if base == "python3" else base)
        except PinningError as error:
            raise Error(*error.args) from None
        return self._store_packages(cache, files)

    @abstractmethod
    def _store_packages(self, cache: Path, files: Sequence[str]) -> str:
        """Brings files of the cache to where peers read them, in order. Returns the name of the last one there."""


def _text_of(item: str | os.PathLike[str]) -> str:
    """``Path("./tools")`` reads ``tools``, which pip would look up in its index."""
    text = os.fspath(item)
    return text if isinstance(item, str) or os.sep in text else os.path.join(os.curdir, text)
