//! Tells apart the names of objects, URLs and local paths.

use std::fmt;

use shoal_types::{is_remote_url, shown_url};

use crate::directory_walk::utf8;
use crate::failure::Failure;

/// A file, a folder or a pattern, by where it is.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum Place {
    Mesh(String),
    Url(String),
    /// An absolute path.
    Local(String),
}

/// Whether a word begins as a URL does. No name of an object can.
pub(super) fn has_scheme(word: &str) -> bool {
    word.split_once("://").is_some_and(|(scheme, _)| !scheme.is_empty() && !scheme.contains('/'))
}

/// Whether a word is neither a URL nor spelled as a local path.
pub(super) fn is_plain_name(word: &str) -> bool {
    !has_scheme(word) && !matches!(word.split('/').next(), Some("" | "." | ".."))
}

impl Place {
    /// Parses a word. As in a query, a plain name is of the mesh if there is one, and else local.
    pub(super) fn parse(word: &str, has_mesh: bool) -> Result<Self, Failure> {
        let path = match word.strip_prefix("file://") {
            Some(path) => path,
            None if is_remote_url(word) => return Ok(Self::Url(word.into())),
            None if has_scheme(word) => {
                return Err(Failure::usage(
                    format!("'{}' is no URL that can be copied", shown_url(word)),
                    "there are s3://, az://, abfss://, gs://, hdfs://, https:// and file://",
                ));
            }
            None if word == "-" => return Err(Failure::usage("'-' cannot be copied", "name a file")),
            None if !is_plain_name(word) => word,
            None if has_mesh => return Ok(Self::Mesh(word.into())),
            None => {
                eprintln!("no peer runs here: '{word}' is taken as a local path");
                word
            }
        };
        let absolute = std::path::absolute(path).map_err(|error| Failure::file("find", path.as_ref(), &error))?;
        Ok(Self::Local(utf8(&absolute)?.into()))
    }

    /// The whole name. That of a URL may hold a secret: show the place itself instead.
    pub(super) fn text(&self) -> &str {
        match self {
            Self::Mesh(text) | Self::Url(text) | Self::Local(text) => text,
        }
    }
}

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Url(url) => f.write_str(&shown_url(url)),
            Self::Mesh(text) | Self::Local(text) => f.write_str(text),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_plain_name_is_of_the_mesh_where_there_is_one() {
        let here = |path: &str| Ok(Place::Local(format!("{}/{path}", std::env::current_dir().unwrap().display())));
        assert_eq!(Place::parse("b/x/", true), Ok(Place::Mesh("b/x/".into())));
        assert_eq!(Place::parse(".b/x", true), Ok(Place::Mesh(".b/x".into())));
        assert_eq!(Place::parse("b/x/", false), here("b/x/"));
        assert_eq!(Place::parse("./b/x", true), here("b/x"));
        assert_eq!(Place::parse("file:///b/x", true), Ok(Place::Local("/b/x".into())));
        assert_eq!(Place::parse("s3://b/x", true), Ok(Place::Url("s3://b/x".into())));
        assert!(Place::parse("ftp://b/x", true).unwrap_err().is_usage_error());
    }
}
