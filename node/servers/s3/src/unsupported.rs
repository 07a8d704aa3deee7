//! Refuses headers and parameters that ask for something which Shoal does not do.
//!
//! Ignoring them would be a lie: a client would believe its object encrypted, locked or public.

use http::{HeaderMap, Uri};
use s3s::{S3Result, s3_error};

use crate::checksum::Checksum;
use crate::header;

/// How a name begins, the values that ask for nothing, and the feature.
const OPTIONS: [(&str, &[&str], &str); 15] = [
    ("x-amz-server-side-encryption", &[], "encryption by the server: encrypt the peers' disks, or in the client"),
    ("x-amz-copy-source-server-side-encryption", &[], "encryption by the server"),
    ("x-amz-object-lock-", &[], "object locks"),
    ("x-amz-bucket-object-lock-enabled", &["false"], "object locks"),
    ("x-amz-acl", &["private", "bucket-owner-full-control"], "ACLs: make a key with 'shoal key new', or sign a link"),
    ("x-amz-grant-", &[], "ACLs: make a key with 'shoal key new', or sign a link"),
    ("x-amz-object-ownership", &["BucketOwnerEnforced"], "ACLs"),
    ("x-amz-storage-class", &["STANDARD"], "storage classes but STANDARD: see 'shoal bucket set --copies'"),
    ("x-amz-website-redirect-location", &[], "web sites"),
    ("x-amz-write-offset-bytes", &[], "appending by S3: use 'shoal append'"),
    ("x-amz-rename-source", &[], "renaming: copy and delete"),
    ("x-amz-expected-bucket-owner", &[], "owners of buckets"),
    ("x-amz-source-expected-bucket-owner", &[], "owners of buckets"),
    ("x-amz-if-match-initiated-time", &[], "conditions on aborting an upload"),
    ("x-amz-mfa", &[], "multi-factor authentication"),
];

/// What may follow `x-amz-checksum-`.
const CHECKSUMS: [&str; 8] = ["crc32", "crc32c", "crc64nvme", "sha1", "sha256", "algorithm", "mode", "type"];

/// s3s takes a request for one of these if it knows none of its parameters. `PUT key?unknown` would then
/// replace the object by an empty one.
const FALLBACKS: [&str; 5] = ["PutObject", "CopyObject", "DeleteObject", "CreateBucket", "DeleteBucket"];

/// The parameters of those, beside all that begin with `x-`. Most are parts of links with a V2 signature.
const PLAIN_PARAMETERS: [&str; 6] =
    ["awsaccesskeyid", "expires", "signature", "content-type", "content-md5", "versionid"];

/// What may follow `x-amz-` in a query: the parts of a signature, what is read from there, and what asks for nothing.
const LINK_PARAMETERS: [&str; 12] = [
    "algorithm",
    "credential",
    "date",
    "expires",
    "signedheaders",
    "signature",
    "security-token",
    "tagging",
    "checksum-mode",
    "sdk-checksum-algorithm",
    "request-payer",
    "user-agent",
];

pub(crate) fn check_request(operation: &str, uri: &Uri, headers: &HeaderMap) -> S3Result<()> {
    for (name, value) in headers {
        check_option(name.as_str(), value.to_str().unwrap_or("?"))?;
    }
    for (name, value) in header::parameters(uri) {
        let lower = name.to_ascii_lowercase();
        check_option(&lower, &value)?;
        // s3s would skip it, and read or delete the current object.
        if lower == "versionid" && name != "versionId" {
            return Err(s3_error!(InvalidArgument, "the parameter {name:?} is spelled versionId"));
        }
        if !may_be_parameter(operation, &lower, &value) {
            return Err(s3_error!(
                NotImplemented,
                "{name:?} is not supported in the query: send it as a signed header"
            ));
        }
        if FALLBACKS.contains(&operation) && !lower.starts_with("x-") && !PLAIN_PARAMETERS.contains(&lower.as_str()) {
            return Err(s3_error!(NotImplemented, "Shoal has no operation with the parameter {name:?}"));
        }
    }
    Ok(())
}

/// Whether a parameter that [`check_option`] has let pass has the effect of the header with its name. s3s reads
/// only headers, so a link for a copy would put an empty object.
fn may_be_parameter(operation: &str, name: &str, value: &str) -> bool {
    let Some(rest) = name.strip_prefix("x-amz-") else { return true };
    if let Some(checksum) = Checksum::of_parameter(name, value) {
        return matches!(operation, "PutObject" | "UploadPart") || checksum.is_placeholder();
    }
    LINK_PARAMETERS.contains(&rest)
        || rest.starts_with("meta-")
        || (rest, value) == ("content-sha256", "UNSIGNED-PAYLOAD")
        || OPTIONS.iter().any(|(prefix, ..)| name.starts_with(prefix))
}

/// Checks a header, a parameter of a link or a field of a form. The name is in lower case.
pub(crate) fn check_option(name: &str, value: &str) -> S3Result<()> {
    if value.is_empty() || !name.starts_with("x-amz-") {
        return Ok(());
    }
    if name.strip_prefix("x-amz-checksum-").is_some_and(|rest| !CHECKSUMS.contains(&rest)) {
        return Err(s3_error!(
            NotImplemented,
            "{name:?} is not supported: use CRC32, CRC32C, CRC64NVME, SHA1 or SHA256"
        ));
    }
    let asks = |allowed: &[&str]| !allowed.iter().any(|it| it.eq_ignore_ascii_case(value));
    match OPTIONS.iter().find(|(prefix, allowed, _)| name.starts_with(prefix) && asks(allowed)) {
        // The value may be a key for encryption, and is not repeated.
        Some((_, _, feature)) => Err(s3_error!(NotImplemented, "{name:?} is not supported. Shoal has no {feature}")),
        None => Ok(()),
    }
}
