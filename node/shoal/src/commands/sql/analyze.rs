//! `EXPLAIN ANALYZE`: runs the query, discards its rows, and answers with each stage's statistics.

use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;

use arrow::array::{ArrayRef, Int64Array, RecordBatch, StringArray};
use shoal_cli::answer::Sink;
use shoal_cli::failure::Failure;
use shoal_engine::ScriptStatement;
use shoal_gateway::view::{EventView, JobView};

use super::session::{JobRun, Session};

pub(super) async fn run(session: &Session, query: &ScriptStatement, sink: &mut Sink) -> Result<JobView, Failure> {
    let JobRun { job, events } = session.measure(query).await?;
    let rows = table(&job, &events, &session.remote_traffic(query, &job.id).await)?;
    sink.begin(&rows.schema())?;
    sink.write(&rows)?;
    Ok(job)
}

/// A stage's totals over its successful attempts.
#[derive(Debug, Default, Clone)]
struct StageTotals {
    rows: i64,
    /// The total time of the stage's tasks, and the time of the slowest.
    all_ms: i64,
    longest_ms: i64,
    peers: HashSet<String>,
}

impl StageTotals {
    fn add(&mut self, peer: &str, rows: u64, elapsed_ms: u64) {
        let elapsed_ms = i64::try_from(elapsed_ms).unwrap_or(i64::MAX);
        self.rows = self.rows.saturating_add(i64::try_from(rows).unwrap_or(i64::MAX));
        self.all_ms = self.all_ms.saturating_add(elapsed_ms);
        self.longest_ms = self.longest_ms.max(elapsed_ms);
        self.peers.insert(peer.to_owned());
    }
}

/// Builds one row for each stage and one for the job. Bytes and requests are known only for the job.
fn table(job: &JobView, events: &[EventView], remote: &BTreeMap<String, i64>) -> Result<RecordBatch, Failure> {
    let mut stages = vec![StageTotals::default(); job.stages.len()];
    for event in events {
        let EventView::Finished { attempt, peer, rows, elapsed_ms } = event else { continue };
        let stage = attempt.split('.').next().and_then(|stage| stage.parse::<usize>().ok());
        if let Some(taken) = stage.and_then(|stage| stages.get_mut(stage)) {
            taken.add(peer, *rows, *elapsed_ms);
        }
    }
    let whole = |number: u64| Some(i64::try_from(number).unwrap_or(i64::MAX));
    let all_peers: HashSet<&String> = stages.iter().flat_map(|taken| &taken.peers).collect();
    let numbers = |of_stage: &dyn Fn(usize, &StageTotals) -> i64, of_job: Option<i64>| -> ArrayRef {
        let stages = stages.iter().enumerate().map(|(at, taken)| Some(of_stage(at, taken)));
        Arc::new(Int64Array::from_iter(stages.chain([of_job])))
    };
    let of_job = |number: Option<i64>| -> ArrayRef {
        Arc::new(Int64Array::from_iter(stages.iter().map(|_| None).chain([number])))
    };
    let titles = job.stages.iter().map(|stage| stage.title.as_str()).chain(["the whole query"]);
    let count = |number: usize| i64::try_from(number).unwrap_or(i64::MAX);
    let columns: Vec<(&str, ArrayRef)> = vec![
        ("stage", numbers(&|at, _| count(at), None)),
        ("what", Arc::new(StringArray::from_iter_values(titles))),
        ("tasks", numbers(&|at, _| i64::from(job.stages[at].tasks), Some(i64::from(job.tasks())))),
        ("reruns", numbers(&|at, _| i64::from(job.stages[at].reruns), Some(i64::from(job.reruns())))),
        ("peers", numbers(&|_, taken| count(taken.peers.len()), Some(count(all_peers.len())))),
        ("rows", numbers(&|_, taken| taken.rows, job.rows.and_then(whole))),
        ("longest_ms", numbers(&|_, taken| taken.longest_ms, None)),
        ("tasks_ms", numbers(&|_, taken| taken.all_ms, Some(stages.iter().map(|taken| taken.all_ms).sum()))),
        ("elapsed_ms", of_job(whole(job.elapsed_ms))),
        ("read_bytes", of_job(whole(job.scanned_local_bytes + job.scanned_remote_bytes))),
        ("exchanged_bytes", of_job(whole(job.fetched_bytes))),
        ("remote_requests", of_job(Some(remote.get("requests").copied().unwrap_or(0)))),
        ("remote_bytes", of_job(Some(remote.get("read_bytes").copied().unwrap_or(0)))),
    ];
    RecordBatch::try_from_iter(columns).map_err(|error| Failure::request(format!("cannot make a table: {error}"), ""))
}

#[cfg(test)]
mod tests {
    use arrow::array::AsArray;
    use arrow::datatypes::Int64Type;

    use super::*;

    #[test]
    fn what_a_stage_took_is_the_sum_over_its_tasks() {
        let stage = |title: &str, tasks| serde_json::json!({"title": title, "tasks": tasks, "running": 0, "done": tasks, "reruns": 0});
        let job: JobView = serde_json::from_value(serde_json::json!({
            "id": "j", "coordinator": "a", "title": "q", "state": "done", "submitted_ms": 1, "elapsed_ms": 9,
            "stages": [stage("scan", 2), stage("aggregate", 1)], "rows": 1, "fingerprint": null,
            "scanned_local_bytes": 5, "scanned_remote_bytes": 6, "fetched_bytes": 7,
        }))
        .unwrap();
        let finished = |attempt: &str, peer: &str, rows, elapsed_ms| EventView::Finished {
            attempt: attempt.into(),
            peer: peer.into(),
            rows,
            elapsed_ms,
        };
        let events = [finished("0.0#0", "a", 10, 3), finished("0.1#1", "b", 20, 4), finished("1.0#0", "a", 1, 1)];
        let table = table(&job, &events, &BTreeMap::from([("requests".to_owned(), 3)])).unwrap();
        let column = |name: &str| -> Vec<Option<i64>> {
            table.column_by_name(name).unwrap().as_primitive::<Int64Type>().iter().collect()
        };
        assert_eq!(column("rows"), [Some(30), Some(1), Some(1)]);
        assert_eq!(column("peers"), [Some(2), Some(1), Some(2)]);
        assert_eq!(column("longest_ms"), [Some(4), Some(1), None]);
        assert_eq!(column("tasks_ms"), [Some(7), Some(1), Some(8)]);
        assert_eq!(column("read_bytes"), [None, None, Some(11)]);
        assert_eq!(column("remote_requests"), [None, None, Some(3)]);
    }
}
