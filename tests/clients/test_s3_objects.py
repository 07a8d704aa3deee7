"""Objects, listings and buckets by boto3."""

from __future__ import annotations

import base64
import hashlib
from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta
from typing import Any

import pytest
from mesh import Mesh
from s3 import client, keys, noise, outcome, presign, read, send, sign


def test_an_object_comes_back_from_another_peer_with_its_headers(mesh: Mesh, s3: Any, made: str) -> None:
    body = noise(10_000)
    headers = {"ContentType": "text/x-odd", "CacheControl": "max-age=5", "ContentEncoding": "br"}
    headers |= {"ContentDisposition": 'attachment; filename="a b"', "ContentLanguage": "de"}
    metadata = {"mtime": "1.5", "note": '<a href="x">&amp;', "empty": ""}
    put = s3.put_object(Bucket=made, Key="a", Body=body, Metadata=metadata, Tagging="b=2&a=%3C1", **headers)
    assert put["ETag"] == f'"{hashlib.md5(body).hexdigest()}"'
    other = client(mesh.s3_of_peers[2], mesh.key)
    got = other.get_object(Bucket=made, Key="a")
    assert got["Body"].read() == body
    for answer in [got, other.head_object(Bucket=made, Key="a")]:
        assert {name: answer[name] for name in headers} == headers
        assert (answer["Metadata"], answer["ETag"], answer["ContentLength"]) == (metadata, put["ETag"], len(body))
    assert other.get_object(Bucket=made, Key="a", ResponseContentType="text/csv")["ContentType"] == "text/csv"

    assert s3.get_object_tagging(Bucket=made, Key="a")["TagSet"] == [
        {"Key": "a", "Value": "<1"},
        {"Key": "b", "Value": "2"},
    ]
    s3.delete_object_tagging(Bucket=made, Key="a")
    assert s3.get_object_tagging(Bucket=made, Key="a")["TagSet"] == []
    assert s3.head_object(Bucket=made, Key="a")["Metadata"] == metadata
    assert outcome(s3.put_object, Bucket=made, Key="a", Metadata={"a": "x" * 9000}) == "MetadataTooLarge"


def test_ranges_and_conditions_of_reads(mesh: Mesh, s3: Any, made: str) -> None:
    etag = s3.put_object(Bucket=made, Key="a", Body=b"0123456789")["ETag"]
    for wanted, expected in {"2-4": b"234", "7-": b"789", "-2": b"89", "8-99": b"89"}.items():
        assert read(s3, made, "a", Range=f"bytes={wanted}") == expected
    for ignored in ["bytes=5-2", "bytes=0-1,4-5", "lines=1-2"]:
        assert read(s3, made, "a", Range=ignored) == b"0123456789"
        assert s3.head_object(Bucket=made, Key="a", Range=ignored)["ContentLength"] == 10
        for signature in ["s3", "s3v4"]:
            link = client(mesh.s3, mesh.key, signature).generate_presigned_url
            url = link("get_object", {"Bucket": made, "Key": "a"})
            assert send("GET", url, None, {"Range": ignored}) == (200, b"0123456789")
    assert send("GET", f"{mesh.s3}/{made}/a", None, {"Range": "bytes=5-2"})[0] == 403
    modified = s3.head_object(Bucket=made, Key="a")["LastModified"]
    before = modified - timedelta(seconds=1)
    cases: list[tuple[dict[str, Any], str]] = [
        ({"Range": "bytes=10-"}, "InvalidRange"),
        ({"IfMatch": etag, "IfUnmodifiedSince": before}, "ok"),
        ({"IfMatch": f'"other", {etag}'}, "ok"),
        ({"IfMatch": '"other"'}, "PreconditionFailed"),
        ({"IfUnmodifiedSince": before}, "PreconditionFailed"),
        ({"IfUnmodifiedSince": modified}, "ok"),
        ({"IfNoneMatch": etag}, "304"),
        ({"IfModifiedSince": modified}, "304"),
        ({"IfModifiedSince": before}, "ok"),
    ]
    assert [(case, outcome(s3.get_object, Bucket=made, Key="a", **case)) for case, _ in cases] == cases


