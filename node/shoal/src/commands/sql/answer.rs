//! Runs a statement and writes its answer.

use std::io::IsTerminal;
use std::path::PathBuf;

use shoal_cli::answer::{OutputFormat, Sink, WriteOptions};
use shoal_cli::failure::Failure;
use shoal_engine::{Named, NamedQueries, ScriptStatement};
use shoal_gateway::view::JobView;
use shoal_types::is_remote_url;

use super::analyze;
use super::origin::Origin;
use super::session::Session;

pub(super) struct AnswerSummary {
    pub(super) job: JobView,
    pub(super) origin: Origin,
    /// The file that the rows went to, if any.
    pub(super) file: Option<PathBuf>,
}

/// Handles a statement that names or drops a query, such as `CREATE TABLE … AS`, and returns
/// whether it was one. A query is tried before it is named.
pub(super) async fn define_named_query(
    session: &Session,
    statement: &ScriptStatement,
    named: &mut NamedQueries,
) -> Result<bool, Failure> {
    let mut after = named.clone();
    match after.take(statement)? {
        None => {
            *named = after;
            return Ok(false);
        }
        Some(Named::Query(tried)) => {
            session.answer(&tried, None).await?;
            if std::io::stderr().is_terminal() {
                eprintln!(
                    "nothing is stored: a name without a schema lasts for this script; to keep the rows, write SCHEMA.NAME"
                );
            }
        }
        Some(Named::Dropped) => {}
    }
    *named = after;
    Ok(true)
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
    if let Some(export) = statement.export()?.filter(|export| !is_remote_url(&export.file)) {
        let path = PathBuf::from(export.file);
        let (shape, options) = options.of_copy(&path, &export.options)?;
        return rows(session, &named.within(&export.query), shape, options, Some(path)).await;
    }
    rows(session, &named.within(statement), shape, options, file).await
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
        None => session.answer(statement, Some(&mut sink)).await?.job,
    };
    sink.finish()?;
    Ok(AnswerSummary { job, origin: session.origin(statement), file })
}
