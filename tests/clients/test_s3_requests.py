"""Requests as other clients than boto3 make them."""

from __future__ import annotations

import base64
import zlib
from typing import Any

import requests
from harness import PATIENCE_SECONDS
from mesh import Key, Mesh
from s3 import client, keys, outcome, presign, read, send, sign


def ask(method: str, url: str, headers: dict[str, str] | None = None, body: bytes = b"") -> requests.Response:
    return requests.request(method, url, headers=headers, data=body, timeout=PATIENCE_SECONDS)


def signed(mesh: Mesh, method: str, path: str, headers: dict[str, str], body: bytes = b"") -> requests.Response:
    return ask(method, mesh.s3 + path, sign(mesh, method, path, headers), body)


def test_a_plus_in_the_source_of_a_copy_is_a_space(mesh: Mesh, s3: Any, made: str) -> None:
    for key in ["x y", "x+y"]:
        s3.put_object(Bucket=made, Key=key, Body=key)
    for source, content in [("x+y", b"x y"), ("x%2By", b"x+y")]:
        assert signed(mesh, "PUT", f"/{made}/copy", {"x-amz-copy-source": f"/{made}/{source}"}).ok
        assert read(s3, made, "copy") == content


def test_expires_is_any_text_and_a_condition_that_is_no_date_is_ignored(mesh: Mesh, made: str) -> None:
    path = f"/{made}/a"
    assert signed(mesh, "PUT", path, {"Expires": "never"}, b"body").ok
    for method in ["GET", "HEAD"]:
        assert signed(mesh, method, path, {}).headers["expires"] == "never"
    assert ask("GET", presign(mesh, "GET", path, {"response-expires": "0"})).headers["expires"] == "0"
    for since, status in [("soon", 200), ("Sun Nov  6 08:49:37 1994", 200), ("Fri, 1 Jan 2100 00:00:00 +0000", 304)]:
        assert signed(mesh, "GET", path, {"If-Modified-Since": since}).status_code == status, since


def test_a_request_with_a_rewritten_header_is_checked_as_any_other(mesh: Mesh, s3: Any, made: str) -> None:
    path, odd = f"/{made}/a", {"Expires": "0"}
    assert send("PUT", mesh.s3 + path, b"", odd)[0] == 403
    assert signed(mesh, "PUT", path, odd | {"x-amz-acl": "public-read"}).status_code == 501
    assert not signed(mesh, "PUT", path, odd | {"X-Amz-Content-SHA256": "0" * 64}, b"body").ok
    chunked = odd | {"X-Amz-Content-SHA256": "STREAMING-UNSIGNED-PAYLOAD-TRAILER", "Content-Encoding": "aws-chunked"}
    chunked |= {"x-amz-decoded-content-length": "4", "x-amz-trailer": "x-amz-checksum-crc32"}
    for summed, expected in [(b"else", []), (b"body", ["a"])]:
        checksum = base64.b64encode(zlib.crc32(summed).to_bytes(4, "big"))
        signed(mesh, "PUT", path, chunked, b"4\r\nbody\r\n0\r\nx-amz-checksum-crc32:%s\r\n\r\n" % checksum)
        assert keys(s3, made) == expected


def test_a_region_may_have_capitals(mesh: Mesh, made: str) -> None:
    abroad, place = client(mesh.s3, mesh.key, region="US"), {"Bucket": made, "Key": "ä b+c"}
    abroad.put_object(**place, Body=b"body", Metadata={"note": "two  spaces"})
    assert keys(abroad, made, "ä b") == [place["Key"]]
    link = abroad.generate_presigned_url("get_object", place)
    assert send("GET", link) == (200, b"body")
    assert send("GET", link + "&response-content-type=a")[0] == send("DELETE", link)[0] == 403
    assert outcome(client(mesh.s3, Key(mesh.key.id, "wrong"), region="US").list_buckets) == "SignatureDoesNotMatch"


def test_a_bucket_may_stand_in_the_host_name(mesh: Mesh, s3: Any, made: str) -> None:
    host = {"Host": f"{made}.localhost:9000"}
    assert signed(mesh, "PUT", "/logs/a", host, b"body").ok and keys(s3, made) == ["logs/a"]
    assert signed(mesh, "GET", "/logs/a", host | {"Range": "bytes=3-1"}).content == b"body"
    assert "<Key>logs/a</Key>" in signed(mesh, "GET", "/?list-type=2", host).text
    assert "--public-host" in signed(mesh, "GET", "/?list-type=2", {"Host": f"{made}.unknown.example"}).text


def test_a_page_may_use_a_link_as_the_rules_of_the_bucket_allow(mesh: Mesh, s3: Any, made: str) -> None:
    link = client(mesh.s3_of_peers[1], mesh.key).generate_presigned_url("put_object", {"Bucket": made, "Key": "a"})
    page = {"Origin": "https://app.example.org"}

    def preflight(**changes: str) -> int:
        asked = {"Method": "PUT", "Headers": "Content-Type"} | changes
        return send("OPTIONS", link, None, page | {f"Access-Control-Request-{k}": v for k, v in asked.items()})[0]

    assert preflight() == 403
    rule = {"AllowedOrigins": ["https://*.example.org"], "AllowedMethods": ["PUT"], "AllowedHeaders": ["content-*"]}
    rules = [rule | {"ExposeHeaders": ["ETag"]}]
    s3.put_bucket_cors(Bucket=made, CORSConfiguration={"CORSRules": rules})
    assert s3.get_bucket_cors(Bucket=made)["CORSRules"] == rules
    assert [preflight(), preflight(Method="DELETE"), preflight(Headers="x-other")] == [200, 403, 403]
    for url, status in [(link, 200), (link.split("?")[0], 403)]:
        answer = ask("PUT", url, page)
        assert (answer.status_code, answer.headers["access-control-allow-origin"]) == (status, page["Origin"])
        assert answer.headers["access-control-expose-headers"] == "ETag"
    assert "access-control-allow-origin" not in ask("PUT", link, {"Origin": "https://other.test"}).headers

    s3.delete_object(Bucket=made, Key="a")
    s3.delete_bucket(Bucket=made)
    s3.create_bucket(Bucket=made)
    assert preflight() == 403


def test_a_health_check_needs_no_key_and_hides_no_bucket(mesh: Mesh, s3: Any) -> None:
    s3.create_bucket(Bucket="health")
    s3.put_object(Bucket="health", Key="live", Body=b"private")
    for url in [f"{mesh.s3}/health/live", f"{mesh.s3}/minio/health/ready", f"{mesh.webhdfs}/health"]:
        assert send("GET", url) == (200, b""), url
    assert read(s3, "health", "live") == b"private"
