use std::collections::BTreeMap;
use std::time::Duration;

use clap::{Args, Subcommand};
use shoal_gateway::Client;
use shoal_gateway::view::{EventView, JobStateView, JobView, LogView, TimedEvent};

use crate::CommandFuture;
use crate::failure::Failure;
use crate::interrupt::interruptible;
use crate::program_report::report_text;
use crate::target::Target;
use crate::terminal::printable;
use crate::{stdout, units};

/// The interval between polls of a watched job.
const WATCH_EVERY: Duration = Duration::from_millis(300);

/// The most characters of a query that a listing shows.
const TITLE_CHARS: usize = 60;

/// List, show, watch and cancel jobs.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  shoal job ls
  shoal job show jzq5kx4d6rm2w3ha
  shoal job watch jzq5kx4d6rm2w3ha
  shoal job logs jzq5kx4d6rm2w3ha              what its programs wrote to stderr
  shoal job cancel jzq5kx4d6rm2w3ha")]
pub struct JobArgs {
    #[command(subcommand)]
    command: JobCommand,
}

#[derive(Debug, Subcommand)]
enum JobCommand {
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
    /// What happens to a job, as it happens, until it ends.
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
    /// End a job everywhere.
    Cancel {
        id: String,
        #[command(flatten)]
        target: Target,
    },
}

impl JobArgs {
    pub fn run(self) -> CommandFuture {
        Box::pin(self.execute())
    }

