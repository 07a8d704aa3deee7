//! Parses object names from the command line.

use std::convert::Infallible;

use shoal_types::{BucketName, ObjectName, is_remote_url};

use crate::failure::Failure;
use crate::selection::folder;

/// Parses an argument that names objects. As in a query, it may begin with `shoal://`.
pub(crate) fn argument(word: &str) -> Result<String, Infallible> {
    Ok(word.trim_start_matches("shoal://").to_owned())
}

/// Like [`argument`], for a prefix or a pattern. A URL would match nothing, as if its store were empty.
pub(crate) fn prefix_argument(word: &str) -> Result<String, &'static str> {
    match argument(word) {
        Ok(prefix) if !is_remote_url(&prefix) => Ok(prefix),
        _ => Err("this command takes names of the mesh; for a URL there are shoal sql and shoal cp"),
    }
}

/// Parses an object name.
///
/// # Errors
/// A usage error if the word is not a valid name.
pub(crate) fn parse(word: &str) -> Result<ObjectName, Failure> {
    ObjectName::new(word).map_err(|error| Failure::usage(&error, error.hint()))
}

/// Parses a name that may be a stream's, which is also written as in SQL: `live.bids` is `live/bids`.
pub(crate) fn parse_stream(word: &str) -> Result<ObjectName, Failure> {
    match word.contains('/') {
        true => parse(word),
        false => parse(&word.replacen('.', "/", 1)).or_else(|_| parse(word)),
    }
}

/// Parses the name of a source. For a folder, the hint suggests a pattern.
pub(crate) fn parse_source(word: &str) -> Result<ObjectName, Failure> {
    parse(word).map_err(|failure| match is_folder(word) {
        true => failure.hinting(format!("all that is in it is '{}**'", folder(word))),
        false => failure,
    })
}

/// Parses the name of a destination. For a folder, the hint suggests a trailing slash.
pub(crate) fn parse_target(word: &str) -> Result<ObjectName, Failure> {
    parse(word).map_err(|failure| match is_folder(word) {
        true => failure.hinting(format!("to have it in there, end that in a slash: {}", folder(word))),
        false => failure,
    })
}

/// Whether a word is a bucket, or a path in one.
fn is_folder(word: &str) -> bool {
    let path = word.trim_end_matches('/');
    BucketName::new(path).is_ok() || ObjectName::new(path).is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn told(named: Result<ObjectName, Failure>) -> (u8, String, String) {
        match named {
            Err(Failure::Message { code, message, hint }) => (code, message, hint),
            other => panic!("{other:?}"),
        }
    }

    /// Regression: the error said that a bucket has no bucket, and each command had another exit code.
    #[test]
    fn a_bucket_is_no_object_and_what_is_meant_may_be_what_is_in_it() {
        let (code, message, hint) = told(parse_source("b"));
        assert_eq!((code, hint.as_str()), (2, "all that is in it is 'b/**'"));
        assert_eq!(message, "'b' is not an object name: it is a bucket, and has no key");
        assert_eq!(told(parse_source("b/x/")).2, "all that is in it is 'b/x/**'");
        assert_eq!(told(parse_target("b")).2, "to have it in there, end that in a slash: b/");
        for neither in [told(parse("b")), told(parse_source("b//x")), told(parse_target("/x"))] {
            assert!(neither.0 == 2 && neither.2.contains("BUCKET/KEY"), "{neither:?}");
        }
        assert_eq!(parse("b/x").unwrap().as_str(), "b/x");
    }
}
