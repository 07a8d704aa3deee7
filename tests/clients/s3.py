"""boto3 and plain HTTP at a peer."""

from __future__ import annotations

import http.client
import random
from collections.abc import Callable
from typing import Any
from urllib.parse import urlencode, urlsplit

import boto3
from botocore.auth import S3SigV4QueryAuth, SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.config import Config
from botocore.credentials import Credentials
from botocore.exceptions import ClientError
from harness import PATIENCE_SECONDS
from mesh import Key, Mesh

REGION = "us-east-1"

#: The least size of a part that is not the last.
PART_BYTES = 5 << 20


def client(endpoint: str, key: Key, signature: Any = "s3v4", region: str = REGION, **options: Any) -> Any:
    """A client that tries nothing twice."""
    retries = {"total_max_attempts": 1}
    config = Config(signature_version=signature, retries=retries, read_timeout=PATIENCE_SECONDS, **options)
    secrets = {"aws_access_key_id": key.id, "aws_secret_access_key": key.secret}
    return boto3.client("s3", endpoint_url=endpoint, region_name=region, config=config, **secrets)


def outcome(operation: Callable[..., Any], **arguments: Any) -> str:
    """The code of the error, or "ok"."""
    try:
        operation(**arguments)
    except ClientError as error:
        return str(error.response["Error"]["Code"])
    return "ok"


def noise(length: int, seed: int = 0) -> bytes:
    return random.Random(seed).randbytes(length)


def keys(s3: Any, bucket: str, prefix: str = "") -> list[str]:
    pages = s3.get_paginator("list_objects_v2").paginate(Bucket=bucket, Prefix=prefix)
    return [entry["Key"] for page in pages for entry in page.get("Contents", [])]


def read(s3: Any, bucket: str, key: str, **options: Any) -> bytes:
    return bytes(s3.get_object(Bucket=bucket, Key=key, **options)["Body"].read())


def upload(s3: Any, bucket: str, key: str, pieces: list[bytes], **options: Any) -> dict[str, Any]:
    """Uploads parts, and returns the arguments that complete the upload."""
    place = {"Bucket": bucket, "Key": key}
    place["UploadId"] = s3.create_multipart_upload(**place, **options)["UploadId"]
    algorithm = {name: value for name, value in options.items() if name == "ChecksumAlgorithm"}
    parts = []
    for number, piece in enumerate(pieces, 1):
        answer = s3.upload_part(**place, PartNumber=number, Body=piece, **algorithm)
        checksum = {f"Checksum{name}": answer[f"Checksum{name}"] for name in algorithm.values()}
        parts.append({"PartNumber": number, "ETag": answer["ETag"], **checksum})
    return {**place, "MultipartUpload": {"Parts": parts}}


def sign(mesh: Mesh, method: str, path: str, headers: dict[str, str]) -> dict[str, str]:
    """The headers with a signature. The body is not signed, unless they have its hash."""
    request = AWSRequest(method, mesh.s3 + path, headers={"X-Amz-Content-SHA256": "UNSIGNED-PAYLOAD", **headers})
    # Unlike the signer for S3 it leaves the hash as it is.
    signer = SigV4Auth(Credentials(mesh.key.id, mesh.key.secret), "s3", REGION)
    signer.add_auth(request)
    return dict(request.headers)


def presign(mesh: Mesh, method: str, path: str, parameters: dict[str, str]) -> str:
    """A link with any parameters."""
    request = AWSRequest(method, f"{mesh.s3}{path}?{urlencode(parameters)}")
    S3SigV4QueryAuth(Credentials(mesh.key.id, mesh.key.secret), "s3", REGION).add_auth(request)
    return str(request.url)


def connect(url: str) -> http.client.HTTPConnection:
    return http.client.HTTPConnection(urlsplit(url).netloc, timeout=PATIENCE_SECONDS)


def send(method: str, url: str, body: bytes | None = None, headers: dict[str, str] | None = None) -> tuple[int, bytes]:
    connection = connect(url)
    try:
        connection.request(method, "/" + url.split("/", 3)[3], body, headers or {})
        answer = connection.getresponse()
        return answer.status, answer.read()
    finally:
        connection.close()
