//! Brings PostgreSQL's spellings into a form that the parser knows in every kind of statement.
//!
//! ```text
//! before:  pg_catalog.Lower(X) OPERATOR(pg_catalog.~) $$a$$ COLLATE "C"
//! after:   lower(x) ~ 'a'
//! ```

use datafusion::sql::sqlparser::tokenizer::{Token, TokenWithSpan};
use shoal_types::{Error, Result};

use super::PG_CATALOG;
use crate::words::{is_word, leading_words, without};

/// The collations that compare code points, as Shoal does.
const COLLATIONS: [&str; 4] = ["default", "C", "POSIX", "ucs_basic"];

pub(crate) fn normalize_tokens(mut tokens: Vec<TokenWithSpan>) -> Vec<TokenWithSpan> {
    for TokenWithSpan { token, .. } in &mut tokens {
        match token {
            Token::Word(word) if word.quote_style.is_none() => word.value.make_ascii_lowercase(),
            Token::DollarQuotedString(text) => *token = Token::SingleQuotedString(std::mem::take(&mut text.value)),
            // Its type is `char`, whose spaces at the end mean nothing.
            Token::NationalStringLiteral(text) => *token = Token::SingleQuotedString(text.trim_end_matches(' ').into()),
            Token::EscapedStringLiteral(text) | Token::UnicodeStringLiteral(text) => {
                *token = Token::SingleQuotedString(std::mem::take(text));
            }
            _ => {}
        }
    }
    without(without(with_operators(tokens), schema_of_builtin), words_without_effect)
}

/// Finds the operators that were taken for names: in `x ISNULL`, `json#>>path` and `list@>items`. In `json ? 'key'` one was
/// taken for a parameter.
fn with_operators(tokens: Vec<TokenWithSpan>) -> Vec<TokenWithSpan> {
    let mut out: Vec<TokenWithSpan> = Vec::with_capacity(tokens.len());
    for mut next in tokens {
        let mut before = out.iter().rev().map(|it| &it.token).filter(|it| !matches!(it, Token::Whitespace(_)));
        if is_word(&next.token, "ISNULL") && before.next().is_some_and(|it| !is_word(it, "AS") && *it != Token::Period)
        {
            out.push(TokenWithSpan::new(Token::make_keyword("IS"), next.span));
            next.token = Token::make_keyword("NULL");
        } else if matches!(&next.token, Token::Word(word) if word.quote_style.is_none() && word.value.starts_with('#'))
            && matches!(out.last().map(|it| &it.token), Some(Token::Number(..) | Token::RParen))
        {
            // In `5#3` this is no alias, but an operator, which the parser refuses.
            next.token = Token::Sharp;
        } else if let Token::SingleQuotedString(_) | Token::Placeholder(_) = next.token {
            let before = out.iter_mut().map(|it| &mut it.token).rfind(|it| !matches!(it, Token::Whitespace(_)));
            before
                .into_iter()
                .filter(|it| matches!(it, Token::Placeholder(mark) if mark == "?"))
                .for_each(|it| *it = Token::Question);
        } else if let Some(Token::Word(name)) = out.last_mut().map(|it| &mut it.token) {
            let operator = match (name.quote_style, name.value.chars().last(), &next.token) {
                (None, Some('#'), Token::Gt) => Some(Token::HashArrow),
                (None, Some('#'), Token::ShiftRight) => Some(Token::HashLongArrow),
                (None, Some('@'), Token::Gt) => Some(Token::AtArrow),
                _ => None,
            };
            if let Some(operator) = operator {
                name.value.pop();
                next.token = operator;
            }
        }
        out.push(next);
    }
    out
}

/// Finds `pg_catalog.` before a function, a type, an operator or a collation.
fn schema_of_builtin(tokens: &[&Token]) -> &'static [usize] {
    match tokens {
        [before, Token::Word(schema), Token::Period, name, rest @ ..] if schema.value == PG_CATALOG => {
            let is_relation = matches!(name, Token::Word(name) if name.value.starts_with("pg_"));
            let is_called = rest.first() == Some(&&Token::LParen);
            let is_table = ["TABLE", "VIEW", "INTO", "EXISTS", "UPDATE"].iter().any(|word| is_word(before, word));
            if is_table || !is_called && (is_relation || is_word(before, "FROM")) { &[] } else { &[1, 2] }
        }
        _ => &[],
    }
}

fn words_without_effect(tokens: &[&Token]) -> &'static [usize] {
    let begin = |words: &[&str]| words.iter().zip(tokens).all(|(word, token)| is_word(token, word));
    match tokens {
        [_, Token::LParen, operator, Token::RParen, ..] if begin(&["OPERATOR"]) => {
            if matches!(operator, Token::Word(_)) { &[] } else { &[0, 1, 3] }
        }
        [_, Token::Word(name), ..] if begin(&["COLLATE"]) && COLLATIONS.contains(&name.value.as_str()) => &[0, 1],
        [_, _, _, _, ..] if begin(&["ON", "COMMIT", "PRESERVE", "ROWS"]) => &[0, 1, 2, 3],
        [Token::LParen, side, from, ..] if is_word(side, "BOTH") && is_word(from, "FROM") => &[1, 2],
        [_, _, ..] if begin(&["CREATE", "UNLOGGED"]) => &[1],
        [_, _, Token::Word(_), ..] if begin(&["VACUUM", "ANALYZE"]) => &[1],
        // No table inherits from another.
        [before, only, Token::Word(name), ..]
            if is_word(only, "ONLY")
                && name.value != "where"
                && ["FROM", "JOIN", "UPDATE", "TABLE", "TRUNCATE"].iter().any(|word| is_word(before, word)) =>
        {
            &[1]
        }
        _ => &[],
    }
}

/// Refuses the statements about things that PostgreSQL has and Shoal lacks.
pub fn refuse_missing_statement(sql: &str) -> Result<()> {
    const KEYS: &str = "rights belong to keys: see shoal key --help; in dbt, leave out the config grants";
    let words = leading_words(sql, 2);
    let (what, hint) = match words.iter().map(|(word, _)| word.as_str()).collect::<Vec<_>>()[..] {
        ["CREATE" | "ALTER", "INDEX"] | ["REINDEX", ..] => {
            ("an index that is not unique", "scans skip files by their statistics and partitions")
        }
        [verb @ ("GRANT" | "REVOKE"), ..] => (verb, KEYS),
        ["CREATE" | "DROP" | "ALTER", "ROLE" | "USER"] => ("a role", KEYS),
        ["CREATE" | "DROP" | "ALTER", "SEQUENCE"] => {
            ("a sequence", "declare the column as SERIAL or GENERATED BY DEFAULT AS IDENTITY")
        }
        _ => return Ok(()),
    };
    Err(Error::not_supported(format!("{what} is not supported"), hint))
}
