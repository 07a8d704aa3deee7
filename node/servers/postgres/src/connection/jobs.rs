//! Runs statements as jobs in the connection's session, until they end or are interrupted.

use arrow::array::RecordBatch;
use arrow::datatypes::Schema;
use futures::future::OptionFuture;
use shoal_sql::Session;
use shoal_types::{Error, QuerySource};
use tokio::time::{Instant, sleep, sleep_until};

use super::Connection;
use super::portal::{Values, params};
use crate::backends::{Backend, Signal};
use crate::error::{PgError, Result, state};
use crate::job::Job;
use crate::rows::Rows;
use crate::statement::Sql;

impl Connection {
    /// Starts a query, and waits for its first rows.
    pub(super) async fn query(&mut self, sql: &Sql, values: &Values) -> Result<Rows> {
        self.check_running_portals()?;
        let mut job = self.submit(sql, values).await?;
        let first = self.unless_interrupted(job.next()).await?.map_err(|error| PgError::from(error).located(sql))?;
        job.update(&mut self.session)?;
        self.forward_warning(&*job.schema()?);
        Rows::of_job(job, first)
    }

    /// Runs a statement that may change something. If it is cancelled too late, it succeeds.
    pub(super) async fn command(&mut self, sql: &Sql, values: &Values) -> Result<Vec<RecordBatch>> {
        let (mut job, mut answer) = (self.submit(sql, values).await?, Vec::new());
        let outcome = match self.unless_interrupted(job.read_into(&mut answer)).await {
            Ok(outcome) => outcome,
            Err(interruption) => {
                if let Err(error) = self.peer.cancel(job.id()).await {
                    tracing::debug!(%error, job = %job.id(), "an interrupted job was not cancelled");
                }
                match job.read_into(&mut answer).await {
                    Err(Error::Cancelled) => return Err(interruption),
                    outcome => outcome,
                }
            }
        };
        outcome.map_err(|error| PgError::from(error).located(sql))?;
        job.update(&mut self.session)?;
        self.session.settings.of_client.remove(Session::RETURNED_ROWS);
        self.forward_warning(&*job.schema()?);
        Ok(answer)
    }

    fn forward_warning(&mut self, answer: &Schema) {
        if let Some(warning) = answer.metadata().get(Session::WARNING_KEY) {
            self.wire.replies.warning(state::WARNING, warning);
        }
    }

    pub(super) fn source(&self, sql: &Sql, values: &Values) -> Result<QuerySource> {
        let mut session: Session = self.session.clone();
        let settings = &mut session.settings.of_client;
        settings.insert("session_authorization".into(), self.user());
        // Without it, connections share the plans of their queries.
        match sql.text.to_ascii_lowercase().contains("backend_pid") {
            true => settings.insert("backend_pid".into(), self.backend.pid.to_string()),
            false => settings.remove("backend_pid"),
        };
        match self.wants_changed_rows {
            true => settings.insert(Session::RETURNED_ROWS.into(), "on".into()),
            false => settings.remove(Session::RETURNED_ROWS),
        };
        Ok(session.source(&sql.text, params(values).as_deref())?)
    }

    pub(super) fn start_clock(&mut self) {
        self.deadline = self.session.settings.statement_timeout().map(|limit| Instant::now() + limit);
    }

    /// Drops the work at a signal, at the statement's deadline, or when the client hangs up.
    pub(super) async fn unless_interrupted<T>(&mut self, work: impl Future<Output = T>) -> Result<T> {
        tokio::select! {
            biased;
            error = interruption(&self.backend, self.deadline) => Err(error),
            done = work => Ok(done),
            error = self.wire.hung_up() => Err(error),
        }
    }

    async fn submit(&mut self, sql: &Sql, values: &Values) -> Result<Job> {
        let source = self.source(sql, values)?;
        let values_bytes: usize = values.iter().map(|(_, value)| value.get().len()).sum();
        self.session_bytes = source.bytes.len().saturating_sub(sql.text.len() + values_bytes);
        loop {
            match Job::submit(&self.peer, &source, &sql.text).await? {
                Ok(job) => return Ok(job),
                Err(pause) => self.unless_interrupted(sleep(pause)).await?,
            }
        }
    }
}

/// Waits for a signal or the deadline.
pub(super) async fn interruption(backend: &Backend, deadline: Option<Instant>) -> PgError {
    tokio::select! {
        error = backend.signalled(Signal::Cancel) => error,
        Some(()) = OptionFuture::from(deadline.map(sleep_until)) => {
            PgError::new(state::QUERY_CANCELED, "canceling statement due to statement timeout")
        }
    }
}
