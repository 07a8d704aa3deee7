"""JSON with binary values behind it. The whole and each part begin with their length."""

from __future__ import annotations

import json
import struct
from collections.abc import Iterable
from typing import Any

LENGTH = struct.Struct("<I")


def encode_parts(head: Any, values: Iterable[bytes]) -> bytes:
    pieces = [piece for part in (json.dumps(head).encode(), *values) for piece in (LENGTH.pack(len(part)), part)]
    return b"".join([LENGTH.pack(sum(map(len, pieces))), *pieces])


def decode_parts(rest: bytes) -> tuple[Any, list[bytes]]:
    """Reads what follows the length of a message."""
    parts, at = [], 0
    while at < len(rest):
        start = at + LENGTH.size
        at = start + LENGTH.unpack_from(rest, at)[0]
        parts.append(rest[start:at])
    return json.loads(parts[0]), parts[1:]
