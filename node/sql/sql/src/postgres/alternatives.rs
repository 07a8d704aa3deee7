//! Orders the alternatives of a regular expression, so that the first one that matches is the longest.
//!
//! ```text
//! before:  (http|https)://\d+|x
//! after:   (https|http)://\d+|x
//! ```
//!
//! PostgreSQL takes the longest match, and the `regex` crate the first. An alternative moves before those with which it
//! begins, unless it has a group, whose number would change.

/// The alternatives of one group so far.
#[derive(Default)]
struct Group {
    /// Such as `(?:`.
    opening: String,
    finished: Vec<String>,
    current: String,
}

impl Group {
    fn finish_alternative(&mut self) {
        let longer = std::mem::take(&mut self.current);
        let extends = |shorter: &String| {
            longer.strip_prefix(shorter).is_some_and(|rest| !rest.is_empty() && !rest.starts_with('?'))
        };
        let at = self.finished.iter().position(extends).filter(|_| !longer.contains('('));
        self.finished.insert(at.unwrap_or(self.finished.len()), longer);
    }

    fn into_text(mut self) -> String {
        self.finish_alternative();
        self.opening + &self.finished.join("|")
    }
}

/// A longer pattern is left as it is, since the work grows with the square of its length.
const PATTERN_BYTES_MAX: usize = 16 << 10;

/// Returns `None` if there is nothing to order, or the pattern is malformed.
pub(super) fn longest_first(pattern: &str) -> Option<String> {
    if !pattern.contains('|') || pattern.len() > PATTERN_BYTES_MAX {
        return None;
    }
    let (mut group, mut outer, mut rest) = (Group::default(), Vec::new(), pattern);
    while let Some(sign) = rest.chars().next() {
        let length = match sign {
            '\\' => 1 + rest[1..].chars().next()?.len_utf8(),
            '[' => class_length(rest)?,
            '(' if rest.starts_with("(?:") => 3,
            _ => sign.len_utf8(),
        };
        let (token, after) = rest.split_at(length);
        match sign {
            '(' => outer.push(std::mem::replace(&mut group, Group { opening: token.into(), ..Group::default() })),
            ')' => {
                let inner = std::mem::replace(&mut group, outer.pop()?);
                group.current += &(inner.into_text() + token);
            }
            '|' => group.finish_alternative(),
            _ => group.current += token,
        }
        rest = after;
    }
    outer.is_empty().then(|| group.into_text())
}

/// Measures the bracket expression at the start of a pattern. A `]` that comes first is one of its members.
fn class_length(pattern: &str) -> Option<usize> {
    let bytes = pattern.as_bytes();
    let mut at = 1 + usize::from(bytes.get(1) == Some(&b'^'));
    at += usize::from(bytes.get(at) == Some(&b']'));
    loop {
        at += match bytes.get(at..)? {
            [b']', ..] => return Some(at + 1),
            [b'\\', ..] => 2,
            [b'[', b':', ..] => pattern.get(at..)?.find(":]")? + 2,
            _ => 1,
        };
    }
}
