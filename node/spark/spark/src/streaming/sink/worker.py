"""Runs the function of `foreachBatch` for one query, as a further client of its session.

The peer sends a line of JSON and the function's pickle.
"""

from __future__ import annotations

import json
import os
import pickle
import sys
import traceback
from typing import Any
from urllib.parse import quote

# PySpark takes a program without a file for one of its doctests.
__file__ = "<worker>"

#: The key of field 1000 of a `StreamingQueryCommand`, which is Shoal's own.
NEXT_BATCH = b"\xc2\x3e"
ERROR_CHARS_MAX = 6000


def next_batch(query: Any, done: str, error: str) -> Any:
    from pyspark.sql.connect import proto

    report = proto.StreamingQueryCommand(query_id=proto.StreamingQueryInstanceId(id=done, run_id=error))
    command = proto.StreamingQueryCommand.FromString(NEXT_BATCH + report.SerializeToString()[1:])
    return json.loads(query._execute_streaming_query_cmd(command).explain.result)


def main() -> None:
    try:
        from pyspark.sql.connect.session import SparkSession
        from pyspark.sql.connect.streaming.query import StreamingQuery
    except ImportError as missing:
        sys.exit(f"The peer needs pyspark-client 4 in PYSPARK_PYTHON, and {sys.executable} says: {missing}")

    request, pickled = json.loads(sys.stdin.buffer.readline()), sys.stdin.buffer.read()
    os.environ["SPARK_CONNECT_MODE_ENABLED"] = "1"
    spark = SparkSession.builder.remote(f"{request['remote']};user_id={quote(request['user'], safe='')}").getOrCreate()
    query = StreamingQuery(spark, request["id"], request["run_id"])
    # The peer prints the standard output, and so also what the function logs.
    os.dup2(1, 2)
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
