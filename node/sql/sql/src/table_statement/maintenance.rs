//! Parses VACUUM, RESTORE, FSCK REPAIR, UNDROP and SHOW DROPPED TABLES.

use datafusion::sql::sqlparser::tokenizer::Token;

use super::TableAction;
use super::parser::{ParseResult, StatementParser, refuse};
use crate::table_name::{TableName, is_bare};
use crate::time_travel::{AS_OF_ARGUMENT, TableVersion, version_of};
use crate::words::is_word;

const UNITS_MS: [(&str, f64); 3] = [("MINUTE", 60_000.0), ("HOUR", 3_600_000.0), ("DAY", 86_400_000.0)];

impl StatementParser {
    /// `VACUUM name [RETAIN n HOURS] [FORCE] [DRY RUN]`, or `VACUUM name PURGE`.
    pub(super) fn vacuum(&mut self) -> ParseResult<(TableName, TableAction)> {
        let (name, retain_ms) = (self.table_name()?, self.retain_ms()?);
        if retain_ms.is_none() && self.take("PURGE") {
            return Ok((name, TableAction::Purge));
        }
        let (is_forced, is_dry_run) = (self.take("FORCE"), self.take("DRY RUN"));
        let is_forced = is_forced || self.take("FORCE");
        if is_forced && retain_ms.is_none() {
            return refuse("FORCE belongs to a retention", "say VACUUM name RETAIN 1 HOUR FORCE, or leave it out");
        }
        Ok((name, TableAction::Vacuum { retain_ms, is_forced, is_dry_run }))
    }

    /// `RETAIN n HOURS`, `DAYS` or `MINUTES` in ms, if that comes next. The number may have a fraction.
    pub(super) fn retain_ms(&mut self) -> ParseResult<Option<u64>> {
        if !self.take("RETAIN") {
            return Ok(None);
        }
        let count = match self.inner.next_token().token {
            Token::Number(text, _) => text.parse::<f64>().ok(),
            _ => None,
        };
        let unit = UNITS_MS.into_iter().find(|(word, _)| self.take(word) || self.take(&format!("{word}S")));
        match count.zip(unit) {
            Some((count, (_, unit_ms))) => Ok(Some((count * unit_ms).round() as u64)),
            None => refuse(
                "RETAIN needs a number that is not negative, and a unit",
                "say RETAIN 168 HOURS, RETAIN 7 DAYS or RETAIN 30 MINUTES",
            ),
        }
    }

    /// `RESTORE [TABLE] name [TO] VERSION AS OF n`.
    pub(super) fn restore(&mut self) -> ParseResult<(TableName, TableAction)> {
        let name = self.table_name()?;
        self.take("TO");
        let Some(version) = self.version_clause()? else {
            let hint =
                "say TO VERSION AS OF 3, or TO TIMESTAMP AS OF '2026-01-31 12:00:00'; DESCRIBE HISTORY lists them";
            return refuse("RESTORE needs a version, as a constant", hint);
        };
        Ok((name, TableAction::Restore(version)))
    }

    /// `VERSION AS OF n` or its like, if that comes next. It has become an argument among the tokens.
    pub(super) fn version_clause(&mut self) -> ParseResult<Option<TableVersion>> {
        if !is_word(&self.inner.peek_nth_token_ref(1).token, AS_OF_ARGUMENT) {
            return Ok(None);
        }
        self.inner.expect_token(&Token::LParen)?;
        self.expect(AS_OF_ARGUMENT)?;
        self.inner.expect_token(&Token::RArrow)?;
        let version = version_of(&self.inner.parse_value()?.value)?;
        self.inner.expect_token(&Token::RParen)?;
        Ok(Some(version))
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
        let name = self.next_name()?;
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
