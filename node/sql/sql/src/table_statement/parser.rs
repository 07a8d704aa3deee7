//! Parses the statements about tables, with sqlparser's parts for names, expressions and queries.
//!
//! sqlparser's own statements accept the clauses of twenty dialects. This grammar takes only those
//! that have an effect, so any other is a syntax error.

use datafusion::common::DataFusionError;
use datafusion::sql::sqlparser::ast::helpers::attached_token::AttachedToken;
use datafusion::sql::sqlparser::ast::{Ident, ObjectName, Query, SetExpr, With};
use datafusion::sql::sqlparser::parser::{IsOptional, Parser, ParserError};
use datafusion::sql::sqlparser::tokenizer::{Token, TokenWithSpan};
use shoal_types::{Error, Result};

use super::live::take_emit_clause;
use super::new_values::prepare_values;
use super::tree::{all_of, named, number, select, table, under};
use super::{
    CopyTo, Dependents, DropKind, DropNames, Insert, InsertColumns, PartitionClause, TableAction, TableStatement,
};
use crate::database_url::{is_database_url, refuse_database_url};
use crate::dialect::ShoalDialect;
use crate::limits::{self, checked};
use crate::parameters::Parameters;
use crate::session::{SessionSettings, TEMPORARY_SCHEMA, in_schema};
use crate::shorthand::parse_with_shorthand;
use crate::statement::{check_length, tokenize};
use crate::syntax_error::explain;
use crate::table_name::{TableName, is_bare};
use crate::words::{is_word, leading_words, take_words};

pub(super) const VERBS: [&str; 20] = [
    "CREATE", "INSERT", "DELETE", "TRUNCATE", "UPDATE", "MERGE", "ALTER", "COMMENT", "DROP", "OPTIMIZE", "VACUUM",
    "COPY", "BEGIN", "START", "COMMIT", "ROLLBACK", "USE", "RESTORE", "UNDROP", "FSCK",
];

pub(super) const SESSIONS: &str =
    "run it in a script of shoal sql; Python has mesh.transaction(), and HTTP takes \"session\" beside \"sql\"";

/// Why a statement is not taken.
pub(super) enum ParseFault {
    Syntax(ParserError),
    Refused(Error),
}

impl From<ParserError> for ParseFault {
    fn from(error: ParserError) -> Self {
        Self::Syntax(error)
    }
}

impl From<Error> for ParseFault {
    fn from(error: Error) -> Self {
        Self::Refused(error)
    }
}

pub(super) type ParseResult<T> = Result<T, ParseFault>;

pub(super) fn refuse<T>(what: impl Into<String>, hint: &str) -> ParseResult<T> {
    Err(ParseFault::Refused(Error::invalid(what, hint)))
}

pub(super) fn refuse_unsupported<T>(what: impl Into<String>, hint: &str) -> ParseResult<T> {
    Err(ParseFault::Refused(Error::not_supported(what, hint)))
}

/// Parses a statement about a table; returns `None` for a query or any other statement.
pub fn parse_table_statement(sql: &str, parameters: &Parameters) -> Result<Option<TableStatement>> {
    let is_candidate = |word: &str| VERBS.contains(&word) || ["WITH", "DESCRIBE", "DESC", "SHOW"].contains(&word);
    if !leading_words(sql, 1).first().is_some_and(|(word, _)| is_candidate(word)) {
        return Ok(None);
    }
    check_length(sql)?;
    let parse = |sql: &str| {
        let tokens = tokenize(sql, parameters)?;
        if !is_about_table(&tokens) {
            return Ok(Ok(None));
        }
        match StatementParser::new(tokens, parameters).statement() {
            Ok(statement) => Ok(Ok(Some(statement))),
            Err(ParseFault::Refused(error)) => Ok(Err(error)),
            Err(ParseFault::Syntax(error)) => Err(DataFusionError::from(error)),
        }
    };
    let parses = |sql: &str| matches!(parse(sql), Ok(Ok(Some(_))));
    let parsed = || parse_with_shorthand(sql, parse).map_err(|(error, text)| explain(&error, &text, parses));
    limits::with_stack_for(sql, parsed)?
}

