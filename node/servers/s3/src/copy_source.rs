//! The source of a copy.
//!
//! s3s holds the bucket in `x-amz-copy-source` to Amazon's rules, whatever those of the service are. A copy from a
//! bucket such as `my_data` therefore needs a [rewrite](crate::header_rewrite). So does a `+`, which is a space there.

use http::{Extensions, HeaderMap, HeaderValue};
use percent_encoding::percent_decode_str;
use s3s::dto::{CopySource, ParseCopySourceError};
use s3s::{S3Result, s3_error};
use shoal_runtime::Peer;
use shoal_types::StoredObject;

use crate::{header, names};

const HEADER: &str = "x-amz-copy-source";

/// The object that a request copies.
pub(crate) async fn require(peer: &Peer, parsed: &CopySource, extensions: &Extensions) -> S3Result<StoredObject> {
    match extensions.get::<CopySource>().unwrap_or(parsed) {
        CopySource::Bucket { bucket, key, version_id } => {
            names::require_object(peer, bucket, key, version_id.as_deref()).await
        }
        _ => Err(s3_error!(NotImplemented, "the source of a copy is BUCKET/KEY, not an ARN")),
    }
}

/// Whether s3s would refuse the source for the name of its bucket, or take a space in it for a plus.
pub(crate) fn is_misread(headers: &HeaderMap) -> bool {
    header::text(headers, HEADER).is_some_and(|text| match CopySource::parse(text) {
        Ok(CopySource::Bucket { .. }) => text.contains('+'),
        other => matches!(other, Err(ParseCopySourceError::InvalidBucketName)),
    })
}

/// Moves the source into the extensions, and leaves a stand-in that s3s takes.
pub(crate) fn set_aside(headers: &mut HeaderMap, extensions: &mut Extensions) -> S3Result<()> {
    let source = header::text(headers, HEADER).and_then(parse);
    extensions.insert(source.ok_or_else(|| s3_error!(InvalidArgument, "{HEADER} is not BUCKET/KEY"))?);
    headers.insert(HEADER, HeaderValue::from_static("stand-in/key"));
    Ok(())
}

fn parse(header: &str) -> Option<CopySource> {
    let (path, version_id) =
        header.split_once("?versionId=").map_or((header, None), |(path, id)| (path, Some(id.into())));
    let path = path.replace('+', " ");
    let path = percent_decode_str(&path).decode_utf8().ok()?;
    let (bucket, key) = path.strip_prefix('/').unwrap_or(&path).split_once('/')?;
    Some(CopySource::Bucket { bucket: bucket.into(), key: key.into(), version_id })
}
