"""Finds the program's secrets in a function that is to be stored, where all readers of its schema would see them."""

from __future__ import annotations

import functools
import os
import re
import sys
import types
from collections.abc import Iterator, Mapping
from contextlib import suppress
from itertools import islice
from typing import Any

from .._own_modules import is_installed, own_modules
from .._pickling.packed import Packed, bytes_of

#: A value with so many letters is also found inside of other texts. A key or a token has at least as many.
DISTINCT_LETTERS_MIN = 12
#: A copy of the environment has most of its variables, and at least so many.
COPIED_VARIABLES_MIN = 3
#: Settings are searched to this depth. A dict or a list with more entries holds data, such as a vocabulary.
SETTINGS_DEPTH_MAX = 4
SETTINGS_MAX = 256

_PASSWORD_NAME = re.compile(
    r"(PASSWORD|PASSWD|PASSPHRASE|SECRET|(^|DB|SQL|PG|SMTP|MAIL|FTP|USER|ADMIN|ROOT)_?(PASS|_PWD))$", re.IGNORECASE
)
#: What a schema or a program that hides passwords has under such a name: a type, a column, a mask or a pattern.
_NO_PASSWORD = re.compile(
    r"(.)\1*|text|string|varchar|object|category|redacted|hidden|([a-z]+_)?password(_[a-z]+)?"
    r"|<.*>|\[.*\]|\$?\{.*\}|.*\\[Ssw][+*].*",
    re.IGNORECASE,
)
#: ``PAD_TOKEN`` has such a name too, so the value must have letters and digits.
_TOKEN_NAME = re.compile(
    r"((API|ACCESS|SECRET|PRIVATE|AUTH|LICENSE|SHOAL)[_-]?KEY|TOKEN|CREDENTIALS?|AUTH)$", re.IGNORECASE
)
_TOKEN = re.compile(r"(?=.*\d)(?=.*[A-Za-z])[\w+=.:~-][\w+/=.:~-]*|-----BEGIN .*", re.DOTALL)
#: So have ``SORT_KEY``, ``S3_KEY`` and ``FIRST_PASS``, whose values are words and numbers. A key looks random.
_KEY_NAME = re.compile(r"(KEY|_PASS|_PWD)$", re.IGNORECASE)
_RANDOM = re.compile(r"([A-Za-z]+\d+){3}|[0-9a-f]{8}(-[0-9a-f]{4}){3}|-----BEGIN ")
_URL_WITH_PASSWORD = re.compile(r"://[^/:@\s]*:[^/@\s{$%<][^/@\s]*@")
#: A name and a text in source code: an assignment, a keyword, an entry, or the default of a lookup.
_NAMED_TEXT = re.compile(r"""\b(\w+)(?=(?:["']\]?\s*[:=]|(?::\s*\w+)?\s*=)\s*[rb]?["']([^"'\n]+)["'])""")
_DEFAULT_TEXT = re.compile(r"""(?:get|getenv|setdefault)\(\s*["'](\w+)["'],\s*["']([^"'\n]+)["']""")
#: Tokens that tell what they are, under any name.
_KNOWN_TOKEN = re.compile(
    r"\b(sk-|hf_|gh[pos]_|xox[bp]-|Bearer )(?=[\w.-]*\d)[\w.-]{20,}|-----BEGIN [A-Z ]*PRIVATE KEY"
)


class SecretFinder:
    """Knows the secrets of the program: the connection's ``key``, and those in its variables and in ``given``."""

    def __init__(self, key: str | None, given: Mapping[str, Any]) -> None:
        self._secrets = [("the key of this connection", key)] if key else []
        self._secrets += _secrets_of(given)

    def find(self, packed: Packed) -> str | None:
        """Names a secret that a packed value holds, without showing it."""
        data = b"".join(map(bytes_of, packed.parts()))
        copied = sum(_pickled(name) in data and _pickled(value) in data for name, value in os.environ.items())
        if copied >= COPIED_VARIABLES_MIN and 2 * copied > len(os.environ):
            return "a copy of os.environ"
        found = next((what for what, secret in self._secrets if _holds(data, secret)), None)
        return found or next(_secrets_in_sources(packed), None)