def test_of_conditional_writes_at_three_peers_one_wins(mesh: Mesh, s3: Any, made: str) -> None:
    clients = [client(endpoint, mesh.key) for endpoint in mesh.s3_of_peers] * 2

    def race(tag: str, **condition: str) -> None:
        def put(number: int) -> str:
            return outcome(clients[number].put_object, Bucket=made, Key="a", Body=f"{tag}{number}", **condition)

        outcomes = list(ThreadPoolExecutor(6).map(put, range(6)))
        assert sorted(outcomes) == ["PreconditionFailed"] * 5 + ["ok"]
        assert read(s3, made, "a") == f"{tag}{outcomes.index('ok')}".encode()

    race("first", IfNoneMatch="*")
    race("second", IfMatch=s3.head_object(Bucket=made, Key="a")["ETag"])
    assert outcome(s3.put_object, Bucket=made, Key="b", IfMatch='"x"') == "NoSuchKey"
    assert outcome(s3.delete_object, Bucket=made, Key="a", IfMatch='"x"') == "PreconditionFailed"
    s3.delete_object(Bucket=made, Key="a", IfMatch=s3.head_object(Bucket=made, Key="a")["ETag"])
    assert keys(s3, made) == []


def test_listings_agree_with_a_model_page_by_page(s3: Any, made: str) -> None:
    names = ["a", "a!", "a/", "a/ b", "a/b/", "a/b/c", "a/c", "a0", "b&<c>", "b+c d/%41", "d/", "ü/😀"]
    for name in names:
        s3.put_object(Bucket=made, Key=name)
    for prefix, delimiter in [("", ""), ("", "/"), ("a/", "/"), ("a", "/"), ("", "b"), ("b+c d/", "/"), ("z", "/")]:
        rests = [name[len(prefix) :] for name in names if name.startswith(prefix)]
        cuts = [rest.partition(delimiter) if delimiter else (rest, "", "") for rest in rests]
        objects = [prefix + head for head, cut, _ in cuts if not cut]
        folders = sorted({prefix + head + cut for head, cut, _ in cuts if cut})
        for operation, size in [("list_objects", 2), ("list_objects_v2", 1), ("list_object_versions", 3)]:
            asked = {"Prefix": prefix, "Delimiter": delimiter, "PaginationConfig": {"PageSize": size}}
            pages = list(s3.get_paginator(operation).paginate(Bucket=made, **asked))
            entries = [entry for page in pages for entry in page.get("Contents", page.get("Versions", []))]
            assert [entry["Key"] for entry in entries] == objects, (operation, asked)
            assert [it["Prefix"] for page in pages for it in page.get("CommonPrefixes", [])] == folders

    answer = s3.delete_objects(Bucket=made, Delete={"Objects": [{"Key": name} for name in [*names[1:], "absent"]]})
    assert len(answer["Deleted"]) == len(names) and keys(s3, made) == ["a"]


def test_a_copy_keeps_or_replaces_metadata(mesh: Mesh, s3: Any, made: str) -> None:
    etag = s3.put_object(Bucket=made, Key="a +?", Body=noise(5000), Metadata={"a": "1"})["ETag"]
    source = {"Bucket": made, "CopySource": {"Bucket": made, "Key": "a +?"}}
    assert s3.copy_object(**source, Key="kept", Metadata={"b": "2"})["CopyObjectResult"]["ETag"] == etag
    assert s3.head_object(Bucket=made, Key="kept")["Metadata"] == {"a": "1"}
    assert outcome(s3.copy_object, **source, Key="a +?") == "InvalidRequest"
    s3.copy_object(**source, Key="a +?", Metadata={"b": "2"}, MetadataDirective="REPLACE")
    assert s3.head_object(Bucket=made, Key="a +?")["Metadata"] == {"b": "2"}
    assert read(s3, made, "a +?") == read(s3, made, "kept") == noise(5000)
    assert outcome(s3.copy_object, **source, Key="kept", IfNoneMatch="*") == "PreconditionFailed"
    assert outcome(s3.copy_object, **source, Key="c", CopySourceIfMatch='"x"') == "PreconditionFailed"

    # A name of a bucket that Amazon would refuse, and an object that S3 did not put.
    mesh.run("put", "-", "B_/native", stdin=b"native")
    s3.copy_object(Bucket=made, Key="c", CopySource="B_/native")
    assert read(s3, "B_", "native") == read(s3, made, "c") == b"native"


def test_a_bucket_exists_from_its_making_to_its_removal(s3: Any, bucket: str) -> None:
    assert outcome(s3.head_bucket, Bucket=bucket) == "404"
    for operation in [s3.put_object, s3.get_object, s3.delete_object, s3.create_multipart_upload]:
        assert outcome(operation, Bucket=bucket, Key="a") == "NoSuchBucket"
    assert outcome(s3.list_objects_v2, Bucket=bucket) == "NoSuchBucket"
    for _ in range(2):
        s3.create_bucket(Bucket=bucket)
    assert bucket in [it["Name"] for it in s3.list_buckets()["Buckets"]]
    assert outcome(s3.get_object, Bucket=bucket, Key="a") == "NoSuchKey"
    assert s3.get_bucket_location(Bucket=bucket)["LocationConstraint"] is None
    assert "Status" not in s3.get_bucket_versioning(Bucket=bucket)
    assert s3.get_bucket_acl(Bucket=bucket)["Grants"][0]["Permission"] == "FULL_CONTROL"
    assert outcome(s3.get_bucket_policy, Bucket=bucket) == "NoSuchBucketPolicy"
    assert outcome(s3.get_bucket_cors, Bucket=bucket) == "NoSuchCORSConfiguration"
    s3.put_object(Bucket=bucket, Key="a")
    assert outcome(s3.delete_bucket, Bucket=bucket) == "BucketNotEmpty"
    s3.delete_object(Bucket=bucket, Key="a")
    s3.delete_bucket(Bucket=bucket)
    assert outcome(s3.delete_bucket, Bucket=bucket) == "NoSuchBucket"


