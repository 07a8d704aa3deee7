"""A stream goes on with the types and the state of its views."""

from __future__ import annotations

import json
from datetime import date
from decimal import Decimal

import pyarrow.ipc
from harness.hook import web_hook
from releases import Mesh, eventually

SCHEMA = """
CREATE SOURCE live.sales (shop VARCHAR, price DECIMAL(9, 2), at TIMESTAMP, WATERMARK FOR at AS at)
    WITH (retention = '1 second', idle = 0);
CREATE MATERIALIZED VIEW live.ranking AS
    SELECT shop, min(CAST(at AS DATE)) + 1 AS due, sum(price * 1.5) AS gross,
        rank() OVER (ORDER BY sum(price * 1.5) DESC) AS place,
        avg(price) AS mean, sum(price / 3) AS third, max(CAST(at AS DATE)) - min(CAST(at AS DATE)) AS days
    FROM live.sales GROUP BY shop;
CREATE MATERIALIZED VIEW live.dearest AS
    SELECT shop, price, CAST(at AS DATE) AS day, rank() OVER (PARTITION BY shop ORDER BY price DESC) AS place
    FROM live.sales QUALIFY place <= 1;
CREATE MATERIALIZED VIEW live.days AS
    SELECT CAST(window_start AS DATE) AS day, sum(price * 1.5) AS gross
    FROM TUMBLE(live.sales, at, INTERVAL '1 day') GROUP BY window_start, window_end EMIT ON WINDOW CLOSE;
CREATE MATERIALIZED VIEW live.shops AS SELECT shop, sum(price) AS total FROM live.sales GROUP BY shop;
CREATE SINK live.to_sales FROM live.sales WITH (connector = 'delta', table = 'shop/sales', interval = '1 second');
CREATE SINK live.to_days FROM live.days WITH (connector = 'delta', table = 'shop/days', interval = '1 second');
CREATE SINK live.to_shops FROM live.shops WITH (connector = 'delta', table = 'shop/shops', interval = '1 second');
"""

VIEWS = ["live.ranking", "live.dearest", "live.days", "live.shops"]


def read_views(mesh: Mesh) -> list[pyarrow.Table]:
    answers = [mesh[1].output("sql", "--format", "arrow", f"FROM {view} ORDER BY 1") for view in VIEWS]
    return [pyarrow.ipc.open_stream(answer).read_all() for answer in answers]


def test_views_keep_their_types_and_state_and_sinks_get_no_row_twice(mesh: Mesh) -> None:
    with web_hook() as hook:
        mesh.options += ["--allow-remote", hook.url]
        mesh.form()
        mesh[0].sql(SCHEMA)
        mesh[0].sql(f"CREATE SINK live.to_hook FROM live.days WITH (connector = 'http', url = '{hook.url}/hook')")
        mesh[0].sql("""INSERT INTO live.sales VALUES
            ('north', 1.10, '2026-01-01 10:00'), ('south', 2.25, '2026-01-01 11:00'), ('north', 4, '2026-01-02 09:00')""")
        mesh.until_rows(0, "FROM shop.days", 1)
        mesh.until_rows(0, "FROM shop.shops", 2)
        eventually("the delivery", lambda: hook.requests and mesh.json(0, "stat", "live/to_hook")["behind_rows"] == 0)
        # Without these rows no view can be recomputed. The window of the second day is still open.
        eventually("the expiry of the rows", lambda: mesh[0].rows("SELECT count(*) FROM live.sales") == [(0,)])
        before = read_views(mesh)

        mesh.upgrade()
        assert read_views(mesh) == before

        mesh[2].sql("INSERT INTO live.sales VALUES ('south', 3, '2026-01-02 12:00'), ('west', 1, '2026-01-03 08:00')")
        mesh.until_rows(0, "FROM shop.sales", 5)
        mesh.until_rows(0, "FROM shop.days", 2)
        mesh.until_rows(0, "FROM shop.shops", 3)
        eventually("the next delivery", lambda: b"2026-01-02" in hook.requests[-1][2])

    first, second, third, fourth = (date(2026, 1, day) for day in (1, 2, 3, 4))
    assert [table.schema for table in read_views(mesh)] == [table.schema for table in before]
    assert mesh[0].rows("SELECT shop, due, gross, place FROM live.ranking ORDER BY place") == [
        ("south", second, Decimal("7.875"), 1),
        ("north", second, Decimal("7.650"), 2),
        ("west", fourth, Decimal("1.500"), 3),
    ]
    assert mesh[0].rows("FROM live.dearest ORDER BY shop") == [
        ("north", 4, second, 1),
        ("south", 3, second, 1),
        ("west", 1, third, 1),
    ]
    for table in ("live.days", "shop.days"):
        assert mesh[0].rows(f"FROM {table} ORDER BY day") == [(first, Decimal("5.025")), (second, Decimal("10.5"))]
    totals = [("north", Decimal("5.10")), ("south", Decimal("5.25")), ("west", 1)]
    assert mesh[0].rows("FROM shop.shops ORDER BY shop") == totals
    assert mesh[0].rows("SELECT count(*), sum(price) FROM shop.sales") == [(5, Decimal("11.35"))]
    assert [row["day"] for _, _, body in hook.requests for row in json.loads(body)] == ["2026-01-01", "2026-01-02"]
    assert not [stream for stream in mesh.json(0, "streams") if stream.get("error")]
