//! Paths of the file system: `/BUCKET/KEY` is the object `BUCKET/KEY`.

use std::fmt;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use shoal_types::{BucketName, Error, ObjectName, Result};

/// What the path of every request begins with.
const PREFIX: &str = "/webhdfs/v1";

/// The characters that a URL's path does not carry as they are.
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'/').remove(b'-').remove(b'.').remove(b'_');

/// The root, a bucket, or a valid object name. It has no slash at either end.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Path(String);

impl Path {
    /// An absolute path. Repeated slashes count as one.
    pub(crate) fn parse(text: &str) -> Result<Self> {
        if !text.starts_with('/') {
            let start: String = text.chars().take(120).collect();
            return Err(Error::invalid(format!("the path '{start}' is not absolute"), "begin it with /BUCKET"));
        }
        let path = Self(text.split('/').filter(|segment| !segment.is_empty()).collect::<Vec<_>>().join("/"));
        if let Some((bucket, key)) = path.0.split_once('/') {
            ObjectName::of_key(&BucketName::new(bucket)?, key)?;
        } else if !path.0.is_empty() {
            BucketName::new(path.0.as_str())?.for_clients()?;
        }
        Ok(path)
    }

    /// The path in a request's URL. Letters beyond ASCII may be unescaped, and `+` is a plus.
    pub(crate) fn from_url(url_path: &str) -> Result<Self> {
        let Some(escaped) = url_path.strip_prefix(PREFIX).filter(|rest| rest.is_empty() || rest.starts_with('/'))
        else {
            return Err(Error::not_found("this port serves WebHDFS only", format!("begin the path with {PREFIX}/")));
        };
        let text = percent_decode_str(escaped)
            .decode_utf8()
            .map_err(|_| Error::invalid("the path is not UTF-8", "escape its bytes in UTF-8"))?;
        Self::parse(&format!("/{text}"))
    }

    pub(crate) fn to_url(&self) -> String {
        format!("{PREFIX}/{}", utf8_percent_encode(&self.0, ESCAPED))
    }

    /// 0 for the root, 1 for a bucket.
    pub(crate) fn depth(&self) -> usize {
        self.0.split_terminator('/').count()
    }

    /// Its bucket, and what the keys below it begin with; `None` for the root.
    pub(crate) fn in_bucket(&self) -> Option<(BucketName, String)> {
        let prefix = self.prefix();
        let (bucket, prefix) = prefix.split_once('/')?;
        Some((BucketName::new(bucket).ok()?, prefix.to_owned()))
    }

    /// The last segment.
    pub(crate) fn file_name(&self) -> &str {
        self.0.rsplit('/').next().unwrap_or_default()
    }

    /// `None` for the root.
    pub(crate) fn parent(&self) -> Option<Self> {
        (!self.0.is_empty()).then(|| Self(self.0.rsplit_once('/').map_or("", |(parent, _)| parent).to_owned()))
    }

    /// The folders above it, the nearest first.
    pub(crate) fn ancestors(&self) -> impl Iterator<Item = Self> + use<> {
        std::iter::successors(self.parent(), Self::parent)
    }

    pub(crate) fn join(&self, below: &str) -> Result<Self> {
        Self::parse(&format!("{self}/{below}"))
    }

    /// The path without its first slash: a place, as rights have it.
    pub(crate) fn place(&self) -> &str {
        &self.0
    }

    /// What the names in this folder begin with.
    fn prefix(&self) -> String {
        if self.0.is_empty() { String::new() } else { format!("{}/", self.0) }
    }

    pub(crate) fn is_below(&self, folder: &Self) -> bool {
        self != folder && self.0.starts_with(&folder.prefix())
    }

    /// The object of a file at this path.
    ///
    /// # Errors
    /// [`Error::Invalid`] for the root and for a bucket.
    pub(crate) fn object(&self) -> Result<ObjectName> {
        if self.depth() < 2 {
            return Err(Error::invalid(
                format!("{self} cannot be a file: the folders below / are buckets"),
                "put it into a bucket: /BUCKET/FILE",
            ));
        }
        ObjectName::new(self.0.as_str())
    }
}

impl fmt::Display for Path {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "/{}", self.0)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    #[test]
    fn a_url_is_read_as_clients_write_it() {
        for (url, path) in [
            ("/webhdfs/v1", "/"),
            ("/webhdfs/v1//b//k/", "/b/k"),
            ("/webhdfs/v1/b/a+b%20c%2520", "/b/a+b c%20"),
            ("/webhdfs/v1/b/größe/gr%C3%B6%C3%9Fe", "/b/größe/größe"),
        ] {
            assert_eq!(Path::from_url(url).unwrap().to_string(), path);
        }
        for bad in ["/", "/webhdfs/v10", "/webhdfs/v1/b/%2E%2E/c", "/webhdfs/v1/b/%FF", "/webhdfs/v1/.shoal"] {
            assert!(Path::from_url(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn a_path_is_below_its_ancestors_only() {
        let path = Path::parse("/b/kk/x").unwrap();
        let ancestors: Vec<Path> = path.ancestors().collect();
        assert_eq!(ancestors.iter().map(Path::to_string).collect::<Vec<_>>(), ["/b/kk", "/b", "/"]);
        assert!(ancestors.iter().all(|ancestor| path.is_below(ancestor)));
        assert!(!path.is_below(&path) && !path.is_below(&Path::parse("/b/k").unwrap()));
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]

        #[test]
        fn any_path_survives_a_redirect(text in "/b/[a/.%+?#& é\\n]{0,12}") {
            if let Ok(path) = Path::parse(&text) {
                prop_assert_eq!(path.in_bucket().unwrap().0.to_string(), "b");
                prop_assert_eq!(Path::from_url(&path.to_url()), Ok(path));
            }
        }
    }
}
