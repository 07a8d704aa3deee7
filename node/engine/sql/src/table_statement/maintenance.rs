//! Parses VACUUM, RESTORE, FSCK REPAIR, UNDROP and SHOW DROPPED TABLES.

use datafusion::sql::sqlparser::tokenizer::Token;

use super::TableAction;
use super::parser::{ParseResult, StatementParser, refuse};
use crate::table_name::{TableName, is_bare};
use crate::time_travel::{AS_OF_ARGUMENT, version_of};

impl StatementParser {
    /// `VACUUM name [RETAIN n HOURS] [FORCE] [DRY RUN]`.
    pub(super) fn vacuum(&mut self) -> ParseResult<(TableName, TableAction)> {
        let (name, retain_hours) = (self.table_name()?, self.retain_hours()?);
        let (is_forced, is_dry_run) = (self.take("FORCE"), self.take("DRY RUN"));
        let is_forced = is_forced || self.take("FORCE");
        if is_forced && retain_hours.is_none() {
            return refuse("FORCE belongs to a retention", "say VACUUM name RETAIN 1 HOUR FORCE, or leave it out");
        }
        Ok((name, TableAction::Vacuum { retain_hours, is_forced, is_dry_run }))
    }

    /// `RETAIN n HOURS` or `RETAIN n DAYS`, if that comes next.
    pub(super) fn retain_hours(&mut self) -> ParseResult<Option<u64>> {
        let Some(count) = self.number_after("RETAIN")? else { return Ok(None) };
        if self.take("DAYS") || self.take("DAY") {
            return Ok(Some(count.saturating_mul(24)));
        }
        if !self.take("HOUR") {
            self.expect("HOURS")?;
        }
        Ok(Some(count))
    }

    /// `RESTORE [TABLE] name [TO] VERSION AS OF n`. Its clause has become an argument among the tokens.
    pub(super) fn restore(&mut self) -> ParseResult<(TableName, TableAction)> {
        let name = self.table_name()?;
        self.take("TO");
        if !(self.inner.consume_token(&Token::LParen) && self.take(AS_OF_ARGUMENT)) {
            let hint =
                "say TO VERSION AS OF 3, or TO TIMESTAMP AS OF '2026-01-31 12:00:00'; DESCRIBE HISTORY lists them";
            return refuse("RESTORE needs a version, as a constant", hint);
        }
        self.inner.expect_token(&Token::RArrow)?;
        let version = version_of(&self.inner.parse_value()?.value)?;
        self.inner.expect_token(&Token::RParen)?;
        Ok((name, TableAction::Restore(version)))
    }

    /// `FSCK REPAIR TABLE name [DRY RUN]`.
    pub(super) fn repair(&mut self) -> ParseResult<(TableName, TableAction)> {
        self.expect("REPAIR")?;
        Ok((self.table_name()?, TableAction::Repair { is_dry_run: self.take("DRY RUN") }))
    }

    /// `UNDROP TABLE name [WITH ID 'id']`.
    pub(super) fn undrop(&mut self) -> ParseResult<(TableName, TableAction)> {
        if !self.take("TABLE") {
            return refuse("only a table can be undropped", "say UNDROP TABLE name; SHOW DROPPED TABLES lists them");
        }
        let name = TableName::of(&self.inner.parse_object_name(false)?)?;
        let id = if self.take("WITH ID") { Some(self.inner.parse_literal_string()?) } else { None };
        Ok((name, TableAction::Undrop { id }))
    }

    /// What follows `SHOW DROPPED TABLES`: nothing, or `FROM` and a schema or a folder.
    pub(super) fn show_dropped(&mut self) -> ParseResult<(TableName, TableAction)> {
        let name = match self.take("FROM") || self.take("IN") {
            true => match self.inner.parse_object_name(false)? {
                schema if is_bare(&schema) => TableName::of_schema(&schema)?,
                folder => TableName::of(&folder)?,
            },
            false => TableName { folder: String::new(), shown: String::new() },
        };
        Ok((name, TableAction::ShowDropped))
    }
}
