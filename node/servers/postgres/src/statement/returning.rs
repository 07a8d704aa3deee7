//! `RETURNING`: chooses columns of the rows that a write has changed.

use arrow::array::{AsArray, RecordBatch};
use arrow::ipc::reader::StreamReader;
use shoal_sql::Session;

use super::Sql;
use super::adaptation::qualified_name;
use crate::error::{PgError, Result};
use crate::lexer::{Lexer, Token, TokenKind};
use crate::rows::Column;

/// What may follow the name of the table, and is no alias.
const CLAUSES: [&str; 11] =
    ["SET", "WHERE", "USING", "VALUES", "SELECT", "DEFAULT", "WITH", "TABLE", "FROM", "BY", "("];

#[derive(Debug)]
pub(crate) struct Returning {
    /// A query with the same columns.
    pub description: Sql,
    /// A query of all columns of the table.
    pub whole_table: Sql,
    /// `None` is all of them.
    columns: Vec<Option<String>>,
}

impl Returning {
    /// Also returns where the statement ends without the clause.
    pub(super) fn of(sql: &Sql) -> Result<Option<(usize, Self)>> {
        let mut lexer = Lexer::new(&sql.text);
        let Some(clause) = lexer.find(|token| token.depth == 0 && token.is("RETURNING")) else { return Ok(None) };
        let tokens = Vec::from_iter(lexer);
        let columns = tokens.split(|token| token.is(",")).map(column_of).collect::<Option<_>>().ok_or_else(refusal)?;
        let table = target_of(&sql.text[..clause.start]).ok_or_else(refusal)?;
        // `*` would stand for the columns of the other tables too.
        let mut words = Lexer::new(&sql.text).filter(|token| token.depth == 0);
        let joins = words.find(|token| token.is_any(&["SET", "DELETE"])).is_some_and(|verb| {
            words.take_while(|token| !token.is("WHERE")).any(|it| it.is(if verb.is("SET") { "FROM" } else { "USING" }))
        });
        if joins && tokens.split(|token| token.is(",")).any(|item| matches!(item, [all] if all.is("*"))) {
            return Err(refusal());
        }
        let whole_table = Sql::own(format!("SELECT * FROM {table}"));
        let description = Sql::own(format!("SELECT {} FROM {table}", &sql.text[clause.end()..]));
        Ok(Some((clause.start, Self { description, whole_table, columns })))
    }

    /// Refuses a word that is no column, such as `1` or `current_date`.
    pub(crate) fn check(&self, table: &[Column]) -> Result<()> {
        let has =
            |name: &String| table.iter().any(|column| column.name == *name || column.name.to_lowercase() == *name);
        self.columns.iter().flatten().all(has).then_some(()).ok_or_else(refusal)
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

fn refusal() -> PgError {
    PgError::unsupported("RETURNING of more than the table's columns", "name columns, and compute the rest in a query")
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
        [_, test] if test.is_any(&["ISNULL", "NOTNULL"]) => None,
        [name] | [name, _] if item.iter().all(is_name) => name.value().map(Some),
        [name, word, _] if is_name(name) && word.is("AS") => name.value().map(Some),
        _ => None,
    }
}

/// The table that a statement writes, with its alias.
fn target_of(sql: &str) -> Option<&str> {
    let mut lexer = Lexer::new(sql);
    lexer.find(|token| token.depth == 0 && token.is_any(&["INSERT", "UPDATE", "DELETE"]))?;
    lexer.eat_any(&["INTO", "FROM", "OVERWRITE"]);
    lexer.eat("ONLY");
    let name = qualified_name(&mut lexer)?;
    if lexer.eat("AS") || lexer.peek().is_some_and(|next| !next.is_any(&CLAUSES)) {
        lexer.next();
    }
    Some(&sql[name.start..lexer.offset()])
}
