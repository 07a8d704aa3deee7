"""The service around the plans: keys, TLS, sessions, operations, limits and exceptions."""

from __future__ import annotations

import json
import os
import re
import subprocess
import sys
import time
import uuid
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import pytest
from harness import PATIENCE_SECONDS, wait
from pyspark import errors
from pyspark.sql import functions as F
from pyspark.sql.connect import plan, proto
from server import Server, session

#: A query that runs for hours, in little memory.
ENDLESS = "SELECT max(hash(id)) FROM range(100000000000000)"


def states(mesh: Server, application: str) -> list[str]:
    jobs = json.loads(mesh.run("job", "ls", "--json"))
    return [job["state"] for job in jobs if job["title"].startswith(f"Spark ({application})")]


def request(spark: Any, what: Any) -> Any:
    """An `ExecutePlan` that can be sent several times."""
    made = spark.client._execute_plan_request_with_metadata(str(uuid.uuid4()))
    made.plan.CopyFrom(what)
    return made


def reattach(spark: Any, first: Any, **after: str) -> Any:
    names = {"session_id": first.session_id, "user_context": first.user_context, "operation_id": first.operation_id}
    return spark.client._stub.ReattachExecute(proto.ReattachExecuteRequest(**names, **after))


@pytest.fixture
def remote(mesh: Server, request: pytest.FixtureRequest) -> Iterator[Any]:
    """A session at the mesh, whose application has the name of the test."""
    with session(mesh.remote) as spark:
        spark.conf.set("spark.app.name", request.node.name)
        yield spark


def test_an_action_is_a_job_with_a_readable_title(mesh: Server, remote: Any) -> None:
    remote.conf.set("spark.app.name", "titles")
    remote.range(10).filter("id > 2").groupBy("id").count().write.saveAsTable("titles.counts")
    titles = [job["title"] for job in json.loads(mesh.run("job", "ls", "--json"))]
    assert "Spark (titles): range → filter → group → write titles.counts" in titles
    assert mesh.run("sql", "--format", "csv", "SELECT count(*) AS n FROM titles.counts").split() == ["n", "7"]


def test_a_key_has_its_rights_and_its_own_sessions(mesh: Server, remote: Any) -> None:
    for table in ["open.t", "closed.t"]:
        remote.range(3).write.saveAsTable(table)
    remote.range(1).createTempView("mine")
    remote.range(1).createGlobalTempView("ours")
    key = mesh.new_key("reader", "--bucket", "open", "--read-only")
    with session(f"{mesh.remote}/;x-shoal={key};session_id={remote.session_id}") as spark:
        assert spark.table("open.t").count() == 3
        assert spark.sql("SELECT current_user()").first()[0] == "reader"
        assert [it.name for it in spark.catalog.listDatabases()] == ["default", "open"]
        assert spark.catalog.listTables("global_temp") == []
        actions: list[Callable[[], Any]] = [
            lambda: spark.table("closed.t").columns,
            lambda: spark.read.format("delta").load("closed/t").collect(),
            lambda: spark.range(1).write.insertInto("open.t"),
            lambda: spark.sql("DROP TABLE open.t"),
        ]
        for forbidden in actions:
            with pytest.raises(errors.PySparkException, match="reader"):
                forbidden()
    assert remote.table("mine").count() == 1
    with pytest.raises(Exception, match="UNAUTHENTICATED"):
        remote.client._stub.Config(proto.ConfigRequest(), metadata=[("x-shoal", f"{key[:-4]}AAAA")])


@pytest.mark.parametrize(
    "face", [["127.0.0.1:0", "--tls"], pytest.param(["0.0.0.0:0"], marks=pytest.mark.slow)], ids=["asked", "beyond"]
)
def test_over_tls_only_a_key_is_served(tmp_path: Path, face: list[str]) -> None:
    home = Server(tmp_path, {})
    free = "127.0.0.1:0"
    home.run("up", "-d", "--new", "--no-mdns", "--listen", free, "--gateway", free, "--spark", *face)
    try:
        [port] = re.findall(r"sc://\S+:(\d+)/;use_ssl=true", home.run("status"))
        plain, url = f"sc://127.0.0.1:{port}", f"sc://127.0.0.1:{port}/;use_ssl=true"
        (tmp_path / "mesh.pem").write_text(home.run("cert"))
        # gRPC reads its authorities once in a process.
        program = """
import sys
from server import session
for url in sys.argv[1:]:
    try:
        with session(url) as spark:
            print(spark.range(3).count())
    except Exception as error:
        print(str(error).splitlines()[0])
"""
        variables = {**os.environ, "GRPC_DEFAULT_SSL_ROOTS_FILE_PATH": str(tmp_path / "mesh.pem")}
        variables["PYTHONPATH"] = str(Path(__file__).parent)
        (tmp_path / "program.py").write_text(program)
        key = home.new_key("far")
        command = [sys.executable, "program.py", f"{url};token={key}", url, f"{plain}/;x-shoal={key}"]
        printed = subprocess.check_output(command, env=variables, cwd=tmp_path, timeout=PATIENCE_SECONDS)
        with_key, without_key, without_tls = printed.decode().splitlines()
        assert (with_key, without_key) == ("3", "this peer wants a key") and without_tls != "3"
    finally:
        home.run("down")


