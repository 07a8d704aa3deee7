//! `shoal sql --watch`: prints the answer of a query again whenever it is another one.

use std::io::IsTerminal;
use std::time::Duration;

use arrow::array::RecordBatch;
use arrow::compute::concat_batches;
use arrow::datatypes::SchemaRef;
use shoal_cli::answer::{OutputFormat, Sink, WriteOptions};
use shoal_cli::failure::Failure;
use shoal_cli::interrupt::say;
use shoal_cli::stdout;
use shoal_engine::ScriptStatement;
use shoal_gateway::{Client, ProgressUpdate};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep};

use super::session::Session;
use super::source::Receiver;

/// The most rows of a watched answer. All of them are held, and printed after each change.
const ROWS_MAX: usize = 100_000;

/// How often the query is run while no peer tells of changes.
const POLL_EVERY: Duration = Duration::from_secs(1);

/// For how long the mesh may be in trouble before the command gives up.
const TROUBLE_TIME_MAX: Duration = Duration::from_secs(60);

/// Moves the cursor to the top left, and clears the screen.
const CLEAR_SCREEN: &str = "\x1b[H\x1b[2J";

/// Runs until the query fails.
pub(super) async fn run(session: &Session, statement: &ScriptStatement, shape: OutputFormat) -> Result<(), Failure> {
    let (mut shown, mut changes, mut trouble_since) = (None::<Answer>, None::<Changes>, None::<Instant>);
    loop {
        let mut answer = Answer::default();
        match session.answer_into(statement, &mut answer).await {
            Ok(_) => {
                trouble_since = None;
                if !shown.as_ref().is_some_and(|shown| shown.is_same(&answer)) {
                    answer.print(shape, session, shown.is_none())?;
                    shown = Some(answer);
                }
            }
            Err(failure) => {
                let has_lasted = trouble_since.is_some_and(|since| since.elapsed() > TROUBLE_TIME_MAX);
                if !failure.is_mesh_error() || shown.is_none() || has_lasted {
                    return Err(failure);
                }
                if trouble_since.is_none() {
                    say("the mesh is in trouble, so this answer may be old; trying again");
                    trouble_since = Some(Instant::now());
                }
                sleep(POLL_EVERY).await;
                continue;
            }
        }
        if changes.is_none() {
            changes = session.present_peer().map(|client| Changes::listen(client, statement.sql.clone()));
        }
        let is_told = match &mut changes {
            Some(changes) => changes.notices.recv().await.is_some(),
            None => false,
        };
        if !is_told {
            // The next query says what is wrong, or finds another peer.
            changes = None;
            sleep(POLL_EVERY).await;
        }
    }
}

/// A peer's notices of changes. Those that come during a query count as one.
struct Changes {
    /// Ends with the connection.
    notices: mpsc::Receiver<()>,
}

impl Changes {
    fn listen(client: Client, sql: String) -> Self {
        let (sender, notices) = mpsc::channel(1);
        tokio::spawn(async move {
            let Ok(mut changes) = client.changes(&sql).await else { return };
            while let Ok(ProgressUpdate::Progress(_)) = changes.next().await {
                // If the queue is full, a notice waits already.
                let _ = sender.try_send(());
            }
        });
        Self { notices }
    }
}

#[derive(Default)]
struct Answer {
    schema: Option<SchemaRef>,
    batches: Vec<RecordBatch>,
}

impl Answer {
    fn is_same(&self, other: &Self) -> bool {
        let whole = |answer: &Self| concat_batches(answer.schema.as_ref()?, &answer.batches).ok();
        whole(self).is_some_and(|rows| Some(rows) == whole(other))
    }

    fn print(&self, shape: OutputFormat, session: &Session, is_first: bool) -> Result<(), Failure> {
        if std::io::stdout().is_terminal() {
            stdout::text(CLEAR_SCREEN)?;
        } else if !is_first {
            stdout::line("")?;
        }
        let mut sink = Sink::new(shape, None).with_options(WriteOptions::new(session.escapes_formulas()));
        self.schema.iter().try_for_each(|schema| sink.begin(schema))?;
        self.batches.iter().try_for_each(|batch| sink.write(batch))?;
        sink.finish()
    }
}

impl Receiver for Answer {
    fn begin(&mut self, schema: &SchemaRef) -> Result<(), Failure> {
        self.schema = Some(schema.clone());
        Ok(())
    }

    fn write(&mut self, rows: &RecordBatch) -> Result<(), Failure> {
        self.batches.push(rows.clone());
        if self.batches.iter().map(RecordBatch::num_rows).sum::<usize>() > ROWS_MAX {
            let what = format!("--watch shows at most {ROWS_MAX} rows");
            return Err(Failure::request(what, "add a LIMIT; or follow new rows with: shoal tail NAME --follow"));
        }
        Ok(())
    }

    fn restart(&mut self) -> bool {
        *self = Self::default();
        true
    }
}
