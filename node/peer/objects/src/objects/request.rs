//! Options of a put or a copy.

use shoal_types::{Etag, Format};

/// Which version of an object is copied.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum CopyVersion {
    /// The current version.
    Now,
    /// The current version, if it has this ETag.
    NowIf(Etag),
    /// The version whose ETag begins so, current or old.
    Of(String),
}

/// The format of an object's content, how to read it, and what to do about its MD5, as the client gives them.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ContentOptions {
    /// By default it follows from the name and the first bytes ([`Format::of`]).
    pub format: Option<Format>,
    pub md5: ContentMd5,
    /// The options by which queries read the object as a table, written as in SQL: `delim => ';', header => false`.
    /// An append keeps them, and another put does not.
    pub reading: Option<String>,
}

impl From<Option<Format>> for ContentOptions {
    fn from(format: Option<Format>) -> Self {
        Self { format, ..Self::default() }
    }
}

impl From<Format> for ContentOptions {
    fn from(format: Format) -> Self {
        Some(format).into()
    }
}

/// Whether the MD5 of the content is stored, for S3 clients. BLAKE3 verifies all
/// content anyway, at a seventh of the cost.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum ContentMd5 {
    /// It is not computed.
    #[default]
    Left,
    Kept,
    /// It is stored, and content with another one is refused.
    Expected([u8; 16]),
}
