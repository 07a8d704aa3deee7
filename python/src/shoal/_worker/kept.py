"""Results that stay on the peers. Each is a file in its peer's folder: lengths, a pickle, and the buffers of that."""

from __future__ import annotations

import os
import pickle
import shutil
import struct
import zlib
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from typing import Any, NamedTuple

from . import scope
from .control import Outcome
from .local_token import token_headers
from .outcomes import dump, load_among
from .wire import hook

#: A smaller result goes to the program.
KEPT_BYTES_MIN = 64 << 10
#: Values leave so many bytes of a disk free, for the peer's own data.
FREE_BYTES_MIN = 1 << 30
#: Buffers begin at multiples of this.
ALIGNMENT = 64
#: How long a peer may be silent while a value is fetched, in seconds.
SILENCE_SECONDS_MAX = 60.0

#: A pickle with a handle of a named actor has these bytes. Only the program can tie the handle to its mesh.
_HANDLE = b"shoal._named_actors.handle"

#: What the program has told of the current task: its ``owner`` of values, and the ``key`` to ask with.
request: Mapping[str, Any] = {}


class Host(NamedTuple):
    """The peer of this process."""

    peer: str
    gateway: str
    values: str


class ValueLost(Exception):
    """The value of this name cannot be had."""


_host = os.environ.get("SHOAL_HOST")
host = Host(*_host.split(" ", 2)) if _host else None


def outcome_of(value: Any, sentinels: Mapping[int, Any], bytes_min: int) -> tuple[Outcome, bytes]:
    """Keeps a result here if it is large, and if there is room."""
    buffers: list[memoryview] = []

    def is_in_band(buffer: pickle.PickleBuffer) -> bool:
        is_small = buffer.raw().nbytes < KEPT_BYTES_MIN
        buffers.extend(() if is_small else [buffer.raw()])
        return is_small

    pickled = dump(value, sentinels, is_in_band)
    if host and (buffers or len(pickled) >= bytes_min) and _HANDLE not in pickled:
        name, pieces, checksum = os.urandom(16).hex(), list(_pieces([memoryview(pickled), *buffers])), 0
        if _store(name, pieces):
            for piece in pieces:
                checksum = zlib.crc32(piece, checksum)
            return Outcome.KEPT, dump((host.peer, name, sum(map(len, pieces)), checksum))
    return Outcome.VALUE, dump(value, sentinels) if buffers else pickled


def parts_of(data: memoryview) -> list[memoryview]:
    """The pickle and the buffers in the bytes of a file."""
    (count,) = struct.unpack_from("<Q", data)
    parts, at = [], 8 + 8 * count
    for length in struct.unpack_from(f"<{count}Q", data, 8):
        at += -at % ALIGNMENT
        parts.append(data[at : at + length])
        at += length
    return parts


def read_whole(source: Any, size: int) -> memoryview:
    data, at = memoryview(bytearray(size)), 0
    while at < size:
        if not (count := source.readinto(data[at:])):
            raise ConnectionError(f"{size - at:,} bytes of a value are missing")
        at += count
    return data


@hook
def kept_value(holder: str, name: str, size: int) -> Any:
    """A copy of the result that a call has left on a peer."""
    try:
        with open(_path(name), "rb") as file:
            data = memoryview(scope.private_copy(file))
    except FileNotFoundError:
        data = _fetch(holder, name, size)
        _store(name, [data])
    pickled, *buffers = parts_of(data)
    return load_among(pickled, buffers, scope.current().sentinels)


def _pieces(parts: Sequence[memoryview]) -> Iterator[bytes | memoryview]:
    head = struct.pack(f"<{1 + len(parts)}Q", len(parts), *map(len, parts))
    yield head
    at = len(head)
    for part in parts:
        yield bytes(-at % ALIGNMENT)
        yield part
        at += -at % ALIGNMENT + len(part)


def _path(name: str) -> str:
    if host is None:
        raise ValueLost(name)
    return os.path.join(host.values, request["owner"], name)


def _store(name: str, pieces: Sequence[bytes | memoryview]) -> bool:
    path = _path(name)
    partial = f"{path}.{os.getpid()}"
    with suppress(OSError):
        os.makedirs(os.path.dirname(path), exist_ok=True)
        if shutil.disk_usage(os.path.dirname(path)).free >= FREE_BYTES_MIN + sum(map(len, pieces)):
            with open(partial, "wb") as file:
                file.writelines(pieces)
            os.rename(partial, path)
            return True
    with suppress(OSError):
        os.remove(partial)
    return False


def _fetch(holder: str, name: str, size: int) -> memoryview:
    import http.client

    assert host is not None
    headers = {"x-shoal": "1", **({"authorization": f"Bearer {request['key']}"} if request["key"] else {})}
    headers.update(token_headers(host.gateway))
    connection = http.client.HTTPConnection(host.gateway, timeout=SILENCE_SECONDS_MAX)
    try:
        connection.request("GET", f"/v1/values/{request['owner']}/{name}/{holder}", headers=headers)
        response = connection.getresponse()
        if response.status == http.client.OK:
            scope.garbage.bytes += size
            return read_whole(response, size)
    except (http.client.HTTPException, OSError):
        pass
    finally:
        connection.close()
    raise ValueLost(name)
