"""What each kind of key may do by S3, and links that a key has signed."""

from __future__ import annotations

from typing import Any

import pytest
from botocore import UNSIGNED
from harness import wait
from mesh import Key, Mesh
from s3 import client, keys, outcome, read, send, upload

READ, WRITE, ADMIN = "read", "write", "admin"

#: The options of each kind of key, and what it may do in the bucket of the test.
KINDS = {
    "admin": (["--admin"], {READ, WRITE, ADMIN}),
    "plain": ([], {READ, WRITE}),
    "read-only": (["--read-only"], {READ}),
    "this-bucket": (["--bucket", "{}"], {READ, WRITE}),
    "this-bucket-read-only": (["--bucket", "{}", "--read-only"], {READ}),
    "other-bucket": (["--bucket", "other"], set()),
}

DENIED = {"AccessDenied", "InvalidAccessKeyId", "SignatureDoesNotMatch", "403"}


def operations(s3: Any, bucket: str) -> list[tuple[str, str, dict[str, Any]]]:
    """Every operation on a bucket, with the right that it needs and its arguments."""
    s3.put_object(Bucket=bucket, Key="a", Body=b"a")
    completed, aborted = (upload(s3, bucket, key, [b"part"]) for key in ["completed", "aborted"])
    del aborted["MultipartUpload"]
    of_bucket = [
        "head_bucket",
        "list_objects",
        "list_objects_v2",
        "list_object_versions",
        "list_multipart_uploads",
        "get_bucket_acl",
        "get_bucket_location",
        "get_bucket_versioning",
        "get_bucket_policy",
        "get_bucket_cors",
        "get_bucket_tagging",
        "get_bucket_lifecycle_configuration",
        "get_bucket_encryption",
        "get_object_lock_configuration",
    ]
    rule = {"Status": "Enabled", "Filter": {"Prefix": "old/"}, "Expiration": {"Days": 1}}
    of_object = ["get_object", "head_object", "get_object_acl", "get_object_tagging"]
    return [
        *((name, READ, {}) for name in of_bucket),
        *((name, READ, {"Key": "a"}) for name in of_object),
        ("get_object_attributes", READ, {"Key": "a", "ObjectAttributes": ["ETag"]}),
        ("list_parts", READ, aborted),
        ("create_bucket", WRITE, {}),
        ("delete_bucket", WRITE, {}),
        ("put_bucket_cors", WRITE, {"CORSConfiguration": {"CORSRules": []}}),
        ("delete_bucket_cors", WRITE, {}),
        ("put_bucket_acl", WRITE, {"ACL": "private"}),
        ("put_object_acl", WRITE, {"Key": "a", "ACL": "private"}),
        ("put_object", WRITE, {"Key": "b"}),
        ("copy_object", WRITE, {"Key": "c", "CopySource": f"{bucket}/a"}),
        ("put_object_tagging", WRITE, {"Key": "a", "Tagging": {"TagSet": [{"Key": "k", "Value": "v"}]}}),
        ("delete_object_tagging", WRITE, {"Key": "a"}),
        ("create_multipart_upload", WRITE, {"Key": "d"}),
        ("upload_part", WRITE, aborted | {"PartNumber": 2}),
        ("upload_part_copy", WRITE, aborted | {"PartNumber": 3, "CopySource": f"{bucket}/a"}),
        ("complete_multipart_upload", WRITE, completed),
        ("abort_multipart_upload", WRITE, aborted),
        ("delete_objects", WRITE, {"Delete": {"Objects": [{"Key": "b"}]}}),
        ("delete_object", WRITE, {"Key": "a"}),
        ("put_bucket_lifecycle_configuration", ADMIN, {"LifecycleConfiguration": {"Rules": [rule]}}),
        ("delete_bucket_lifecycle", ADMIN, {}),
        ("put_bucket_versioning", ADMIN, {"VersioningConfiguration": {"Status": "Suspended"}}),
    ]


def check(s3: Any, caller: Any, bucket: str, rights: set[str]) -> None:
    for name, right, arguments in operations(s3, bucket):
        found = outcome(getattr(caller, name), **{"Bucket": bucket, **arguments})
        assert (found not in DENIED) == (right in rights), f"{name}: {found}"
        assert found not in {"InternalError", "NotImplemented"}, name
    assert keys(s3, bucket) == (["c", "completed"] if WRITE in rights else ["a"])


