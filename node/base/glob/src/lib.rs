//! Globs over the names of objects and files: `trips/2026-*.csv`.
//!
//! `globset` parses a glob by recursion without a limit, and its matcher panics on one that is too large.
//! [`Glob::new`] refuses both.
//!
//! This crate is internal to Shoal and may change in any release.

use std::path::Path;

use globset::{ErrorKind, GlobBuilder, GlobSet};
use shoal_types::limits::GLOB_DEPTH_MAX;
use shoal_types::{Error, Result};

/// A compiled glob.
///
/// `*` and `?` stay within a folder, `**` crosses folders, and `[a-z]` and `{a,b}` are alternatives.
#[derive(Debug, Clone)]
pub struct Glob(GlobSet);

impl Glob {
    /// # Errors
    /// [`Error::Invalid`] if the pattern is malformed, as `a[` is, or too deep or too large.
    pub fn new(pattern: &str) -> Result<Self> {
        let refusal =
            |why: &str, hint: &str| Error::invalid(format!("'{pattern:.200}' is not a valid pattern: {why}"), hint);
        if brace_depth(pattern) > GLOB_DEPTH_MAX {
            let why = format!("its braces nest more than {GLOB_DEPTH_MAX} levels deep");
            return Err(refusal(&why, "list the alternatives in one pair of braces, as in {a,b,c}"));
        }
        let glob = GlobBuilder::new(pattern).literal_separator(true).build();
        glob.and_then(|glob| GlobSet::builder().add(glob).build()).map(Self).map_err(|error| match error.kind() {
            ErrorKind::Regex(_) => refusal("it is too large", "use a shorter pattern, or name a folder"),
            why => refusal(&why.to_string(), "for example trips/*.parquet or logs/**/*.txt"),
        })
    }

    pub fn is_match(&self, name: impl AsRef<Path>) -> bool {
        self.0.is_match(name)
    }
}

/// Returns how deep the braces of a pattern nest. Those behind a backslash or in a class are plain characters.
fn brace_depth(pattern: &str) -> usize {
    let (mut rest, mut open, mut deepest) = (pattern.chars().peekable(), 0_usize, 0);
    while let Some(sign) = rest.next() {
        match sign {
            '{' => open += 1,
            '}' => open = open.saturating_sub(1),
            '\\' => _ = rest.next(),
            '[' => {
                rest.next_if(|sign| matches!(sign, '!' | '^'));
                // The first member of a class may be its closing bracket.
                rest.next();
                _ = rest.find(|sign| *sign == ']');
            }
            _ => {}
        }
        deepest = deepest.max(open);
    }
    deepest
}

#[cfg(test)]
mod tests {
    use super::*;

    fn nested(opening: &str, levels: usize) -> Result<Glob> {
        Glob::new(&format!("{}b*{}.csv", opening.repeat(levels), "}".repeat(levels)))
    }

    #[test]
    fn braces_nest_up_to_the_limit() {
        assert!(nested("{a,x", GLOB_DEPTH_MAX).unwrap().is_match("xxa.csv"));
        for opening in ["{a,", "{\\},", "{[}],", "{[]}],", "{[!]}],"] {
            assert!(nested(opening, GLOB_DEPTH_MAX).is_ok(), "{opening}");
            for levels in [GLOB_DEPTH_MAX + 1, 100_000] {
                assert!(nested(opening, levels).unwrap_err().to_string().contains("levels deep"), "{opening}");
            }
        }
    }

    #[test]
    fn wildcards_stay_within_a_folder() {
        for (pattern, name, is_match) in [
            ("*.csv", "a.csv", true),
            ("*.csv", "b/a.csv", false),
            ("b/*", "b/c/a", false),
            ("b/**", "b/c/a", true),
            ("**/a.csv", "b/c/a.csv", true),
            ("**/*.csv", "b/.csv", true),
            ("**/a.", "b/a.", true),
        ] {
            assert_eq!(Glob::new(pattern).unwrap().is_match(name), is_match, "{pattern} {name}");
        }
    }
}
