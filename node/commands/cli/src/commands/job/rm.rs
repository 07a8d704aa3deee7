use clap::Args;
use serde_json::json;

use crate::failure::Failure;
use crate::stdout;
use crate::target::Target;

/// Remove jobs that have ended, with their stored answers. What they have written stays.
#[derive(Debug, Args)]
#[command(after_help = "A write that is repeated under its request id afterwards is still made once.

Examples:
  shoal job rm jzq5kx4d6rm2w3ha
  shoal job rm --all
  shoal job rm $(shoal job ls --json | jq -r '.[] | select(.state == \"done\") | .id')")]
pub struct RemoveArgs {
    #[arg(value_name = "ID", required_unless_present = "all")]
    ids: Vec<String>,

    /// All jobs that have ended, of all keys, and the answers that are kept for repeated writes.
    #[arg(long, conflicts_with = "ids")]
    all: bool,

    /// Print the ids of the removed jobs as one JSON object.
    #[arg(long)]
    json: bool,

    #[command(flatten)]
    target: Target,
}

impl RemoveArgs {
    /// Goes on after a job that cannot be removed, and ends with the last failure.
    pub(super) async fn run(self) -> Result<(), Failure> {
        let client = self.target.client()?;
        if self.all {
            let jobs = client.remove_all_jobs().await?;
            eprintln!("removed jobs: {}", jobs.removed.len());
            if !jobs.left.is_empty() {
                eprintln!("these stay, because they run or may belong to a script that does: {}", jobs.left.join(" "));
            }
            return if self.json { stdout::json(&jobs) } else { Ok(()) };
        }
        let (mut removed, mut last_failure) = (Vec::new(), None::<Failure>);
        for id in &self.ids {
            match client.remove_job(id).await {
                Ok(()) => {
                    eprintln!("job {id} is removed");
                    removed.push(id);
                }
                Err(error) => {
                    if let Some(earlier) = last_failure.replace(error.into()) {
                        let _ = earlier.report();
                    }
                }
            }
        }
        if self.json {
            stdout::json(&json!({ "removed": removed }))?;
        }
        last_failure.map_or(Ok(()), Err)
    }
}
