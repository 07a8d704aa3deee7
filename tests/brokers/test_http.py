"""A web hook as a sink."""

from __future__ import annotations

import json

from harness.hook import web_hook
from streams import Streams, eventually


def test_a_request_is_repeated_under_its_key_until_it_is_taken(mesh: Streams) -> None:
    with web_hook() as hook:
        hook.statuses = [503, 400]
        mesh.create("SOURCE", "@/t", "(n BIGINT, word VARCHAR)")
        mesh.append("@/t", [{"n": 1, "word": 'a "b"\n'}, {"n": 2}])
        mesh.append("@/t", [{"n": 3}])
        mesh.create("SINK", "@/out", f"FROM '@/t' WITH (connector = 'http', url = '{hook.url}/hook')")
        eventually(lambda: mesh.state("@/out")["behind_rows"], 0)
        first, second = [{"n": 1, "word": 'a "b"\n'}, {"n": 2, "word": None}], [{"n": 3, "word": None}]
        assert [json.loads(body) for _, _, body in hook.requests] == [first, first, first, second]
        keys = [headers["Idempotency-Key"] for _, headers, _ in hook.requests]
        assert keys[0] == keys[1] == keys[2] != keys[3]


def test_a_redirect_is_followed_without_the_token_of_the_first_server(mesh: Streams) -> None:
    with web_hook() as first, web_hook() as second:
        first.moved_to = f"{second.url}/hook"
        mesh.run("credentials", "add", "hook", first.url, "token=open-sesame")
        mesh.create("SOURCE", "@/t", "(n BIGINT)")
        mesh.create(
            "SINK", "@/out", f"FROM '@/t' WITH (connector = 'http', url = '{first.url}/moved', body = 'object')"
        )
        mesh.append("@/t", [{"n": 1}, {"n": 2}])
        eventually(lambda: [body for _, _, body in second.requests], [b'{"n":1}', b'{"n":2}'])
        assert [it.requests[0][1]["Authorization"] for it in (first, second)] == ["Bearer open-sesame", None]


def test_only_what_is_refused_is_repeated_and_the_hook_is_quoted(mesh: Streams) -> None:
    with web_hook() as hook:
        hook.statuses, hook.complaint = [413, 200, *[422] * 1000], b'{"detail": "n must be even"}'
        mesh.create("SOURCE", "@/t", "(n BIGINT)")
        mesh.append("@/t", [{"n": 2}, {"n": 4}, {"n": 5}])
        mesh.create("SINK", "@/out", f"FROM '@/t' WITH (connector = 'http', url = '{hook.url}/hook')")
        mesh.fails_with("@/out", "n must be even")
        hook.statuses = []
        eventually(lambda: mesh.state("@/out")["behind_rows"], 0)
        whole, half, *rest = [[row["n"] for row in json.loads(body)] for _, _, body in hook.requests]
        assert (whole, half, rest) == ([2, 4, 5], [2, 4], [[5]] * len(rest))
        assert len({headers["Idempotency-Key"] for _, headers, _ in hook.requests}) == 3


def test_a_hook_that_asks_for_a_pause_or_is_slow_is_told(mesh: Streams) -> None:
    with web_hook() as busy, web_hook() as slow:
        busy.statuses, busy.headers, slow.delay_seconds = [429], {"Retry-After": "500"}, 3
        mesh.create("SOURCE", "@/t", "(n BIGINT)")
        mesh.append("@/t", [{"n": 1}])
        mesh.create("SINK", "@/busy", f"FROM '@/t' WITH (connector = 'http', url = '{busy.url}')")
        mesh.create("SINK", "@/slow", f"FROM '@/t' WITH (connector = 'http', url = '{slow.url}', timeout = '1 s')")
        mesh.fails_with("@/busy", "429")
        mesh.fails_with("@/slow", "no answer in 1 s")
        assert len(busy.requests) == 1


def test_changes_say_whether_they_delete(mesh: Streams) -> None:
    with web_hook() as hook:
        mesh.create("SOURCE", "@/t", "(n BIGINT PRIMARY KEY, f DOUBLE)")
        mesh.create("SINK", "@/out", f"FROM '@/t' WITH (connector = 'http', url = '{hook.url}', body = 'object')")
        changes: list[dict[str, object]]
        changes = [{"_deleted": False, "n": 1, "f": "NaN"}, {"_deleted": True, "n": 1, "f": None}]
        for change in changes:
            mesh.append("@/t", [change])
        eventually(lambda: [json.loads(body) for _, _, body in hook.requests], changes)
        assert [headers["Shoal-Append"] for _, headers, _ in hook.requests] == ["1", "2"]


def test_a_redirect_that_would_drop_the_rows_names_its_target(mesh: Streams) -> None:
    with web_hook() as hook:
        hook.statuses, hook.moved_to = [301] * 1000, "/hook/?sig=hush"
        mesh.create("SOURCE", "@/t", "(n BIGINT)")
        mesh.append("@/t", [{"n": 1}])
        mesh.create("SINK", "@/out", f"FROM '@/t' WITH (connector = 'http', url = '{hook.url}/hook')")
        assert "hush" not in mesh.fails_with("@/out", f"redirects to '{hook.url}/hook/")