def test_local_files_are_not_served_beyond_loopback() -> None:
    command = [os.environ["SHOAL"], "spark", "--listen", "0.0.0.0:0", "--", "true"]
    done = subprocess.run(command, capture_output=True, text=True, timeout=PATIENCE_SECONDS, check=False)
    assert done.returncode == 2 and "shoal up --spark" in done.stderr


def test_an_interrupt_cancels_the_job_of_its_tag(mesh: Server, remote: Any) -> None:
    def run() -> None:
        remote.addTag("endless")
        remote.sql(ENDLESS).collect()

    application = remote.conf.get("spark.app.name")
    with ThreadPoolExecutor() as threads:
        running = threads.submit(run)
        wait("the start of the job", lambda: running.done() or states(mesh, application) == ["running"])
        others, interrupted = remote.interruptTag("other"), remote.interruptTag("endless")
        remote.interruptAll()
        assert (others, len(interrupted)) == ([], 1)
        with pytest.raises(errors.PySparkException, match="OPERATION_CANCELED"):
            running.result()
    wait("the end of the job", lambda: states(mesh, application) == ["cancelled"])


@pytest.mark.slow
def test_a_job_is_cancelled_when_its_client_stays_away(mesh: Server, remote: Any) -> None:
    application = remote.conf.get("spark.app.name")
    call = remote.client._stub.ExecutePlan(request(remote, remote.sql(ENDLESS)._plan.to_proto(remote.client)))
    wait("the start of the job", lambda: states(mesh, application) == ["running"])
    call.cancel()
    wait("the end of the job", lambda: states(mesh, application) == ["cancelled"])


def test_a_client_reattaches_where_its_answer_broke_off(spark: Any) -> None:
    first = request(spark, spark.range(1_000_000)._plan.to_proto(spark.client))
    call = spark.client._stub.ExecutePlan(first)
    responses = [next(call), next(call)]
    responses += reattach(spark, first, last_response_id=responses[-1].response_id)
    call.cancel()
    rows = 0
    for batch in [it.arrow_batch for it in responses if it.HasField("arrow_batch")]:
        assert batch.start_offset == rows and len(batch.data) < 5 << 20
        rows += batch.row_count
    assert rows == 1_000_000 and responses[-1].HasField("result_complete")
    with pytest.raises(Exception, match="OPERATION_NOT_FOUND"):
        next(reattach(spark, request(spark, first.plan)))


def test_a_write_that_is_sent_again_is_made_once(mesh: Server, spark: Any, remote: Any) -> None:
    for at in [spark, remote]:
        write = plan.WriteOperation(at.range(5)._plan)
        write.table_name, write.table_save_method, write.mode = "once.t", "save_as_table", "append"
        sent = request(at, proto.Plan(command=write.command(at.client)))
        for _ in range(2):
            assert list(at.client._stub.ExecutePlan(sent))[-1].HasField("result_complete")
        assert at.table("once.t").count() == 5
    # Another peer takes the session over. The end of this block ends it for both clients.
    with session(mesh.variables["SHOAL_DEV_SPARK"].split(",")[1] + f"/;session_id={remote.session_id}") as other:
        other.conf.set("spark.app.name", remote.conf.get("spark.app.name"))
        sent.ClearField("client_observed_server_side_session_id")
        assert list(other.client._stub.ExecutePlan(sent))[-1].HasField("result_complete")
        assert remote.table("once.t").count() == 5


def test_an_idle_session_ends_and_its_client_is_told(spark: Any) -> None:
    spark.conf.set("spark.connect.session.manager.defaultSessionTimeout", "1s")
    # Any request would keep the session, so none can ask. A longer sleep on a loaded machine does no harm.
    time.sleep(1.2)
    with pytest.raises(Exception, match="SESSION_CHANGED.*idle"):
        next(spark.client._stub.ExecutePlan(request(spark, spark.range(1)._plan.to_proto(spark.client))))
    # On that class, the client closes its session and reports it in its own words.
    with pytest.raises(errors.PySparkException, match="NO_ACTIVE_SESSION"):
        spark.range(1).collect()
    assert spark.is_stopped


