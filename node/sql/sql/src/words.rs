//! Finds the keywords of a statement without parsing it.

use datafusion::sql::sqlparser::parser::Parser;
use datafusion::sql::sqlparser::tokenizer::{Token, TokenWithSpan};

/// Returns up to `most` leading words in uppercase, each with its end offset. Stops at the first non-word.
pub(crate) fn leading_words(sql: &str, most: usize) -> Vec<(String, usize)> {
    let mut words = Vec::new();
    let mut at = 0;
    while words.len() < most {
        at += blanks(&sql[at..]);
        let rest = &sql[at..];
        let length = rest.find(|c: char| !c.is_alphanumeric() && c != '_').unwrap_or(rest.len());
        // A word followed by a dot, slash or parenthesis is a name, not a keyword.
        if length == 0 || rest[length..].starts_with(['.', '/', '(']) && !words.is_empty() {
            break;
        }
        at += length;
        words.push((rest[..length].to_uppercase(), at));
    }
    words
}

pub(crate) fn is_word(token: &Token, expected: &str) -> bool {
    matches!(token, Token::Word(word) if word.quote_style.is_none() && word.value.eq_ignore_ascii_case(expected))
}

/// Removes tokens. `find` sees those from each place on, and returns the offsets to remove.
pub(crate) fn without(tokens: Vec<TokenWithSpan>, find: fn(&[&Token]) -> &'static [usize]) -> Vec<TokenWithSpan> {
    let syntax = tokens.iter().map(|it| &it.token).enumerate().filter(|(_, it)| !matches!(it, Token::Whitespace(_)));
    let (places, syntax): (Vec<_>, Vec<_>) = syntax.unzip();
    let mut is_kept = vec![true; tokens.len()];
    for at in 0..syntax.len() {
        find(&syntax[at..]).iter().for_each(|offset| is_kept[places[at + offset]] = false);
    }
    tokens.into_iter().zip(is_kept).filter_map(|(token, is_kept)| is_kept.then_some(token)).collect()
}

/// Consumes these words, which are separated by spaces, if they come next.
pub(crate) fn take_words(parser: &mut Parser, words: &str) -> bool {
    let are_next = words.split(' ').enumerate().all(|(at, word)| is_word(&parser.peek_nth_token_ref(at).token, word));
    if are_next {
        words.split(' ').for_each(|_| parser.advance_token());
    }
    are_next
}

/// Counts the bytes of leading white space and comments.
fn blanks(text: &str) -> usize {
    let mut rest = text;
    loop {
        let trimmed = rest.trim_start();
        rest = if let Some(comment) = trimmed.strip_prefix("--") {
            comment.find('\n').map_or("", |end| &comment[end..])
        } else if let Some(comment) = trimmed.strip_prefix("/*") {
            comment.find("*/").map_or("", |end| &comment[end + 2..])
        } else {
            return text.len() - trimmed.len();
        };
    }
}

/// Replaces every character except newlines by a space.
pub(crate) fn blank(text: &str) -> String {
    text.chars().map(|c| if c == '\n' { '\n' } else { ' ' }).collect()
}
