//! Runs a portal, by the kind of its statement.

use std::sync::Arc;

use arrow::array::{AsArray, BooleanArray, StringArray};
use arrow::datatypes::{DataType, Int32Type};
use arrow::util::display::array_value_to_string;

use super::Connection;
use super::portal::{Portal, Prepared, Values};
use crate::backends::{BACKENDS_MAX, Signal};
use crate::encode::{Formats, cast};
use crate::error::{PgError, Result, state};
use crate::replies::Reply;
use crate::rows::Rows;
use crate::statement::{Command, Declare, Fetch, Returning, StatementKind};

/// The one column of EXPLAIN.
pub(super) const PLAN_COLUMN: &str = "QUERY PLAN";

impl Connection {
    /// `is_last` tells that the query or pipeline ends with this statement.
    pub(super) async fn execute(&mut self, portal: &mut Portal, rows_max: usize, is_last: bool) -> Result<()> {
        let statement = portal.statement.clone();
        self.check_not_failed(&statement.kind)?;
        let has_run = std::mem::replace(&mut portal.has_run, true);
        let tag = match &statement.kind {
            StatementKind::Empty => {
                self.wire.replies.push(Reply::EmptyQuery);
                return Ok(());
            }
            StatementKind::Query | StatementKind::Show | StatementKind::Explain | StatementKind::Signal(..) => {
                let formats = portal.formats.clone();
                let rows = self.rows_of(portal).await?;
                match (self.send_rows(rows, &formats, rows_max).await?, &statement.kind) {
                    (count, _) if count == rows_max => {
                        self.unless_interrupted(rows.read_ahead()).await?;
                        self.wire.replies.push(Reply::PortalSuspended);
                        return Ok(());
                    }
                    (_, StatementKind::Show) => "SHOW".into(),
                    (_, StatementKind::Explain) => "EXPLAIN".into(),
                    (count, _) => format!("SELECT {count}"),
                }
            }
            StatementKind::Command(command) if let Some(returning) = &statement.adaptation.returning => {
                if !has_run {
                    portal.rows = Some(
                        Box::pin(self.changed_rows((&statement, &portal.values), command, returning, is_last)).await?,
                    );
                }
                let formats = portal.formats.clone();
                let count = self
                    .send_rows(
                        portal
                            .rows
                            .as_mut()
                            .ok_or_else(|| PgError::new(state::WRONG_STATE, "the portal has failed"))?,
                        &formats,
                        rows_max,
                    )
                    .await?;
                if count == rows_max {
                    self.wire.replies.push(Reply::PortalSuspended);
                    return Ok(());
                }
                command.tag_with(count as i64)
            }
            _ if has_run => return Err(PgError::new(state::WRONG_STATE, "the portal has run already")),
            StatementKind::Command(command) => {
                self.begin_implicitly(is_last).await?;
                let earlier = statement.adaptation.drops_at_commit.then(|| self.session.temporary.clone());
                let answer = self.command(&statement.sql, &portal.values).await?;
                if let Some(warning) = statement.adaptation.warning {
                    self.wire.replies.warning(state::WARNING, warning);
                }
                if let Some(earlier) = earlier {
                    let created = self.session.temporary.iter().filter(|(name, home)| earlier.get(*name) != Some(home));
                    self.dropped_at_commit.extend(created.map(|(_, home)| home.clone()));
                }
                command.tag(&answer)
            }
            StatementKind::Transaction(control) => self.control(control, &statement.sql, is_last).await?.into(),
            StatementKind::Declare(declare) => self.declare(declare, &portal.values, is_last).await?,
            StatementKind::Fetch(fetch) => self.fetch(fetch, portal).await?,
            StatementKind::Close(Some(name)) => self.take_portal(name).map(|_| "CLOSE CURSOR".into())?,
            StatementKind::Close(None) => {
                self.portals.clear();
                "CLOSE CURSOR ALL".into()
            }
            StatementKind::Deallocate(Some(name)) => {
                self.statement(name)?;
                self.statements.remove(name);
                "DEALLOCATE".into()
            }
            StatementKind::Deallocate(None) => {
                self.statements.clear();
                "DEALLOCATE ALL".into()
            }
            StatementKind::DiscardAll => {
                self.command(&statement.sql, &portal.values).await?;
                (self.statements, self.portals) = Default::default();
                "DISCARD ALL".into()
            }
            StatementKind::Tuning(tuning) => {
                if let Some(check) = &tuning.check {
                    self.columns_of(check, &Vec::new()).await?;
                }
                self.wire.replies.warning(state::WARNING, tuning.warning);
                tuning.tag.into()
            }
            StatementKind::Unlisten => "UNLISTEN".into(),
            StatementKind::CopyIn(copy) => {
                self.begin_implicitly(is_last).await?;
                format!("COPY {}", Box::pin(self.copy_in(copy)).await?)
            }
            StatementKind::CopyOut(copy) => format!("COPY {}", self.copy_out(copy, &portal.values).await?),
        };
        self.wire.replies.complete(&tag);
        Ok(())
    }

