"""Lifecycle rules, as boto3 meets them."""

from __future__ import annotations

from typing import Any

import pytest
from mesh import Mesh
from s3 import client, outcome, send, sign

RULE = {"ID": "tmp", "Status": "Enabled", "Filter": {"Prefix": "tmp/"}, "Expiration": {"Days": 7}}


@pytest.fixture(scope="module")
def admin(mesh: Mesh) -> Any:
    return client(mesh.s3, mesh.new_key("lifecycle", "--admin"))


def put_rules(admin: Any, bucket: str, *rules: dict[str, Any]) -> str:
    return outcome(admin.put_bucket_lifecycle_configuration, Bucket=bucket, LifecycleConfiguration={"Rules": rules})


def test_rules_are_read_back_and_end_with_their_bucket(admin: Any, made: str) -> None:
    other = {
        "ID": "all",
        "Status": "Disabled",
        "Filter": {"Prefix": ""},
        "Expiration": {"ExpiredObjectDeleteMarker": True},
        "NoncurrentVersionExpiration": {"NoncurrentDays": 30},
        "AbortIncompleteMultipartUpload": {"DaysAfterInitiation": 2},
    }
    for remove in [admin.delete_bucket_lifecycle, admin.delete_bucket]:
        put_rules(admin, made, RULE, other)
        assert admin.get_bucket_lifecycle_configuration(Bucket=made)["Rules"] == [RULE, other]
        remove(Bucket=made)
        admin.create_bucket(Bucket=made)
        assert outcome(admin.get_bucket_lifecycle_configuration, Bucket=made) == "NoSuchLifecycleConfiguration"


def test_a_rule_that_cannot_be_obeyed_changes_nothing(admin: Any, made: str) -> None:
    put_rules(admin, made, RULE)
    refused: list[tuple[dict[str, Any], str]] = [
        ({"Filter": {"Tag": {"Key": "k", "Value": "v"}}}, "NotImplemented"),
        ({"Filter": {"And": {"Prefix": "a", "ObjectSizeGreaterThan": 5}}}, "NotImplemented"),
        ({"Transitions": [{"Days": 1, "StorageClass": "GLACIER"}]}, "NotImplemented"),
        ({"Expiration": {"Date": "2030-01-01"}}, "NotImplemented"),
        ({"NoncurrentVersionExpiration": {"NoncurrentDays": 1, "NewerNoncurrentVersions": 3}}, "NotImplemented"),
        ({"Expiration": {"Days": 0}}, "InvalidArgument"),
    ]
    for change, code in refused:
        assert put_rules(admin, made, RULE | change) == code, change
    assert admin.get_bucket_lifecycle_configuration(Bucket=made)["Rules"] == [RULE]


def test_a_document_that_would_be_misread_changes_nothing(mesh: Mesh, admin: Any, made: str) -> None:
    put_rules(admin, made, RULE)
    path = f"/{made}?lifecycle"
    for inside, headers, code in [
        ("<Prefix><![CDATA[logs/]]></Prefix>", {}, b"MalformedXML"),
        ("logs/", {}, b"MalformedXML"),
        ("<Prefix>logs/</Prefix>", {"Content-MD5": "A" * 22 + "=="}, b"BadDigest"),
    ]:
        rule = f"<Rule><Status>Enabled</Status><Filter>{inside}</Filter><Expiration><Days>1</Days></Expiration></Rule>"
        document = f"<LifecycleConfiguration>{rule}</LifecycleConfiguration>".encode()
        status, answer = send("PUT", mesh.s3 + path, document, sign(mesh, "PUT", path, headers))
        assert status == 400 and code in answer, answer
    assert admin.get_bucket_lifecycle_configuration(Bucket=made)["Rules"] == [RULE]


def test_rules_outlast_a_refused_deletion_of_their_bucket(mesh: Mesh, s3: Any, bucket: str) -> None:
    mesh.run("bucket", "set", bucket, "--expire", "7d")
    assert outcome(s3.delete_bucket, Bucket=bucket) == "NoSuchBucket"
    s3.create_bucket(Bucket=bucket)
    assert s3.get_bucket_lifecycle_configuration(Bucket=bucket)["Rules"][0]["Expiration"] == {"Days": 7}
