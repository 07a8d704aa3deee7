//! Patterns of object names: `trips/2026-*.csv`.

use crate::failure::Failure;

/// The characters that make a word a pattern.
const SPECIAL: [char; 4] = ['*', '?', '[', '{'];

/// A glob over object names, with the syntax that tables in queries use.
///
/// `*` and `?` stay within a folder, `**` crosses folders, and `[a-z]` and `{a,b}` are alternatives.
#[derive(Debug, Clone)]
pub(crate) struct Glob {
    text: String,
    matcher: shoal_glob::Glob,
}

impl Glob {
    /// Whether `text` contains a glob character.
    pub(crate) fn is_pattern(text: &str) -> bool {
        text.contains(SPECIAL)
    }

    /// # Errors
    /// A usage error if the pattern is malformed, as `a[` is.
    pub(crate) fn new(text: &str) -> Result<Self, Failure> {
        let matcher = shoal_glob::Glob::new(text).map_err(|error| Failure::usage(&error, error.hint()))?;
        Ok(Self { text: text.to_owned(), matcher })
    }

    /// Whether the pattern could be the name of a missing object: it has brackets or braces, but no wildcard.
    pub(crate) fn may_be_a_name(&self) -> bool {
        !self.text.contains(['*', '?'])
    }

    pub(crate) fn matches(&self, name: &str) -> bool {
        self.matcher.is_match(name)
    }

    /// The literal prefix of all matches, which narrows the listing.
    pub(crate) fn prefix(&self) -> &str {
        let end = self.text.find(|c| SPECIAL.contains(&c) || c == '\\').unwrap_or(self.text.len());
        &self.text[..end]
    }

    /// The folder that contains all matches, with its trailing slash.
    pub(crate) fn folder(&self) -> &str {
        let prefix = self.prefix();
        &prefix[..prefix.rfind('/').map_or(0, |at| at + 1)]
    }
}

impl std::fmt::Display for Glob {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_star_stays_in_its_folder_and_two_do_not() {
        for (pattern, name, matches) in [
            ("b/*.csv", "b/x.csv", true),
            ("b/*.csv", "b/sub/x.csv", false),
            ("b/**/*.csv", "b/sub/deep/x.csv", true),
            ("b/**/*.csv", "b/x.csv", true),
            ("b/2026-??.csv", "b/2026-01.csv", true),
            ("b/2026-??.csv", "b/2026-1.csv", false),
            ("b/{one,two}.csv", "b/two.csv", true),
            ("b/[a-c]x", "b/dx", false),
            (r"b/\*", "b/*", true),
            (r"b/\*", "b/x", false),
        ] {
            assert_eq!(Glob::new(pattern).unwrap().matches(name), matches, "{pattern} {name}");
        }
        let may_be_a_name = |pattern| Glob::new(pattern).unwrap().may_be_a_name();
        assert!(may_be_a_name("b/{x}") && may_be_a_name("b/a[1].txt") && !may_be_a_name("b/{x,y}*"));
        assert!(matches!(Glob::new("b/["), Err(Failure::Message { code: 2, .. })));
    }

    #[test]
    fn only_what_can_match_is_listed() {
        for (pattern, prefix, folder) in [
            ("b/2026-*.csv", "b/2026-", "b/"),
            ("b/x/*/y", "b/x/", "b/x/"),
            ("b*/x", "b", ""),
            ("*", "", ""),
            (r"b/a\*b*", "b/a", "b/"),
        ] {
            let glob = Glob::new(pattern).unwrap();
            assert_eq!((glob.prefix(), glob.folder()), (prefix, folder), "{pattern}");
        }
        assert!(Glob::is_pattern("b/x[1]") && !Glob::is_pattern("b/x-1"));
    }
}
