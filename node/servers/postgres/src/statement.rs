//! Splits a query into statements, and tells the kind of each. The engine parses those that it runs.

mod adaptation;
mod command;
mod cursor;
mod insert_values;
mod placeholders;
mod returning;
mod tuning;

use std::ops::Range;

use shoal_sql::{TransactionControl, parse_transaction_control};

pub(crate) use self::adaptation::{Adaptation, adapt};
pub(crate) use self::command::Command;
pub(crate) use self::cursor::{Declare, Fetch};
pub(crate) use self::insert_values::InsertValues;
pub(crate) use self::placeholders::{Placeholder, placeholders};
pub(crate) use self::returning::Returning;
use self::tuning::Tuning;
use crate::backends::Signal;
use crate::copy::{CopyIn, CopyOut, parse_copy};
use crate::error::{PgError, Result, state};
use crate::lexer::Lexer;

/// The text of one statement.
#[derive(Debug, Clone, Default)]
pub(crate) struct Sql {
    pub text: String,
    /// The characters before it in the client's query; `None` if the client has not written it.
    pub offset: Option<usize>,
}

impl Sql {
    pub(crate) fn own(text: impl Into<String>) -> Self {
        Self { text: text.into(), offset: None }
    }

    pub(crate) fn part(&self, range: Range<usize>) -> Self {
        let offset = self.offset.map(|offset| offset + self.text[..range.start].chars().count());
        Self { text: self.text[range].to_owned(), offset }
    }

    /// Returns a part that must be a query.
    pub(crate) fn query(&self, range: Range<usize>) -> Result<Self> {
        let part = self.part(range);
        match Command::of(&part.text) {
            None => Ok(part),
            Some(_) => Err(part.syntax_error(&Lexer::new(&part.text), "a query must stand here")),
        }
    }

    /// The error for the lexer's next token.
    pub(crate) fn syntax_error(&self, lexer: &Lexer, hint: &str) -> PgError {
        let (message, at) = match lexer.peek() {
            Some(token) => (format!("syntax error at or near \"{}\"", token.text), token.start),
            None => ("syntax error at end of input".into(), self.text.len()),
        };
        let position = self.part(at..at).offset.map(|offset| offset + 1);
        PgError { position, ..PgError::new(state::SYNTAX_ERROR, message).hint(hint) }
    }
}

/// Returns the statements of a query, without the comments around them.
pub(crate) fn split(query: &str) -> impl Iterator<Item = Sql> {
    let (mut lexer, mut counted, mut chars) = (Lexer::new(query), 0, 0);
    std::iter::from_fn(move || {
        let first = lexer.find(|token| !token.is(";"))?;
        let last = lexer.by_ref().take_while(|token| !token.is(";")).last().unwrap_or(first);
        (chars, counted) = (chars + query[counted..first.start].chars().count(), first.start);
        Some(Sql { text: query[first.start..last.end()].to_owned(), offset: Some(chars) })
    })
}

#[derive(Debug)]
pub(crate) enum StatementKind {
    Empty,
    Query,
    /// `SHOW`, `DESCRIBE` and dry runs. They are cheap, and only their answer tells their columns.
    Show,
    Explain,
    /// Any other statement of the engine. Its answer is a tag.
    Command(Command),
    Transaction(TransactionControl),
    Declare(Declare),
    Fetch(Fetch),
    /// `None` is `ALL`.
    Close(Option<String>),
    Deallocate(Option<String>),
    DiscardAll,
    /// Pools send it to reset a connection. Nobody listens, since `LISTEN` is refused.
    Unlisten,
    Tuning(Tuning),
    CopyIn(CopyIn),
    CopyOut(CopyOut),
    /// `SELECT pg_cancel_backend(pid)` and its like, with the query that gives the process ids.
    Signal(Signal, Sql),
}

impl StatementKind {
    pub(crate) fn of(sql: &Sql) -> Result<Self> {
        if let Some(control) = parse_transaction_control(&sql.text)? {
            return Ok(Self::Transaction(control));
        }
        let lexer = &mut Lexer::new(&sql.text);
        let Some(verb) = lexer.next().map(|verb| verb.text.to_ascii_uppercase()) else { return Ok(Self::Empty) };
        let own = match verb.as_str() {
            "SHOW" | "DESCRIBE" | "DESC" => Some(Self::Show),
            "VACUUM" | "FSCK" => (lexer.any(|token| token.is("DRY")) && lexer.eat("RUN")).then_some(Self::Show),
            "EXPLAIN" => Some(Self::Explain),
            "DECLARE" => Some(Self::Declare(Declare::parse(sql, lexer)?)),
            "FETCH" | "MOVE" => Some(Self::Fetch(Fetch::parse(sql, lexer, verb == "MOVE")?)),
            "CLOSE" => Some(Self::Close(name_or_all(sql, lexer)?)),
            "DEALLOCATE" => {
                lexer.eat("PREPARE");
                Some(Self::Deallocate(name_or_all(sql, lexer)?))
            }
            "DISCARD" => (lexer.eat("ALL") && lexer.peek().is_none()).then_some(Self::DiscardAll),
            "UNLISTEN" => Some(Self::Unlisten),
            "LISTEN" | "NOTIFY" => return Err(PgError::unsupported(verb, "follow a source with: shoal tail")),
            "PREPARE" | "EXECUTE" => return Err(PgError::unsupported(verb, "let the driver prepare the statement")),
            "ANALYZE" | "CREATE" => Tuning::of(sql).map(Self::Tuning),
            "COPY" => parse_copy(sql, lexer)?,
            "SELECT" => signal(sql, lexer),
            _ => None,
        };
        Ok(own.unwrap_or_else(|| Command::of(&sql.text).map_or(Self::Query, Self::Command)))
    }

    /// Whether a transaction that has failed takes it.
    pub(crate) fn runs_after_failure(&self) -> bool {
        use TransactionControl::{Commit, Rollback, RollbackTo};
        matches!(self, Self::Empty | Self::Transaction(Commit | Rollback | RollbackTo(_)))
    }
}

fn name_or_all(sql: &Sql, lexer: &mut Lexer) -> Result<Option<String>> {
    let is_all = lexer.clone().eat("ALL");
    last_name(sql, lexer).map(|name| (!is_all).then_some(name))
}

fn last_name(sql: &Sql, lexer: &mut Lexer) -> Result<String> {
    let name = lexer.next().and_then(|name| name.value()).filter(|_| lexer.peek().is_none());
    name.ok_or_else(|| sql.syntax_error(lexer, "the statement ends with one name"))
}

/// `SELECT pg_cancel_backend(pid) FROM …` signals the connections that `SELECT (pid) FROM …` gives.
fn signal(sql: &Sql, lexer: &mut Lexer) -> Option<StatementKind> {
    lexer.eat("pg_catalog .");
    let signal = [Signal::Cancel, Signal::Terminate].into_iter().find(|signal| lexer.eat(signal.function()))?;
    let (pid, rest) = (&sql.text[lexer.parenthesized()?], &sql.text[lexer.offset()..]);
    let query = Sql::own(format!("SELECT CAST({pid} AS INTEGER) AS {} {rest}", signal.function()));
    lexer.peek().is_none_or(|next| next.is("FROM")).then_some(StatementKind::Signal(signal, query))
}