def test_what_is_not_there_is_refused_and_changes_nothing(mesh: Mesh, s3: Any, made: str) -> None:
    s3.put_object(Bucket=made, Key="a", Body=b"kept")
    options: list[dict[str, Any]] = [
        {"ServerSideEncryption": "AES256"},
        {"SSECustomerAlgorithm": "AES256", "SSECustomerKey": "k" * 32},
        {"ObjectLockLegalHoldStatus": "ON"},
        {"ACL": "public-read"},
        {"StorageClass": "GLACIER"},
        {"WriteOffsetBytes": 4},
    ]
    for option in options:
        assert outcome(s3.put_object, Bucket=made, Key="a", **option) == "NotImplemented", option
    assert outcome(s3.put_bucket_policy, Bucket=made, Policy="{}") == "NotImplemented"
    rename = {"x-amz-rename-source": f"/{made}/b"}
    for method, query, headers in [("PUT", "renameObject", rename), ("PUT", "unknown", {}), ("DELETE", "unknown", {})]:
        path = f"/{made}/a?{query}="
        assert send(method, mesh.s3 + path, b"", sign(mesh, method, path, headers))[0] == 501
    assert outcome(s3.put_object, Bucket=made, Key="a//b") == "InvalidArgument"
    assert outcome(s3.get_object, Bucket=made, Key="a//b") == "NoSuchKey"
    assert outcome(s3.list_objects_v2, Bucket=".shoal") == "InvalidBucketName"
    assert outcome(s3.copy_object, Bucket=made, Key="a", CopySource=".shoal/a") == "InvalidBucketName"
    assert keys(s3, made) == ["a"] and read(s3, made, "a") == b"kept"


def test_the_parameters_of_a_link_are_honoured_or_refused(mesh: Mesh, s3: Any, made: str) -> None:
    s3.put_object(Bucket=made, Key="a", Body=b"kept")
    upload = {"Bucket": made, "Key": "a", "UploadId": s3.create_multipart_upload(Bucket=made, Key="a")["UploadId"]}
    right = base64.b64encode(hashlib.sha256(b"right").digest()).decode()

    def put(body: bytes, parameters: dict[str, str]) -> int:
        return send("PUT", presign(mesh, "PUT", f"/{made}/a", parameters), body)[0]

    for target in [{}, {"partNumber": "1", "uploadId": upload["UploadId"]}]:
        for name in ["x-amz-copy-source", "X-Amz-Copy-Source", "x-amz-content-sha256", "x-amz-unknown"]:
            assert put(b"", target | {name: f"{made}/a"}) == 501, name
        assert put(b"wrong", target | {"x-amz-checksum-sha256": right}) == 400
    assert read(s3, made, "a") == b"kept" and "Parts" not in s3.list_parts(**upload)

    assert put(b"right", {"x-amz-checksum-sha256": right, "x-amz-meta-a": "1", "x-amz-acl": "private"}) == 200
    head = s3.head_object(Bucket=made, Key="a", ChecksumMode="ENABLED")
    assert (head["ChecksumSHA256"], head["Metadata"]) == (right, {"a": "1"})
    # As the JavaScript SDK makes its links.
    usual = {"X-Amz-Content-Sha256": "UNSIGNED-PAYLOAD", "x-id": "PutObject"}
    assert put(b"any", usual | {"x-amz-checksum-crc32": "AAAAAA==", "x-amz-sdk-checksum-algorithm": "CRC32"}) == 200
    assert send("GET", presign(mesh, "GET", f"/{made}/a", {"x-amz-checksum-mode": "ENABLED"})) == (200, b"any")


@pytest.mark.slow
def test_a_deletion_that_would_be_misread_deletes_nothing(mesh: Mesh, s3: Any, made: str) -> None:
    s3.put_object(Bucket=made, Key="a")
    document = b"<Delete><Object><Key>a<![CDATA[&b]]></Key></Object></Delete>"
    for method, path, body in [("POST", f"/{made}?delete", document), ("DELETE", f"/{made}/a?versionid=1", None)]:
        assert send(method, mesh.s3 + path, body, sign(mesh, method, path, {}))[0] == 400
    assert keys(s3, made) == ["a"]


