//! Listings of a bucket as S3 has them: keys in byte order, grouped by a delimiter.

/// What to list of a bucket. Keys are without the bucket's name.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ListQuery {
    pub prefix: String,
    /// Keys that have it behind the prefix become one [`ListEntry::Prefix`], which ends with it.
    pub delimiter: Option<String>,
    /// Only keys and prefixes that come after this text.
    pub after: Option<String>,
    /// The most entries, from 1 to [`ListQuery::LIMIT_MAX`].
    pub limit: u32,
}

impl ListQuery {
    pub const LIMIT_MAX: u32 = 1_000;

    /// The common prefix that stands for a key, if the key is not listed by itself.
    pub fn common_prefix<'a>(&self, key: &'a str) -> Option<&'a str> {
        let delimiter = self.delimiter.as_deref().filter(|delimiter| !delimiter.is_empty())?;
        let at = key.strip_prefix(&self.prefix)?.find(delimiter)?;
        key.get(..self.prefix.len() + at + delimiter.len())
    }
}

/// A page of a listing. The next one begins after the key of its last entry.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ListPage {
    pub entries: Vec<ListEntry>,
    /// Whether another entry follows.
    pub is_truncated: bool,
}

/// An entry of a listing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ListEntry {
    Object(ObjectSummary),
    /// At least one key begins so.
    Prefix(String),
}

impl ListEntry {
    /// The text by which entries are ordered.
    pub fn key(&self) -> &str {
        match self {
            Self::Object(object) => &object.key,
            Self::Prefix(prefix) => prefix,
        }
    }
}

/// What a listing says of an object.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ObjectSummary {
    /// That of a folder marker ends in `/`.
    pub key: String,
    pub bytes: u64,
    pub modified_ms: u64,
    pub s3_etag: String,
}
