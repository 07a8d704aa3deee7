//! Buckets in host names, as in `photos.data-1.example`.
//!
//! Only a name below one of the peer's own is read so. Any other may be an alias of the peer.

use std::sync::Arc;

use http::{HeaderMap, Uri};
use percent_encoding::percent_decode_str;
use s3s::host::{S3Host, VirtualHost};
use s3s::{S3Result, s3_error};

use crate::header;

/// The parameters of a listing that `ListBuckets` does not have.
const OF_A_BUCKET: [&str; 8] =
    ["list-type", "delimiter", "encoding-type", "marker", "max-keys", "versions", "uploads", "location"];

/// The names of this peer, in small letters.
#[derive(Clone)]
pub struct Hosts(Arc<[String]>);

impl Hosts {
    /// Each name also counts with `s3.` before it. Amazon has no bucket as short as that.
    pub fn new(names: &[String]) -> Self {
        let names = names.iter().map(|name| name.to_ascii_lowercase()).chain(["localhost".into()]);
        Self(names.flat_map(|name| [format!("s3.{name}"), name]).collect())
    }

    /// The bucket in the host name of a request.
    pub(crate) fn bucket_in_host<'a>(&self, headers: &'a HeaderMap) -> Option<&'a str> {
        self.bucket_before_name(header::text(headers, "host")?)
    }

    /// The bucket of a request, wherever it stands.
    pub(crate) fn bucket_of(&self, uri: &Uri, headers: &HeaderMap) -> Option<String> {
        let path = percent_decode_str(uri.path()).decode_utf8_lossy();
        self.bucket_in_host(headers).or(path.split('/').nth(1)).map(String::from)
    }

    /// Refuses the listing of a bucket below an unknown name. The list of buckets would look like an empty one.
    pub(crate) fn check(&self, uri: &Uri, headers: &HeaderMap) -> S3Result<()> {
        let is_listing = || header::parameters(uri).any(|(name, _)| OF_A_BUCKET.contains(&&*name));
        if uri.path() == "/" && self.bucket_in_host(headers).is_none() && is_listing() {
            return Err(s3_error!(
                InvalidRequest,
                "the request names no bucket; put it into the path, or for BUCKET.HOST start the peer with \
                 --public-host HOST"
            ));
        }
        Ok(())
    }

    /// What stands before the longest of the peer's names.
    pub fn bucket_before_name<'a>(&self, host: &'a str) -> Option<&'a str> {
        let host = host.rsplit_once(':').map_or(host, |(name, _)| name).trim_end_matches('.');
        let lower = host.to_ascii_lowercase();
        if self.0.contains(&lower) {
            return None;
        }
        let lengths =
            self.0.iter().filter_map(|name| Some(lower.strip_suffix(name.as_str())?.strip_suffix('.')?.len()));
        host.get(..lengths.min()?)
    }
}

impl S3Host for Hosts {
    fn parse_host_header<'a>(&'a self, host: &'a str) -> S3Result<VirtualHost<'a>> {
        Ok(match self.bucket_before_name(host) {
            Some(bucket) => VirtualHost::new(host).with_bucket(bucket),
            None => VirtualHost::new(host),
        })
    }
}
