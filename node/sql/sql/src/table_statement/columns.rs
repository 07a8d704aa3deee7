//! Parses declared columns, and builds the query that tells their types.

use datafusion::sql::sqlparser::ast::{Array, DataType, Expr, Ident, Query, SelectItem, TimezoneInfo};
use datafusion::sql::sqlparser::tokenizer::Token;
use shoal_types::limits::TYPE_DEPTH_MAX;

use super::declared_rules::{CONSTRAINTS, DeclaredCheck, DeclaredRules};
use super::keys::{DeclaredIdentity, DeclaredKey};
use super::parser::{ParseResult, StatementParser, refuse, refuse_unsupported};
use super::tree::{call, cast, named, select, text};
use crate::postgres::DeclaredType;

/// Declared columns. [`QueryPart::Columns`](super::QueryPart) gives their names and types.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct DeclaredColumns {
    pub is_nullable: Vec<bool>,
    pub comments: Vec<Option<String>>,
    pub rules: Vec<DeclaredRules>,
    /// The constraints that stand beside the columns.
    pub checks: Vec<DeclaredCheck>,
    pub keys: Vec<DeclaredKey>,
    pub identities: Vec<DeclaredIdentity>,
    names: Vec<Ident>,
    /// For each, an expression of its type. It is planned and never run.
    samples: Vec<Expr>,
    /// For each, its type as it is written. That of a struct or a map is empty.
    written_types: Vec<String>,
}

impl DeclaredColumns {
    /// Fails for the rules that only a table's writer obeys.
    pub(super) fn refuse_rules(&self, kind: &str) -> ParseResult<()> {
        if !self.keys.is_empty() || !self.identities.is_empty() {
            return refuse(
                format!("{kind} cannot have this key or identity"),
                "declare it on a table that takes its rows",
            );
        }
        if self.checks.is_empty() && self.rules.iter().all(|rules| !rules.gives_value() && rules.checks.is_empty()) {
            return Ok(());
        }
        refuse(format!("{kind} has no DEFAULT, CHECK or GENERATED"), "declare them on a table that takes its rows")
    }

    /// Whether the column at this place is declared as `jsonb`.
    pub fn is_document(&self, at: usize) -> bool {
        matches!(self.samples.get(at), Some(Expr::Cast { data_type: DataType::JSONB, .. }))
    }

    /// The type of the column at this place, if PostgreSQL allows fewer values in it than a table does.
    pub fn declared_type(&self, at: usize) -> Option<&String> {
        self.written_types.get(at).filter(|name| DeclaredType::named(name).is_some())
    }

    /// `SELECT CAST(NULL AS type) AS name, …`: types mean what they mean in a query.
    pub(super) fn query(&self) -> Box<Query> {
        let columns = self.names.iter().zip(&self.samples).map(|(name, sample)| named(sample.clone(), &name.value));
        select(columns.collect(), Vec::new(), None, Vec::new())
    }

    /// `CAST(name AS type) AS name, …`. Structs and maps are taken as they are.
    pub(super) fn casts(&self) -> Vec<SelectItem> {
        let typed = |(name, sample): (&Ident, &Expr)| match (Expr::Identifier(name.clone()), sample) {
            (column, Expr::Cast { data_type, .. }) => named(cast(column, data_type.clone()), &name.value),
            (column, _) => named(column, &name.value),
        };
        self.names.iter().zip(&self.samples).map(typed).collect()
    }
}

impl StatementParser {
    /// `(name type, …)`, if that comes next.
    pub(super) fn optional_columns(&mut self) -> ParseResult<Option<DeclaredColumns>> {
        if !self.inner.consume_token(&Token::LParen) {
            return Ok(None);
        }
        let mut columns = self.column(DeclaredColumns::default())?;
        while self.inner.consume_token(&Token::Comma) && self.inner.peek_token() != Token::RParen {
            columns = self.column(columns)?;
        }
        self.inner.expect_token(&Token::RParen)?;
        if columns.names.is_empty() {
            return refuse("a table needs at least one column", "declare its columns beside the constraint");
        }
        Ok(Some(columns))
    }

