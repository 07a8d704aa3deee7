//! Parses the statements that create or drop a temporary table or view.

use datafusion::sql::sqlparser::ast::Ident;
use datafusion::sql::sqlparser::parser::{IsOptional, Parser, ParserError};
use datafusion::sql::sqlparser::tokenizer::{Token, TokenWithSpan, Tokenizer};
use shoal_types::{Error, Result};

use super::{Cursor, ScriptStatement, TableWrite};
use crate::dialect::ShoalDialect;
use crate::table_name::is_bare;
use crate::words::{is_word, take_words};

const USAGE: &str = "a temporary table: CREATE TEMP TABLE paid AS SELECT …, or CREATE TEMP TABLE paid (id BIGINT). \
                     A table that is stored has a schema in its name, and no TEMP: CREATE TABLE shop.paid";

/// The functions whose values differ from one statement to the next.
const VARYING: [&str; 11] = [
    "random",
    "rand",
    "uuid",
    "gen_random_uuid",
    "now",
    "today",
    "current_date",
    "current_time",
    "current_timestamp",
    "localtimestamp",
    "tablesample",
];

pub(super) enum NameStatement {
    Create(NameDefinition),
    /// `CREATE TEMP TABLE` with more than names between its name and its query.
    Declare {
        write: TableWrite,
        replaces: bool,
        if_not_exists: bool,
    },
    Drop {
        names: Vec<String>,
        if_exists: bool,
    },
}

pub(super) struct NameDefinition {
    pub name: String,
    pub is_table: bool,
    pub says_temp: bool,
    /// Whether its query calls a function such as `random` or `now`.
    pub varies: bool,
    /// Whether the query calls a stored function or macro, which may be costly or draw values.
    pub calls_stored: bool,
    pub replaces: bool,
    pub if_not_exists: bool,
    /// The query at its place in the script.
    pub placed: ScriptStatement,
    /// The query without comments and line breaks.
    pub query: String,
}

impl NameStatement {
    /// Parses a statement that [names a query](ScriptStatement::names_query).
    pub(super) fn parse(statement: &ScriptStatement) -> Result<Self> {
        let sql = &statement.sql;
        let tokens = tokens_of(sql)?;
        let parser = &mut Parser::new(&ShoalDialect).with_tokens_with_locations(tokens.clone());
        let creates = take_words(parser, "CREATE") || !take_words(parser, "DROP");
        let replaces = creates && take_words(parser, "OR REPLACE");
        let says_temp = take_words(parser, "TEMP") || take_words(parser, "TEMPORARY");
        let is_table = take_words(parser, "TABLE") || !take_words(parser, "VIEW");
        let is_optional = take_words(parser, if creates { "IF NOT EXISTS" } else { "IF EXISTS" });
        let mut names = vec![temporary_name(parser)?];
        if !creates {
            while parser.consume_token(&Token::Comma) {
                names.push(temporary_name(parser)?);
            }
            let _ = take_words(parser, "CASCADE") || take_words(parser, "RESTRICT") || take_words(parser, "PURGE");
            parser.expect_token(&Token::EOF).map_err(malformed)?;
            return Ok(Self::Drop { names, if_exists: is_optional });
        }
        let name = names.concat();
        let behind_name = parser.get_current_token().span.end;
        let columns = parser.parse_parenthesized_column_list(IsOptional::Optional, false).ok();
        let Some(columns) = columns.filter(|_| take_words(parser, "AS") && parser.peek_token() != Token::EOF) else {
            if !says_temp || !is_table {
                return Err(Error::invalid(
                    format!("{name} has no schema, so AS and a query must follow its name"),
                    USAGE,
                ));
            }
            let (before, behind) = sql.split_at(Cursor { text: sql, at: 0, line: 1, column: 1 }.find(behind_name));
            let before = "\n".repeat(before.matches('\n').count()) + "CREATE TABLE ";
            let write =
                TableWrite { name, creates: true, is_path: false, before, behind: behind.into(), line: statement.line };
            return Ok(Self::Declare { write, replaces, if_not_exists: is_optional });
        };
        let first = parser.peek_token().span.start;
        let tokens = &tokens[tokens.partition_point(|token| token.span.start < first)..];
        let start = Cursor { text: sql, at: 0, line: 1, column: 1 }.find(first);
        let placed = crate::words::blank(&sql[..start]) + &sql[start..];
        let has = |word: &str| tokens.iter().any(|token| is_word(&token.token, word));
        let varies = VARYING.into_iter().any(has) || has("USING") && has("SAMPLE");
        let calls_stored = tokens.windows(3).any(|it| it[0].token == Token::Period && it[2].token == Token::LParen);
        Ok(Self::Create(NameDefinition {
            name,
            is_table,
            says_temp,
            varies,
            calls_stored,
            replaces,
            if_not_exists: is_optional,
            placed: ScriptStatement { sql: with_names(placed, &columns), line: statement.line },
            query: with_names(on_one_line(sql, tokens), &columns),
        }))
    }
}

fn tokens_of(sql: &str) -> Result<Vec<TokenWithSpan>> {
    Tokenizer::new(&ShoalDialect, sql).tokenize_with_location().map_err(|error| malformed(error.into()))
}

/// A name with a schema or a path would mean a stored table in the statements after it.
fn temporary_name(parser: &mut Parser) -> Result<String> {
    let name = parser.parse_object_name(false).map_err(malformed)?;
    match name.0.first().and_then(|part| part.as_ident()).filter(|_| is_bare(&name)) {
        Some(bare) if !bare.value.contains('.') => Ok(bare.value.to_lowercase()),
        _ => Err(Error::invalid(format!("{name} is the name of a stored table, and not of a temporary one"), USAGE)),
    }
}

fn malformed(error: ParserError) -> Error {
    shoal_arrow::error::planning_error(error.into()).with_hint(USAGE)
}

fn with_names(query: String, columns: &[Ident]) -> String {
    if columns.is_empty() {
        return query;
    }
    let names: Vec<String> = columns.iter().map(|name| format!("\"{}\"", name.value.replace('"', "\"\""))).collect();
    format!("FROM ({query}\n) AS named ({})", names.join(", "))
}

/// Copies the text of the tokens, with a space for each comment and line break between them.
fn on_one_line(sql: &str, tokens: &[TokenWithSpan]) -> String {
    let mut cursor = Cursor { text: sql, at: 0, line: 1, column: 1 };
    let text = |token: &TokenWithSpan| match token.token {
        Token::Whitespace(_) => " ",
        _ => &sql[cursor.find(token.span.start)..cursor.find(token.span.end)],
    };
    tokens.iter().map(text).collect::<String>().trim().to_owned()
}
