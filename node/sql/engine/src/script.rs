//! Plans a script by running its statements, each as a job of its own. Its answer is that of the last.

use std::sync::Arc;

use arrow::array::{RecordBatch, RecordBatchOptions};
use arrow::compute::concat_batches;
use arrow::datatypes::Schema;
use bytes::Bytes;
use shoal_arrow::answer_reader::{AnswerReader, read_frames};
use shoal_ports::Planning;
use shoal_sql::{ScriptJob, ScriptStatement, Session};
use shoal_types::{Error, ErrorCode, JobPlan, QuerySource, Result};

use crate::state::Planner;
use crate::statements::plan_source;

/// The largest answer that is copied into the script's plan.
const COPIED_BYTES_MAX: usize = 1 << 20;

/// The indexes of the statements that end a script.
const ROLLBACK_INDEX: u32 = u32::MAX;
const DISCARD_INDEX: u32 = u32::MAX - 1;

pub(crate) async fn plan_script(
    planner: &Planner,
    source: &QuerySource,
    task_memory_bytes: u64,
    planning: &Arc<dyn Planning>,
) -> Result<JobPlan> {
    let script = &ScriptJob::decode(source)?;
    script.check_tables_are_read()?;
    let mut run = ScriptRun { planner, planning, script, session: script.session.clone() };
    let count = script.statements().len();
    for (index, statement) in (0..).zip(script.statements()) {
        let outcome = match index as usize + 1 == count {
            true => Box::pin(run.answer(index, &statement, task_memory_bytes)).await.map(Some),
            false => run.run(index, &statement).await.map(|_| None),
        };
        match outcome {
            Ok(None) => {}
            Ok(Some(job)) => return Ok(job),
            // The script is planned again, with what the data has told.
            Err(error @ Error::WrongGuess { .. }) => return Err(error),
            Err(error) => return Err(run.give_up(error, index, statement.line).await),
        }
    }
    Err(Error::bug("a script has no statement"))
}

/// Returns the statement whose plan a job runs: the last of a script, or else the source itself.
pub(crate) fn planned_source(source: &QuerySource) -> QuerySource {
    let script = (source.front_end == ScriptJob::FRONT_END).then(|| ScriptJob::decode(source).ok()).flatten();
    let last = script.and_then(|it| it.session.source(&it.statements().next_back()?.sql, None).ok());
    last.unwrap_or_else(|| source.clone())
}

struct ScriptRun<'a> {
    planner: &'a Planner,
    planning: &'a Arc<dyn Planning>,
    script: &'a ScriptJob,
    session: Session,
}

impl ScriptRun<'_> {
    /// Runs a statement, and takes its session. Returns the first frames of its answer.
    async fn run(&mut self, index: u32, statement: &ScriptStatement) -> Result<Vec<Bytes>> {
        let frames = self.planning.run_statement(index, statement.source_in_script(&self.session)?).await?;
        let mut reader = AnswerReader::new();
        for frame in &frames {
            reader.push(frame.clone())?;
            if let Some(schema) = reader.schema() {
                if let Some(next) = Session::of_answer(&schema)? {
                    self.session = next;
                }
                break;
            }
        }
        Ok(frames)
    }

    /// Returns the job that answers as the last statement does.
    ///
    /// A query is the script's own plan. Temporary tables must be deleted after it, so with them it runs first. If its
    /// answer is too large to be copied, it runs again, and the tables stay until they expire.
    async fn answer(&mut self, index: u32, last: &ScriptStatement, task_memory_bytes: u64) -> Result<JobPlan> {
        let only_reads = last.only_reads();
        if !only_reads || self.session.temporary != self.script.session.temporary {
            if let Some(rows) = small_answer(self.run(index, last).await?)? {
                self.discard_temporary().await;
                return self.planner.constant_job(&self.script.text, &rows, self.planning);
            }
            if !only_reads {
                let what = format!("it is done, but its answer has more than {COPIED_BYTES_MAX} bytes");
                return Err(Error::invalid(what, "find its own job with shoal job ls, and say: shoal job result ID"));
            }
        }
        plan_source(self.planner, self.session.source(&last.sql, None)?, task_memory_bytes, self.planning).await
    }

    /// Ends the session after a failure, and returns the script's error. That is final: a new plan would fail alike.
    async fn give_up(&mut self, error: Error, index: u32, line: usize) -> Error {
        let place = format!("statement {} (line {line})", index + 1);
        if error.is_unknown_outcome() {
            let hint = "the statements before it are done; look at DESCRIBE HISTORY of its table";
            return error.reworded(format!("{error}, in {place}")).with_hint(hint);
        }
        let is_rolled_back = self.session.transaction.is_some() && self.send(ROLLBACK_INDEX, "ROLLBACK").await;
        self.session.abandon_transaction();
        self.discard_temporary().await;
        let place = if is_rolled_back { format!("{place}, whose transaction is rolled back") } else { place };
        let (what, hint) = (format!("{place}: {error}"), error.hint());
        // The script's own job is not superseded if that of a statement is.
        let code = error.code().filter(|code| *code != ErrorCode::Superseded);
        let error = match error {
            Error::NotFound { .. } => Error::not_found(what, hint),
            Error::Forbidden { .. } => Error::forbidden(what, hint),
            Error::Conflict { name, found, .. } => Error::conflict(name, format!("{place}: {found}")),
            _ => Error::invalid(what, hint),
        };
        error.with_code(code)
    }

    /// Deletes the temporary tables that the script has made.
    async fn discard_temporary(&mut self) {
        let given = &self.script.session.temporary;
        self.session.temporary.retain(|_, home| given.values().all(|it| it != home));
        if !self.session.temporary.is_empty() {
            self.send(DISCARD_INDEX, "DISCARD TEMP").await;
        }
    }

    async fn send(&mut self, index: u32, sql: &str) -> bool {
        let sent = self.run(index, &ScriptStatement { sql: sql.into(), line: 1 }).await;
        sent.inspect_err(|error| tracing::debug!(%error, "hidden files of a script stay until they expire")).is_ok()
    }
}

/// Returns the rows of an answer without its session, unless they are too many to be copied.
fn small_answer(frames: Vec<Bytes>) -> Result<Option<RecordBatch>> {
    if frames.iter().map(Bytes::len).sum::<usize>() > COPIED_BYTES_MAX {
        return Ok(None);
    }
    // Frames are compressed, so their rows are measured one batch at a time.
    let (mut reader, mut bytes) = (AnswerReader::new(), 0);
    for frame in &frames {
        let columns = reader.push(frame.clone())?.map(|batch| batch.columns().to_vec()).unwrap_or_default();
        bytes += columns.iter().filter_map(|it| it.to_data().get_slice_memory_size().ok()).sum::<usize>();
        if bytes > COPIED_BYTES_MAX {
            return Ok(None);
        }
    }
    let (schema, batches) = read_frames(frames)?;
    let rows = concat_batches(&schema, &batches).and_then(|rows| {
        let count = RecordBatchOptions::new().with_row_count(Some(rows.num_rows()));
        RecordBatch::try_new_with_options(Arc::new(Schema::new(schema.fields().clone())), rows.columns().into(), &count)
    });
    rows.map(Some).map_err(|error| Error::bug(format!("copying an answer: {error}")))
}
