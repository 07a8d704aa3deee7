"""Finds the program's secrets in a function that is to be stored, where all readers of its schema would see them."""

from __future__ import annotations

import os
import re
import sys
from collections.abc import Iterator, Mapping
from typing import Any

from ._own_modules import own_modules
from ._packed import Packed, bytes_of

#: A value with so many letters is also found inside of other texts. A key or a token has at least as many.
DISTINCT_LETTERS_MIN = 12
#: A copy of the environment has most of its variables, and at least so many.
COPIED_VARIABLES_MIN = 3

_PASSWORD_NAME = re.compile(r"(PASSWORD|PASSWD|PASSPHRASE|SECRET|(^|_)PASS|_PWD)$", re.IGNORECASE)
#: ``PAD_TOKEN`` and ``SORT_KEY`` have such names too, so the value must look random.
_KEY_NAME = re.compile(r"(KEY|TOKEN|CREDENTIALS?|AUTH)$", re.IGNORECASE)
_RANDOM = re.compile(r"(?=.*\d)(?=.*[A-Za-z])[\w+=.:~-][\w+/=.:~-]*|-----BEGIN .*", re.DOTALL)
_URL_WITH_PASSWORD = re.compile(r"://[^/:@\s]*:[^/@\s{$%<][^/@\s]*@")


def find_secret(packed: Packed, key: str | None) -> str | None:
    """Names a secret that a packed value holds, without showing it. ``key`` is that of the connection."""
    data = b"".join(map(bytes_of, packed.parts()))
    copied = sum(_pickled(name) in data and _pickled(value) in data for name, value in os.environ.items())
    if copied >= COPIED_VARIABLES_MIN and 2 * copied > len(os.environ):
        return "a copy of os.environ"
    known = [("the key of this connection", key)] if key else []
    return next((what for what, secret in [*known, *_secrets()] if _holds(data, secret)), None)


def _secrets() -> Iterator[tuple[str, str]]:
    for name, value in os.environ.items():
        if _is_secret(name, value):
            yield f"the value of the environment variable {name}", value
    for module in sorted({"__main__", *own_modules()} & sys.modules.keys()):
        for name, value in list(vars(sys.modules[module]).items()):
            for path, last, text in _texts_in(name, value):
                if _is_secret(last, text):
                    yield f"the value of {module}.{path}", text


def _texts_in(name: str, value: Any) -> Iterator[tuple[str, str, str]]:
    """A variable's text, or those of its settings: where each is, its own name, and the text."""
    if type(value) is str:
        yield name, name, value
    elif not name.startswith("__") and not issubclass(type(value), type(sys)):
        settings: Mapping[Any, Any] = value if type(value) is dict else _attributes_of(value)
        # A large dict holds data, such as a vocabulary.
        for key, text in list(settings.items()) if len(settings) < 256 else ():
            if type(key) is str and type(text) is str:
                yield f"{name}[{key!r}]" if settings is value else f"{name}.{key}", key, text


def _attributes_of(value: Any) -> Mapping[str, Any]:
    try:
        # A proxy would compute something for ``vars``.
        return dict(object.__getattribute__(value, "__dict__"))
    except (AttributeError, TypeError, ValueError):
        return {}


def _is_secret(name: str, value: str) -> bool:
    if _PASSWORD_NAME.search(name):
        return len(value) > 3
    is_key = _KEY_NAME.search(name) and len(value) >= DISTINCT_LETTERS_MIN and _RANDOM.fullmatch(value)
    return bool(is_key or _URL_WITH_PASSWORD.search(value[:1024]))


def _holds(data: bytes, secret: str) -> bool:
    text = secret.encode(errors="surrogatepass")
    if len(secret) >= DISTINCT_LETTERS_MIN:
        return text in data
    return any(its in data for its in (_pickled(secret), b'"%b"' % text, b"'%b'" % text))


def _pickled(text: str) -> bytes:
    """A short text as a pickle has it."""
    data = text.encode(errors="surrogatepass")
    return b"\x8c%c%b" % (len(data), data) if len(data) < 256 else data