def test_too_deep_a_plan_is_refused_and_the_peer_is_well(spark: Any) -> None:
    # Python's own encoder has a limit too, so the bytes are nested by hand: a relation, its limit, and its input.
    nested = spark.range(1)._plan.plan(spark.client).SerializeToString()
    for _ in range(5_000):
        nested = field(8, field(1, nested))
    execute = spark.client._channel.unary_stream("/spark.connect.SparkConnectService/ExecutePlan")
    with pytest.raises(Exception, match="PLAN_TOO_LARGE"):
        next(execute(field(1, str(uuid.uuid4()).encode()) + field(3, field(1, nested))))
    assert spark.range(2).count() == 2


def field(number: int, content: bytes) -> bytes:
    head, length = [number << 3 | 2], len(content)
    while length >= 128:
        head.append(length & 127 | 128)
        length >>= 7
    return bytes([*head, length]) + content


def test_views_neither_nest_without_end_nor_read_themselves(spark: Any) -> None:
    spark.range(1).createTempView("v")
    spark.sql("CREATE TEMP VIEW w AS SELECT * FROM v")
    with pytest.raises(errors.AnalysisException, match="RECURSIVE_VIEW"):
        spark.sql("CREATE OR REPLACE TEMP VIEW v AS SELECT * FROM w")
    with pytest.raises(errors.AnalysisException, match="VIEW_EXCEED_MAX_NESTED_DEPTH"):
        for _ in range(101):
            spark.table("v").createOrReplaceTempView("v")
    assert spark.table("v").count() == 1


def test_many_local_rows_go_to_the_mesh_and_come_back(remote: Any) -> None:
    import pyarrow as pa

    rows = pa.table({"n": range(100_000), "text": [f"{n:0>60}" for n in range(100_000)]})
    frame = remote.createDataFrame(rows)
    assert "chunked_cached_local_relation" in str(frame._plan.to_proto(remote.client))
    assert frame.toArrow().sort_by("n").equals(rows)


def test_a_jar_is_refused_with_another_way(spark: Any, tmp_path: Path) -> None:
    (tmp_path / "job.jar").write_bytes(b"PK")
    with pytest.raises(Exception, match="job.jar(.|\n)*WebHDFS"):
        spark.addArtifacts(str(tmp_path / "job.jar"))


@pytest.mark.parametrize(
    ("query", "exception", "condition", "state"),
    [
        ("SELECT nothing", errors.AnalysisException, "UNRESOLVED_COLUMN", "42703"),
        ("SELECT * FROM no.such", errors.AnalysisException, "TABLE_OR_VIEW_NOT_FOUND", "42P01"),
        ("SELECT * FROM parquet.`no/such`", errors.AnalysisException, "PATH_NOT_FOUND", "42K03"),
        ("SELECT (", errors.ParseException, "PARSE_SYNTAX_ERROR", "42601"),
        ("SELECT 1 / id FROM range(1)", errors.ArithmeticException, "DIVIDE_BY_ZERO", "22012"),
        ("SELECT id + 9223372036854775807 FROM range(2)", errors.ArithmeticException, "ARITHMETIC_OVERFLOW", "22003"),
        ("SELECT int(concat('x', id)) FROM range(1)", errors.NumberFormatException, "CAST_INVALID_INPUT", "22018"),
        ("SELECT date(concat('x', id)) FROM range(1)", errors.DateTimeException, "CAST_INVALID_INPUT", "22018"),
        ("SELECT array(id)[1] FROM range(1)", errors.ArrayIndexOutOfBoundsException, "INVALID_ARRAY_INDEX", "22003"),
    ],
)
def test_errors_are_the_exceptions_of_spark(spark: Any, query: str, exception: Any, condition: str, state: str) -> None:
    with pytest.raises(exception) as raised:
        spark.sql(query).collect()
    assert (raised.value.getCondition().split(".")[0], raised.value.getSqlState()) == (condition, state)


def test_a_message_longer_than_a_header_arrives_whole(spark: Any) -> None:
    with pytest.raises(errors.SparkRuntimeException, match="é{20000}"):
        spark.range(1).select(F.raise_error(F.concat(F.lit("é" * 20_000), "id"))).collect()
