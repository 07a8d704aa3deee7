//! `COPY … TO STDOUT` and `COPY … FROM STDIN`, as text, CSV or binary.

mod options;
mod reader;
mod staged_rows;
mod writer;

pub(crate) use self::options::{CopyFormat, CopyOptions};
pub(crate) use self::reader::CopyReader;
pub(crate) use self::staged_rows::StagedRows;
pub(crate) use self::writer::{CopyWriter, quote_from};
use crate::error::Result;
use crate::lexer::Lexer;
use crate::statement::{Sql, StatementKind};

/// The signature of the binary format, without flags and without an extension.
const BINARY_HEADER: &[u8] = b"PGCOPY\n\xff\r\n\0\0\0\0\0\0\0\0\0";

/// It stands in the place of a row's count of fields.
const BINARY_TRAILER: &[u8] = &[0xff; 2];

#[derive(Debug)]
pub(crate) struct CopyIn {
    /// The table and its list of columns, as the client has written them.
    pub target: String,
    /// A query with these columns.
    pub query: Sql,
    pub options: CopyOptions,
}

#[derive(Debug)]
pub(crate) struct CopyOut {
    pub query: Sql,
    pub options: CopyOptions,
}

/// Parses what follows the word COPY. Returns `None` for a COPY of files, which the engine runs.
pub(crate) fn parse_copy(sql: &Sql, lexer: &mut Lexer) -> Result<Option<StatementKind>> {
    let (start, subquery) = (lexer.offset(), lexer.parenthesized());
    while subquery.is_none() && lexer.next().is_some() && lexer.eat(".") {}
    let table = &sql.text[start..lexer.offset()];
    let columns = subquery.is_none().then(|| lexer.parenthesized()).flatten().map_or("*", |list| &sql.text[list]);
    let target = sql.text[start..lexer.offset()].to_owned();
    let is_in = subquery.is_none() && lexer.eat("FROM STDIN");
    if !is_in && !lexer.eat("TO STDOUT") {
        return Ok(None);
    }
    let query = subquery.map_or_else(|| Ok(Sql::own(format!("SELECT {columns} FROM {table}"))), |it| sql.query(it))?;
    let options = CopyOptions::parse(sql, lexer)?;
    Ok(Some(match is_in {
        true => StatementKind::CopyIn(CopyIn { target, query, options }),
        false => StatementKind::CopyOut(CopyOut { query, options }),
    }))
}
