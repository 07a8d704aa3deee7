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
