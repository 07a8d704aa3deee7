use serde::{Deserialize, Serialize};
use shoal_types::{Fitness, JobDetails, JobWait, PeerId};

use super::{ErrorView, JobView};

/// What the removal of all jobs has done.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RemovedJobsView {
    pub removed: Vec<String>,
    /// The jobs that have not ended, and those that may be statements of a script that has not.
    pub left: Vec<String>,
}

/// A job with its options, and what it waits for.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct JobDetailsView {
    #[serde(flatten)]
    pub job: JobView,
    /// The name of the key that has submitted it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
    #[serde(default)]
    pub detached: bool,
    #[serde(default)]
    pub priority: i32,
    pub timeout_ms: Option<u64>,
    /// How often another coordinator has taken it over.
    #[serde(default)]
    pub takeovers: u32,
    #[serde(default)]
    pub runs_programs: bool,
    /// Whether its answer is rows even if it runs programs.
    #[serde(default)]
    pub is_query: bool,
    /// Whether it has ended, and its answer is stored.
    #[serde(default)]
    pub has_answer: bool,
    /// Until when it is kept, in ms since the epoch.
    pub kept_until_ms: Option<u64>,
    /// The gravest first.
    #[serde(default)]
    pub waits: Vec<WaitView>,
}

/// A job in a listing.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ListedJobView {
    #[serde(flatten)]
    pub job: JobView,
    /// The name of the key that has submitted it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
}

/// Something that a job waits for; see [`JobWait`].
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct WaitView {
    /// `takeover`, `queue`, `planning`, `chunk`, `retry`, `peers`, `slot`, `task`, `slots`, `client` or `storing`.
    pub kind: String,
    /// Words that follow "waits for".
    pub message: String,
    /// What the user can do; may be empty.
    pub hint: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub peer: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stage: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub task: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub chunk: Option<String>,
    /// The jobs ahead in the queue, or the tasks that wait for slots.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub count: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub elapsed_ms: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub usual_ms: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<ErrorView>,
}

impl JobDetailsView {
    /// `name` gives what people call a peer.
    pub(crate) fn new(details: &JobDetails, name: impl Fn(PeerId) -> String) -> Self {
        Self {
            job: JobView::from(&details.summary),
            key: None,
            detached: details.options.is_detached,
            priority: details.options.priority,
            timeout_ms: details.options.timeout_ms,
            takeovers: details.takeovers,
            runs_programs: details.runs_programs,
            is_query: details.is_query,
            has_answer: details.has_answer,
            kept_until_ms: details.kept_until_ms,
            waits: details.waits.iter().map(|wait| WaitView::new(wait, &name)).collect(),
        }
    }
}

impl WaitView {
    fn new(wait: &JobWait, name: impl Fn(PeerId) -> String) -> Self {
        let words = |kind: &str, message: &str, hint: &str| Self {
            kind: kind.into(),
            message: message.into(),
            hint: hint.into(),
            ..Self::default()
        };
        match wait {
            JobWait::Takeover { coordinator } => {
                let message = format!("a peer to take over from {}, which does not answer", name(*coordinator));
                let hint = "that takes seconds while most members are alive: shoal status";
                Self { peer: Some(coordinator.to_string()), ..words("takeover", &message, hint) }
            }
            JobWait::Queue { ahead } => {
                let message = format!("its turn in the queue, with {} ahead", counted(*ahead, "job"));
                Self { count: Some(*ahead), ..words("queue", &message, "see the others with: shoal job ls") }
            }
            JobWait::Planning => words("planning", "its plan: tables are looked up and sampled", ""),
            JobWait::Chunk { task, chunk } => {
                let message = format!("chunk {}, which task {task} reads and no living peer holds", chunk.short());
                let hint = "start the peers that are down; the objects that lack chunks are listed by: shoal health";
                Self { task: Some(task.to_string()), chunk: Some(chunk.to_string()), ..words("chunk", &message, hint) }
            }
            JobWait::Retry { task, error } => {
                let (task, error) = (task.map(|task| task.to_string()), ErrorView::from(error));
                let at = task.as_ref().map(|task| format!(" at task {task}")).unwrap_or_default();
                let words = words("retry", &format!("another try{at}, after: {}", error.message), &error.hint);
                Self { task, error: Some(error), ..words }
            }
            JobWait::Peers => {
                let hint = "tasks need a peer of the coordinator's build, and programs one with --allow-exec";
                words("peers", "a peer that can run its tasks", hint)
            }
            JobWait::SlotOn { peer, tasks } => {
                let message = format!("a slot on {}: {} behind other jobs", name(*peer), counted(*tasks, "task"));
                let words = words("slot", &message, "a job with a higher --priority gets slots first");
                Self { peer: Some(peer.to_string()), count: Some(*tasks), ..words }
            }
            JobWait::Task { task, peer, elapsed_ms, usual_ms } => {
                let usual =
                    usual_ms.map(|ms| format!("; others of its stage took {}", seconds(ms))).unwrap_or_default();
                let message =
                    format!("task {task} on {}, which has run for {}{usual}", name(*peer), seconds(*elapsed_ms));
                Self {
                    task: Some(task.to_string()),
                    peer: Some(peer.to_string()),
                    elapsed_ms: Some(*elapsed_ms),
                    usual_ms: *usual_ms,
                    ..words("task", &message, "")
                }
            }
            JobWait::Slots { stage, tasks } => {
                let message = format!("slots for {} of stage {stage}: its own tasks fill all", counted(*tasks, "task"));
                Self { stage: Some(stage.0), count: Some(*tasks), ..words("slots", &message, "") }
            }
            JobWait::Needs { stage, peer, fitness } => {
                let name = name(*peer);
                let words = match fitness {
                    Fitness::Unfit(error) => {
                        let error = ErrorView::from(error);
                        let message = format!("other peers than {name} for stage {stage}: {}", error.message);
                        let words = words("unfit", &message, &error.hint);
                        Self { error: Some(error), ..words }
                    }
                    Fitness::Preparing => {
                        words("packages", &format!("{name} to install packages or a shipped executable"), "")
                    }
                    _ => words("resources", &format!("GPUs or memory on {name}, for stage {stage}"), ""),
                };
                Self { peer: Some(peer.to_string()), ..words }
            }
            JobWait::Client => words("client", "its client to read the answer", ""),
            JobWait::Storing => words("storing", "its answer to be stored", ""),
        }
    }
}

fn counted(number: u32, noun: &str) -> String {
    format!("{number} {noun}{}", if number == 1 { "" } else { "s" })
}

fn seconds(ms: u64) -> String {
    format!("{:.1} s", ms as f64 / 1000.0)
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use shoal_types::{JobId, StageId, TaskId};

    use super::*;

    #[test]
    fn a_wait_names_its_peer_for_people_and_gives_its_id_to_programs() {
        let task = TaskId { job: JobId::from_bytes([9; 10]), stage: StageId(1), partition: 3 };
        let peer = PeerId::from_bytes([1; 32]);
        let wait = JobWait::Task { task, peer, elapsed_ms: 12_300, usual_ms: Some(900) };
        let message = "task 1.3 on office-3, which has run for 12.3 s; others of its stage took 0.9 s";
        assert_eq!(
            serde_json::to_value(WaitView::new(&wait, |_| "office-3".into())).unwrap(),
            json!({"kind": "task", "message": message, "hint": "", "peer": peer.to_string(), "task": "1.3",
                   "elapsed_ms": 12_300, "usual_ms": 900})
        );
    }
}
