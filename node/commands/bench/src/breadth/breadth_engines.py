"""Runs a query in DuckDB or on a mesh, over the same generated files."""

import http.client
import json
import threading
from pathlib import Path
from typing import Any

import duckdb
import pyarrow

#: A query is stopped after so many seconds.
SECONDS_MAX = 20.0

#: ``h`` is a hash of the row's number. One value in fifty of ``n``, ``y`` and ``text`` is NULL.
ROWS = """
SELECT id, (h % 40)::INT AS few, (h // 40 % {groups})::BIGINT AS many, (1 + h // 7 % 9)::INT AS small,
  if(h // 11 % 50 > 0, h // 13 % 1000, NULL)::BIGINT AS n, (1 + h // 17 % 9999998) / 1e7 AS x,
  if(h // 19 % 50 > 0, h // 23 % 1000003 / 8, NULL) AS y, (h // 29 % 10000000 / 100)::DECIMAL(12, 2) AS price,
  h // 31 % 3 = 0 AS flag, 'Word ' || chr((97 + h % 20)::INT) || h // 20 % 2 AS word,
  if(h // 37 % 50 > 0, 'A line, number ' || h // 41 % 1000000000 || repeat(' of text', (h % 3)::INT), NULL) AS text,
  DATE '2020-01-01' + (h // 43 % 2000)::INT AS day, day::VARCHAR AS iso,
  TIMESTAMP '2020-01-01' + to_seconds(h // 47 % 170000000) AS moment, TIMESTAMP '2020-01-01' + to_seconds(id) AS logged,
  '{{"a": [' || few || ', 2], "id": ' || id || ', "user": {{"name": "' || word || '"}}}}' AS document,
  [few, small, h % 5]::BIGINT[] AS numbers, [x, few, 1]::DOUBLE[] AS floats, [word, 'a', iso] AS words
FROM (SELECT range AS id, hash(range) AS h FROM range({rows}))
"""
#: Adjacent ranges of ``id`` and of ``logged``.
RANGES = """
SELECT range AS id, range * 100 AS low, low + 99 AS high, (hash(range) % {groups})::BIGINT AS many,
  TIMESTAMP '2020-01-01' + to_seconds(low) AS began, 'Word ' || chr((97 + range % 20)::INT) || range // 20 AS word,
  DATE '2020-01-01' + range::INT AS day, (range / 100)::DECIMAL(12, 2) AS price, range / 8 AS y
FROM range({rows} // 100)
"""
FILES = {"t.parquet": ROWS, "r.parquet": RANGES} | dict.fromkeys(
    ["t.csv", "t.csv.gz", "t.jsonl"], f"SELECT id, few, x, word, text, day, moment FROM ({ROWS}) LIMIT {{rows}} // 2"
)


class QueryError(Exception):
    """An engine has refused a query, or has taken too long."""


class Engines:
    """In a query, ``@`` stands for the folder of the files with the chosen number of rows."""

    def __init__(self, gateway: str, folder: Path) -> None:
        self._connection = http.client.HTTPConnection(gateway.removeprefix("http://"), timeout=SECONDS_MAX)
        self._folder = folder
        self._duckdb = duckdb.connect(config={"autoinstall_known_extensions": False})
        self._duckdb.execute("SET enable_progress_bar = false; SET TimeZone = 'UTC'")

    def load(self, rows: int) -> None:
        """Generates the files that an earlier run has not left, and puts all into the mesh."""
        folder = self._folder / f"rows{rows}"
        folder.mkdir(parents=True, exist_ok=True)
        for name, query in FILES.items():
            if not (folder / name).exists():
                making = folder / f"making-{name}"
                self._duckdb.sql(f"COPY ({query.format(rows=rows, groups=rows // 20)}) TO {_literal(making)}")
                making.rename(folder / name)
            self._request("PUT", f"objects/{folder.name}/{name}", (folder / name).read_bytes())

    def in_duckdb(self, sql: str, rows: int = 0) -> Any:
        timer = threading.Timer(SECONDS_MAX, self._duckdb.interrupt)
        timer.start()
        try:
            sql = sql.replace("'@", _literal(self._folder / f"rows{rows}").removesuffix("'") + "/")
            answer = self._duckdb.sql(sql)
            return None if answer is None else answer.to_arrow_table()
        except (duckdb.Error, pyarrow.ArrowException, OSError) as error:
            raise QueryError(str(error).partition("\n")[0]) from None
        finally:
            timer.cancel()

    def on_mesh(self, sql: str, rows: int = 0) -> Any:
        body = json.dumps({"sql": sql.replace("'@", f"'rows{rows}/")}).encode()
        return pyarrow.ipc.open_stream(self._request("POST", "sql?no_reuse=true", body)).read_all()

    def _request(self, method: str, path: str, body: bytes) -> bytes:
        headers = {"x-shoal": "1", "Accept": "application/vnd.apache.arrow.stream"}
        try:
            self._connection.request(method, f"/v1/{path}", body, headers)
            answer = self._connection.getresponse()
            content = answer.read()
        except (OSError, http.client.HTTPException) as error:
            # That cancels the query. The next request connects again.
            self._connection.close()
            raise QueryError(f"no answer: {error}") from None
        if answer.status >= 400:
            raise QueryError(json.loads(content)["error"]["message"])
        return content


def _literal(path: Path) -> str:
    return "'" + str(path).replace("'", "''") + "'"
