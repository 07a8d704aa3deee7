//! Encodes a job as an OTLP trace in JSON: spans for the job, its stages and their task attempts.

use std::collections::BTreeMap;

use data_encoding::HEXLOWER;
use serde_json::{Value, json};
use shoal_types::{JobEvent, JobState, JobSummary, OutputId, PeerId};

const SERVER: u8 = 2;
const INTERNAL: u8 = 1;
const FAILED: u8 = 2;

/// One attempt at a task, reconstructed from the job's events.
struct Attempt {
    peer: PeerId,
    begun_ms: u64,
    ended_ms: Option<u64>,
    rows: Option<u64>,
    error: Option<String>,
}

/// Encodes the trace of a finished job. Its ids derive from the job's id, so a job sent twice is one trace.
pub(super) fn trace(job: &JobSummary, names: &BTreeMap<PeerId, String>) -> Value {
    let name = |peer: &PeerId| names.get(peer).cloned().unwrap_or_else(|| peer.short().to_string());
    let id = |part: &str, bytes: usize| {
        HEXLOWER.encode(&blake3::hash(format!("{}/{part}", job.id).as_bytes()).as_bytes()[..bytes])
    };
    let trace = id("", 16);
    let span = |own: &str,
                parent: Option<&str>,
                name: &str,
                kind: u8,
                (begun_ms, ended_ms): (u64, u64),
                error: Option<&str>,
                attributes: Vec<Value>| {
        json!({
            "traceId": trace,
            "spanId": id(own, 8),
            "parentSpanId": parent.map_or_else(String::new, |parent| id(parent, 8)),
            "name": name,
            "kind": kind,
            "startTimeUnixNano": nanoseconds(begun_ms),
            "endTimeUnixNano": nanoseconds(ended_ms.max(begun_ms)),
            "attributes": attributes,
            "status": error.map_or_else(|| json!({}), |message| json!({ "code": FAILED, "message": message })),
        })
    };

    let ended_ms = job.submitted_ms + job.elapsed_ms;
    let error = match &job.state {
        JobState::Failed(error) => Some(error.to_string()),
        JobState::Cancelled => Some("it was cancelled".to_owned()),
        JobState::Planning | JobState::Running | JobState::Done => None,
    };
    let about = vec![
        text("db.system.name", "shoal"),
        text("db.query.text", &job.title),
        text("shoal.job.id", &job.id.to_string()),
        text("shoal.peer.name", &name(&job.coordinator)),
    ];
    let mut spans = vec![span("job", None, "query", SERVER, (job.submitted_ms, ended_ms), error.as_deref(), about)];
    let attempts = attempts(job);
    for (number, stage) in job.stages.iter().enumerate() {
        let own = format!("stage {number}");
        let of_stage = || attempts.iter().filter(|(output, _)| output.task.stage.0 as usize == number);
        let Some(begun_ms) = of_stage().map(|(_, attempt)| attempt.begun_ms).min() else { continue };
        let last_ms = of_stage().map(|(_, attempt)| attempt.ended_ms.unwrap_or(ended_ms)).max().unwrap_or(ended_ms);
        let about = vec![integer("shoal.tasks", stage.tasks.into()), integer("shoal.tasks.rerun", stage.reruns.into())];
        spans.push(span(&own, Some("job"), &stage.title, INTERNAL, (begun_ms, last_ms), None, about));
        for (output, attempt) in of_stage() {
            let mut about =
                vec![text("shoal.peer.name", &name(&attempt.peer)), integer("shoal.attempt", output.attempt.into())];
            about.extend(attempt.rows.map(|rows| integer("shoal.rows", rows)));
            let times = (attempt.begun_ms, attempt.ended_ms.unwrap_or(ended_ms));
            let task = format!("task {}", output.task);
            spans.push(span(&output.to_string(), Some(&own), &task, INTERNAL, times, attempt.error.as_deref(), about));
        }
    }
    let resource = json!({ "attributes": [text("service.name", "shoal"), text("service.instance.id", &job.coordinator.to_string())] });
    json!({ "resourceSpans": [{ "resource": resource, "scopeSpans": [{ "scope": { "name": "shoal" }, "spans": spans }] }] })
}

fn attempts(job: &JobSummary) -> BTreeMap<OutputId, Attempt> {
    let mut all = BTreeMap::new();
    for (at_ms, event) in &job.events {
        match event {
            JobEvent::Started { output, peer } => {
                let attempt = Attempt { peer: *peer, begun_ms: *at_ms, ended_ms: None, rows: None, error: None };
                all.insert(*output, attempt);
            }
            JobEvent::Finished { output, rows, elapsed_ms, .. } => {
                if let Some(attempt) = all.get_mut(output) {
                    // Leave out the time that the task waited for a slot.
                    attempt.begun_ms = attempt.begun_ms.max(at_ms.saturating_sub(*elapsed_ms));
                    (attempt.ended_ms, attempt.rows) = (Some(*at_ms), Some(*rows));
                }
            }
            JobEvent::AttemptFailed { output, error, .. } => {
                if let Some(attempt) = all.get_mut(output) {
                    (attempt.ended_ms, attempt.error) = (Some(*at_ms), Some(error.to_string()));
                }
            }
            JobEvent::PeerLost { running, .. } => {
                for output in running {
                    if let Some(attempt) = all.get_mut(output) {
                        (attempt.ended_ms, attempt.error) = (Some(*at_ms), Some("its peer is gone".into()));
                    }
                }
            }
            JobEvent::Planned { .. } | JobEvent::Ended { .. } | JobEvent::Confined { .. } | JobEvent::Spread => {}
        }
    }
    all
}

/// OTLP's JSON encodes 64-bit integers as strings.
fn nanoseconds(ms: u64) -> String {
    (u128::from(ms) * 1_000_000).to_string()
}

fn text(key: &str, value: &str) -> Value {
    json!({ "key": key, "value": { "stringValue": value } })
}

fn integer(key: &str, value: u64) -> Value {
    json!({ "key": key, "value": { "intValue": value.to_string() } })
}
