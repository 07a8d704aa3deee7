//! The interactive prompt. A statement may span lines, and ends at a semicolon.

mod command;
mod completion;
mod editor;

use std::path::PathBuf;
use std::time::Instant;

use shoal_cli::answer::{OutputFormat, RowFormat};
use shoal_cli::failure::Failure;
use shoal_cli::units;
use shoal_engine::{NamedQueries, ScriptStatement};
use tokio::signal::unix::{SignalKind, signal};

use self::command::Command;
use self::editor::{Editor, PromptInput};
use super::answer::{self, AnswerSummary};
use super::session::Session;
use super::{stats, transaction};

/// The prompt's settings and named queries.
struct PromptState {
    format: RowFormat,
    /// The file for the next answer. `None` means stdout.
    output: Option<PathBuf>,
    has_stats: bool,
    /// The queries named by `CREATE TABLE … AS`.
    named: NamedQueries,
}

/// Reads and answers statements until the input ends.
pub(super) async fn run(session: &Session, format: RowFormat, has_stats: bool) -> Result<(), Failure> {
    let mut editor = Editor::start(session.mesh().cloned())?;
    let mut interrupts = signal(SignalKind::interrupt())
        .map_err(|error| Failure::request(format!("cannot listen for signals: {error}"), ""))?;
    eprintln!("{}\nstatements end with a semicolon; .help tells more, Ctrl-D ends", session.greeting());
    let mut showing = PromptState { format, output: None, has_stats, named: NamedQueries::default() };
    loop {
        let text = match editor.next(session.carried().is_in_transaction()).await? {
            PromptInput::Text(text) => text,
            PromptInput::Nothing => continue,
            PromptInput::End => return Ok(()),
        };
        let script = match Command::parse(&text) {
            None => text,
            Some(Ok(Command::Quit)) => return Ok(()),
            Some(Ok(Command::Run(statement))) => statement,
            Some(Ok(other)) => {
                showing.change(other);
                continue;
            }
            Some(Err(failure)) => {
                let _ = failure.report();
                continue;
            }
        };
        for statement in shoal_engine::statements(&script) {
            let answered = tokio::select! {
                answered = showing.answer(session, &statement) => answered,
                _ = interrupts.recv() => {
                    session.cancel().await;
                    eprintln!("interrupted");
                    transaction::finish_commit(session, &mut showing.named).await;
                    tell_of_transaction(session);
                    break;
                }
            };
            match answered {
                // A closed pager ends only this answer.
                Ok(()) | Err(Failure::Silent(0)) => {}
                Err(failure) => {
                    let _ = failure.report();
                    tell_of_transaction(session);
                    break;
                }
            }
        }
    }
}

/// A failure at the prompt undoes only its statement: after a rollback, lines that were typed ahead would each commit.
fn tell_of_transaction(session: &Session) {
    if session.carried().is_in_transaction() {
        eprintln!("the transaction is still open, without this statement; ROLLBACK ends it");
    }
}

impl PromptState {
    fn change(&mut self, command: Command) {
        match command {
            Command::Help => eprintln!("{}", command::HELP),
            Command::Format(format) => self.format = format,
            Command::Output(output) => self.output = output,
            Command::Stats(has_stats) => self.has_stats = has_stats,
            Command::Run(_) | Command::Quit => {}
        }
    }

    async fn answer(&mut self, session: &Session, statement: &ScriptStatement) -> Result<(), Failure> {
        if answer::apply_temporary(session, statement, None, &mut self.named).await? {
            return Ok(());
        }
        let output = self.output.take();
        // A file's extension decides its format. `.format` applies only to the terminal.
        let shape = OutputFormat::choose(output.is_none().then_some(self.format), output.as_deref())?;
        let started = Instant::now();
        let AnswerSummary { job, origin, file } = answer::write(session, statement, &self.named, shape, output).await?;
        if self.has_stats {
            eprint!("{}", stats::format(&job, &origin, &session.report(statement, &job.id).await));
            return Ok(());
        }
        let rows = units::counted(job.rows.unwrap_or_default(), "row", "rows");
        let elapsed_ms = u64::try_from(started.elapsed().as_millis()).unwrap_or(u64::MAX);
        let to = file.map(|file| format!(" in '{}'", file.display())).unwrap_or_default();
        let from = origin.describe().map(|origin| format!("; {origin}")).unwrap_or_default();
        eprintln!("{rows}{to}, {}{from}", units::duration(elapsed_ms));
        Ok(())
    }
}