/// Whether a CREATE or DROP is about a bare name, which lasts for a script only.
pub(crate) fn is_for_script(sql: &str) -> bool {
    const BEFORE_NAME: [&str; 10] =
        ["CREATE", "DROP", "OR", "REPLACE", "TEMP", "TEMPORARY", "TABLE", "VIEW", "IF NOT EXISTS", "IF EXISTS"];
    // Every statement of a script is asked several times, and most are long queries or inserts.
    if !leading_words(sql, 1).first().is_some_and(|(word, _)| ["CREATE", "DROP"].contains(&word.as_str())) {
        return false;
    }
    let Ok(tokens) = tokenize(sql, &Parameters::default()) else { return false };
    let mut parser = StatementParser::new(tokens, &Parameters::default());
    let words: Vec<&str> = BEFORE_NAME.into_iter().filter(|words| parser.take(words)).collect();
    let has = |one: &str, other: &str| words.contains(&one) || words.contains(&other);
    has("CREATE", "DROP")
        && has("TABLE", "VIEW")
        && (has("TEMP", "TEMPORARY") || parser.inner.parse_object_name(false).is_ok_and(|name| is_bare(&name)))
}

fn is_about_table(tokens: &[TokenWithSpan]) -> bool {
    let mut tokens = tokens.iter().map(|token| &token.token).filter(|token| !matches!(token, Token::Whitespace(_)));
    let is_verb = |token: &Token| VERBS.iter().any(|verb| is_word(token, verb));
    match (tokens.next(), tokens.next(), tokens.clone().next()) {
        (Some(first), ..) if is_verb(first) => true,
        (Some(first), Some(second), third) if is_word(first, "SHOW") => {
            let is_dropped = is_word(second, "TABLES") && third.is_some_and(|third| is_word(third, "DROPPED"));
            is_word(second, "CREATE") || is_word(second, "DROPPED") || is_dropped
        }
        (Some(first), ..) if is_word(first, "WITH") => {
            // The statement begins behind the first parenthesis that ends a named query and has no comma after it.
            let (mut depth, mut is_behind) = (0usize, false);
            for token in tokens {
                if is_behind && *token != Token::Comma && !is_word(token, "AS") {
                    return is_verb(token);
                }
                depth =
                    (depth + usize::from(*token == Token::LParen)).saturating_sub(usize::from(*token == Token::RParen));
                is_behind = depth == 0 && *token == Token::RParen;
            }
            false
        }
        (Some(_), Some(second), Some(Token::Word(_) | Token::SingleQuotedString(_))) => is_word(second, "HISTORY"),
        _ => false,
    }
}

pub(super) struct StatementParser {
    pub(super) inner: Parser<'static>,
    /// The named queries before the statement.
    pub(super) with: Option<With>,
    /// Whether the statement ended with `EMIT ON WINDOW CLOSE`.
    pub(super) emits_on_close: bool,
    /// `None` outside a session.
    pub(super) settings: Option<SessionSettings>,
}

impl StatementParser {
    fn new(mut tokens: Vec<TokenWithSpan>, parameters: &Parameters) -> Self {
        let emits_on_close = take_emit_clause(&mut tokens);
        let parser = Parser::new(&ShoalDialect).with_recursion_limit(limits::PARSER_DEPTH_MAX);
        let settings = parameters.settings().cloned();
        Self { inner: parser.with_tokens_with_locations(tokens), with: None, emits_on_close, settings }
    }