def test_a_history_is_versioning(s3: Any, made: str) -> None:
    s3.put_object(Bucket=made, Key="b/early", Body=b"before")
    assert read(s3, made, "b/early", VersionId="null") == b"before"
    s3.put_bucket_versioning(Bucket=made, VersioningConfiguration={"Status": "Enabled"})
    assert s3.get_bucket_versioning(Bucket=made)["Status"] == "Enabled"
    ids = [s3.put_object(Bucket=made, Key="a", Body=str(n), Metadata={"n": str(n)})["VersionId"] for n in range(3)]
    s3.put_object(Bucket=made, Key="b/c")
    assert [read(s3, made, "a", VersionId=it) for it in ids] == [b"0", b"1", b"2"]
    assert s3.head_object(Bucket=made, Key="a", VersionId=ids[0])["Metadata"] == {"n": "0"}

    def listed(kind: str) -> list[tuple[str, bool]]:
        pages = s3.get_paginator("list_object_versions").paginate(Bucket=made, PaginationConfig={"PageSize": 2})
        return [(it["VersionId"], it["IsLatest"]) for page in pages for it in page.get(kind, []) if it["Key"] == "a"]

    assert outcome(s3.delete_object, Bucket=made, Key="a", VersionId="") == "NoSuchVersion"
    assert listed("Versions") == [(ids[2], True), (ids[1], False), (ids[0], False)]
    marker = s3.delete_object(Bucket=made, Key="a")["VersionId"]
    assert listed("DeleteMarkers") == [(marker, True)] and keys(s3, made) == ["b/c", "b/early"]
    for removed, content in [(marker, b"2"), (ids[2], b"1"), (ids[0], b"1")]:
        s3.delete_object(Bucket=made, Key="a", VersionId=removed)
        assert read(s3, made, "a") == content
    assert listed("Versions") == [(ids[1], True)]
    assert outcome(s3.get_object, Bucket=made, Key="a", VersionId=ids[2]) == "NoSuchVersion"
    s3.delete_object(Bucket=made, Key="a", VersionId=ids[1])
    assert listed("Versions") == listed("DeleteMarkers") == []

    s3.put_object(Bucket=made, Key="b/early", Body=b"after")
    null = {"Bucket": made, "Key": "b/early", "VersionId": "null"}
    for operation in [s3.get_object, s3.get_object_tagging, s3.delete_object_tagging, s3.delete_object]:
        assert outcome(operation, **null) == "NoSuchVersion"
    assert outcome(s3.copy_object, Bucket=made, Key="restored", CopySource=null) == "NoSuchVersion"
    versions = s3.list_object_versions(Bucket=made, Prefix="b/early")["Versions"]
    assert [read(s3, made, "b/early", VersionId=it["VersionId"]) for it in versions] == [b"after", b"before"]

    # A letter is put, its capital deletes that version, `-` deletes the key and `+` its marker.
    stories = {"a-bB": "", "a-bB+": "a", "a-bcCB": "", "abcCB": "a", "abaA": "b", "aaA": "a", "abcBC": "a"}
    for story, expected in stories.items():
        place, named = {"Bucket": made, "Key": f"story/{story}."}, {}
        for step in story:
            if step.islower():
                named[step.upper()] = s3.put_object(**place, Body=step)["VersionId"]
            elif step == "-":
                named["+"] = s3.delete_object(**place)["VersionId"]
            else:
                s3.delete_object(**place, VersionId=named[step])
        is_gone = outcome(s3.get_object, **place) == "NoSuchKey"
        assert ("" if is_gone else read(s3, made, place["Key"]).decode()) == expected, story

    marker = s3.delete_object(Bucket=made, Key="b/c")["VersionId"]
    for version, status in [({}, 404), ({"VersionId": marker}, 405)]:
        with pytest.raises(s3.exceptions.ClientError) as refusal:
            s3.head_object(Bucket=made, Key="b/c", **version)
        answer = refusal.value.response["ResponseMetadata"]
        assert (answer["HTTPStatusCode"], answer["HTTPHeaders"]["x-amz-version-id"]) == (status, marker)

    for page in s3.get_paginator("list_object_versions").paginate(Bucket=made, PaginationConfig={"PageSize": 3}):
        for it in page.get("Versions", []) + page.get("DeleteMarkers", []):
            s3.delete_object(Bucket=made, Key=it["Key"], VersionId=it["VersionId"])
    s3.delete_bucket(Bucket=made)
    s3.create_bucket(Bucket=made)
    assert "Status" not in s3.get_bucket_versioning(Bucket=made)
