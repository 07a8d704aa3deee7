//! Joins the executions of one `INSERT … VALUES` into one statement.
//!
//! ```text
//! INSERT INTO t VALUES ($1, $2)   twice   INSERT INTO t VALUES ($1, $2), ($3, $4)
//! ```

use crate::lexer::{Lexer, TokenKind};

/// An `INSERT INTO … VALUES` that reads no table, and has parameters only in its rows.
#[derive(Debug, Clone, Copy)]
pub(crate) struct InsertValues {
    /// The end of the word VALUES.
    start: usize,
    pub rows: usize,
}

impl InsertValues {
    pub(crate) fn of(sql: &str) -> Option<Self> {
        const OTHER_FORMS: [&str; 5] = ["SELECT", "FROM", "TABLE", "WITH", "WHERE"];
        let mut lexer = Lexer::new(sql);
        if !lexer.eat("INSERT INTO") || lexer.clone().any(|token| token.is_any(&OTHER_FORMS)) {
            return None;
        }
        let values = lexer.find(|it| it.depth == 0 && it.is("VALUES") || matches!(it.kind, TokenKind::Parameter(_)))?;
        let mut rows = 0;
        while rows == 0 || lexer.eat(",") {
            lexer.parenthesized()?;
            rows += 1;
        }
        (values.is("VALUES") && lexer.peek().is_none()).then_some(Self { start: values.end(), rows })
    }

    /// Returns the statement with its rows repeated. Each repetition has the next `parameters` numbers.
    pub(crate) fn repeat(self, sql: &str, times: usize, parameters: usize) -> String {
        let (rows, mut joined) = (&sql[self.start..], sql.to_owned());
        for time in 1..times {
            let mut copied = 0;
            joined.push(',');
            for token in Lexer::new(rows) {
                if let TokenKind::Parameter(number) = token.kind {
                    joined += &format!("{}${}", &rows[copied..token.start], time * parameters + number);
                    copied = token.end();
                }
            }
            joined += &rows[copied..];
        }
        joined
    }
}
