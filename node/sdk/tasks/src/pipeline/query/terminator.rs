//! Finds where a SQL statement ends, so that it can be nested in another. This crate has no SQL parser.

/// Removes the semicolons, comments and whitespace after the last token.
pub(super) fn strip_terminator(sql: &str) -> &str {
    let mut end = 0;
    let mut rest = sql.trim_start();
    while !rest.is_empty() {
        // The engine reports an unclosed quote or comment.
        let Some(length) = token_length(rest) else { return sql };
        if ![";", "--", "/*"].iter().any(|start| rest.starts_with(start)) {
            end = sql.len() - rest.len() + length;
        }
        rest = rest[length..].trim_start();
    }
    &sql[..end]
}

fn token_length(text: &str) -> Option<usize> {
    let is_in_word = |letter: char| letter.is_alphanumeric() || letter == '_';
    match text.as_bytes() {
        [b'-', b'-', ..] => Some(text.find(['\n', '\r']).unwrap_or(text.len())),
        [b'/', b'*', ..] => block_comment_length(text.as_bytes()),
        [b'e' | b'E', b'\'', ..] => escaped_string_length(text.as_bytes()),
        // A doubled quote reads as two adjacent strings, which end at the same place.
        [b'\'' | b'"' | b'`', ..] => delimited_length(text, 1),
        [b'$', ..] => match text[1..].trim_start_matches(is_in_word).strip_prefix('$') {
            Some(after_tag) => delimited_length(text, text.len() - after_tag.len()),
            None => Some(1),
        },
        _ => {
            let word = text.find(|letter| !is_in_word(letter) && letter != '$').unwrap_or(text.len());
            Some(word.max(text.chars().next()?.len_utf8()))
        }
    }
}

/// Measures a token that ends with the bytes with which it begins.
fn delimited_length(text: &str, delimiter_bytes: usize) -> Option<usize> {
    let (delimiter, rest) = text.split_at(delimiter_bytes);
    Some(rest.find(delimiter)? + 2 * delimiter_bytes)
}

fn escaped_string_length(text: &[u8]) -> Option<usize> {
    let mut at = 2;
    loop {
        match text.get(at..)? {
            [b'\\', ..] | [b'\'', b'\'', ..] => at += 2,
            [b'\'', ..] => return Some(at + 1),
            _ => at += 1,
        }
    }
}

fn block_comment_length(text: &[u8]) -> Option<usize> {
    let mut depth = 1;
    let mut at = 2;
    while depth > 0 {
        let change = match text.get(at..at + 2)? {
            b"/*" => 1,
            b"*/" => -1,
            _ => 0,
        };
        depth += change;
        at += if change == 0 { 1 } else { 2 };
    }
    Some(at)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_follows_the_last_token_is_removed() {
        for query in [
            "select 1",
            "-- it's; first\nselect é /* ; */ → 1",
            "select 'it''s; -- c'",
            r#"select 1 as "; --", 2 as `; /*`"#,
            r"select E'a''\'; -- c', 'a' like'\'",
            "select $1, a$b$, $$; -- '$$, $t$ $$; --$t$",
            "select 1; select 2",
        ] {
            for ending in ["", ";", "; -- c", " -- it's;\n;;\n", "; /* a /* ; */ ' */ -- c\r\n"] {
                assert_eq!(strip_terminator(&format!("{query}{ending}")), query);
            }
        }
        for unclosed in ["select '; -- c", "select 1; /* c", r"select e'\"] {
            assert_eq!(strip_terminator(unclosed), unclosed);
        }
    }
}
