mod analyze;
mod answer;
mod carried_session;
pub(crate) mod origin;
mod pipes;
mod prompt;
mod scratch;
mod script;
mod session;
pub(crate) mod source;
mod stats;
mod temporary_tables;
mod transaction;
mod watch;

use std::io::IsTerminal;
use std::path::PathBuf;

use clap::Args;
use shoal_cli::answer::{OutputFormat, RowFormat};
use shoal_cli::failure::Failure;
use shoal_cli::interrupt::interruptible;
use shoal_cli::submission::{JobFlags, parse_duration_ms};
use shoal_cli::target::{ADD_LOCAL, Target};
use shoal_cli::{stdout, units};
use shoal_engine::{NamedQueries, ScriptStatement};

use self::answer::AnswerSummary;
use self::pipes::PipeFormat;
use self::session::Session;
use super::job::print_detached;

/// Run SQL. The mesh answers, and tables are its objects. With --local, or where no peer has ever run, this
/// process answers, and tables are local files.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  shoal sql \"SELECT count(*) FROM 'trips/*.parquet'\"
  shoal sql \"SELECT zone, sum(fare) FROM 'trips/*.csv' GROUP BY zone\" -o fares.csv
  shoal sql \"SUMMARIZE 'trips/2026.csv'\"                also DESCRIBE 'FILE', SHOW TABLES
  shoal sql \"CREATE TABLE city.trips AS FROM 'a.csv'\"   a Delta table; also INSERT, UPDATE, DELETE, MERGE
  cat trips.csv | shoal sql \"SELECT count(*) FROM stdin\"
  shoal sql                                             a prompt, with history and completion
  shoal sql -f report.sql                               several statements, with semicolons between
  shoal sql --detach -f load.sql                        prints a job id; later: shoal job result ID
  shoal sql --watch \"FROM live.board\"                   the answer again whenever it changes
  shoal sql --local \"SELECT * FROM '/var/log/app.jsonl' LIMIT 5\"")]
pub(crate) struct SqlArgs {
    /// The statements; by default they are asked for on a terminal, and read from stdin elsewhere.
    query: Option<String>,

    /// Read the statements from a file.
    #[arg(short, long, value_name = "FILE", conflicts_with = "query")]
    file: Option<PathBuf>,

    /// How rows are written; by default it follows the ending of the output file, and is a table on stdout.
    #[arg(long, value_enum)]
    format: Option<RowFormat>,

    /// Write the rows to a file, which appears once it is whole. Its ending says the format, and with .gz or .zst
    /// behind it the compression.
    #[arg(short, long, value_name = "FILE")]
    output: Option<PathBuf>,

    /// In CSV and TSV, put an apostrophe before each text that a spreadsheet would take for a formula.
    #[arg(long)]
    escape_formulas: bool,

    /// Answer in this process, on local files, whether or not a peer runs.
    #[arg(long, conflicts_with = "peer")]
    local: bool,

    /// Tell on stderr what the query took, and from where its tables were read.
    #[arg(long)]
    stats: bool,

    /// Print the answer again whenever it is another one, until Ctrl-C. Streams tell at once; other tables are
    /// read each second.
    #[arg(long, conflicts_with_all = ["output", "detach", "stats", "request_id"])]
    watch: bool,

    /// The memory that one task may use, for example 512MiB. The same budget gives the same answer to the last bit.
    #[arg(long, value_name = "SIZE", value_parser = units::parse_bytes, default_value = "2GiB")]
    task_memory: u64,

    /// The format of the table stdin; by default it is detected from the first bytes.
    #[arg(long, value_enum, value_name = "FORMAT")]
    stdin_format: Option<PipeFormat>,

    #[command(flatten)]
    job: JobFlags,

    /// Compute the answer, even if the mesh has kept it from an equal query over the same data.
    #[arg(long, help_heading = "Job")]
    no_reuse: bool,

    /// Fail a statement that has not ended after this time, for example 90s or 2h.
    #[arg(long, value_name = "TIME", value_parser = parse_duration_ms, help_heading = "Job")]
    timeout: Option<u64>,

    #[command(flatten)]
    target: Target,
}

