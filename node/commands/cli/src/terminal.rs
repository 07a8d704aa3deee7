//! Makes users' text safe to print: a control character could move the cursor or change colours.

use std::borrow::Cow;

/// Escapes control characters. Line breaks and tabs stay, and JSON stays the same JSON.
pub fn printable(text: &str) -> Cow<'_, str> {
    match text.contains("\r\n") {
        true => escape_controls(&text.replace("\r\n", "\n"), &['\n', '\t']).into_owned().into(),
        false => escape_controls(text, &['\n', '\t']),
    }
}

/// Escapes all control characters but those in `kept`.
pub(crate) fn escape_controls<'a>(text: &'a str, kept: &[char]) -> Cow<'a, str> {
    let is_escaped = |c: char| c.is_control() && !kept.contains(&c);
    if !text.contains(is_escaped) {
        return text.into();
    }
    let mut escaped = String::with_capacity(text.len());
    for c in text.chars() {
        match c {
            _ if !is_escaped(c) => escaped.push(c),
            // JSON may hold these as they are, so they get its escape.
            '\u{7f}'.. => escaped.push_str(&format!("\\u{:04x}", u32::from(c))),
            _ => escaped.extend(c.escape_default()),
        }
    }
    escaped.into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn escape_codes_are_shown_and_lines_stay() {
        assert_eq!(printable("a\u{1b}[2J\u{7}\r\n\tü\r"), "a\\u{1b}[2J\\u{7}\n\tü\\r");
    }

    #[test]
    fn json_keeps_its_value() {
        let text = "\u{1b}\u{7f}\u{9b}2J\r\n";
        let json = serde_json::to_string(text).unwrap();
        assert!(!printable(&json).contains(char::is_control));
        assert_eq!(serde_json::from_str::<String>(&printable(&json)).unwrap(), text);
    }
}