    /// Adds the next column or constraint to those before it.
    pub(super) fn column(&mut self, mut columns: DeclaredColumns) -> ParseResult<DeclaredColumns> {
        if self.inner.peek_nth_token_ref(2).token == Token::Period && self.take("LIKE") {
            return refuse("LIKE cannot stand beside other columns", "add those afterwards, by ALTER TABLE");
        }
        if self.take("WATERMARK FOR") {
            return refuse("a table has no watermark", "a stream is made by CREATE SOURCE, with the same columns");
        }
        if self.table_key(&mut columns)? {
            return Ok(columns);
        }
        if let Some(check) = self.optional_check()? {
            columns.checks.push(check);
            return Ok(columns);
        }
        let name = self.inner.parse_identifier()?;
        if self.inner.peek_token() == Token::LParen {
            return refuse_unsupported(format!("{name} (…) is not supported"), CONSTRAINTS);
        }
        let at = columns.names.len();
        self.column_type(&mut columns, name.clone())?;
        loop {
            if self.take("NOT NULL") {
                columns.is_nullable[at] = false;
            } else if self.take("COMMENT") {
                columns.comments[at] = Some(self.inner.parse_literal_string()?);
            } else if !self.take("NULL")
                && !self.column_key(&mut columns, &name.value)?
                && !self.column_rule(&mut columns.rules[at])?
            {
                break;
            }
        }
        if let Token::Word(option) = self.inner.peek_token().token {
            return refuse_unsupported(format!("{option} is not supported, on the column {name}"), CONSTRAINTS);
        }
        Ok(columns)
    }

    /// Adds a column of the type that comes next.
    pub(super) fn column_type(&mut self, columns: &mut DeclaredColumns, name: Ident) -> ParseResult<()> {
        if columns.names.iter().any(|earlier| earlier.value.eq_ignore_ascii_case(&name.value)) {
            return refuse(format!("the column {name} is declared twice"), "give each column a name of its own");
        }
        columns.identities.extend(DeclaredIdentity::of_type(&name.value, &self.inner.peek_token_ref().token));
        let (sample, written) = self.sample_of_type(0)?;
        columns.written_types.push(written);
        columns.rules.push(DeclaredRules::of_type(&sample));
        columns.samples.push(sample);
        columns.names.push(name);
        columns.is_nullable.push(true);
        columns.comments.push(None);
        Ok(())
    }

    /// Parses a type, and returns an expression that has it and its name. CAST knows neither `STRUCT(…)` nor `MAP(…)`.
    fn sample_of_type(&mut self, depth: usize) -> ParseResult<(Expr, String)> {
        if depth > TYPE_DEPTH_MAX {
            return refuse(format!("a type nests more than {TYPE_DEPTH_MAX} levels deep"), "flatten it");
        }
        let list = |item| Expr::Array(Array { elem: vec![item], named: false });
        let has_parts = self.inner.peek_nth_token_ref(1).token == Token::LParen;
        let mut sample = if has_parts && self.take("STRUCT") {
            let mut parts = Vec::new();
            while self.inner.consume_token(if parts.is_empty() { &Token::LParen } else { &Token::Comma }) {
                parts.extend([text(Some(&self.inner.parse_identifier()?.value)), self.sample_of_type(depth + 1)?.0]);
            }
            call("named_struct", parts)
        } else if has_parts && self.take("MAP") {
            self.inner.expect_token(&Token::LParen)?;
            let keys = list(self.sample_of_type(depth + 1)?.0);
            self.inner.expect_token(&Token::Comma)?;
            call("map", vec![keys, list(self.sample_of_type(depth + 1)?.0)])
        } else {
            let parsed = self.inner.parse_data_type()?;
            let written = parsed.to_string().to_ascii_uppercase();
            return Ok((cast(text(None), plain_type(parsed, &written)), written));
        };
        self.inner.expect_token(&Token::RParen)?;
        // One more than the limit, so that the column is refused for its depth.
        for _ in depth..=TYPE_DEPTH_MAX {
            if self.inner.consume_tokens(&[Token::LBracket, Token::RBracket]) {
                sample = list(sample);
            }
        }
        Ok((sample, String::new()))
    }
}

/// Also takes the names that other engines have for our types.
fn plain_type(parsed: DataType, written: &str) -> DataType {
    match written {
        "SERIAL" | "SERIAL4" => DataType::Int(None),
        "LONG" | "BIGSERIAL" | "SERIAL8" => DataType::BigInt(None),
        "SHORT" | "SMALLSERIAL" | "SERIAL2" => DataType::SmallInt(None),
        "BYTE" => DataType::TinyInt(None),
        "BLOB" | "BINARY" | "VARBINARY" => DataType::Bytea,
        "UUID" | "JSON" => DataType::Varchar(None),
        // Alone within MAP(…), the word has been taken for a name.
        "INTERVAL" => DataType::Interval { fields: None, precision: None },
        "DATETIME" | "TIMESTAMP_NTZ" => DataType::Timestamp(None, TimezoneInfo::None),
        _ => parsed,
    }
}
