//! Carries the engine's session from each answer to the next statement.

use std::sync::Arc;

use arrow::array::{RecordBatch, RecordBatchOptions};
use arrow::datatypes::{Schema, SchemaRef};
use parking_lot::{Mutex, MutexGuard};
use shoal_cli::failure::Failure;
use shoal_cli::interrupt::say;
use shoal_engine::{ScriptStatement, SqlSession};
use shoal_gateway::view::EventView;
use shoal_types::Error;

use super::source::Receiver;

#[derive(Default)]
pub(super) struct CarriedSession(Mutex<CarriedState>);

#[derive(Default)]
pub(super) struct CarriedState {
    pub(super) session: SqlSession,
    /// Whether a COMMIT was sent, and its outcome is not known.
    pub(super) is_committing: bool,
}

impl CarriedSession {
    pub(super) fn state(&self) -> MutexGuard<'_, CarriedState> {
        self.0.lock()
    }

    pub(super) fn is_in_transaction(&self) -> bool {
        self.state().session.transaction.is_some()
    }

    /// Whether a bare name means a stored table.
    pub(super) fn has_schema(&self) -> bool {
        !self.state().session.settings.search_path.is_empty()
    }

    pub(super) fn tables_of(&self, statement: &ScriptStatement) -> Vec<String> {
        statement.tables_in(&self.state().session)
    }

    pub(super) fn has_macros(&self) -> bool {
        !self.state().session.settings.macros.is_empty()
    }

    /// The session to send. `None` if the statement means the same without it.
    pub(super) fn for_statement(&self, statement: &ScriptStatement) -> Option<SqlSession> {
        let session = &self.state().session;
        (*session != SqlSession::default() || statement.needs_session()).then(|| session.clone())
    }
}

/// Takes the next session out of an answer, and passes the rest on.
pub(super) struct SessionReader<'a, R> {
    receiver: &'a mut R,
    /// With the answer's schema as it is passed on.
    next: Option<(SqlSession, SchemaRef)>,
}

impl<'a, R> SessionReader<'a, R> {
    pub(super) fn new(receiver: &'a mut R) -> Self {
        Self { receiver, next: None }
    }

    pub(super) fn into_next(self) -> Option<SqlSession> {
        self.next.map(|(session, _)| session)
    }
}

impl<R: Receiver> Receiver for SessionReader<'_, R> {
    fn begin(&mut self, schema: &SchemaRef) -> Result<(), Failure> {
        if let Some(warning) = schema.metadata().get(SqlSession::WARNING_KEY) {
            say(format_args!("warning: {warning}"));
        }
        self.next = SqlSession::of_answer(schema)?.map(|next| (next, Arc::new(Schema::new(schema.fields().clone()))));
        self.receiver.begin(self.next.as_ref().map_or(schema, |(_, plain)| plain))
    }

    fn write(&mut self, rows: &RecordBatch) -> Result<(), Failure> {
        let Some((_, plain)) = &self.next else { return self.receiver.write(rows) };
        let count = RecordBatchOptions::new().with_row_count(Some(rows.num_rows()));
        let rows = RecordBatch::try_new_with_options(Arc::clone(plain), rows.columns().to_vec(), &count);
        self.receiver.write(&rows.map_err(|error| Error::bug(format!("rows differ from their schema: {error}")))?)
    }

    fn event(&mut self, event: EventView) {
        self.receiver.event(event);
    }

    fn restart(&mut self) -> bool {
        self.receiver.restart()
    }
}
