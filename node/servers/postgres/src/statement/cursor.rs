//! Parses `DECLARE`, `FETCH` and `MOVE`. A cursor only moves forward.

use super::{Sql, last_name};
use crate::error::{PgError, Result};
use crate::lexer::Lexer;

const FORWARD_ONLY: &str = "a cursor only moves forward: FETCH [FORWARD] [count | ALL] FROM name";

#[derive(Debug)]
pub(crate) struct Declare {
    pub name: String,
    pub is_binary: bool,
    /// Whether it outlasts its transaction.
    pub is_held: bool,
    pub query: Sql,
}

impl Declare {
    pub(super) fn parse(sql: &Sql, lexer: &mut Lexer) -> Result<Self> {
        let (name, mut is_binary) = (lexer.next().and_then(|name| name.value()), false);
        while let Some(option) = lexer.eat_any(&["BINARY", "ASENSITIVE", "INSENSITIVE", "NO SCROLL"]) {
            is_binary |= option == "BINARY";
        }
        if lexer.eat("SCROLL") {
            return Err(PgError::unsupported("SCROLL", FORWARD_ONLY));
        }
        let is_held = lexer.eat("CURSOR WITH HOLD FOR");
        match name.filter(|_| is_held || lexer.eat("CURSOR FOR") || lexer.eat("CURSOR WITHOUT HOLD FOR")) {
            Some(name) => Ok(Self { name, is_binary, is_held, query: sql.query(lexer.offset()..sql.text.len())? }),
            None => Err(sql.syntax_error(lexer, "write: DECLARE name [BINARY] CURSOR [WITH HOLD] FOR query")),
        }
    }
}

#[derive(Debug)]
pub(crate) struct Fetch {
    pub name: String,
    pub count: usize,
    /// Whether the rows are skipped.
    pub is_move: bool,
}

impl Fetch {
    pub(super) fn parse(sql: &Sql, lexer: &mut Lexer, is_move: bool) -> Result<Self> {
        lexer.eat_any(&["NEXT", "FORWARD"]);
        if lexer.eat_any(&["PRIOR", "FIRST", "LAST", "ABSOLUTE", "RELATIVE", "BACKWARD", "-", "0"]).is_some() {
            return Err(PgError::unsupported("this direction", FORWARD_ONLY));
        }
        let count =
            lexer.peek().and_then(|token| if token.is("ALL") { Some(usize::MAX) } else { token.text.parse().ok() });
        if count.is_some() {
            lexer.next();
        }
        lexer.eat_any(&["FROM", "IN"]);
        Ok(Self { name: last_name(sql, lexer)?, count: count.unwrap_or(1), is_move })
    }
}
