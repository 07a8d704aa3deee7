//! Parses `COPY query TO 'file' (options)`, which writes a query's result to a file on the client.

use datafusion::sql::sqlparser::dialect::GenericDialect;
use datafusion::sql::sqlparser::tokenizer::{Token, TokenWithSpan, Tokenizer};
use shoal_types::{Error, ErrorCode, Result};

use super::{Cursor, ScriptStatement};
use crate::words::{blank, is_word, leading_words};

const USAGE: &str = "for example: COPY (SELECT * FROM 'a.csv') TO 'b.parquet'; COPY 'a.csv' TO 'b' (FORMAT parquet)";

/// A COPY statement with all of its options.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Export {
    pub query: ScriptStatement,
    pub file: String,
    /// Each option's name in uppercase, with its values. The caller interprets them.
    pub options: Vec<(String, Vec<String>)>,
}

/// The query and destination of a COPY statement that has no option but its format.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Copied {
    pub query: ScriptStatement,
    pub file: String,
    /// The format, if the statement names one.
    pub format: Option<String>,
}

impl TryFrom<Export> for Copied {
    type Error = Error;

    fn try_from(Export { query, file, options }: Export) -> Result<Self> {
        let mut format = None;
        for (name, values) in options {
            match (name.as_str(), values.concat().to_ascii_lowercase()) {
                ("FORMAT", value) => format = Some(value),
                ("HEADER", value) if value.is_empty() || value == "true" => {}
                _ => return Err(wrong(format!("COPY does not know {}", name.to_ascii_lowercase()))),
            }
        }
        Ok(Self { query, file, format })
    }
}

/// Parses a COPY … TO; returns `None` for other statements.
pub(super) fn export(statement: &ScriptStatement) -> Result<Option<Export>> {
    let sql = &statement.sql;
    let begin = match &leading_words(sql, 1)[..] {
        [(word, end)] if word == "COPY" && !is_copy_from(sql) => *end,
        _ => return Ok(None),
    };
    let tokens = Tokenizer::new(&GenericDialect {}, sql).tokenize_with_location();
    let mut tokens: Vec<TokenWithSpan> =
        tokens.map_err(|error| wrong(error.to_string()).with_code(ErrorCode::Syntax))?;
    tokens.retain(|token| !matches!(token.token, Token::Whitespace(_) | Token::EOF));
    // The last TO before a string belongs to COPY; earlier ones belong to the query.
    let to = tokens.windows(2).rposition(|pair| is_word(&pair[0].token, "TO") && text_of(&pair[1].token).is_some());
    let Some(to) = to else { return Err(wrong("COPY wants TO or FROM, and a file's name in quotes".into())) };
    let end = Cursor { text: sql, at: 0, line: 1, column: 1 }.find(tokens[to].span.start);
    let source = &sql[begin..end];
    let mut query = blank(&sql[..begin]);
    if !source.trim_start().starts_with('(') {
        // FROM has the length of COPY, so positions stay the same.
        query.truncate(query.len().saturating_sub(4));
        query.push_str("FROM");
    }
    let after_file: Vec<&Token> = tokens[to + 2..].iter().map(|token| &token.token).collect();
    Ok(Some(Export {
        query: ScriptStatement { sql: query + source, line: statement.line },
        file: text_of(&tokens[to + 1].token).unwrap_or_default().to_owned(),
        options: copy_options(&after_file)?,
    }))
}

/// Whether a statement is a COPY that loads a table.
pub(crate) fn is_copy_from(sql: &str) -> bool {
    if leading_words(sql, 1).first().is_none_or(|(word, _)| word != "COPY") {
        return false;
    }
    let tokens = Tokenizer::new(&GenericDialect {}, sql).tokenize().unwrap_or_default();
    let mut tokens = tokens.iter().filter(|token| !matches!(token, Token::Whitespace(_)));
    let mut depth = 0_i64;
    let direction = tokens.find(|token| {
        depth += i64::from(**token == Token::LParen) - i64::from(**token == Token::RParen);
        depth == 0 && (is_word(token, "FROM") || is_word(token, "TO"))
    });
    direction.is_some_and(|word| is_word(word, "FROM"))
}