impl SqlArgs {
    pub(crate) async fn run(mut self) -> Result<(), Failure> {
        if self.job.detach {
            return self.detach().await;
        }
        if self.watch {
            return self.watch().await;
        }
        self.output.take_if(|output| output.as_os_str() == "-");
        let is_url = |path: &str| {
            shoal_types::is_remote_url(path) || shoal_engine::is_database_url(path) || path.starts_with("shoal://")
        };
        if self.output.as_deref().and_then(|path| path.to_str()).is_some_and(is_url) {
            let hint = "write to a URL with: COPY (SELECT …) TO 's3://bucket/answer.parquet'";
            return Err(Failure::usage("--output names a file on this machine", hint));
        }
        let shape = OutputFormat::choose(self.format, self.output.as_deref())?;
        if shape.format.is_binary() && self.output.is_none() && std::io::stdout().is_terminal() {
            return Err(Failure::usage("this format would garble the terminal", "write to a file: -o FILE"));
        }
        let is_typed = self.query.is_none() && self.file.is_none() && self.output.is_none();
        if is_typed && std::io::stdin().is_terminal() && std::io::stdout().is_terminal() {
            if self.job.options(None).request_id.is_some() {
                return Err(Failure::usage("--request-id names statements that are given", "give them, or -f FILE"));
            }
            let session = self.session(false);
            session.check_peer()?;
            let outcome = prompt::run(&session, shape.format, self.stats).await;
            return transaction::close(&session, outcome).await;
        }
        let (text, is_stdin_taken) = script::text(self.query.take(), self.file.as_deref())?;
        let statements = shoal_engine::statements(&text);
        if statements.is_empty() {
            return Err(Failure::usage("there is no statement", "shoal sql \"SELECT 1\""));
        }
        if self.job.options(None).request_id.is_some() && statements.iter().any(|it| it.transaction_control().is_some())
        {
            let hint = "add --detach: the mesh then runs the whole script once";
            return Err(Failure::usage("this command cannot repeat a transaction under --request-id", hint));
        }
        let answers = statements.iter().filter(|it| !it.is_temporary() && !it.is_about_session()).count();
        let is_one_answer = self.output.is_some() || shape.format.is_binary();
        if answers > 1 && is_one_answer {
            let what = format!("there are {answers} statements, and a file holds one answer");
            return Err(Failure::usage(what, "run them one by one; or write all answers as text: --format csv > FILE"));
        }
        // After USE a bare name is no temporary one.
        let has_session = statements.iter().any(ScriptStatement::is_about_session);
        let is_write = |it: &ScriptStatement| !it.only_reads() && (has_session || !it.is_temporary());
        let (writes, last_write) = (statements.iter().any(is_write), statements.iter().rposition(is_write));
        let session = self
            .session(is_stdin_taken)
            .single(matches!(&statements[..], [one] if !one.needs_session()))
            .writing(writes);
        if session.means_mesh() {
            ScriptStatement::check_tables_are_read(&statements)?;
        }
        let work = async {
            let (mut named, mut answers) = (NamedQueries::default(), 0);
            for (at, statement) in statements.iter().enumerate() {
                let about = |failure: Failure| match statements.len() {
                    1 => failure,
                    _ => script::with_advice_for_script(failure, self.job.options(None).request_id.is_some())
                        .about(format!("statement {} (line {})", at + 1, statement.line)),
                };
                if answer::apply_temporary(&session, statement, Some(&statements[at + 1..]), &mut named)
                    .await
                    .map_err(about)?
                {
                    continue;
                }
                if is_one_answer && statement.is_temporary() {
                    session.answer(&named.within(statement), None).await.map_err(about)?;
                    continue;
                }
                // Separate answers by a blank line, except in JSON lines. The next answer meets the same errors.
                if answers > 0 && shape.format != RowFormat::Json {
                    let _ = stdout::line("");
                }
                answers += 1;
                match self.answer(&session, statement, &named, shape).await {
                    // A reader that has left, such as `head`, must not cost the script its writes.
                    Err(Failure::Silent(0)) if last_write.is_some_and(|last| at < last) => {}
                    answered => answered.map_err(about)?,
                }
            }
            Ok(())
        };
        let outcome = interruptible(work, async || session.cancel().await).await;
        transaction::close(&session, outcome).await
    }