def _secrets_of(given: Mapping[str, Any]) -> Iterator[tuple[str, str]]:
    for name, value in os.environ.items():
        if _is_secret(name, value):
            yield f"the value of the environment variable {name}", value
    seen: dict[int, Any] = {}
    places = [
        (f"{module}.", vars(sys.modules[module]))
        for module in sorted({"__main__", *own_modules()} & sys.modules.keys())
    ]
    for prefix, variables in [*places, ("", given)]:
        for name, value in list(variables.items()):
            for path, last, text in _texts_in(prefix + name, name, value, SETTINGS_DEPTH_MAX, seen):
                if _is_secret(last, text):
                    yield f"the value of {path}", text


def _secrets_in_sources(packed: Packed) -> Iterator[str]:
    """A source also has what no variable holds: comments, arguments, and code that the function never runs."""
    for version in packed.bundle.versions if packed.bundle else ():
        text = version.source[1].decode(errors="replace") if version.source else ""
        named = [*_NAMED_TEXT.findall(text), *_DEFAULT_TEXT.findall(text)]
        if _URL_WITH_PASSWORD.search(text) or _KNOWN_TOKEN.search(text) or any(_is_secret(*its) for its in named):
            yield f"a password or a key in the source of {version.module.__name__}"


def _texts_in(path: str, name: str, value: Any, depth: int, seen: dict[int, Any]) -> Iterator[tuple[str, str, str]]:
    """A variable's text, or those of its settings: where each is, its own name, and the text."""
    if type(value) is str:
        yield path, name, value
    elif depth and not name.startswith("__") and seen.get(id(value), (0, None))[0] < depth:
        seen[id(value)] = depth, value
        form, settings = _settings_of(value)
        for key, its in list(settings.items()) if len(settings) < SETTINGS_MAX else ():
            if type(key) in (str, int):
                yield from _texts_in(form.format(path, key), str(key), its, depth - 1, seen)


def _settings_of(value: Any) -> tuple[str, Mapping[Any, Any]]:
    """The parts of a value by their names, and how to write the place of one."""
    kind = type(value)
    if issubclass(kind, dict):
        return "{}[{!r}]", dict(islice(dict.items(value), SETTINGS_MAX))
    if issubclass(kind, tuple) and hasattr(kind, "_fields"):
        return "{}.{}", dict(zip(value._fields, value))
    if kind in (list, tuple):
        return "{}[{}]", dict(enumerate(value[:SETTINGS_MAX]))
    if kind is functools.partial:
        return "{}.{}", {**value.keywords, "func": value.func}
    if kind is types.MethodType:
        return "{}.{}", _attributes_of(value.__self__)
    if kind is types.FunctionType:
        return "{}.{}", {} if is_installed(value.__module__) else _captured_by(value)
    return "{}.{}", {} if issubclass(kind, types.ModuleType) else _attributes_of(value)


def _captured_by(function: types.FunctionType) -> dict[str, Any]:
    """The defaults of a function, and the variables of its closure."""
    code = function.__code__
    found = dict(zip(code.co_varnames[: code.co_argcount][::-1], (function.__defaults__ or ())[::-1]))
    for name, cell in zip(code.co_freevars, function.__closure__ or ()):
        with suppress(ValueError):
            found[name] = cell.cell_contents
    return {**found, **(function.__kwdefaults__ or {})}


def _attributes_of(value: Any) -> Mapping[str, Any]:
    try:
        # A proxy would compute something for ``vars``.
        return dict(object.__getattribute__(value, "__dict__"))
    except (AttributeError, TypeError, ValueError):
        return {}


def _is_secret(name: str, value: str) -> bool:
    value = value[:1024]
    if _PASSWORD_NAME.search(name):
        return len(value) > 3 and not _NO_PASSWORD.fullmatch(value)
    is_key = _TOKEN_NAME.search(name) or (_KEY_NAME.search(name) and _RANDOM.search(value))
    if is_key and len(value) >= DISTINCT_LETTERS_MIN and _TOKEN.fullmatch(value):
        return True
    return bool(_URL_WITH_PASSWORD.search(value) or _KNOWN_TOKEN.search(value))


def _holds(data: bytes, secret: str) -> bool:
    text = secret.encode(errors="surrogatepass")
    if len(secret) >= DISTINCT_LETTERS_MIN:
        return text in data
    return any(its in data for its in (_pickled(secret), b'"%b"' % text, b"'%b'" % text))


def _pickled(text: str) -> bytes:
    """A short text as a pickle has it."""
    data = text.encode(errors="surrogatepass")
    return b"\x8c%c%b" % (len(data), data) if len(data) < 256 else data