    fn statement(&mut self) -> ParseResult<TableStatement> {
        if self.take("WITH") {
            let recursive = self.take("RECURSIVE");
            let cte_tables = checked(self.inner.parse_comma_separated(Parser::parse_cte)?)?;
            self.with = Some(With { with_token: AttachedToken::empty(), recursive, cte_tables });
        }
        let (name, action) = match self.inner.next_token().token.to_string().to_ascii_uppercase().as_str() {
            "CREATE" => self.create()?,
            "INSERT" => self.insert()?,
            "DELETE" => self.delete()?,
            "TRUNCATE" => self.truncate()?,
            "UPDATE" => self.update()?,
            "MERGE" => self.merge()?,
            "ALTER" => self.alter()?,
            "COMMENT" => self.comment()?,
            "DROP" => self.drop()?,
            "OPTIMIZE" => self.optimize()?,
            "VACUUM" => self.vacuum()?,
            "COPY" => self.copy()?,
            word @ ("BEGIN" | "START" | "COMMIT" | "ROLLBACK") => {
                return refuse(format!("{word} needs a session, and this statement stands alone"), SESSIONS);
            }
            "USE" => return Err(crate::session::needs_session("USE").into()),
            "RESTORE" => self.restore()?,
            "UNDROP" => self.undrop()?,
            "FSCK" => self.repair()?,
            "SHOW" if self.take("DROPPED TABLES") || self.take("TABLES DROPPED") => self.show_dropped()?,
            "SHOW" => {
                self.expect("CREATE")?;
                if self.inner.peek_nth_token_ref(1).token != Token::Period && self.live_kind().is_none() {
                    self.take("VIEW");
                }
                (self.table_name()?, TableAction::ShowCreate)
            }
            _ => {
                self.expect("HISTORY")?;
                (self.table_name()?, TableAction::History { limit: self.number_after("LIMIT")? })
            }
        };
        self.end()?;
        Ok(TableStatement { name, action })
    }

    fn end(&mut self) -> ParseResult<()> {
        if self.take("ON DUPLICATE") {
            return refuse_unsupported("ON DUPLICATE KEY is not supported", "say ON CONFLICT (key) DO UPDATE SET …");
        }
        if self.take("RETURNING") {
            return refuse_unsupported(
                "RETURNING is not supported",
                "a Postgres connection has it; here the statement answers with the numbers of its rows",
            );
        }
        let mut is_ended = false;
        while self.inner.consume_token(&Token::SemiColon) {
            is_ended = true;
        }
        match self.inner.peek_token() {
            end if end.token == Token::EOF => Ok(()),
            _ if is_ended => refuse("there is more than one statement", "send them one by one, as shoal sql does"),
            found => Ok(self.inner.expected("end of statement", found)?),
        }
    }

    fn insert(&mut self) -> ParseResult<(TableName, TableAction)> {
        let replaces = self.take("OR REPLACE");
        let implies_conflict = replaces || self.take("OR IGNORE");
        let (adds_columns, overwrites) = (self.take("WITH SCHEMA EVOLUTION"), self.take("OVERWRITE"));
        if !self.take("INTO") && !overwrites {
            self.expect("INTO")?;
        }
        let written = self.written_table_name()?;
        let name = self.existing_name(&written)?;
        let alias = self.take("AS").then(|| self.inner.parse_identifier()).transpose()?;
        let mut partitions = PartitionClause::default();
        self.partition_clause(&mut partitions)?;
        let listed =
            self.inner.maybe_parse(|parser| parser.parse_parenthesized_column_list(IsOptional::Mandatory, false))?;
        let columns = match listed {
            Some(listed) => InsertColumns::Listed(values_of(listed)),
            None if self.take("BY NAME") => InsertColumns::ByName,
            None => {
                self.take("BY POSITION");
                InsertColumns::ByPosition
            }
        };
        self.partition_clause(&mut partitions)?;
        let overwrites = overwrites || partitions.condition.is_some();
        let (columns, mut query) = match columns == InsertColumns::ByPosition && self.take("DEFAULT VALUES") {
            true => (InsertColumns::Listed(Vec::new()), select(vec![named(number(1), "row")], vec![], None, vec![])),
            false => (columns, self.query()?),
        };
        if let SetExpr::Values(values) = query.body.as_mut() {
            for at in 0..values.rows.first().map_or(0, |row| row.len()) {
                prepare_values(values.rows.iter_mut().filter_map(|row| row.get_mut(at)).collect());
            }
        }
        let qualifier = super::qualifiers::qualifier(&written, alias.as_ref());
        let on_conflict = match implies_conflict {
            true => Some(super::on_conflict::OnConflict::implied(replaces, qualifier)),
            false => self.on_conflict(qualifier)?,
        };
        if on_conflict.is_some() && (overwrites || adds_columns || !partitions.is_empty()) {
            return refuse("ON CONFLICT cannot stand beside OVERWRITE, PARTITION or SCHEMA EVOLUTION", "use MERGE");
        }
        let insert = Insert {
            on_conflict,
            overwrites,
            may_have_header: false,
            copied_format: None,
            ignores_errors: false,
            columns,
            partitions,
            adds_columns,
            query,
        };
        Ok((name, TableAction::Insert(Box::new(insert))))
    }