@pytest.mark.parametrize("kind", KINDS)
def test_a_key_may_what_it_says(mesh: Mesh, s3: Any, made: str, kind: str) -> None:
    options, rights = KINDS[kind]
    caller = client(mesh.s3_of_peers[1], mesh.new_key(f"s3-{kind}", *(it.format(made) for it in options)))
    check(s3, caller, made, rights)
    assert (made in [it["Name"] for it in caller.list_buckets()["Buckets"]]) == (READ in rights)


def test_without_a_key_nothing_is_allowed(mesh: Mesh, s3: Any, made: str) -> None:
    nobody = client(mesh.s3, mesh.key, UNSIGNED)
    check(s3, nobody, made, set())
    assert outcome(nobody.list_buckets) == "AccessDenied"
    assert outcome(client(mesh.s3, Key(mesh.key.id, "wrong")).list_buckets) == "SignatureDoesNotMatch"
    assert outcome(client(mesh.s3, Key("unknown", mesh.key.secret)).list_buckets) == "InvalidAccessKeyId"
    assert mesh.key.secret not in mesh.log("peer-1")


def test_a_copy_needs_the_right_to_read_its_source(mesh: Mesh, s3: Any, made: str) -> None:
    caller = client(mesh.s3, mesh.new_key("s3-copies", "--bucket", made))
    begun = {"UploadId": caller.create_multipart_upload(Bucket=made, Key="a")["UploadId"], "PartNumber": 1}
    for private in ["private", "P"]:
        s3.create_bucket(Bucket=private)
        s3.put_object(Bucket=private, Key="a", Body=b"secret")
        copy = {"Bucket": made, "Key": "a", "CopySource": f"{private}/a"}
        assert (
            outcome(caller.copy_object, **copy) == outcome(caller.upload_part_copy, **copy, **begun) == "AccessDenied"
        )
    reader = client(mesh.s3, mesh.new_key("s3-copies-read-only", "--read-only"))
    assert outcome(reader.copy_object, **copy) == "AccessDenied"
    assert keys(s3, made) == []


def test_links_and_forms_need_no_key_of_their_own(mesh: Mesh, s3: Any, made: str) -> None:
    key = mesh.key
    place: dict[str, Any] = {"Bucket": made, "Key": "a b"}
    for signature in ["s3", "s3v4"]:
        link = client(mesh.s3, key, signature).generate_presigned_url
        assert send("PUT", link("put_object", place), signature.encode())[0] == 200
        assert send("GET", link("get_object", place)) == (200, signature.encode())
        assert send("PUT", link("put_object", place), b"", {"Content-Disposition": "inline"})[0] == 403
        assert send("PUT", link("put_object", place) + "&x-amz-meta-a=1", b"")[0] == 403
        assert send("PUT", link("put_object", place | {"Metadata": {"a": "1"}}), b"", {"x-amz-meta-a": "1"})[0] == 200
    assert send("PUT", link("put_object", place), b"", {"x-amz-copy-source": f"{made}/other"})[0] == 403

    form = client(mesh.s3, key).generate_presigned_post(made, "form")
    fields = [*form["fields"].items(), ('file"; filename="f', "from a browser")]
    body = (
        "".join(f'--cut\r\nContent-Disposition: form-data; name="{k}"\r\n\r\n{v}\r\n' for k, v in fields)
        + "--cut--\r\n"
    )
    kind = {"Content-Type": "multipart/form-data; boundary=cut"}
    assert send("POST", form["url"] + "?x-amz-meta-a=1", body.encode(), kind)[0] == 403
    assert send("POST", form["url"], body.encode(), kind)[0] == 204
    assert read(s3, made, "form") == b"from a browser"


@pytest.mark.slow
def test_a_link_allows_one_thing_while_its_key_lasts(mesh: Mesh, s3: Any, made: str) -> None:
    key, place = mesh.new_key("s3-links"), {"Bucket": made, "Key": "a"}
    s3.put_object(**place)
    for signature in ["s3", "s3v4"]:
        link = client(mesh.s3, key, signature).generate_presigned_url
        assert send("GET", link("get_object", place))[0] == 200
        assert send("DELETE", link("get_object", place))[0] == 403
        assert send("GET", link("get_object", place, ExpiresIn=-5))[0] == 403
        assert send("PUT", link("put_object", place), b"", {"x-amz-copy-source": f"{made}/other"})[0] == 403
    mesh.run("key", "rm", "s3-links")
    wait("the end of the link", lambda: send("GET", link("get_object", place))[0] == 403)
