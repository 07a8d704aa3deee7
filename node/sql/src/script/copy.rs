//! Parses `COPY query TO 'file'`, which writes a query's result to a file on the client.

use datafusion::sql::sqlparser::dialect::GenericDialect;
use datafusion::sql::sqlparser::tokenizer::{Token, TokenWithSpan, Tokenizer};
use shoal_types::{Error, Result};

use super::{Cursor, ScriptStatement, blank, leading_words};

const USAGE: &str = "for example: COPY (SELECT * FROM 'a.csv') TO 'b.parquet'; COPY 'a.csv' TO 'b' (FORMAT parquet)";

/// The query and destination of a COPY statement.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Copied {
    pub query: ScriptStatement,
    pub file: String,
    /// The format, if the statement names one.
    pub format: Option<String>,
}

/// Parses a COPY statement; returns `None` for other statements.
pub(super) fn copied(statement: &ScriptStatement) -> Result<Option<Copied>> {
    let sql = &statement.sql;
    let begin = match &leading_words(sql, 1)[..] {
        [(word, end)] if word == "COPY" => *end,
        _ => return Ok(None),
    };
    let wrong = |what: &str| Error::invalid(what, USAGE);
    let tokens = Tokenizer::new(&GenericDialect {}, sql).tokenize_with_location();
    let tokens: Vec<TokenWithSpan> = tokens.map_err(|error| wrong(&error.to_string()))?;
    let tokens: Vec<&TokenWithSpan> =
        tokens.iter().filter(|token| !matches!(token.token, Token::Whitespace(_) | Token::EOF)).collect();
    // The last TO before a string belongs to COPY; earlier ones belong to the query.
    let to = tokens.windows(2).rposition(|pair| is_word(&pair[0].token, "TO") && text_of(&pair[1].token).is_some());
    let Some(to) = to else { return Err(wrong("COPY wants TO and a file's name in quotes")) };
    let end = Cursor { text: sql, at: 0, line: 1, column: 1 }.find(tokens[to].span.start);
    let source = &sql[begin..end];
    let mut query = blank(&sql[..begin]);
    if !source.trim_start().starts_with('(') {
        // FROM has the length of COPY, so positions stay the same.
        query.truncate(query.len().saturating_sub(4));
        query.push_str("FROM");
    }
    let format = format(&tokens[to + 2..]).map_err(|option| wrong(&format!("COPY does not know {option}")))?;
    Ok(Some(Copied {
        query: ScriptStatement { sql: query + source, line: statement.line },
        file: text_of(&tokens[to + 1].token).unwrap_or_default().to_owned(),
        format,
    }))
}

/// Reads the format from `STORED AS x` or `[WITH] (FORMAT x, HEADER)`.
///
/// # Errors
/// Returns the name of an unknown option.
fn format(options: &[&TokenWithSpan]) -> std::result::Result<Option<String>, String> {
    let mut words = options.iter().map(|token| &token.token).filter(|token| {
        !matches!(token, Token::LParen | Token::RParen | Token::Comma | Token::Eq) && !is_word(token, "WITH")
    });
    let mut format = None;
    while let Some(option) = words.next() {
        if is_word(option, "STORED") || is_word(option, "AS") {
            if is_word(option, "AS") {
                format = words.next().map(lowercase_text);
            }
        } else if is_word(option, "FORMAT") {
            format = words.next().map(lowercase_text);
        } else if !is_word(option, "HEADER") && !is_word(option, "TRUE") {
            return Err(lowercase_text(option));
        }
    }
    Ok(format)
}

fn is_word(token: &Token, expected: &str) -> bool {
    matches!(token, Token::Word(word) if word.quote_style.is_none() && word.value.eq_ignore_ascii_case(expected))
}

fn text_of(token: &Token) -> Option<&str> {
    match token {
        Token::SingleQuotedString(text) => Some(text),
        _ => None,
    }
}

fn lowercase_text(token: &Token) -> String {
    text_of(token).map_or_else(|| token.to_string(), str::to_owned).to_ascii_lowercase()
}

#[cfg(test)]
mod tests {
    use crate::script::statements;

    fn check(sql: &str, expected: Option<(&str, &str, Option<&str>)>) {
        let found = statements(sql)[0].copied().unwrap_or_else(|error| panic!("{sql}: {error}"));
        let found = found.as_ref().map(|found| (found.query.sql.trim(), found.file.as_str(), found.format.as_deref()));
        assert_eq!(found, expected, "{sql}");
    }

    #[test]
    fn a_query_or_a_table_is_copied_to_a_file() {
        check("SELECT 1", None);
        check("copy (SELECT 'x' AS to FROM t) TO 'a b.csv'", Some(("(SELECT 'x' AS to FROM t)", "a b.csv", None)));
        check("COPY 'x.csv' TO 'y' (FORMAT PARQUET)", Some(("FROM 'x.csv'", "y", Some("parquet"))));
        check("COPY t TO 'y' WITH (FORMAT 'csv', HEADER true)", Some(("FROM t", "y", Some("csv"))));
        check("COPY t TO 'y' STORED AS JSON", Some(("FROM t", "y", Some("json"))));
        for wrong in ["COPY t FROM 'x'", "COPY t TO y", "COPY t TO 'y' (DELIMITER ';')"] {
            assert!(statements(wrong)[0].copied().is_err(), "{wrong}");
        }
    }
}
