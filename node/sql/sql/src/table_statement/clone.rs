//! Parses CREATE TABLE … CLONE and CREATE TABLE … LIKE.

use datafusion::sql::sqlparser::tokenizer::Token;

use super::IfExists;
use super::parser::{ParseResult, StatementParser, refuse};
use crate::table_name::TableName;
use crate::time_travel::TableVersion;
use crate::words::is_word;

/// What PostgreSQL's LIKE can include. A table here takes all that it has of them.
const INCLUDED: [&str; 10] = [
    "ALL",
    "COMMENTS",
    "COMPRESSION",
    "CONSTRAINTS",
    "DEFAULTS",
    "GENERATED",
    "IDENTITY",
    "INDEXES",
    "STATISTICS",
    "STORAGE",
];

/// Creates a table with the definition of another.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CloneTable {
    pub if_exists: IfExists,
    pub source: TableName,
    pub version: Option<TableVersion>,
    /// Whether it gets the rows too.
    pub has_rows: bool,
}

impl StatementParser {
    /// `CLONE name [VERSION AS OF n]`, `LIKE name` or `(LIKE name)`, if that comes next.
    pub(super) fn cloned_table(&mut self, if_exists: IfExists) -> ParseResult<Option<CloneTable>> {
        let ahead = |count| &self.inner.peek_nth_token_ref(count).token;
        // Where a table needs its schema, `(like INT)` declares a column.
        let is_name = *ahead(3) == Token::Period
            || matches!(ahead(2), Token::SingleQuotedString(_))
            || self.settings.is_some() && (*ahead(3) == Token::RParen || is_word(ahead(3), "INCLUDING"));
        let is_enclosed = is_name && is_word(ahead(1), "LIKE") && self.inner.consume_token(&Token::LParen);
        let has_rows = ["CLONE", "SHALLOW CLONE", "DEEP CLONE"].iter().any(|words| self.take(words));
        if !has_rows && !self.take("LIKE") {
            return Ok(None);
        }
        let (source, version) = (self.next_name()?, self.version_clause()?);
        if is_enclosed {
            while INCLUDED.iter().any(|part| self.take(&format!("INCLUDING {part}"))) {}
            if self.take("EXCLUDING") || self.inner.consume_token(&Token::Comma) {
                return refuse("LIKE takes a whole definition, and no more", "change it afterwards, by ALTER TABLE");
            }
            self.inner.expect_token(&Token::RParen)?;
        }
        Ok(Some(CloneTable { if_exists, source, version, has_rows }))
    }
}
