//! Parses the options of a COPY, in parentheses or in the older form without them.

use crate::decode::boolean;
use crate::error::{PgError, Result, state};
use crate::lexer::Lexer;
use crate::statement::Sql;

const USAGE: &str = "the options are FORMAT text, csv or binary, HEADER, DELIMITER, NULL, ENCODING 'UTF8', and for \
                     CSV also QUOTE, ESCAPE and FORCE_QUOTE *";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum CopyFormat {
    Text,
    Csv,
    Binary,
}

#[derive(Debug)]
pub(crate) struct CopyOptions {
    pub format: CopyFormat,
    pub has_header: bool,
    pub delimiter: u8,
    pub null: String,
    pub quote: u8,
    pub escape: u8,
    pub quotes_all: bool,
}

impl CopyOptions {
    pub(super) fn parse(sql: &Sql, lexer: &mut Lexer) -> Result<Self> {
        let given = pairs(lexer).ok_or_else(|| sql.syntax_error(lexer, USAGE))?;
        let value = |wanted: &str| given.iter().rfind(|(name, _)| name == wanted).map(|(_, value)| value.as_str());
        let (format, delimiter, null) = match value("format").unwrap_or("text").to_lowercase().as_str() {
            "text" => (CopyFormat::Text, b'\t', "\\N"),
            "csv" => (CopyFormat::Csv, b',', ""),
            "binary" => (CopyFormat::Binary, b'\t', ""),
            other => return Err(PgError::unsupported(format!("COPY in the format {other}"), USAGE)),
        };
        for (name, value) in &given {
            let is_character = value.len() == 1 && !value.contains(['\r', '\n']);
            let is_valid = match (name.as_str(), format) {
                ("format", _) => true,
                ("encoding", _) => value.replace('-', "").eq_ignore_ascii_case("utf8"),
                (_, CopyFormat::Binary) => false,
                ("header", _) => boolean(value).is_some(),
                ("null", _) => !value.contains(['\r', '\n']),
                ("delimiter" | "quote" | "escape", CopyFormat::Csv) => is_character,
                ("delimiter", _) => {
                    is_character && !matches!(value.as_bytes(), [b'\\' | b'.' | b'a'..=b'z' | b'0'..=b'9'])
                }
                ("force_quote", CopyFormat::Csv) => value == "*",
                _ => false,
            };
            if !is_valid {
                return Err(PgError::unsupported(format!("this COPY with {} {value:?}", name.to_uppercase()), USAGE));
            }
        }
        let byte = |name, default| value(name).and_then(|value| value.bytes().next()).unwrap_or(default);
        let (delimiter, quote, null) =
            (byte("delimiter", delimiter), byte("quote", b'"'), value("null").unwrap_or(null));
        let has_quote = delimiter == quote || null.as_bytes().contains(&quote);
        if null.as_bytes().contains(&delimiter) || format == CopyFormat::Csv && has_quote {
            return Err(PgError::new(state::SYNTAX_ERROR, "DELIMITER, QUOTE and NULL must have different characters"));
        }
        let (has_header, quotes_all) =
            (value("header").and_then(boolean) == Some(true), value("force_quote").is_some());
        Ok(Self { format, has_header, delimiter, null: null.into(), quote, escape: byte("escape", quote), quotes_all })
    }

    pub(crate) fn is_binary(&self) -> bool {
        self.format == CopyFormat::Binary
    }
}

/// Reads each option's name and value, up to the end of the statement.
fn pairs(lexer: &mut Lexer) -> Option<Vec<(String, String)>> {
    const OPTIONS_MAX: usize = 16;
    lexer.eat("WITH");
    let (is_list, mut pairs) = (lexer.eat("("), Vec::new());
    while pairs.len() < OPTIONS_MAX && lexer.peek().is_some_and(|next| !next.is(")")) {
        let name = if lexer.eat("FORCE QUOTE") { "force_quote".to_owned() } else { lexer.next()?.value()? };
        lexer.eat("AS");
        pairs.push(match name.as_str() {
            "csv" | "binary" if !is_list => ("format".into(), name),
            "header" if !is_list || lexer.peek()?.is_any(&[",", ")"]) => (name, "true".into()),
            _ if lexer.eat("*") => (name, "*".into()),
            _ => (name, lexer.next()?.value()?),
        });
        lexer.eat(",");
    }
    (lexer.eat(")") == is_list && lexer.peek().is_none()).then_some(pairs)
}