    async fn watch(mut self) -> Result<(), Failure> {
        let shape = OutputFormat::choose(self.format, None)?;
        if shape.format.is_binary() {
            return Err(Failure::usage("--watch writes answers one after the other, as text", "try --format json"));
        }
        let (text, is_stdin_taken) = script::text(self.query.take(), self.file.as_deref())?;
        let statements = shoal_engine::statements(&text);
        let is_query = |statement: &ScriptStatement| {
            let is_plain = statement.analyzed().is_none() && matches!(statement.export(), Ok(None));
            let reads_pipe = statement.tables().iter().any(|table| pipes::Pipes::is_pipe(table));
            statement.only_reads() && !statement.names_query() && is_plain && !reads_pipe
        };
        let ([query], true) = (&statements[..], statements.iter().all(is_query)) else {
            let hint = "shoal sql --watch \"SELECT count(*) FROM live.bids\"";
            return Err(Failure::usage("--watch takes one query, which writes nothing and reads no pipe", hint));
        };
        let session = self.session(is_stdin_taken);
        session.check_peer()?;
        interruptible(watch::run(&session, query, shape), async || session.cancel().await).await
    }

    /// Hands the statements to the mesh. Queries that are named before a single one become a part of it.
    async fn detach(mut self) -> Result<(), Failure> {
        let later = "a detached job stores its answer; later: shoal job result ID -o FILE";
        if self.output.is_some() || self.format.is_some() || self.escape_formulas || self.stats {
            return Err(Failure::usage("--detach prints a job id, and no rows or statistics", later));
        }
        let (text, is_stdin_taken) = script::text(self.query.take(), self.file.as_deref())?;
        let statements = shoal_engine::statements(&text);
        let Some((last, before)) = statements.split_last() else {
            return Err(Failure::usage("there is no statement", "shoal sql \"SELECT 1\""));
        };
        for statement in &statements {
            let is_url = |file: &str| shoal_types::is_remote_url(file) || shoal_engine::is_database_url(file);
            let writes_file = statement.export()?.is_some_and(|export| !is_url(&export.file));
            if writes_file || statement.analyzed().is_some() {
                let what =
                    format!("the statement in line {} needs its client, so it cannot be detached", statement.line);
                return Err(Failure::usage(what, later));
            }
        }
        if statements.iter().all(ScriptStatement::names_query) {
            let hint = "a stored table is SCHEMA.NAME";
            return Err(Failure::usage("--detach takes at least one statement that answers or writes", hint));
        }
        let (session, mut named) = (self.session(is_stdin_taken), NamedQueries::default());
        session.check_peer()?;
        ScriptStatement::check_tables_are_read(&statements)?;
        let is_one = !last.is_temporary() && !last.needs_session() && before.iter().all(ScriptStatement::names_query);
        if !is_one || statements.iter().any(|statement| named.take(statement).is_err()) {
            return print_detached(&session.detach_script(&text).await?, false);
        }
        print_detached(&session.detach(&named.within(last)).await?, false)
    }

    /// Opens a session on the mesh, or in this process.
    fn session(&self, is_stdin_taken: bool) -> Session {
        let mesh = self.target.mesh(ADD_LOCAL);
        let session = Session::new(mesh, self.local, self.task_memory, self.stdin_format, is_stdin_taken);
        let mut terms = self.job.terms();
        terms.is_fresh = self.no_reuse;
        session.escaping_formulas(self.escape_formulas).with_options(self.job.options(self.timeout), terms)
    }

    /// Runs one statement, and writes its answer.
    async fn answer(
        &self,
        session: &Session,
        statement: &ScriptStatement,
        named: &NamedQueries,
        shape: OutputFormat,
    ) -> Result<(), Failure> {
        let AnswerSummary { job, origin, .. } =
            answer::write(session, statement, named, shape, self.output.clone()).await?;
        if self.stats {
            eprint!("{}", stats::format(&job, &origin, &session.report(statement, &job.id).await));
        } else if std::io::stderr().is_terminal()
            && let Some(origin) = origin.describe()
        {
            eprintln!("{origin}");
        }
        Ok(())
    }
}
