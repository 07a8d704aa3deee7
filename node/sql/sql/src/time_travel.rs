//! Reads the version of a table that a query asks for.
//!
//! The dialects that parse these clauses reserve `at`, `before` and `changes`, which people use as
//! aliases. So the clause becomes an argument among the tokens, and [`table_refs`](crate::table_refs) takes it.
//!
//! ```text
//! before:  FROM shop.orders VERSION AS OF 3
//! after:   FROM shop.orders (__shoal_as_of => 3)
//!
//! before:  FROM iceberg_scan('orders') VERSION AS OF 3
//! after:   FROM iceberg_scan('orders', __shoal_as_of => 3)
//! ```

use arrow::compute::kernels::cast_utils::string_to_timestamp_nanos;
use datafusion::sql::sqlparser::ast::{Expr, FunctionArg, FunctionArgExpr, TableFunctionArgs, Value};
use datafusion::sql::sqlparser::tokenizer::{Token, TokenWithSpan};
use shoal_types::{Error, Result};

pub(crate) const AS_OF_ARGUMENT: &str = "__shoal_as_of";

/// The spellings before the version or time. Those with an open parenthesis end with a closing one.
const CLAUSES: [&[&str]; 7] = [
    &["FOR", "SYSTEM_TIME", "AS", "OF"],
    &["FOR", "VERSION", "AS", "OF"],
    &["FOR", "TIMESTAMP", "AS", "OF"],
    &["VERSION", "AS", "OF"],
    &["TIMESTAMP", "AS", "OF"],
    &["AT", "(", "VERSION", "=>"],
    &["AT", "(", "TIMESTAMP", "=>"],
];

/// An earlier state of a table.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TableVersion {
    Number(u64),
    /// The state at this time, in ms since the epoch.
    Time(i64),
}

/// Replaces each time-travel clause by an argument.
pub(crate) fn clauses_as_arguments(tokens: Vec<TokenWithSpan>) -> Vec<TokenWithSpan> {
    let (mut rewritten, mut at) = (Vec::<TokenWithSpan>::with_capacity(tokens.len()), 0);
    while let Some(token) = tokens.get(at) {
        match clause(&tokens[at..]) {
            Some((value, length)) => {
                let before = rewritten.iter().rposition(|before| !matches!(before.token, Token::Whitespace(_)));
                let opening = match before.filter(|before| rewritten[*before].token == Token::RParen) {
                    Some(closing) => {
                        rewritten.truncate(closing);
                        Token::Comma
                    }
                    None => Token::LParen,
                };
                let argument = [opening, Token::make_word(AS_OF_ARGUMENT, None), Token::RArrow, value, Token::RParen];
                rewritten.extend(argument.map(|new| TokenWithSpan::new(new, token.span)));
                at += length;
            }
            None => {
                rewritten.push(token.clone());
                at += 1;
            }
        }
    }
    rewritten
}

/// Returns the value of the clause with which `tokens` begin, and the number of its tokens.
fn clause(tokens: &[TokenWithSpan]) -> Option<(Token, usize)> {
    CLAUSES.iter().filter(|words| is(&tokens[0].token, words[0])).find_map(|words| {
        let mut rest = (1..).zip(tokens).filter(|(_, next)| !matches!(next.token, Token::Whitespace(_))).peekable();
        words.iter().try_for_each(|word| rest.next().filter(|(_, next)| is(&next.token, word)).map(drop))?;
        rest.next_if(|(_, next)| is(&next.token, "TIMESTAMP") || is(&next.token, "DATE"));
        let (mut length, value) = rest.next()?;
        let value = match (&value.token, words.contains(&"VERSION")) {
            (Token::Number(..), true) | (Token::SingleQuotedString(_), false) => value.token.clone(),
            _ => return None,
        };
        if words.contains(&"(") {
            (length, _) = rest.next().filter(|(_, next)| next.token == Token::RParen)?;
        }
        Some((value, length))
    })
}

fn is(token: &Token, word: &str) -> bool {
    match token {
        Token::Word(found) => found.quote_style.is_none() && found.value.eq_ignore_ascii_case(word),
        Token::LParen => word == "(",
        Token::RArrow => word == "=>",
        _ => false,
    }
}

/// Returns the version that is the last argument of a table, if it has one.
pub(crate) fn version_argument(call: &TableFunctionArgs) -> Result<Option<TableVersion>> {
    let [.., FunctionArg::Named { name, arg: FunctionArgExpr::Expr(Expr::Value(value)), .. }] = &call.args[..] else {
        return Ok(None);
    };
    if name.value != AS_OF_ARGUMENT {
        return Ok(None);
    }
    version_of(&value.value).map(Some)
}

/// Reads a number as a version, and a text as a time.
pub(crate) fn version_of(value: &Value) -> Result<TableVersion> {
    let version = match value {
        Value::Number(number, _) => number.parse().ok().map(TableVersion::Number),
        Value::SingleQuotedString(time) => {
            string_to_timestamp_nanos(time).ok().map(|ns| TableVersion::Time(ns.div_euclid(1_000_000)))
        }
        _ => None,
    };
    let hint = "for example VERSION AS OF 3, or TIMESTAMP AS OF '2026-01-31 12:00:00'; DESCRIBE HISTORY lists them";
    version.ok_or_else(|| Error::invalid(format!("{value} is no version of a table"), hint))
}
