"""An answer that breaks off goes on where it was, if it comes again with the same bytes."""

from __future__ import annotations

import io
import json
import struct
from contextlib import ExitStack
from unittest.mock import MagicMock, Mock

import pyarrow as pa
import pytest

from shoal._sql.answer import Answer
from shoal._transport.http import PeerLost
from shoal._transport.records import Batches, Records

TABLE = pa.table({"n": range(10_000), "text": ["same"] * 10_000})


def response(table: pa.Table, compression: str | None) -> bytes:
    """The records of an answer: frames that end anywhere, and a summary."""
    stream = io.BytesIO()
    with pa.ipc.new_stream(stream, table.schema, options=pa.ipc.IpcWriteOptions(compression=compression)) as writer:
        writer.write_table(table, 1000)
        sent = stream.getvalue()
    records = [(2, sent[at : at + 5000]) for at in range(0, len(sent), 5000)]
    records.append((3, json.dumps({"state": "done"}).encode()))
    return b"".join(struct.pack("<BI", kind, len(payload)) + payload for kind, payload in records)


def records_of(*responses: bytes) -> Records:
    """Each response is that of the next peer."""
    submission = Mock()
    submission.connect.side_effect = map(io.BytesIO, responses)
    submission.gateway.lost.return_value = PeerLost("the peer is gone", "", "unreachable")
    return Records(submission, ExitStack(), progress=MagicMock())


def read(records: Records, is_kept: bool) -> pa.Table:
    answer = Answer(lambda: Batches(records))
    return answer.arrow() if is_kept else pa.Table.from_batches(list(answer.batches()))


@pytest.mark.parametrize("is_kept", [True, False])
@pytest.mark.parametrize("compression", [None, "lz4"])
def test_a_repeated_answer_is_compared_and_continued(compression: str | None, is_kept: bool) -> None:
    whole = response(TABLE, compression)
    half, third, most = (whole[: len(whole) * percent // 100] for percent in (50, 33, 90))
    assert read(records_of(half, third, most, whole), is_kept) == TABLE

    changed = TABLE.set_column(0, "n", pa.array([*range(3500), 0, *range(3501, 10_000)]))
    with pytest.raises(PeerLost, match="begins differently"):
        read(records_of(half, response(changed, compression)), is_kept)


@pytest.mark.parametrize(
    ("compression", "is_kept", "are_held"), [(None, True, True), (None, False, False), ("lz4", True, False)]
)
def test_frames_are_held_only_if_kept_columns_lie_in_them(
    compression: str | None, is_kept: bool, are_held: bool
) -> None:
    records = records_of(response(TABLE, compression))
    assert read(records, is_kept) == TABLE
    assert bool(records._received._held) == are_held
