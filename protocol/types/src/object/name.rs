//! The names of objects.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::{BucketName, Error};

/// The name of an object: `bucket/key`.
///
/// The bucket is the part before the first `/` ([`BucketName`]). The key is
/// everything after: 1–1024 bytes of UTF-8, no control characters, no empty, `.`
/// or `..` segment.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "String")]
pub struct ObjectName(String);

impl ObjectName {
    pub const KEY_BYTES_MAX: usize = 1024;

    /// The end of the name of a folder marker.
    const MARKER_END: &str = "/ ";

    /// A name that clients may use.
    pub fn new(text: impl Into<String>) -> Result<Self, Error> {
        Self::try_from(text.into())?.for_clients()
    }

    /// The name for a key of S3, which may end in `/`.
    ///
    /// Such a key stands for a *folder marker*: an object that keeps an empty folder in
    /// existence. Its name is the key and a space, which sorts before all else in the folder.
    pub fn of_key(bucket: &BucketName, key: &str) -> Result<Self, Error> {
        if key.ends_with(Self::MARKER_END) {
            let what = format!("the key '{}' ends in a slash and a space", key.chars().take(120).collect::<String>());
            return Err(Error::invalid(what, "that name is kept for the folder's marker; choose another"));
        }
        Self::new(format!("{bucket}/{key}{}", if key.ends_with('/') { " " } else { "" }))
    }

    /// Whether it is the name that a [folder marker](ObjectName::of_key) has.
    pub fn is_folder_marker(&self) -> bool {
        self.key().ends_with(Self::MARKER_END)
    }

    /// The key from which [`ObjectName::of_key`] makes this name.
    pub fn folder_key(&self) -> &str {
        let key = self.key();
        key.strip_suffix(' ').filter(|_| self.is_folder_marker()).unwrap_or(key)
    }

    /// A name in [the mesh's own bucket](BucketName::SYSTEM).
    pub fn system(key: &str) -> Result<Self, Error> {
        Self::try_from(format!("{}/{key}", BucketName::SYSTEM))
    }

    /// Refuses a name in the mesh's own bucket.
    pub fn for_clients(self) -> Result<Self, Error> {
        self.bucket_name().for_clients()?;
        Ok(self)
    }

    fn check(text: String) -> Result<Self, Error> {
        let complain = |why: &str| {
            Err(Error::invalid(
                format!("'{}' is not an object name: {why}", text.chars().take(120).collect::<String>()),
                "a name is BUCKET/KEY, for example trips/2026/january.parquet",
            ))
        };
        let (bucket, key) = text.split_once('/').unwrap_or((&text, ""));
        if let Some(why) = BucketName::complaint(bucket) {
            return complain(why);
        }
        if key.is_empty() {
            return complain("it is a bucket, and has no key");
        }
        if key.len() > Self::KEY_BYTES_MAX {
            return complain("a key has 1 to 1024 bytes");
        }
        if key.chars().any(char::is_control) {
            return complain("a key has no control characters");
        }
        if key.split('/').any(|segment| matches!(segment, "" | "." | "..")) {
            return complain("no segment of a key is empty, '.' or '..'");
        }
        Ok(Self(text))
    }

    pub fn as_str(&self) -> &str {
        &self.0
    }

    pub fn bucket(&self) -> &str {
        self.0.split_once('/').map_or("", |(bucket, _)| bucket)
    }

    pub fn bucket_name(&self) -> BucketName {
        BucketName::of_checked(self.bucket())
    }

    pub fn key(&self) -> &str {
        self.0.split_once('/').map_or("", |(_, key)| key)
    }
}

impl fmt::Display for ObjectName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl TryFrom<String> for ObjectName {
    type Error = Error;

    fn try_from(text: String) -> Result<Self, Error> {
        Self::check(text)
    }
}

impl FromStr for ObjectName {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Error> {
        Self::new(text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire;

    #[test]
    fn names_that_could_escape_or_confuse_are_refused() {
        for bad in ["", "x", "/x", "b/", "b//x", "b/../x", "b/./x", "../x", "b/a\nb", "b c/x", "b/x/"] {
            assert!(ObjectName::new(bad).is_err(), "{bad:?}");
        }
        let name = ObjectName::new("trips/2026/a b.parquet").unwrap();
        // Nor are they read from a frame.
        assert_eq!(wire::decode::<ObjectName>(&wire::encode(&name).unwrap()).unwrap(), name);
        assert!(wire::decode::<ObjectName>(&wire::encode(&"b/../x").unwrap()).is_err());
        assert_eq!((name.bucket(), name.key()), ("trips", "2026/a b.parquet"));
    }

    #[test]
    fn the_marker_of_a_folder_sorts_before_all_else_in_it() {
        let of = |key| ObjectName::of_key(&"b".parse().unwrap(), key);
        let keys = ["a", "a.", "a/", "a/ x", "a/!", "a/b/", "a0"];
        let names = keys.map(|key| of(key).unwrap());
        assert!(names.is_sorted() && names.iter().map(ObjectName::folder_key).eq(keys));
        assert!(!of(" ").unwrap().is_folder_marker());
        for bad in ["", "/", "a//", "a/ "] {
            assert!(of(bad).is_err(), "{bad:?}");
        }
    }

    /// Of a bucket it was said that it has none.
    #[test]
    fn what_a_name_lacks_is_said() {
        for (bad, why) in
            [("b", "it is a bucket, and has no key"), ("b/", "has no key"), ("/x", "a bucket has 1 to 63")]
        {
            let error = ObjectName::new(bad).unwrap_err();
            assert!(error.to_string().contains(why) && error.hint().contains("BUCKET/KEY"), "{bad}: {error}");
        }
    }
}
