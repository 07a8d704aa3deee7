//! Parses the columns of a source, with its primary key and its watermark, and ALTER SOURCE.

use std::collections::BTreeMap;

use datafusion::sql::sqlparser::ast::{BinaryOperator, Expr};
use datafusion::sql::sqlparser::parser::IsOptional;
use datafusion::sql::sqlparser::tokenizer::Token;
use shoal_types::WatermarkRule;

use super::LiveBody;
use crate::duration::interval_us;
use crate::limits::checked;
use crate::table_name::TableName;
use crate::table_statement::parser::{ParseResult, StatementParser, refuse, refuse_unsupported};
use crate::table_statement::{DeclaredColumns, TableAction};
use crate::tree::without_parentheses;

const USAGE: &str = "for example: CREATE SOURCE live.bids (price BIGINT, at TIMESTAMP)";
const RULES: &str = "the column of a source can have NOT NULL, PRIMARY KEY and METADATA FROM";
const COMPUTED: &str = "compute it in a view; a TIMESTAMP takes numbers since 1970, and _at is the time of arrival";

/// ALTER SOURCE. It adds `columns`, unless it has a `change` or `options`.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct AlterSource {
    pub if_exists: bool,
    pub columns: DeclaredColumns,
    /// For each, whether it says IF NOT EXISTS.
    pub may_exist: Vec<bool>,
    /// The columns with METADATA, each with what it is FROM.
    pub metadata: BTreeMap<String, String>,
    pub change: Option<SourceColumnChange>,
    /// The options after SET.
    pub options: Option<BTreeMap<String, String>>,
}

#[derive(Debug, Clone, PartialEq)]
pub struct SourceColumnChange {
    pub column: String,
    pub kind: SourceChangeKind,
}

#[derive(Debug, Clone, PartialEq)]
pub enum SourceChangeKind {
    Drop {
        if_exists: bool,
    },
    Rename {
        to: String,
    },
    /// To the type of the one declared column.
    Widen,
}

/// What has been declared so far.
#[derive(Default)]
struct SourceColumns {
    columns: DeclaredColumns,
    primary_key: Vec<String>,
    metadata: BTreeMap<String, String>,
}

impl StatementParser {
    /// `(name type, …, PRIMARY KEY (…), WATERMARK FOR …)`.
    pub(super) fn source_columns(&mut self) -> ParseResult<LiveBody> {
        let (mut source, mut watermark) = (SourceColumns::default(), None);
        if !self.inner.consume_token(&Token::LParen) {
            return refuse("a source needs a list of its columns", USAGE);
        }
        while self.inner.peek_token() != Token::RParen {
            if self.take("CONSTRAINT") {
                self.inner.parse_identifier()?;
            }
            if self.take("PRIMARY KEY") {
                let names = self.inner.parse_parenthesized_column_list(IsOptional::Mandatory, false)?;
                self.source_key(&mut source, names.into_iter().map(|name| name.value).collect())?;
            } else if !self.take("WATERMARK FOR") {
                self.source_column(&mut source)?;
            } else if watermark.replace(self.watermark()?).is_some() {
                return refuse("the source has two watermarks", "keep that of the column which its windows use");
            }
            if !self.inner.consume_token(&Token::Comma) {
                break;
            }
        }
        self.inner.expect_token(&Token::RParen)?;
        let SourceColumns { columns, primary_key, metadata } = source;
        if columns.is_nullable.is_empty() {
            return refuse("a source needs at least one column", USAGE);
        }
        Ok(LiveBody::Source { columns: Box::new(columns), watermark, primary_key, metadata })
    }

    pub(in crate::table_statement) fn alter_source(&mut self) -> ParseResult<(TableName, TableAction)> {
        const CHANGES: &str = "ALTER SOURCE can ADD columns, DROP, RENAME or ALTER the TYPE of one, or SET options";
        const ANEW: &str = "shoal mv renames a source; for all else create another";
        let (if_exists, name) = (self.take("IF EXISTS"), self.next_name()?);
        if self.take("SET") {
            let alter = AlterSource { if_exists, options: Some(self.option_list()?), ..AlterSource::default() };
            return Ok((name, TableAction::AlterSource(Box::new(alter))));
        }
        let (mut source, mut may_exist) = (SourceColumns::default(), Vec::new());
        let change = self.source_change(&mut source.columns)?;
        if change.is_some() && self.inner.peek_token() == Token::Comma {
            return refuse(CHANGES, "write a statement for each change");
        }
        while change.is_none() && (may_exist.is_empty() || self.inner.consume_token(&Token::Comma)) {
            if !self.take("ADD") || ["PRIMARY KEY", "CONSTRAINT", "WATERMARK FOR"].iter().any(|it| self.take(it)) {
                return refuse(CHANGES, ANEW);
            }
            self.take("COLUMN");
            may_exist.push(self.take("IF NOT EXISTS"));
            self.source_column(&mut source)?;
        }
        let SourceColumns { columns, primary_key, metadata } = source;
        if !primary_key.is_empty() || columns.is_nullable.contains(&false) {
            return refuse("an added column is NULL in the rows before it", "leave out NOT NULL and PRIMARY KEY");
        }
        let alter = AlterSource { if_exists, columns, may_exist, metadata, change, options: None };
        Ok((name, TableAction::AlterSource(Box::new(alter))))
    }

