//! Hands an answer to its reader while the last stage still runs: a large one, or any whose reader asks for that.
//!
//! ```text
//!   partitions   0 1 2 3 │ 4 5 6 7 8 │ 9 10 11 …
//!                read,   │ may run   │ wait for the reader
//!                dropped │           │
//! ```

use std::collections::BTreeMap;

use shoal_types::{InputPin, OutputId, ResultOrder, TaskReport};

use super::{Action, Job, Phase, Place};
use crate::task::TaskState;

/// A smaller answer leaves as a whole, so its query gives either rows or an error. Small outputs are read together up
/// to this size, and as much is computed ahead of the slots.
const RUN_BYTES: u64 = 16 << 20;

#[derive(Debug, Default)]
pub(super) struct AnswerStream {
    is_allowed: bool,
    /// The outputs that the last stage has made, and their bytes.
    outputs: u64,
    bytes: u64,
    /// How many outputs the reader has. `None` until the stream begins.
    read: Option<usize>,
    /// Set if the outputs leave in the order in which their tasks first finished.
    completions: Option<Completions>,
}

#[derive(Debug, Default)]
struct Completions {
    partitions: Vec<usize>,
    /// The position of each partition in that list.
    positions: BTreeMap<usize, usize>,
}

/// Consecutive outputs of the answer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AnswerRun {
    /// The position of the first.
    pub first: usize,
    pub outputs: Vec<InputPin>,
    pub is_last: bool,
}

impl Job {
    /// Lets a large answer leave in runs. Only if no task of the last stage can refute the plan.
    pub fn allow_answer_stream(&mut self) {
        self.answer.is_allowed = true;
    }

    /// Lets each output leave as soon as its turn has come, however small the answer is.
    pub fn stream_answer(&mut self, order: ResultOrder) {
        let completions = (order == ResultOrder::Completion).then(Completions::default);
        self.answer = AnswerStream { is_allowed: true, read: Some(0), completions, ..AnswerStream::default() };
    }

    /// Whether the answer leaves by [`Job::next_run`]. [`Action::Answered`] then only says that all tasks are done.
    pub fn streams_answer(&self) -> bool {
        self.answer.read.is_some()
    }

    /// The finished outputs that follow those which the reader has.
    pub fn next_run(&self) -> Option<AnswerRun> {
        let (first, at) = (self.answer.read.filter(|_| self.phase != Phase::Over)?, self.stages.len() - 1);
        let (stage, mut outputs, mut bytes) = (&self.stages[at], Vec::new(), 0u64);
        // The last run ends the job, which needs the reports of all tasks.
        let end = stage.tasks.len() - usize::from(!self.is_complete());
        for partition in (first..end).map_while(|position| self.partition_at(position)) {
            let TaskState::Done { attempt, peer, report } = &stage.tasks[partition].state else { break };
            let output = OutputId { task: self.task_id((at, partition)), attempt: *attempt };
            outputs.push(InputPin { output, holder: *peer });
            bytes = bytes.saturating_add(size(report));
            if bytes >= RUN_BYTES {
                break;
            }
        }
        let is_last = first + outputs.len() == stage.tasks.len();
        (!outputs.is_empty()).then_some(AnswerRun { first, outputs, is_last })
    }

    /// The reader has a run. Its outputs may be dropped.
    pub fn run_read(&mut self, run: &AnswerRun) -> Vec<Action> {
        self.step(|job, _| job.answer.read = Some(run.first + run.outputs.len()))
    }

    /// Another reader needs the answer from its start. What was dropped is made again, from the next event on.
    pub fn rewind_answer(&mut self) {
        let (Some(read), at) = (self.answer.read.filter(|_| self.phase != Phase::Over), self.stages.len() - 1) else {
            return;
        };
        for partition in Vec::from_iter((0..read).filter_map(|position| self.partition_at(position))) {
            if matches!(self.stages[at].tasks[partition].state, TaskState::Done { .. }) {
                self.set_state((at, partition), TaskState::Pending);
            }
        }
        (self.answer.read, self.phase) = (Some(0), Phase::Running);
    }

    /// Like [`Job::rewind_answer`], for a reader that takes the answer as a whole.
    pub fn end_answer_stream(&mut self) {
        self.rewind_answer();
        self.answer = AnswerStream::default();
        self.hold_answer_from(usize::MAX);
    }

    pub(super) fn count_answer(&mut self, (at, partition): Place, report: &TaskReport) {
        if at + 1 == self.stages.len() {
            if let Some(Completions { partitions, positions }) = &mut self.answer.completions {
                positions.entry(partition).or_insert_with(|| {
                    partitions.push(partition);
                    partitions.len() - 1
                });
            }
            self.answer.outputs += 1;
            self.answer.bytes = self.answer.bytes.saturating_add(size(report));
        }
    }

    /// Whether the reader has a task's output, so that its loss costs nothing.
    pub(super) fn is_read(&self, (at, partition): Place) -> bool {
        let position = self.answer.completions.as_ref().map_or(Some(&partition), |it| it.positions.get(&partition));
        at + 1 == self.stages.len() && self.answer.read.zip(position).is_some_and(|(read, position)| *position < read)
    }

    fn partition_at(&self, position: usize) -> Option<usize> {
        self.answer.completions.as_ref().map_or(Some(position), |it| it.partitions.get(position).copied())
    }

    /// Begins the stream once the answer has proved large, and holds back the tasks that are far ahead of the reader.
    pub(super) fn pace_answer(&mut self) {
        let AnswerStream { is_allowed, outputs, bytes, read, .. } = &mut self.answer;
        if !*is_allowed || *bytes < RUN_BYTES {
            return;
        }
        let slots: usize = self.workers.values().map(|worker| worker.slots as usize).sum();
        let small = (RUN_BYTES * *outputs / *bytes) as usize;
        let end = *read.get_or_insert(0) + slots + 1 + 2 * small;
        self.hold_answer_from(end);
    }

    fn hold_answer_from(&mut self, partition: usize) {
        if let Some(stage) = self.stages.last_mut() {
            stage.hold_from(partition);
        }
    }
}

fn size(report: &TaskReport) -> u64 {
    report.bytes.iter().fold(0, |sum, bytes| sum.saturating_add(*bytes))
}