    async fn execute(self) -> Result<(), Failure> {
        match self.command {
            JobCommand::Ls { json, target } => {
                let jobs = target.client()?.jobs().await?;
                if json { stdout::json(&jobs) } else { list(&jobs) }
            }
            JobCommand::Show { id, json, target } => {
                let client = target.client()?;
                let job = client.job(&id).await?;
                if json { stdout::json(&job) } else { show(&job, &Names::of(&client).await) }
            }
            JobCommand::Watch { id, json, target } => {
                let client = target.client()?;
                interruptible(watch(&client, &id, json), async || {}).await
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
            JobCommand::Cancel { id, target } => {
                target.client()?.cancel(&id).await?;
                eprintln!("job {id} is cancelled");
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

fn list(jobs: &[JobView]) -> Result<(), Failure> {
    if jobs.is_empty() {
        eprintln!("no jobs: each query that the mesh answers is one");
    }
    let rows: Vec<_> = jobs
        .iter()
        .map(|job| {
            vec![
                job.id.clone(),
                job.state.as_str().into(),
                format!("{}/{}", job.tasks_done(), job.tasks()),
                units::duration(job.elapsed_ms),
                units::time(job.submitted_ms),
                title(&job.title),
            ]
        })
        .collect();
    stdout::table(&["ID", "STATE", "TASKS", "TIME", "SUBMITTED (UTC)", "QUERY"], &rows)
}

/// The peers' names, by id.
struct Names(BTreeMap<String, String>);

impl Names {
    /// Asks the peer for its members' names. Empty on an error, as the names are optional.
    async fn of(client: &Client) -> Self {
        let members = client.status().await.map(|status| status.members).unwrap_or_default();
        Self(members.into_iter().map(|member| (member.id, member.name)).collect())
    }

    /// The peer's name, or the start of its id if it has left the mesh.
    fn get<'a>(&'a self, peer: &'a str) -> &'a str {
        self.0.get(peer).map_or_else(|| peer.get(..8).unwrap_or(peer), String::as_str)
    }
}

fn show(job: &JobView, names: &Names) -> Result<(), Failure> {
    stdout::line(format_args!("job          {}", job.id))?;
    stdout::line(format_args!("state        {}", job.state.as_str()))?;
    if let Some(error) = &job.error {
        stdout::line(format_args!("because      {}", error.message))?;
    }
    stdout::line(format_args!("coordinator  {}", names.get(&job.coordinator)))?;
    stdout::line(format_args!("submitted    {} UTC", units::time(job.submitted_ms)))?;
    stdout::line(format_args!("time         {}", units::duration(job.elapsed_ms)))?;
    if let (Some(fingerprint), Some(rows)) = (&job.fingerprint, job.rows) {
        let rows = units::counted(rows, "row", "rows");
        stdout::line(format_args!("answer       {rows}, fingerprint {fingerprint}"))?;
    }
    stdout::line(format_args!(
        "read         {} where it lay, {} from other peers; {} exchanged",
        units::bytes(job.scanned_local_bytes),
        units::bytes(job.scanned_remote_bytes),
        units::bytes(job.fetched_bytes)
    ))?;
    stdout::line(format_args!("query        {}\n", job.title))?;
    let stages = job.stages.iter().enumerate().map(|(number, stage)| {
        let tasks = format!("{}/{}", stage.done, stage.tasks);
        vec![number.to_string(), tasks, stage.running.to_string(), stage.reruns.to_string(), stage.title.clone()]
    });
    stdout::table(&["STAGE", "TASKS", "RUNNING", "RERUNS", "WHAT"], &stages.collect::<Vec<_>>())?;
    if !job.events.is_empty() {
        stdout::line("")?;
    }
    job.events.iter().try_for_each(|event| stdout::line(describe_event(event, names)))
}

async fn watch(client: &Client, id: &str, json: bool) -> Result<(), Failure> {
    let mut seen = 0;
    let names = Names::of(client).await;
    loop {
        let job = client.job(id).await?;
        for event in job.events.iter().skip(seen) {
            if json {
                let text = serde_json::to_string(event)
                    .map_err(|error| Failure::request(format!("cannot write JSON: {error}"), ""))?;
                stdout::line(text)?;
            } else {
                stdout::line(describe_event(event, &names))?;
            }
        }
        // Another coordinator may have taken over, with fewer events.
        seen = seen.max(job.events.len());
        match job.state {
            JobStateView::Planning | JobStateView::Running => tokio::time::sleep(WATCH_EVERY).await,
            JobStateView::Done => return Ok(()),
            JobStateView::Cancelled => return Err(Failure::request(format!("job {id} was cancelled"), "")),
            JobStateView::Failed => {
                let error = job.error.map(|error| error.into_error());
                return Err(error.map_or_else(|| Failure::request(format!("job {id} failed"), ""), Failure::from));
            }
        }
    }
}

/// Formats an event as one line.
fn describe_event(event: &TimedEvent, names: &Names) -> String {
    let what = match &event.event {
        EventView::Planned { stages, tasks } => {
            let stages = units::counted((*stages).into(), "stage", "stages");
            format!("planned: {stages}, {}", units::counted((*tasks).into(), "task", "tasks"))
        }
        EventView::Started { attempt, peer } => format!("{attempt} started on {}", names.get(peer)),
        EventView::Finished { attempt, peer, rows, elapsed_ms } => {
            format!(
                "{attempt} finished on {}: {} in {}",
                names.get(peer),
                units::counted(*rows, "row", "rows"),
                units::duration(*elapsed_ms)
            )
        }
        EventView::AttemptFailed { attempt, peer, error } => {
            format!("{attempt} failed on {}: {}", names.get(peer), error.message)
        }
        EventView::PeerLost { peer, running, outputs } => format!(
            "{} was lost, and with it {} running tasks and {} outputs",
            names.get(peer),
            running.len(),
            outputs.len()
        ),
        EventView::Ended { state, error: Some(error) } => format!("{}: {}", state.as_str(), error.message),
        EventView::Ended { state, error: None } => state.as_str().into(),
    };
    let time = units::time(event.at_ms);
    format!("{}.{:03}  {what}", time.get(11..).unwrap_or(&time), event.at_ms % 1000)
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
    fn an_event_is_told_in_words_with_its_time() {
        let event =
            EventView::Finished { attempt: "1.3#0".into(), peer: "abcdefghijkl".into(), rows: 5, elapsed_ms: 12 };
        let event = TimedEvent { at_ms: 1_772_373_909_007, event };
        let names = |known: &[(&str, &str)]| {
            Names(known.iter().map(|(id, name)| ((*id).to_owned(), (*name).to_owned())).collect())
        };
        let line = describe_event(&event, &names(&[("abcdefghijkl", "office-3")]));
        assert_eq!(line, "14:05:09.007  1.3#0 finished on office-3: 5 rows in 12 ms");
        assert!(describe_event(&event, &names(&[])).contains(" on abcdefgh: "), "one that has gone has no name");
    }

    #[test]
    fn a_long_query_is_cut_to_one_line() {
        assert_eq!(title("select\n  1"), "select 1");
        assert_eq!(title(&"ü".repeat(100)).chars().count(), TITLE_CHARS);
    }
}