    fn source_change(&mut self, types: &mut DeclaredColumns) -> ParseResult<Option<SourceColumnChange>> {
        if self.take("RENAME TO") {
            return Ok(None);
        }
        let Some(verb) = ["DROP", "RENAME", "ALTER"].into_iter().find(|verb| self.take(verb)) else { return Ok(None) };
        self.take("COLUMN");
        let (if_exists, column) = (verb == "DROP" && self.take("IF EXISTS"), self.inner.parse_identifier()?);
        let kind = match verb {
            "DROP" => SourceChangeKind::Drop { if_exists },
            "RENAME" => {
                self.expect("TO")?;
                SourceChangeKind::Rename { to: self.inner.parse_identifier()?.value }
            }
            _ => {
                self.take("SET DATA");
                self.expect("TYPE")?;
                self.column_type(types, column.clone())?;
                SourceChangeKind::Widen
            }
        };
        Ok(Some(SourceColumnChange { column: column.value, kind }))
    }

    fn source_column(&mut self, source: &mut SourceColumns) -> ParseResult<()> {
        source.columns.checks.extend(self.optional_check()?);
        source.columns.refuse_rules("a source")?;
        let (name, at) = (self.inner.parse_identifier()?, source.columns.is_nullable.len());
        if self.inner.peek_token() == Token::LParen {
            return refuse_unsupported(format!("{name} (…) is not supported"), RULES);
        }
        let computed = || refuse(format!("a source cannot compute its column {name}"), COMPUTED);
        if self.take("AS") {
            return computed();
        }
        self.column_type(&mut source.columns, name.clone())?;
        loop {
            if self.take("AS") {
                return computed();
            } else if self.take("NOT NULL") {
                source.columns.is_nullable[at] = false;
            } else if self.take("COMMENT") {
                source.columns.comments[at] = Some(self.inner.parse_literal_string()?);
            } else if self.take("PRIMARY KEY") {
                self.source_key(source, vec![name.value.clone()])?;
            } else if self.take("METADATA") {
                let from = if self.take("FROM") { self.inner.parse_literal_string()? } else { name.value.clone() };
                // Flink's word for a column that is not written back, which holds for all of them here.
                self.take("VIRTUAL");
                source.metadata.insert(name.value.clone(), from);
            } else if !self.take("NULL") && !self.column_rule(&mut source.columns.rules[at])? {
                break;
            }
        }
        if let Token::Word(option) = self.inner.peek_token().token {
            return refuse_unsupported(format!("{option} is not supported, on the column {name}"), RULES);
        }
        source.columns.refuse_rules("a source")
    }

    fn source_key(&mut self, source: &mut SourceColumns, names: Vec<String>) -> ParseResult<()> {
        self.take("NOT ENFORCED");
        if !std::mem::replace(&mut source.primary_key, names).is_empty() {
            return refuse("the source has two primary keys", "one of several columns is written PRIMARY KEY (a, b)");
        }
        Ok(())
    }

    /// `at AS at - INTERVAL '4 seconds'`, or `at AS at`.
    fn watermark(&mut self) -> ParseResult<WatermarkRule> {
        let column = self.inner.parse_identifier()?;
        self.expect("AS")?;
        let rule = checked(self.inner.parse_expr()?)?;
        let (time, delay) = match without_parentheses(&rule) {
            Expr::BinaryOp { left, op: BinaryOperator::Minus, right } => (left.as_ref(), Some(right)),
            time => (time, None),
        };
        if !matches!(time, Expr::Identifier(name) if name.value.eq_ignore_ascii_case(&column.value)) {
            let hint = format!("write: WATERMARK FOR {column} AS {column} - INTERVAL '4 seconds'");
            return refuse(format!("a watermark is its column minus a constant delay, and not {rule}"), &hint);
        }
        let delay_us = delay.map_or(Ok(0), |delay| interval_us(delay, "the delay of the watermark"))?;
        Ok(WatermarkRule { column: column.value, delay_us })
    }
}
