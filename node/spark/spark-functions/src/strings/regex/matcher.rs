//! Finds matches in the order of Java's `Matcher`, and expands its replacements.

use std::cell::OnceCell;
use std::ops::Range;

use datafusion::common::{DataFusionError, Result};
use fancy_regex::{Captures, Regex, RegexBuilder};
use shoal_arrow::cancellation::check_cancelled;

use super::syntax::{LINE_ENDS, LineEndings, translate};
use crate::by_row::add_to_batch;
use crate::{error, refusal};

/// Look-around and back references need backtracking, which can take exponential time. One search may go back so often.
const BACKTRACKS_MAX: usize = 10_000_000;

pub(super) type CaptureGroups<'a> = Captures<'a, str>;

/// A compiled regular expression of Java.
pub(crate) struct RegexMatcher {
    pattern: String,
    /// The name of each group, if it has one.
    names: Vec<Option<String>>,
    plain: Regex,
    /// Java's `$` also matches before a last line break. That needs look-ahead, so only such texts pay for it.
    for_line_break: OnceCell<Regex>,
}

impl RegexMatcher {
    pub(crate) fn new(pattern: &str) -> Result<Self> {
        let (plain, names) = compile(pattern, LineEndings::WithoutLineBreak)?;
        Ok(Self { pattern: pattern.into(), names, plain, for_line_break: OnceCell::new() })
    }

    pub(super) fn is_empty(&self) -> bool {
        self.pattern.is_empty()
    }

    pub(super) fn is_match(&self, text: &str) -> Result<bool> {
        self.regex_for(text)?.is_match(text).map_err(too_slow)
    }

    pub(super) fn matches(&self, text: &str) -> impl Iterator<Item = Result<Range<usize>>> {
        self.search(text, |regex, text, at| {
            Ok(regex.find_from_pos(text, at)?.map(|found| (found.range(), found.range())))
        })
    }

    pub(super) fn groups<'a>(&self, text: &'a str) -> impl Iterator<Item = Result<CaptureGroups<'a>>> {
        self.search(text, |regex, text, at| {
            Ok(regex.captures_from_pos(text, at)?.and_then(|groups| Some((groups.get(0)?.range(), groups))))
        })
    }

    /// Unlike in Rust, an empty match may follow another match at once.
    fn search<'a, T>(
        &self,
        text: &'a str,
        find: impl Fn(&Regex, &'a str, usize) -> fancy_regex::Result<Option<(Range<usize>, T)>>,
    ) -> impl Iterator<Item = Result<T>> {
        let mut next = Some(0);
        std::iter::from_fn(move || {
            let at = next.take()?;
            let found = self.regex_for(text).and_then(|regex| find(regex, text, at).map_err(too_slow)).transpose()?;
            Some(found.map(|(range, found)| {
                let step =
                    if range.is_empty() { text[range.end..].chars().next().map(char::len_utf8) } else { Some(0) };
                next = step.map(|step| range.end + step);
                found
            }))
        })
    }

    fn regex_for(&self, text: &str) -> Result<&Regex> {
        // Each search begins here.
        check_cancelled()?;
        match self.for_line_break.get() {
            _ if !text.ends_with(LINE_ENDS) => Ok(&self.plain),
            Some(regex) => Ok(regex),
            None => {
                compile(&self.pattern, LineEndings::Any).map(|(regex, _)| self.for_line_break.get_or_init(|| regex))
            }
        }
    }

    /// Appends a replacement, in which `$1` and `${name}` stand for groups and a backslash escapes.
    pub(super) fn expand(&self, replacement: &str, groups: &CaptureGroups<'_>, out: &mut String) -> Result<()> {
        let invalid = || {
            let remedy = "$ must name a group of the pattern; write \\$ for a dollar and \\\\ for a backslash";
            error("INVALID_REGEXP_REPLACE", format!("The replacement \"{replacement}\" is invalid: {remedy}."))
        };
        let mut letters = replacement.chars();
        while let Some(letter) = letters.next() {
            match letter {
                '\\' => out.push(letters.next().ok_or_else(invalid)?),
                '$' => {
                    let (index, rest) = self.reference(letters.as_str()).ok_or_else(invalid)?;
                    out.extend(groups.get(index).map(|found| found.as_str()));
                    letters = rest.chars();
                }
                _ => out.push(letter),
            }
            add_to_batch(out.len(), 0)?;
        }
        Ok(())
    }

    /// Reads a group's name in braces, or as many digits as give a group that exists.
    fn reference<'a>(&self, text: &'a str) -> Option<(usize, &'a str)> {
        if let Some((name, rest)) = text.strip_prefix('{').and_then(|text| text.split_once('}')) {
            return Some((self.names.iter().position(|known| known.as_deref() == Some(name))?, rest));
        }
        let digits = text.bytes().take_while(u8::is_ascii_digit).count();
        let index = |length| text[..length].parse().ok().filter(|&index| index < self.names.len());
        (1..=digits).map_while(|length| Some((index(length)?, &text[length..]))).last()
    }
}

fn compile(pattern: &str, ends: LineEndings) -> Result<(Regex, Vec<Option<String>>)> {
    let (translated, names) = translate(pattern, ends)?;
    match RegexBuilder::new(&translated).backtrack_limit(BACKTRACKS_MAX).build() {
        Ok(regex) => Ok((regex, names)),
        Err(fancy_regex::Error::ParseError(_, why)) => Err(super::syntax::invalid(pattern, why)),
        Err(why) => Err(refusal(format!("the regular expression '{pattern}' ({why})"), "")),
    }
}

fn too_slow(why: fancy_regex::Error) -> DataFusionError {
    let remedy = "avoid nested repetition beside look-around and back references";
    refusal(format!("a regular expression that backtracks so much ({why})"), remedy)
}
