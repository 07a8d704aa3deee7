"""Decoders for bytes that arrive in arbitrary pieces."""

from __future__ import annotations

import struct

#: The longest line that gives the size of a chunk.
SIZE_LINE_BYTES_MAX = 256


class ChunkDecoder:
    """Decodes a body with HTTP's chunked encoding."""

    def __init__(self) -> None:
        self.has_ended = False
        self._buffer = bytearray()

    def decode(self, piece: bytes) -> bytearray:
        """The content of the chunks that are now whole. Raises ``ValueError`` for bytes that are no chunks."""
        buffer, content = self._buffer, bytearray()
        buffer += piece
        while buffer and not self.has_ended:
            line_end = buffer.find(b"\r\n", 0, SIZE_LINE_BYTES_MAX)
            if line_end < 0 and len(buffer) < SIZE_LINE_BYTES_MAX:
                break
            if line_end < 0 or (size := int(buffer[:line_end].partition(b";")[0], 16)) < 0:
                raise ValueError("a chunk of the answer has no size")
            end = line_end + 2 + size
            if len(buffer) < end + 2:
                break
            content += buffer[line_end + 2 : end]
            del buffer[: end + 2]
            self.has_ended = size == 0
        return content


class FrameDecoder:
    """Decodes frames whose head is a kind and a length."""

    def __init__(self, head: struct.Struct) -> None:
        self._head = head
        self._buffer = bytearray()

    def decode(self, piece: bytes | bytearray) -> list[tuple[int, bytes]]:
        """The frames that are now whole."""
        self._buffer += piece
        frames, at = [], 0
        with memoryview(self._buffer) as data:
            while (start := at + self._head.size) <= len(data):
                kind, length = self._head.unpack_from(data, at)
                if start + length > len(data):
                    break
                at = start + length
                frames.append((kind, bytes(data[start:at])))
        del self._buffer[:at]
        return frames
