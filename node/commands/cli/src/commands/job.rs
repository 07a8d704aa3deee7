mod events;
mod rm;
mod show;
mod watch;

use clap::Subcommand;
use shoal_gateway::view::{JobStateView, ListedJobView, LogView};

use self::events::Names;
use crate::CommandFuture;
use crate::failover::Failover;
use crate::failure::Failure;
use crate::interrupt::interruptible;
use crate::program_report::report_text;
use crate::target::Target;
use crate::terminal::printable;
use crate::{stdout, units};

/// The most characters of a query that a listing shows.
const TITLE_CHARS: usize = 60;

/// The commands on jobs that need no engine.
#[derive(Debug, Subcommand)]
pub enum JobCommand {
    /// Jobs of all peers, newest first.
    Ls {
        /// As a JSON array.
        #[arg(long)]
        json: bool,
        #[command(flatten)]
        target: Target,
    },
    /// One job: its stages, and what happened.
    Show {
        id: String,
        /// As one JSON object.
        #[arg(long)]
        json: bool,
        #[command(flatten)]
        target: Target,
    },
    /// What happens to a job, as it happens, until it ends. The exit code is 0 if it is done. Ctrl-C cancels nothing.
    Watch {
        id: String,
        /// As a JSON object per line.
        #[arg(long)]
        json: bool,
        #[command(flatten)]
        target: Target,
    },
    /// What the programs of a job wrote to their standard error; then its counters and failed items.
    Logs {
        id: String,
        /// As a JSON array.
        #[arg(long)]
        json: bool,
        #[command(flatten)]
        target: Target,
    },
    /// What a job waits for: a chunk, a slot, a slow task.
    Why {
        id: String,
        /// As one JSON object.
        #[arg(long)]
        json: bool,
        #[command(flatten)]
        target: Target,
    },
    /// End a job everywhere.
    Cancel {
        id: String,
        #[command(flatten)]
        target: Target,
    },
    Rm(rm::RemoveArgs),
}

impl JobCommand {
    pub fn run(self) -> CommandFuture {
        Box::pin(self.execute())
    }

    async fn execute(self) -> Result<(), Failure> {
        match self {
            JobCommand::Ls { json, target } => {
                let jobs = target.client()?.jobs().await?;
                if json { stdout::json(&jobs) } else { list(&jobs) }
            }
            JobCommand::Show { id, json, target } => {
                let client = target.client()?;
                let job = client.job_details(&id).await?;
                if json { stdout::json(&job) } else { show::show(&job, &Names::of(&client).await) }
            }
            JobCommand::Watch { id, json, target } => {
                let failover = Failover::new(target.client()?);
                interruptible(watch::watch(&failover, &id, json), async || {}).await
            }
            JobCommand::Logs { id, json, target } => {
                let client = target.client()?;
                let logs = client.logs(&id).await?;
                if json {
                    return stdout::json(&logs);
                }
                // A job that still runs has no report.
                let report = report_text(&client.run_report(&id).await.unwrap_or_default());
                if report.is_empty() || !logs.is_empty() {
                    print_logs(&logs, &Names::of(&client).await)?;
                }
                stdout::text(&printable(&report))
            }
            JobCommand::Why { id, json, target } => show::why(&target.client()?.job_details(&id).await?, json),
            JobCommand::Rm(args) => args.run().await,
            JobCommand::Cancel { id, target } => {
                let client = target.client()?;
                client.cancel(&id).await?;
                match client.job(&id).await {
                    Ok(job) if matches!(job.state, JobStateView::Done | JobStateView::Failed) => {
                        eprintln!("job {id} had ended already: {}", job.shown_state());
                    }
                    Ok(job) if job.state == JobStateView::Cancelled => eprintln!("job {id} is cancelled"),
                    _ => {
                        eprintln!("job {id} is told to end, and a commit may still be made; see: shoal job watch {id}")
                    }
                }
                Ok(())
            }
        }
    }
}

fn print_logs(logs: &[LogView], names: &Names) -> Result<(), Failure> {
    if logs.is_empty() {
        eprintln!("no program of this job wrote to its standard error, or that is not kept any more");
    }
    let is_many = logs.len() > 1;
    logs.iter().try_for_each(|LogView { peer, program, stderr }| {
        if is_many {
            stdout::line(format_args!("==> {program}, at {} <==", names.get(peer)))?;
        }
        stdout::line(stderr)
    })
}

fn list(jobs: &[ListedJobView]) -> Result<(), Failure> {
    if jobs.is_empty() {
        eprintln!("no jobs: each query that the mesh answers is one");
    }
    // The column of keys is there only where keys are used.
    let has_keys = jobs.iter().any(|listed| listed.key.is_some());
    let rows: Vec<_> = jobs
        .iter()
        .map(|ListedJobView { job, key, .. }| {
            let mut row = vec![
                job.id.clone(),
                job.shown_state().into(),
                format!("{}/{}", job.tasks_done(), job.tasks()),
                units::duration(job.elapsed_ms),
                units::time(job.submitted_ms),
            ];
            row.extend(has_keys.then(|| key.clone().unwrap_or_else(|| "-".into())));
            row.push(title(&job.title));
            row
        })
        .collect();
    let mut header = vec!["ID", "STATE", "TASKS", "TIME", "SUBMITTED (UTC)", "KEY", "QUERY"];
    header.retain(|column| has_keys || *column != "KEY");
    stdout::table(&header, &rows)
}

fn title(query: &str) -> String {
    let line = query.split_whitespace().collect::<Vec<_>>().join(" ");
    if line.chars().count() <= TITLE_CHARS {
        return line;
    }
    line.chars().take(TITLE_CHARS - 1).chain(['…']).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_query_is_cut_to_one_line() {
        assert_eq!(title("select\n  1"), "select 1");
        assert_eq!(title(&"ü".repeat(100)).chars().count(), TITLE_CHARS);
    }
}