/// Reads `[WITH] (NAME value, NAME (value, …), NAME)`, PostgreSQL's older `CSV HEADER DELIMITER AS ';'`, and
/// DataFusion's `STORED AS x PARTITIONED BY (…)`.
pub(crate) fn copy_options(mut tokens: &[&Token]) -> Result<Vec<(String, Vec<String>)>> {
    let mut options: Vec<(String, Vec<String>)> = Vec::new();
    while let [first, rest @ ..] = tokens {
        tokens = rest;
        let name = match first {
            Token::LParen | Token::RParen | Token::Comma => continue,
            Token::Word(word) => word.value.to_ascii_uppercase(),
            Token::SingleQuotedString(name) if !matches!(rest, [] | [Token::RParen, ..]) => name.to_ascii_uppercase(),
            other => return Err(wrong(format!("COPY has {other} where the name of an option belongs"))),
        };
        let option = match name.as_str() {
            "WITH" => continue,
            "CSV" => ("FORMAT".into(), vec![name]),
            "STORED" => ("FORMAT".into(), values(&name, &mut tokens)?),
            "PARTITIONED" => ("PARTITION_BY".into(), values(&name, &mut tokens)?),
            _ => (name.clone(), values(&name, &mut tokens)?),
        };
        if options.iter().any(|(known, _)| *known == option.0) {
            return Err(wrong(format!("COPY has the option {} twice", option.0)));
        }
        options.push(option);
    }
    Ok(options)
}

/// Takes the values of the option `name` from the start of `tokens`.
fn values(name: &str, tokens: &mut &[&Token]) -> Result<Vec<String>> {
    if let [first, rest @ ..] = *tokens
        && (**first == Token::Eq || is_word(first, "AS") || is_word(first, "BY"))
    {
        *tokens = rest;
    }
    let is_flag = |token: &Token| ["TRUE", "FALSE", "ON", "OFF"].iter().any(|flag| is_word(token, flag));
    let (values, taken) = match *tokens {
        [] | [Token::Comma | Token::RParen, ..] => return Ok(Vec::new()),
        // Without commas, the next option may follow at once.
        [word @ Token::Word(_), ..] if name == "HEADER" && !is_flag(word) => return Ok(Vec::new()),
        [Token::LParen | Token::LBracket, list @ ..] => {
            let end = list.iter().position(|token| matches!(token, Token::RParen | Token::RBracket));
            let end = end.ok_or_else(|| wrong(format!("the list behind {name} has no end")))?;
            (&list[..end], end + 2)
        }
        all => (&all[..1], 1),
    };
    *tokens = &tokens[taken..];
    let value = |token: &&Token| match token {
        Token::Word(word) => Ok(word.value.clone()),
        Token::Number(number, _) => Ok(number.clone()),
        other => text_of(other).map(str::to_owned).ok_or_else(|| wrong(format!("{other} is no value for {name}"))),
    };
    values.iter().filter(|token| !matches!(token, Token::Comma)).map(value).collect()
}

fn text_of(token: &Token) -> Option<&str> {
    match token {
        Token::SingleQuotedString(text) | Token::EscapedStringLiteral(text) => Some(text),
        _ => None,
    }
}

fn wrong(what: String) -> Error {
    Error::invalid(what, USAGE)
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
        check("COPY t FROM 'x'", None);
        for wrong in ["COPY t TO y", "COPY t TO 'y' (DELIMITER ';')"] {
            assert!(statements(wrong)[0].copied().is_err(), "{wrong}");
        }
    }

    #[test]
    fn options_come_with_their_values_in_each_spelling() {
        let options = |text: &str| {
            let export = statements(&format!("COPY t TO 'y' {text}"))[0].export().ok()??;
            let all: Vec<_> =
                export.options.iter().map(|(name, values)| format!("{name}={}", values.join("+"))).collect();
            Some(all.join(" "))
        };
        for (text, expected) in [
            ("(header, Delimiter ';', NULL '')", "HEADER= DELIMITER=; NULL="),
            ("(PARTITION_BY (a, \"B c\"), HEADER false)", "PARTITION_BY=a+B c HEADER=false"),
            ("WITH CSV HEADER DELIMITER AS E'\\t'", "FORMAT=CSV HEADER= DELIMITER=\t"),
            ("STORED AS parquet PARTITIONED BY (a)", "FORMAT=parquet PARTITION_BY=a"),
        ] {
            assert_eq!(options(text).as_deref(), Some(expected));
        }
        for wrong in ["(HEADER, HEADER false)", "(PARTITION_BY (a", "('x')", "(QUOTE *)"] {
            assert_eq!(options(wrong), None, "{wrong}");
        }
    }

    proptest::proptest! {
        #[test]
        fn any_text_is_the_value_of_its_option(text in "[a,;()=' \t]{0,6}") {
            let sql = format!("COPY t TO 'y' (NULL '{}', HEADER)", text.replace('\'', "''"));
            let options = statements(&sql)[0].export().unwrap().unwrap().options;
            proptest::prop_assert_eq!(options, [("NULL".to_owned(), vec![text]), ("HEADER".to_owned(), vec![])]);
        }
    }
}