    /// Returns the rows of a portal in the types that the client knows. The first call starts its query.
    pub(super) async fn rows_of<'p>(&mut self, portal: &'p mut Portal) -> Result<&'p mut Rows> {
        if let Some(rows) = portal.rows.take() {
            return Ok(portal.rows.insert(rows));
        }
        let statement = &*portal.statement;
        let rows = self.query(statement.planned(), &portal.values).await?;
        let mut rows = match statement.kind {
            StatementKind::Explain => self.unless_interrupted(plan_lines(rows)).await??,
            StatementKind::Signal(signal, _) => self.signal(signal, rows).await?,
            _ => rows,
        };
        if let Some(told) = statement.promised.get().or(statement.last_told().as_ref()) {
            rows.conform_to(told, !portal.values.is_empty())?;
        }
        Ok(portal.rows.insert(rows))
    }

    /// Runs a write with `RETURNING`.
    async fn changed_rows(
        &mut self,
        (statement, values): (&Prepared, &Values),
        command: &Command,
        returning: &Returning,
        is_last: bool,
    ) -> Result<Rows> {
        let columns = self.columns_of(&returning.description, &Vec::new()).await?;
        returning.check(&self.columns_of(&returning.whole_table, &Vec::new()).await?)?;
        self.begin_implicitly(is_last).await?;
        self.wants_changed_rows = true;
        let answer = self.command(&statement.sql, values).await;
        self.wants_changed_rows = false;
        let answer = answer?;
        let rows = returning.rows(&answer)?;
        if rows.iter().map(|rows| rows.num_rows() as i64).sum::<i64>() != command.count(&answer) {
            let lost = shoal_types::Error::invalid("the statement is done, but its rows were lost with a peer", "");
            return Err(shoal_types::Error::unknown_outcome(lost, "").into());
        }
        let mut rows = Rows::of_batches(columns, rows);
        if let Some(told) = statement.promised.get() {
            rows.conform_to(told, false)?;
        }
        Ok(rows)
    }

    async fn declare(&mut self, declare: &Declare, values: &Values, is_last: bool) -> Result<String> {
        if is_last && !declare.is_held {
            self.require_block("DECLARE CURSOR")?;
        }
        self.check_new_portal(&declare.name)?;
        let query = Prepared::new(declare.query.clone(), &[])?;
        let mut cursor = Portal::new(query, values.clone(), Formats::default());
        let rows = self.rows_of(&mut cursor).await?;
        self.unless_interrupted(rows.read_ahead()).await?;
        self.charge_held(&declare.name, cursor.held_bytes())?;
        self.portals.insert(
            declare.name.clone(),
            Portal { is_held: declare.is_held, is_binary_cursor: declare.is_binary, ..cursor },
        );
        Ok("DECLARE CURSOR".into())
    }

    async fn fetch(&mut self, fetch: &Fetch, portal: &mut Portal) -> Result<String> {
        let mut cursor = self.take_portal(&fetch.name)?;
        let rows =
            cursor.rows.as_mut().ok_or_else(|| PgError::new(state::WRONG_STATE, "the portal is no open cursor"))?;
        if let Some(promised) = portal.statement.promised.get() {
            rows.conform_to(promised, false)?;
        }
        let tag = match fetch.is_move {
            true => format!("MOVE {}", self.skip_rows(rows, fetch.count).await?),
            false => format!("FETCH {}", self.send_rows(rows, &portal.formats, fetch.count).await?),
        };
        self.portals.insert(fetch.name.clone(), cursor);
        Ok(tag)
    }

    async fn signal(&mut self, signal: Signal, mut rows: Rows) -> Result<Rows> {
        let mut pids = Vec::new();
        while let Some(batch) = self.unless_interrupted(rows.next(usize::MAX)).await?? {
            pids.extend(cast(batch.column(0), &DataType::Int32)?.as_primitive::<Int32Type>());
            if pids.len() > BACKENDS_MAX {
                return Err(PgError::limit(format!("a peer has at most {BACKENDS_MAX} connections"), "signal fewer"));
            }
        }
        let found: BooleanArray = pids.into_iter().map(|pid| Some(self.backend.signal(pid?, signal))).collect();
        if found.false_count() > 0 {
            self.wire.replies.warning(state::WARNING, "this key has no connection with that process id on this peer");
        }
        Rows::of_column(signal.function(), Arc::new(found))
    }
}

/// Puts the number of each stage into its heading.
async fn plan_lines(mut rows: Rows) -> Result<Rows> {
    let mut lines = Vec::new();
    while let Some(batch) = rows.next(usize::MAX).await? {
        let [stages, texts] = batch.columns() else {
            return Err(shoal_types::Error::bug("a plan without stages").into());
        };
        for row in 0..batch.num_rows() {
            let (stage, text) = (array_value_to_string(stages, row)?, array_value_to_string(texts, row)?);
            lines.push(if text.starts_with(' ') { text } else { format!("Stage {stage}: {text}") });
        }
    }
    Rows::of_column(PLAN_COLUMN, Arc::new(StringArray::from(lines)))
}