    fn drop(&mut self) -> ParseResult<(TableName, TableAction)> {
        if let Some(kind) = self.live_kind() {
            let if_exists = self.take("IF EXISTS");
            let name = self.next_name()?;
            let cascades = !self.take("RESTRICT") && self.take("CASCADE");
            return Ok((name, TableAction::DropLive { kind, if_exists, cascades }));
        }
        if self.take("INDEX") {
            return self.drop_index();
        }
        let kinds = [("TABLE", DropKind::Table), ("VIEW", DropKind::View), ("SCHEMA", DropKind::Schema)];
        let Some((_, kind)) = kinds.into_iter().find(|(word, _)| self.take(word)) else {
            return refuse_unsupported(
                format!("DROP {} is not supported", self.inner.peek_token()),
                "a TABLE, VIEW, SCHEMA, SOURCE, MATERIALIZED VIEW or SINK can be",
            );
        };
        let if_exists = self.take("IF EXISTS");
        let mut names = Vec::new();
        for name in self.inner.parse_comma_separated(|parser| parser.parse_object_name(false))? {
            let name = if kind == DropKind::Schema { TableName::of_schema(&name)? } else { self.existing_name(&name)? };
            if !names.contains(&name) {
                names.push(name);
            }
        }
        let (name, others) = (names.remove(0), names);
        let dependents = self.dependents();
        let retain_ms = match kind {
            DropKind::Table if self.take("PURGE") => Some(0),
            DropKind::Table => self.retain_ms()?,
            DropKind::View | DropKind::Schema => None,
        };
        Ok(match dependents.or_else(|| self.dependents()).unwrap_or(Dependents::Keep) {
            Dependents::Keep if others.is_empty() => (name, TableAction::Drop { kind, if_exists, retain_ms }),
            dependents => (name, TableAction::DropNames(DropNames { kind, if_exists, retain_ms, others, dependents })),
        })
    }

    /// `CASCADE` or `RESTRICT`, if that comes next.
    pub(super) fn dependents(&mut self) -> Option<Dependents> {
        let words = [("CASCADE", Dependents::Cascade), ("RESTRICT", Dependents::Restrict)];
        words.into_iter().find(|(word, _)| self.take(word)).map(|(_, dependents)| dependents)
    }

    /// Like [`Self::dependents`]; returns whether it is `CASCADE`.
    pub(super) fn cascades(&mut self) -> bool {
        self.dependents() == Some(Dependents::Cascade)
    }

