//! Parses declared columns, and builds the query that tells their types.

use datafusion::sql::sqlparser::ast::{Array, DataType, Expr, Ident, Query, SelectItem, TimezoneInfo};
use datafusion::sql::sqlparser::tokenizer::Token;

use super::parser::{ParseResult, StatementParser, refuse};
use super::tree::{call, cast, named, select, text};

const CONSTRAINTS: &str = "a column can have NOT NULL and COMMENT; keep keys unique with MERGE";

/// How deep structs and maps may nest.
const DEPTH_MAX: usize = 32;

/// Declared columns. [`QueryPart::Columns`](super::QueryPart) gives their names and types.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct DeclaredColumns {
    pub is_nullable: Vec<bool>,
    pub comments: Vec<Option<String>>,
    names: Vec<Ident>,
    /// For each, an expression of its type. It is planned and never run.
    samples: Vec<Expr>,
}

impl DeclaredColumns {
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
        Ok(Some(columns))
    }

    /// Adds the next column to those before it.
    pub(super) fn column(&mut self, mut columns: DeclaredColumns) -> ParseResult<DeclaredColumns> {
        let constraints = ["PRIMARY KEY", "FOREIGN KEY", "CONSTRAINT"];
        if self.inner.peek_nth_token_ref(2).token == Token::Period && self.take("LIKE") {
            return refuse("LIKE cannot stand beside other columns", "add those afterwards, by ALTER TABLE");
        }
        if let Some(constraint) = constraints.into_iter().find(|words| self.take(words)) {
            return refuse(format!("{constraint} is not supported"), CONSTRAINTS);
        }
        let name = self.inner.parse_identifier()?;
        if self.inner.peek_token() == Token::LParen {
            return refuse(format!("{name} (…) is not supported"), CONSTRAINTS);
        }
        let at = columns.names.len();
        self.column_type(&mut columns, name.clone())?;
        loop {
            if self.take("NOT NULL") {
                columns.is_nullable[at] = false;
            } else if self.take("COMMENT") {
                columns.comments[at] = Some(self.inner.parse_literal_string()?);
            } else if !self.take("NULL") && !self.take("DEFAULT NULL") {
                break;
            }
        }
        let primary_key = self.take("PRIMARY KEY").then(|| "PRIMARY KEY".to_owned());
        let other = || if let Token::Word(word) = self.inner.peek_token().token { Some(word.value) } else { None };
        if let Some(option) = primary_key.or_else(other) {
            return refuse(format!("{option} is not supported, on the column {name}"), CONSTRAINTS);
        }
        Ok(columns)
    }

    /// Adds a column of the type that comes next.
    pub(super) fn column_type(&mut self, columns: &mut DeclaredColumns, name: Ident) -> ParseResult<()> {
        if columns.names.iter().any(|earlier| earlier.value.eq_ignore_ascii_case(&name.value)) {
            return refuse(format!("the column {name} is declared twice"), "give each column a name of its own");
        }
        columns.samples.push(self.sample_of_type(0)?);
        columns.names.push(name);
        columns.is_nullable.push(true);
        columns.comments.push(None);
        Ok(())
    }

    /// Parses a type, and returns an expression that has it. CAST knows neither `STRUCT(…)` nor `MAP(…)`.
    fn sample_of_type(&mut self, depth: usize) -> ParseResult<Expr> {
        if depth > DEPTH_MAX {
            return refuse(format!("a type nests more than {DEPTH_MAX} deep"), "flatten it");
        }
        let list = |item| Expr::Array(Array { elem: vec![item], named: false });
        let has_parts = self.inner.peek_nth_token_ref(1).token == Token::LParen;
        let mut sample = if has_parts && self.take("STRUCT") {
            let mut parts = Vec::new();
            while self.inner.consume_token(if parts.is_empty() { &Token::LParen } else { &Token::Comma }) {
                parts.extend([text(Some(&self.inner.parse_identifier()?.value)), self.sample_of_type(depth + 1)?]);
            }
            call("named_struct", parts)
        } else if has_parts && self.take("MAP") {
            self.inner.expect_token(&Token::LParen)?;
            let keys = list(self.sample_of_type(depth + 1)?);
            self.inner.expect_token(&Token::Comma)?;
            call("map", vec![keys, list(self.sample_of_type(depth + 1)?)])
        } else {
            return Ok(cast(text(None), self.plain_type()?));
        };
        self.inner.expect_token(&Token::RParen)?;
        for _ in depth..DEPTH_MAX {
            if self.inner.consume_tokens(&[Token::LBracket, Token::RBracket]) {
                sample = list(sample);
            }
        }
        Ok(sample)
    }

    /// Also takes the names that other engines have for our types.
    fn plain_type(&mut self) -> ParseResult<DataType> {
        let parsed = self.inner.parse_data_type()?;
        Ok(match parsed.to_string().to_ascii_uppercase().as_str() {
            "LONG" => DataType::BigInt(None),
            "SHORT" => DataType::SmallInt(None),
            "BYTE" => DataType::TinyInt(None),
            "BLOB" | "BINARY" | "VARBINARY" => DataType::Bytea,
            "UUID" | "JSON" => DataType::Varchar(None),
            "DATETIME" | "TIMESTAMP_NTZ" => DataType::Timestamp(None, TimezoneInfo::None),
            _ => parsed,
        })
    }
}
