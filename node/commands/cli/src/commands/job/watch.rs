//! Prints the events of a job until it ends.

use std::collections::HashSet;
use std::time::{Duration, Instant};

use shoal_gateway::view::JobStateView;

use super::events::{Names, describe_event};
use crate::failover::{Failover, RECOVERY_TIME_MAX};
use crate::failure::Failure;
use crate::stdout;

/// The interval between polls of a watched job.
const WATCH_EVERY: Duration = Duration::from_millis(300);

pub(super) async fn watch(failover: &Failover, id: &str, is_json: bool) -> Result<(), Failure> {
    let names = Names::of(&failover.client()).await;
    // Events are told apart by their content: a coordinator that takes over has another list of them.
    let mut printed = HashSet::new();
    let mut last_seen: Option<Instant> = None;
    loop {
        let job = match failover.ask(async |client| client.job(id).await).await {
            Ok(job) => job,
            Err(error)
                if error.may_pass()
                    && !error.is_peer_lost()
                    && last_seen.is_some_and(|seen| seen.elapsed() < RECOVERY_TIME_MAX) =>
            {
                tokio::time::sleep(WATCH_EVERY).await;
                continue;
            }
            Err(error) => return Err(error.into()),
        };
        last_seen = Some(Instant::now());
        for event in &job.events {
            let json = serde_json::to_string(event)
                .map_err(|error| Failure::request(format!("cannot write JSON: {error}"), ""))?;
            if printed.insert(json.clone()) {
                stdout::line(if is_json { json } else { describe_event(event, &names) })?;
            }
        }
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
