//! `RETURNING`: chooses columns of the rows that a write has changed.

use arrow::array::{AsArray, RecordBatch};
use arrow::ipc::reader::StreamReader;
use shoal_sql::Session;

use super::Sql;
use super::adaptation::qualified_name;
use crate::error::{PgError, Result};
use crate::lexer::{Lexer, Token, TokenKind};

/// What may follow the name of the table, and is no alias.
const CLAUSES: [&str; 11] =
    ["SET", "WHERE", "USING", "VALUES", "SELECT", "DEFAULT", "WITH", "TABLE", "FROM", "BY", "("];

#[derive(Debug)]
pub(crate) struct Returning {
    /// A query with the same columns.
    pub description: Sql,
    /// `None` is all of them.
    columns: Vec<Option<String>>,
}

impl Returning {
    /// Also returns where the statement ends without the clause.
    pub(super) fn of(sql: &Sql) -> Result<Option<(usize, Self)>> {
        let mut lexer = Lexer::new(&sql.text);
        let Some(clause) = lexer.find(|token| token.depth == 0 && token.is("RETURNING")) else { return Ok(None) };
        let refusal =
            || PgError::unsupported("RETURNING of more than the table's columns", "compute the rest in a query");
        let tokens = Vec::from_iter(lexer);
        let columns = tokens.split(|token| token.is(",")).map(column_of).collect::<Option<_>>().ok_or_else(refusal)?;
        let table = target_of(&sql.text[..clause.start]).ok_or_else(refusal)?;
        let description = Sql::own(format!("SELECT {} FROM {table}", &sql.text[clause.end()..]));
        Ok(Some((clause.start, Self { description, columns })))
    }

    /// Takes the rows out of the engine's answer.
    pub(crate) fn rows(&self, answer: &[RecordBatch]) -> Result<Vec<RecordBatch>> {
        let streams =
            answer.iter().filter_map(|batch| batch.column_by_name(Session::RETURNED_ROWS)?.as_binary_opt::<i32>());
        let mut batches = Vec::new();
        for stream in streams.flatten().flatten() {
            let reader = StreamReader::try_new(stream, None)?;
            let names = Vec::from_iter(reader.schema().fields().iter().map(|field| field.name().clone()));
            let places = self.columns.iter().flat_map(|column| {
                let Some(column) = column else { return 0..names.len() };
                let alike = || names.iter().position(|name| name.to_lowercase() == *column);
                names.iter().position(|name| name == column).or_else(alike).map_or(0..0, |at| at..at + 1)
            });
            let places = Vec::from_iter(places);
            for rows in reader {
                batches.push(rows?.project(&places)?);
            }
        }
        Ok(batches)
    }
}

/// Reads `*`, or a column with its table and its alias.
fn column_of(mut item: &[Token]) -> Option<Option<String>> {
    let is_name = |token: &Token| matches!(token.kind, TokenKind::Word | TokenKind::QuotedName);
    while let [_, dot, rest @ ..] = item
        && dot.is(".")
    {
        item = rest;
    }
    match item {
        [all] if all.is("*") => Some(None),
        [name] | [name, _] if item.iter().all(is_name) => name.value().map(Some),
        [name, word, _] if is_name(name) && word.is("AS") => name.value().map(Some),
        _ => None,
    }
}

/// The table that a statement writes, with its alias.
fn target_of(sql: &str) -> Option<&str> {
    let mut lexer = Lexer::new(sql);
    lexer.find(|token| token.depth == 0 && token.is_any(&["INSERT", "UPDATE", "DELETE"]))?;
    lexer.eat_any(&["INTO", "FROM"]);
    lexer.eat("ONLY");
    let name = qualified_name(&mut lexer)?;
    if lexer.eat("AS") || lexer.peek().is_some_and(|next| !next.is_any(&CLAUSES)) {
        lexer.next();
    }
    Some(&sql[name.start..lexer.offset()])
}
