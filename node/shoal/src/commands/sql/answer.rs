//! Runs a statement and writes its answer.

use std::io::IsTerminal;
use std::path::PathBuf;

use shoal_cli::answer::{CopyTarget, OutputFormat, Sink, WriteOptions};
use shoal_cli::failure::Failure;
use shoal_engine::{NamedQueries, NamingOutcome, ScriptStatement};
use shoal_gateway::view::JobView;
use shoal_types::{Format, is_remote_url};

use super::origin::Origin;
use super::session::Session;
use super::source::WriteAnswer;
use super::{analyze, transaction};

pub(super) struct AnswerSummary {
    pub(super) job: JobView,
    pub(super) origin: Origin,
    /// The file that the rows went to, if any.
    pub(super) file: Option<PathBuf>,
}

/// Handles a statement about the session or a temporary table or view, and returns whether it was one.
/// `later` are the statements that follow, if they are known. A query is tried before it is named.
pub(super) async fn apply_temporary(
    session: &Session,
    statement: &ScriptStatement,
    later: Option<&[ScriptStatement]>,
    named: &mut NamedQueries,
) -> Result<bool, Failure> {
    if statement.is_about_session() {
        return transaction::run(session, statement, named).await.map(|()| true);
    }
    if session.carried().has_schema() && named.leaves_to_schema(statement) {
        return Ok(false);
    }
    let (mut after, tables) = (named.clone(), session.temporary());
    let write = after.take_write(statement)?;
    let is_temporary = write.is_some() || statement.names_query();
    let mut outcome = None;
    if let Some(write) = write {
        tables.write(session, write, named).await?;
    } else {
        // A macro may draw random values, or read the table.
        match after.take_copy(statement, later.filter(|_| !session.carried().has_macros()))? {
            Some(table) if tables.may_copy(session, &table.query).await? => tables.copy(session, table).await?,
            Some(table) if table.varies => {
                let what =
                    format!("{} must keep the values that it draws, and a read-only key stores nothing", table.name);
                return Err(Failure::request(what, "CREATE VIEW draws them in each statement"));
            }
            // A script with a read-only key cannot change what the query reads.
            _ => {
                after.clone_from(named);
                outcome = after.take(statement)?;
            }
        }
    }
    if let Some(NamingOutcome::Query(tried)) = &outcome {
        session.answer(tried, None).await?;
    }
    if statement.names_query() && outcome != Some(NamingOutcome::Dropped) && std::io::stderr().is_terminal() {
        eprintln!(
            "nothing is stored: a name without a schema lasts for this script; to keep the rows, write SCHEMA.NAME"
        );
    }
    *named = after;
    tables.retain(|name| named.is_copy(name)).await;
    Ok(is_temporary)
}

/// Runs a statement, and writes its rows to `file`, or else to stdout.
pub(super) async fn write(
    session: &Session,
    statement: &ScriptStatement,
    named: &NamedQueries,
    shape: OutputFormat,
    file: Option<PathBuf>,
) -> Result<AnswerSummary, Failure> {
    let options = WriteOptions::new(session.escapes_formulas());
    // A peer writes to a URL itself, and answers with the files.
    if let Some(export) = statement
        .export()?
        .filter(|export| !is_remote_url(&export.file) && !shoal_engine::is_database_url(&export.file))
    {
        let path = PathBuf::from(export.file);
        let options = options.with(&export.options)?;
        let shape = OutputFormat::of_copy(&path, &options)?;
        return rows(session, &named.within(&export.query), shape, options, Some(path)).await;
    }
    let escaping = if session.escapes_formulas() { escaping_formulas(statement)? } else { None };
    rows(session, &named.within(escaping.as_ref().unwrap_or(statement)), shape, options, file).await
}

/// Gives `--escape-formulas` to a peer's COPY of CSV, unless that says itself whether to escape them.
fn escaping_formulas(statement: &ScriptStatement) -> Result<Option<ScriptStatement>, Failure> {
    const OPTION: &str = "ESCAPE_FORMULAS";
    let Some(export) = statement.any_export()? else { return Ok(None) };
    let target = CopyTarget::of(&export.file, &WriteOptions::default().with(&export.options)?)?;
    let is_wanted = target.format() == Format::Csv && export.options.iter().all(|(name, _)| name != OPTION);
    let mut escaping = statement.clone();
    escaping.sql += &format!("\n, {OPTION}");
    Ok(is_wanted.then_some(escaping))
}

async fn rows(
    session: &Session,
    statement: &ScriptStatement,
    shape: OutputFormat,
    options: WriteOptions,
    file: Option<PathBuf>,
) -> Result<AnswerSummary, Failure> {
    let mut sink = Sink::new(shape, file.clone()).with_options(options);
    let job = match statement.analyzed() {
        Some(query) => analyze::run(session, &query, &mut sink).await?,
        None if !statement.only_reads() => {
            let mut answer = WriteAnswer(Ok(sink));
            let job = session.answer_into(statement, &mut answer).await?;
            answer.finish();
            return Ok(AnswerSummary { job, origin: session.origin(statement), file });
        }
        None => session.answer(statement, Some(&mut sink)).await?.job,
    };
    sink.finish()?;
    Ok(AnswerSummary { job, origin: session.origin(statement), file })
}
