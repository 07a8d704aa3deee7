//! Parses CREATE SOURCE, CREATE MATERIALIZED VIEW and CREATE SINK.

mod source_columns;

use std::collections::BTreeMap;

use datafusion::sql::sqlparser::ast::{Expr, Query, Value};
use datafusion::sql::sqlparser::tokenizer::{Token, TokenWithSpan};
use shoal_types::{LiveKind, WatermarkRule};

pub use self::source_columns::{AlterSource, SourceChangeKind, SourceColumnChange};
use super::parser::{ParseResult, StatementParser, refuse, refuse_unsupported};
use super::{DeclaredColumns, IfExists};
use crate::duration::interval_text;
use crate::limits::checked;
use crate::table_name::TableName;
use crate::words::is_word;

const EMIT: [&str; 4] = ["EMIT", "ON", "WINDOW", "CLOSE"];

/// The definition of a live name, as it is written.
#[derive(Debug, Clone, PartialEq)]
pub struct CreateLive {
    pub if_exists: IfExists,
    /// The options after WITH: names in lowercase, and values as text.
    pub options: BTreeMap<String, String>,
    pub body: LiveBody,
}

#[derive(Debug, Clone, PartialEq)]
pub enum LiveBody {
    Source {
        columns: Box<DeclaredColumns>,
        watermark: Option<WatermarkRule>,
        /// The names of its columns; empty without one.
        primary_key: Vec<String>,
        /// The columns with METADATA, each with what it is FROM.
        metadata: BTreeMap<String, String>,
    },
    View {
        query: Box<Query>,
        emits_on_close: bool,
    },
    Sink {
        input: TableName,
    },
}

impl StatementParser {
    /// `SOURCE`, `MATERIALIZED VIEW` or `SINK`, if that comes next.
    pub(super) fn live_kind(&mut self) -> Option<LiveKind> {
        [LiveKind::Source, LiveKind::View, LiveKind::Sink].into_iter().find(|kind| self.take(kind.keywords()))
    }

    pub(super) fn live_definition(&mut self, kind: LiveKind, if_exists: IfExists) -> ParseResult<CreateLive> {
        let (body, options) = match kind {
            LiveKind::Source => (self.source_columns()?, self.live_options()?),
            LiveKind::Sink => {
                if !self.take("FROM") {
                    let hint = "for example: CREATE SINK live.alerts FROM live.final WITH (connector = 'http', url = '…'); \
                                put a query into a materialized view first";
                    return refuse("a sink is made FROM a source or a view", hint);
                }
                (LiveBody::Sink { input: self.table_name()? }, self.live_options()?)
            }
            LiveKind::View => {
                let names = self.view_columns()?;
                let options = self.live_options()?;
                let query = self.view_query(names)?;
                (LiveBody::View { query, emits_on_close: self.emits_on_close }, options)
            }
        };
        if self.take("FORMAT") || self.take("ENVELOPE") {
            let hint = "say format = 'json', 'avro' or 'debezium' within WITH (…); a PRIMARY KEY makes upserts";
            return refuse_unsupported("FORMAT, ENCODE and ENVELOPE are not supported", hint);
        }
        if self.take("INCLUDE") {
            return refuse_unsupported(
                "INCLUDE is not supported",
                "declare a column such as: k VARCHAR METADATA FROM 'key'",
            );
        }
        Ok(CreateLive { if_exists, options, body })
    }

    /// `WITH (name = 'text', other.name = 3)`, if that comes next.
    fn live_options(&mut self) -> ParseResult<BTreeMap<String, String>> {
        if self.take("WITH") { self.option_list() } else { Ok(BTreeMap::new()) }
    }

    fn option_list(&mut self) -> ParseResult<BTreeMap<String, String>> {
        let mut options = BTreeMap::new();
        self.inner.expect_token(&Token::LParen)?;
        while self.inner.peek_token() != Token::RParen {
            let name = self.inner.parse_object_name(false)?;
            let parts = name.0.iter().filter_map(|part| part.as_ident()).map(|part| part.value.to_lowercase());
            let name = parts.collect::<Vec<_>>().join(".");
            self.inner.expect_token(&Token::Eq)?;
            let value = match checked(self.inner.parse_expr()?)? {
                Expr::Identifier(word) => Some(word.value),
                Expr::Value(flag) if matches!(flag.value, Value::Boolean(_)) => Some(flag.value.to_string()),
                other => interval_text(&other),
            };
            let Some(value) = value else {
                return refuse(format!("the option {name} has no constant value"), "write its value in single quotes");
            };
            if options.insert(name.clone(), value).is_some() {
                return refuse(format!("the option {name} is given twice"), "leave one out");
            }
            if !self.inner.consume_token(&Token::Comma) {
                break;
            }
        }
        self.inner.expect_token(&Token::RParen)?;
        Ok(options)
    }
}

/// Removes `EMIT ON WINDOW CLOSE` from the end of a materialized view, and returns whether it was there. The parser
/// of queries would take `EMIT` for an alias.
pub(super) fn take_emit_clause(tokens: &mut Vec<TokenWithSpan>) -> bool {
    let is_part = |at: &usize| !matches!(tokens[*at].token, Token::Whitespace(_) | Token::SemiColon | Token::EOF);
    let is_view = (0..tokens.len()).filter(is_part).take(4).any(|at| is_word(&tokens[at].token, "MATERIALIZED"));
    let last: Vec<usize> = (0..tokens.len()).rev().filter(is_part).take(EMIT.len()).collect();
    let is_there = is_view
        && last.len() == EMIT.len()
        && last.iter().rev().zip(EMIT).all(|(at, word)| is_word(&tokens[*at].token, word));
    if is_there {
        tokens.drain(last[EMIT.len() - 1]..=last[0]);
    }
    is_there
}