    fn copy(&mut self) -> ParseResult<(TableName, TableAction)> {
        let query = match self.inner.consume_token(&Token::LParen) {
            true => {
                let query = self.query()?;
                self.inner.expect_token(&Token::RParen)?;
                query
            }
            false => {
                let name = self.inner.parse_object_name(false)?;
                let listed = self.inner.parse_parenthesized_column_list(IsOptional::Optional, false)?;
                if !listed.is_empty() || is_word(&self.inner.peek_token_ref().token, "FROM") {
                    self.expect("FROM")?;
                    return Ok((self.existing_name(&name)?, TableAction::Insert(Box::new(self.copy_from(listed)?))));
                }
                under(self.with.as_ref(), all_of(table(name, None, None), None))
            }
        };
        self.expect("TO")?;
        let target = self.inner.parse_literal_string()?;
        let is_folder = target.ends_with('/');
        let name = match is_database_url(&target) {
            // The URL is checked when the statement is planned.
            true => TableName { folder: target, shown: "a table in a database".into() },
            false => TableName::of(&ObjectName::from(vec![Ident::with_quote('\'', target)]))?,
        };
        let options = self.options_of_copy()?;
        Ok((name, TableAction::Copy(Box::new(CopyTo { is_folder, options, query }))))
    }

    /// Consumes these words, which are separated by spaces, if they come next.
    pub(super) fn take(&mut self, words: &str) -> bool {
        take_words(&mut self.inner, words)
    }

    pub(super) fn expect(&mut self, words: &str) -> ParseResult<()> {
        if self.take(words) { Ok(()) } else { Ok(self.inner.expected(words, self.inner.peek_token())?) }
    }

    pub(super) fn number_after(&mut self, word: &str) -> ParseResult<Option<u64>> {
        Ok(if self.take(word) { Some(self.inner.parse_literal_uint()?) } else { None })
    }

    /// A table's name, after the word TABLE if that is there.
    pub(super) fn table_name(&mut self) -> ParseResult<TableName> {
        let name = self.written_table_name()?;
        Ok(self.existing_name(&name)?)
    }

    fn written_table_name(&mut self) -> ParseResult<ObjectName> {
        if self.inner.peek_nth_token_ref(1).token != Token::Period {
            self.take("TABLE");
        }
        if self.take("IF EXISTS") {
            return refuse_unsupported("IF EXISTS is not supported in this statement", "leave it out");
        }
        Ok(self.inner.parse_object_name(false)?)
    }

    /// Reads the name of something that exists.
    pub(super) fn next_name(&mut self) -> ParseResult<TableName> {
        let name = self.inner.parse_object_name(false)?;
        Ok(self.existing_name(&name)?)
    }

    /// Checks a name, which may be bare if the session knows its schema.
    pub(super) fn existing_name(&self, name: &ObjectName) -> Result<TableName> {
        refuse_database_url(name)?;
        TableName::of(&self.settings.as_ref().map_or_else(|| name.clone(), |settings| settings.qualified(name)))
    }

    /// Reads the name of something that is created.
    pub(super) fn new_name(&mut self, is_temporary: bool) -> ParseResult<TableName> {
        let first = self.settings.as_ref().and_then(|settings| settings.search_path.first());
        let schema = if is_temporary { Some(TEMPORARY_SCHEMA) } else { first.map(String::as_str) };
        let name = self.inner.parse_object_name(false)?;
        refuse_database_url(&name)?;
        let name = TableName::of(&in_schema(&name, schema))?;
        if is_temporary && name.folder.rsplit_once('/').is_none_or(|(schema, _)| schema != TEMPORARY_SCHEMA) {
            return refuse(
                format!("{name} is the name of a stored table"),
                "a temporary one has no schema in its name",
            );
        }
        Ok(name)
    }

    pub(super) fn query(&mut self) -> ParseResult<Box<Query>> {
        let query = checked(self.inner.parse_query()?)?;
        Ok(under(self.with.as_ref(), query))
    }
}

pub(super) fn values_of(names: Vec<Ident>) -> Vec<String> {
    names.into_iter().map(|name| name.value).collect()
}
