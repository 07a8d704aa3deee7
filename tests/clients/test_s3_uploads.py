"""Checksums, uploads in parts, and bodies that are not what their requests say."""

from __future__ import annotations

import hashlib
import socket
import zlib
from base64 import b64encode
from typing import Any

from mesh import Mesh
from s3 import PART_BYTES, connect, keys, noise, outcome, read, send, sign, upload

#: The standard check values: those of "123456789".
CHECK_VALUES = {
    "CRC32": bytes.fromhex("cbf43926"),
    "CRC32C": bytes.fromhex("e3069283"),
    "CRC64NVME": bytes.fromhex("ae8b14860a799888"),
    "SHA1": hashlib.sha1(b"123456789").digest(),
    "SHA256": hashlib.sha256(b"123456789").digest(),
}


def base64(digest: bytes) -> str:
    return b64encode(digest).decode()


def test_checksums_are_verified_in_headers_and_trailers(mesh: Mesh, s3: Any, made: str) -> None:
    def put(key: str, body: bytes, headers: dict[str, str]) -> tuple[int, bytes]:
        return send("PUT", f"{mesh.s3}/{made}/{key}", body, sign(mesh, "PUT", f"/{made}/{key}", headers))

    def refusal(body: bytes, headers: dict[str, str]) -> str:
        status, answer = put("bad", body, headers)
        assert status == 400, answer
        return answer.decode().partition("<Code>")[2].partition("<")[0]

    for algorithm, digest in CHECK_VALUES.items():
        name, value = f"x-amz-checksum-{algorithm.lower()}", base64(digest)
        chunked = {"X-Amz-Content-SHA256": "STREAMING-UNSIGNED-PAYLOAD-TRAILER", "x-amz-trailer": name}
        chunked |= {"Content-Encoding": "aws-chunked", "x-amz-decoded-content-length": "9"}
        in_chunks = f"4\r\n1234\r\n5\r\n56789\r\n0\r\n{name}:{value}\r\n\r\n".encode()
        for body, headers in [(b"123456789", {name: value}), (in_chunks, chunked)]:
            assert put("good", body, headers)[0] == 200
            answer = s3.head_object(Bucket=made, Key="good", ChecksumMode="ENABLED")
            assert (answer[f"Checksum{algorithm}"], answer["ContentLength"]) == (value, 9)
            assert "ContentEncoding" not in answer
            assert refusal(body.replace(b"1234", b"4321"), headers) == "BadDigest"
    assert refusal(b"4\r\n1234\r\n", chunked) == "IncompleteBody"
    assert refusal(b"9\r\n123456789\r\n0\r\n\r\n", chunked) == "IncompleteBody"
    assert refusal(b"a", {"Content-MD5": base64(hashlib.md5(b"b").digest())}) == "BadDigest"
    assert refusal(b"a", {"Content-MD5": "short"}) == "InvalidDigest"
    assert refusal(b"a", {"X-Amz-Content-SHA256": hashlib.sha256(b"b").hexdigest()}) == "XAmzContentSHA256Mismatch"

    document, path = b"<Delete><Object><Key>good</Key></Object></Delete>", f"/{made}?delete="
    for wrong in [{"Content-MD5": base64(bytes(16))}, {"x-amz-checksum-crc32": base64(bytes(4))}]:
        assert b"BadDigest" in send("POST", mesh.s3 + path, document, sign(mesh, "POST", path, wrong))[1]
    assert keys(s3, made) == ["good"]


def test_an_upload_that_is_cut_off_leaves_nothing(mesh: Mesh, s3: Any, made: str) -> None:
    s3.put_object(Bucket=made, Key="old", Body=b"kept")
    begun = {"Bucket": made, "Key": "parts"}
    begun["UploadId"] = s3.create_multipart_upload(**begun)["UploadId"]
    for target in ["old", "new", f"parts?partNumber=1&uploadId={begun['UploadId']}"]:
        connection, path = connect(mesh.s3), f"/{made}/{target}"
        connection.request("PUT", path, noise(50_000), sign(mesh, "PUT", path, {"Content-Length": "100000"}))
        connection.sock.shutdown(socket.SHUT_WR)
        assert b" 200 " not in connection.sock.makefile("rb").readline()
        connection.close()
    assert keys(s3, made) == ["old"] and read(s3, made, "old") == b"kept"
    assert "Parts" not in s3.list_parts(**begun)


