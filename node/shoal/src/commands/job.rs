use std::io::IsTerminal;
use std::path::PathBuf;

use clap::{Args, Subcommand};
use shoal_cli::answer::{OutputFormat, RowFormat, Sink, WriteOptions};
use shoal_cli::commands::JobCommand;
use shoal_cli::failover::Failover;
use shoal_cli::failure::Failure;
use shoal_cli::interrupt::{interruptible, say};
use shoal_cli::stdout;
use shoal_cli::submission::{JobRequest, Submission};
use shoal_cli::target::Target;
use shoal_cli::verification::tell_findings;
use shoal_types::{JobOptions, JobTerms};

use super::run;
use super::sql::source::Source;

/// List, watch, cancel and remove jobs, and fetch their results. Any peer answers for any job.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  shoal job ls
  shoal job show jzq5kx4d6rm2w3ha
  shoal job watch jzq5kx4d6rm2w3ha
  shoal job why jzq5kx4d6rm2w3ha               what it waits for
  shoal job result jzq5kx4d6rm2w3ha -o a.csv   the answer of a job that was started with --detach
  shoal job logs jzq5kx4d6rm2w3ha              what its programs wrote to stderr
  shoal job cancel jzq5kx4d6rm2w3ha
  shoal job rm jzq5kx4d6rm2w3ha                frees the space of its stored answer")]
pub(crate) struct JobArgs {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    #[command(flatten)]
    Other(JobCommand),
    Result(ResultArgs),
}

/// Wait for a job, and print its stored answer as 'shoal sql' or 'shoal run' would have. Ctrl-C cancels nothing.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  id=$(shoal sql --detach \"SELECT zone, sum(fare) FROM 'trips/' GROUP BY zone\")
  shoal job result $id
  shoal job result $id -o fares.parquet")]
struct ResultArgs {
    id: String,

    /// How rows are written; by default it follows the ending of the output file, and is a table on stdout.
    #[arg(long, value_enum)]
    format: Option<RowFormat>,

    /// Write the rows to a file, which appears once it is whole. Its ending says the format.
    #[arg(short, long, value_name = "FILE")]
    output: Option<PathBuf>,

    /// In CSV and TSV, put an apostrophe before each text that a spreadsheet would take for a formula.
    #[arg(long)]
    escape_formulas: bool,

    /// Rows as --format json; of programs with an output folder, what was written.
    #[arg(long, conflicts_with = "format")]
    json: bool,

    #[command(flatten)]
    target: Target,
}

impl JobArgs {
    pub(crate) async fn run(self) -> Result<(), Failure> {
        match self.command {
            Command::Other(command) => command.run().await,
            Command::Result(args) => interruptible(args.run(), async || {}).await,
        }
    }
}

impl ResultArgs {
    async fn run(mut self) -> Result<(), Failure> {
        self.output.take_if(|output| output.as_os_str() == "-");
        let failover = Failover::new(self.target.client()?);
        let details = failover.ask(async |client| client.job_details(&self.id).await).await?;
        let request = JobRequest::Result { job: self.id.clone() };
        if details.runs_programs && !details.is_query {
            if self.format.is_some() || self.output.is_some() || self.escape_formulas {
                let what = "this job runs programs, whose output is printed as it is";
                return Err(Failure::usage(what, format!("shoal job result {} > FILE", self.id)));
            }
            let submission =
                Submission::start(failover.clone(), request, JobOptions::default(), JobTerms::default()).await?;
            return run::print_result(&failover, submission, self.json).await;
        }
        let shape = OutputFormat::choose(self.format.or(self.json.then_some(RowFormat::Json)), self.output.as_deref())?;
        if shape.format.is_binary() && self.output.is_none() && std::io::stdout().is_terminal() {
            return Err(Failure::usage("this format would garble the terminal", "write to a file: -o FILE"));
        }
        let mut sink = Sink::new(shape, self.output).with_options(WriteOptions::new(self.escape_formulas));
        let mut submission =
            Submission::start(failover.clone(), request, JobOptions::default(), JobTerms::default()).await?;
        let received = Source::Peer(&mut submission).receive(&mut sink).await;
        tell_findings(&failover.client(), &self.id).await;
        received?;
        sink.finish()
    }
}

/// Prints the id of a job that was detached.
pub(super) fn print_detached(job: &str, is_json: bool) -> Result<(), Failure> {
    if is_json {
        return stdout::json(&serde_json::json!({ "id": job }));
    }
    stdout::line(job)?;
    if std::io::stdout().is_terminal() {
        say(format_args!("the mesh runs it; at any peer: shoal job result {job}"));
    }
    Ok(())
}
