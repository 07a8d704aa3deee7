//! Recognises `ANALYZE` and a `CREATE INDEX` that is not unique. Neither changes any answer.

use super::Sql;
use crate::lexer::Lexer;

/// A statement that has nothing to do here. The client gets a warning that says so.
#[derive(Debug)]
pub(crate) struct Tuning {
    pub tag: &'static str,
    pub warning: &'static str,
    /// A query that plans if the statement's table exists.
    pub check: Option<Sql>,
}

impl Tuning {
    pub(super) fn of(sql: &Sql) -> Option<Self> {
        let mut lexer = Lexer::new(&sql.text);
        let tag = lexer.eat_any(&["ANALYZE", "CREATE INDEX"])?;
        let warning = if tag == "ANALYZE" {
            "there is nothing to analyze: each write records the statistics of its files"
        } else {
            lexer.find(|token| token.is("ON"))?;
            "no index was made: scans skip files by their statistics and partitions"
        };
        lexer.eat_any(&["VERBOSE", "ONLY"]);
        let start = lexer.offset();
        let last = lexer.take_while(|token| !token.is_any(&["(", ",", "USING"])).last();
        let check = last.map(|last| Sql::own(format!("SELECT 1 FROM {}", &sql.text[start..last.end()])));
        Some(Self { tag, warning, check })
    }
}
