//! What a signature must cover. s3s verifies the parts that are signed, and reads the others too.
//!
//! Otherwise the holder of a link for a put could add `x-amz-copy-source` and read whatever the key may, or give the
//! object tags and headers that the signer never meant.

use std::collections::BTreeSet;

use http::{HeaderMap, Method, Uri};

use crate::header;

/// Names that need no signature: they change nothing, or enter it in another way.
const EXEMPT: [&str; 3] = ["x-amz-content-sha256", "x-amz-date", "x-amz-user-agent"];

/// The standard headers that an object keeps and that change how it is shown. `Content-Type` is not among these: a
/// browser always sends it, and Amazon takes it unsigned, as it does `Expires`.
const STORED_HEADERS: [&str; 4] = ["cache-control", "content-disposition", "content-encoding", "content-language"];

/// Values of `Cache-Control` that HTTP clients send by themselves, for the request and not for the object.
const REQUEST_DIRECTIVES: [&str; 3] = ["no-cache", "no-store", "max-age=0"];

/// The parameters of a V2 link for a change: its own, those that change nothing, and those that V2 signs.
const V2_PARAMETERS: [&str; 17] = [
    "AWSAccessKeyId",
    "Expires",
    "Signature",
    "content-md5",
    "content-type",
    "x-amz-security-token",
    "x-id",
    "acl",
    "cors",
    "delete",
    "lifecycle",
    "partNumber",
    "tagging",
    "uploadId",
    "uploads",
    "versionId",
    "versioning",
];

/// Returns a part of a request that would have an effect and is not signed, as in "the header cache-control". It removes
/// an unsigned `Cache-Control` that concerns only the request.
pub fn find_unsigned(method: &Method, uri: &Uri, headers: &mut HeaderMap) -> Option<String> {
    let is_form = headers.get_all("content-type").iter().any(|kind| {
        method == Method::POST && kind.as_bytes().trim_ascii().to_ascii_lowercase().starts_with(b"multipart/form-data")
    });
    // In the order in which s3s looks for a signature.
    if is_form {
        // The policy covers the fields, and nothing else.
        let parameter = header::parameters(uri).find(|(name, _)| needs_signature(&name.to_ascii_lowercase()));
        parameter.map(|(name, _)| format!("the parameter {name:?}")).or_else(|| unsigned_amz_header("", headers))
    } else if header::parameter(uri, "Signature").is_some() {
        unsigned_in_v2_link(method, uri, headers).or_else(|| unsigned_stored_header(method, "", headers))
    } else if let Some(signed) = header::parameter(uri, "X-Amz-SignedHeaders") {
        unsigned_amz_header(&signed, headers).or_else(|| unsigned_stored_header(method, &signed, headers))
    } else {
        let (_, rest) = header::text(headers, "authorization")?.split_once("SignedHeaders=")?;
        unsigned_amz_header(rest.split([',', ' ']).next().unwrap_or_default(), headers)
    }
}

fn needs_signature(name: &str) -> bool {
    name.starts_with("x-amz-") && !EXEMPT.contains(&name)
}

/// `signed` is the list of a V4 signature, as in `host;x-amz-acl`.
fn unsigned_amz_header(signed: &str, headers: &HeaderMap) -> Option<String> {
    let is_unsigned = |name: &&str| needs_signature(name) && !signed.split(';').any(|it| it == *name);
    headers.keys().map(|name| name.as_str()).find(is_unsigned).map(|name| format!("the header {name}"))
}

fn unsigned_stored_header(method: &Method, signed: &str, headers: &mut HeaderMap) -> Option<String> {
    if method != Method::PUT && method != Method::POST {
        return None;
    }
    let is_signed = |name: &str| signed.split(';').any(|it| it == name);
    let is_directive = |value: &str| value.split(',').all(|part| REQUEST_DIRECTIVES.contains(&part.trim()));
    if !is_signed("cache-control") && header::text(headers, "cache-control").is_some_and(is_directive) {
        headers.remove("cache-control");
    }
    let name = STORED_HEADERS.into_iter().find(|name| headers.contains_key(*name) && !is_signed(name))?;
    Some(format!("the header {name}"))
}

/// V2 signs the `x-amz-` headers and a few parameters. s3s leaves out a parameter that comes twice, and a header that
/// is no text.
fn unsigned_in_v2_link(method: &Method, uri: &Uri, headers: &HeaderMap) -> Option<String> {
    let mut seen = BTreeSet::new();
    for (name, value) in header::parameters(uri) {
        let lower = name.to_ascii_lowercase();
        let repeats_header = headers.get(lower.as_str()).is_some_and(|it| it.as_bytes() == value.as_bytes());
        let is_covered = method.is_safe()
            || V2_PARAMETERS.contains(&&*name)
            || lower.starts_with("x-amz-") && (repeats_header || !needs_signature(&lower));
        if !is_covered || !seen.insert(name.clone()) {
            return Some(format!("the parameter {name:?}"));
        }
    }
    let (name, _) = headers
        .iter()
        .find(|(name, value)| needs_signature(name.as_str()) && str::from_utf8(value.as_bytes()).is_err())?;
    Some(format!("the header {name}"))
}
