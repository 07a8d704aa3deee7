"""Runs the function of `foreachBatch` for one query, as a further client of its session.

The peer sends a line of JSON and the function's pickle. The process ends when its standard input is closed.
"""

from __future__ import annotations

import json
import os
import pickle
import sys
import threading
import traceback
from typing import Any
from urllib.parse import quote

from pyspark.sql.connect import proto
from pyspark.sql.connect.session import SparkSession
from pyspark.sql.connect.streaming.query import StreamingQuery

#: The key of field 1000 of a `StreamingQueryCommand`, which is Shoal's own.
NEXT_BATCH = b"\xc2\x3e"
ERROR_CHARS_MAX = 6000


def next_batch(query: Any, done: str, error: str) -> Any:
    report = proto.StreamingQueryCommand(query_id=proto.StreamingQueryInstanceId(id=done, run_id=error))
    command = proto.StreamingQueryCommand.FromString(NEXT_BATCH + report.SerializeToString()[1:])
    return json.loads(query._execute_streaming_query_cmd(command).explain.result)


def end_with_peer() -> None:
    os.read(0, 1)
    os._exit(0)


def main() -> None:
    request = json.loads(sys.stdin.buffer.readline())
    pickled = sys.stdin.buffer.read(request["bytes"])
    threading.Thread(target=end_with_peer, daemon=True).start()
    os.environ["SPARK_CONNECT_MODE_ENABLED"] = "1"
    spark = SparkSession.builder.remote(f"{request['remote']};user_id={quote(request['user'], safe='')}").getOrCreate()
    query = StreamingQuery(spark, request["id"], request["run_id"])
    function, done, error = None, "", ""
    while batch := next_batch(query, done, error):
        done = batch["id"]
        try:
            own = f"{sys.version_info.major}.{sys.version_info.minor}"
            if own != request["python"]:
                raise RuntimeError(
                    f"The client has Python {request['python']}, and the peer's PYSPARK_PYTHON is {own}."
                )
            function = function or pickle.loads(pickled)
            function(spark._create_remote_dataframe(done), batch["batch"])
        except BaseException:  # noqa: BLE001
            error = traceback.format_exc()[-ERROR_CHARS_MAX:].encode(errors="replace").decode()
    # An orderly end would release the program's session.
    os._exit(0)


main()