def test_parts_become_one_object(s3: Any, made: str) -> None:
    pieces = [noise(PART_BYTES), b"the end"]
    options = {"ChecksumAlgorithm": "CRC32", "ChecksumType": "FULL_OBJECT", "Metadata": {"a": "1"}}
    arguments = upload(s3, made, "a", pieces, **options)
    begun = {name: arguments[name] for name in ["Bucket", "Key", "UploadId"]}
    pages = s3.get_paginator("list_parts").paginate(**begun, PaginationConfig={"PageSize": 1})
    assert [[part["Size"] for part in page["Parts"]] for page in pages] == [[PART_BYTES], [7]]
    assert keys(s3, made) == []

    first, second = arguments["MultipartUpload"]["Parts"]
    for parts, code in [
        ([second, first], "InvalidPartOrder"),
        ([first, second | {"ETag": first["ETag"]}], "InvalidPart"),
        ([first, second | {"PartNumber": 3}], "InvalidPart"),
    ]:
        assert outcome(s3.complete_multipart_upload, **begun, MultipartUpload={"Parts": parts}) == code
    assert outcome(s3.complete_multipart_upload, **arguments, ChecksumCRC32=base64(bytes(4))) == "BadDigest"
    assert outcome(s3.complete_multipart_upload, **arguments | {"Key": "other"}) == "NoSuchUpload"

    whole = b"".join(pieces)
    etag = '"' + hashlib.md5(b"".join(hashlib.md5(piece).digest() for piece in pieces)).hexdigest() + '-2"'
    # A client that has missed the answer asks again.
    for _ in range(2):
        assert s3.complete_multipart_upload(**arguments, IfNoneMatch="*")["ETag"] == etag
    got = s3.get_object(Bucket=made, Key="a", ChecksumMode="ENABLED")
    assert (got["ETag"], got["Metadata"]) == (etag, {"a": "1"})
    assert got["ChecksumCRC32"] == base64(zlib.crc32(whole).to_bytes(4, "big"))
    assert got["Body"].read() == whole
    assert "Uploads" not in s3.list_multipart_uploads(Bucket=made)

    copy = {"Bucket": made, "Key": "copy"}
    copy["UploadId"] = s3.create_multipart_upload(**copy)["UploadId"]
    wanted = f"bytes={PART_BYTES - 3}-{PART_BYTES + 2}"
    part = s3.upload_part_copy(**copy, PartNumber=7, CopySource=f"{made}/a", CopySourceRange=wanted)["CopyPartResult"]
    s3.complete_multipart_upload(**copy, MultipartUpload={"Parts": [{"PartNumber": 7, "ETag": part["ETag"]}]})
    assert read(s3, made, "copy") == whole[PART_BYTES - 3 : PART_BYTES + 3]


def test_uploads_are_listed_until_they_are_aborted(s3: Any, made: str) -> None:
    uploads = [upload(s3, made, key, [b"small", b"parts"]) for key in ["a", "a", "b/c", "b/d"]]
    assert outcome(s3.complete_multipart_upload, **uploads[0]) == "EntityTooSmall"
    pages = s3.get_paginator("list_multipart_uploads").paginate(Bucket=made, PaginationConfig={"PageSize": 1})
    listed = [(it["Key"], it["UploadId"]) for page in pages for it in page.get("Uploads", [])]
    assert sorted(listed) == sorted((it["Key"], it["UploadId"]) for it in uploads)
    grouped = s3.list_multipart_uploads(Bucket=made, Delimiter="/")
    assert (len(grouped["Uploads"]), grouped["CommonPrefixes"]) == (2, [{"Prefix": "b/"}])
    for key, upload_id in listed:
        s3.abort_multipart_upload(Bucket=made, Key=key, UploadId=upload_id)
    assert outcome(s3.upload_part, Bucket=made, Key=key, UploadId=upload_id, PartNumber=1) == "NoSuchUpload"
    assert "Uploads" not in s3.list_multipart_uploads(Bucket=made) and keys(s3, made) == []
