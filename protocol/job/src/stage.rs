//! The tasks of a stage, indexed by their state: an event costs no walk over all of them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use shoal_types::{ChunkId, PeerId, StageInput, StagePlan, StageProgress, StageTraits};

use crate::job::{PinnedInputs, RowSearch, SiteId, StageLimit};
use crate::task::{Task, TaskState};
use crate::task_costs::TaskCosts;

/// Partitions, in their order.
type Partitions = BTreeSet<usize>;

#[derive(Debug)]
pub(crate) struct Stage {
    pub(crate) inputs: Vec<StageInput>,
    title: String,
    /// Their states change by [`Stage::set_state`] alone.
    pub(crate) tasks: Vec<Task>,
    /// How many tasks the plan has. Idle ones may be left out.
    pub(crate) planned: usize,
    /// Set until it is known which those are.
    pub(crate) sharing: Option<StageTraits>,
    /// Set while it is not known how many tasks give the rows that its reader takes.
    pub(crate) search: Option<RowSearch>,
    /// Set until each task has finished once under this coordinator, if the job needs all their reports.
    pub(crate) lacks_counts: bool,
    /// Per partition, the peers that hold its chunks, best first; empty where
    /// any peer will do.
    pub(crate) preferred: Vec<Vec<PeerId>>,
    /// The preferred peers at all sites, once `preferred` has only those at each task's own.
    named: Option<Vec<Vec<PeerId>>>,
    /// Per partition, its site; empty while the job has no sites.
    pub(crate) sites: Vec<SiteId>,
    /// Per partition, the number of chunks that it scans; empty if none does.
    chunks: Vec<u32>,
    pub(crate) scans_remote_files: bool,
    pub(crate) pending: Partitions,
    pub(crate) pending_by_site: BTreeMap<SiteId, Partitions>,
    /// Pending tasks by their first choice, and by each of their preferred peers.
    pub(crate) pending_by_first: BTreeMap<PeerId, Partitions>,
    pub(crate) pending_by_preferred: BTreeMap<PeerId, Partitions>,
    /// Pending tasks that only members take. They are in no other index.
    pub(crate) reserved: Partitions,
    /// Pending tasks from this one on wait for the reader of the answer, or for earlier tasks. They are in no index.
    held_from: usize,
    pub(crate) delayed: Partitions,
    pub(crate) running: Partitions,
    done: usize,
    /// Counts the outputs that were ever accepted, lost ones too.
    pub(crate) accepted: u64,
    /// The pins that its tasks share, with the count of outputs that its inputs had accepted then.
    pub(crate) shared_pins: Option<(u64, Arc<PinnedInputs>)>,
    /// How long the finished attempts took.
    pub(crate) durations: Vec<Duration>,
    pub(crate) costs: TaskCosts,
    /// Whether each task's first choice has run it for an equal query.
    pub(crate) has_homes: bool,
    pub(crate) limit: Option<StageLimit>,
    /// Under a limit, the most tasks that each peer has run at once. It has as many warm processes.
    pub(crate) processes: BTreeMap<PeerId, u32>,
}

impl Stage {
    pub(crate) fn new(plan: &StagePlan, preferred: Vec<Vec<PeerId>>, first_attempt: u32) -> Self {
        let mut stage = Self {
            inputs: plan.inputs.clone(),
            title: plan.title.clone(),
            tasks: (0..plan.partitions).map(|_| Task::new(first_attempt)).collect(),
            planned: plan.partitions as usize,
            sharing: None,
            search: None,
            lacks_counts: false,
            preferred,
            named: None,
            sites: Vec::new(),
            chunks: plan.chunks.iter().map(|chunks| chunks.len() as u32).collect(),
            scans_remote_files: plan.chunks.iter().flatten().any(ChunkId::is_remote_block),
            pending: Partitions::new(),
            pending_by_site: BTreeMap::new(),
            pending_by_first: BTreeMap::new(),
            pending_by_preferred: BTreeMap::new(),
            reserved: Partitions::new(),
            held_from: usize::MAX,
            delayed: Partitions::new(),
            running: Partitions::new(),
            done: 0,
            accepted: 0,
            shared_pins: None,
            durations: Vec::new(),
            costs: TaskCosts::default(),
            has_homes: false,
            limit: None,
            processes: BTreeMap::new(),
        };
        (0..stage.tasks.len()).for_each(|partition| stage.index(partition, true));
        stage
    }

    /// Returns the state before.
    pub(crate) fn set_state(&mut self, partition: usize, state: TaskState) -> TaskState {
        self.index(partition, false);
        self.reserved.remove(&partition);
        self.accepted += u64::from(matches!(state, TaskState::Done { .. }));
        let before = std::mem::replace(&mut self.tasks[partition].state, state);
        self.index(partition, true);
        before
    }

    /// Drops all tasks but so many.
    pub(crate) fn keep_first(&mut self, count: usize) {
        (count..self.tasks.len()).for_each(|partition| self.index(partition, false));
        self.tasks.truncate(count);
        self.reserved.split_off(&count);
        self.preferred.truncate(count);
        self.named.iter_mut().for_each(|named| named.truncate(count));
        self.sites.truncate(count);
        self.chunks.truncate(count);
    }

    /// Lets only the tasks before this one start.
    pub(crate) fn hold_from(&mut self, first: usize) {
        let changed = first.min(self.held_from)..first.max(self.held_from).min(self.tasks.len());
        let is_pending = |at: &usize| self.tasks[*at].state == TaskState::Pending && !self.reserved.contains(at);
        let changed: Vec<usize> = changed.filter(is_pending).collect();
        changed.iter().for_each(|partition| self.index(*partition, false));
        self.held_from = first;
        changed.iter().for_each(|partition| self.index(*partition, true));
    }

    /// Gives each task a site, and the peers that it prefers there.
    pub(crate) fn assign(&mut self, sites: Vec<SiteId>, preferred: Vec<Vec<PeerId>>) {
        let before = std::mem::replace(&mut self.preferred, preferred);
        self.named.get_or_insert(before);
        self.sites = sites;
        (self.pending_by_first, self.pending_by_preferred, self.pending_by_site) = Default::default();
        std::mem::take(&mut self.pending).into_iter().for_each(|partition| self.index(partition, true));
    }

    /// Per partition, its preferred peers at all sites.
    pub(crate) fn named(&self) -> &[Vec<PeerId>] {
        self.named.as_ref().unwrap_or(&self.preferred)
    }

    /// The peers at all sites that hold the chunks of a task.
    pub(crate) fn holders(&self, partition: usize) -> &[PeerId] {
        if self.chunks_of(partition) > 0 { &self.named()[partition] } else { &[] }
    }

    pub(crate) fn chunks_of(&self, partition: usize) -> u32 {
        self.chunks.get(partition).copied().unwrap_or(0)
    }

    /// Whether its scans find their columns decoded, as far as is known.
    pub(crate) fn is_cached(&self) -> bool {
        self.costs.are_cached().unwrap_or(self.has_homes)
    }

    /// Reserves the next attempt of a task for members, if the task is pending.
    pub(crate) fn reserve(&mut self, partition: usize) {
        if self.tasks[partition].state == TaskState::Pending {
            self.index(partition, false);
            self.reserved.insert(partition);
        }
    }

    /// Whether none of its tasks runs or has finished, and any peer may take each.
    pub(crate) fn is_untouched(&self) -> bool {
        self.pending.len() == self.planned && self.accepted == 0 && self.limit.is_none()
    }

    pub(crate) fn is_done(&self) -> bool {
        self.done == self.tasks.len()
    }

    /// The median duration of its tasks, once half of them have finished.
    pub(crate) fn usual_duration(&self) -> Option<Duration> {
        if self.durations.len() * 2 < self.tasks.len() {
            return None;
        }
        let mut durations = self.durations.clone();
        Some(*durations.select_nth_unstable(self.durations.len() / 2).1)
    }

    pub(crate) fn progress(&self) -> StageProgress {
        let count = |n: usize| u32::try_from(n).unwrap_or(u32::MAX);
        StageProgress {
            title: self.title.clone(),
            tasks: count(self.tasks.len()),
            running: count(self.running.len()),
            done: count(self.done),
            reruns: self.tasks.iter().map(|task| task.attempts().saturating_sub(1)).sum(),
        }
    }

    pub(crate) fn title(&self) -> &str {
        &self.title
    }

    /// Adds a task to the indexes of its state, or removes it.
    fn index(&mut self, partition: usize, is_added: bool) {
        let change = |set: &mut Partitions| _ = if is_added { set.insert(partition) } else { set.remove(&partition) };
        match self.tasks[partition].state {
            TaskState::Pending if partition >= self.held_from => {}
            TaskState::Pending => {
                change(&mut self.pending);
                if let Some(site) = self.sites.get(partition) {
                    change(self.pending_by_site.entry(*site).or_default());
                }
                let preferred = &self.preferred[partition];
                if let Some(first) = preferred.first() {
                    change(self.pending_by_first.entry(*first).or_default());
                }
                preferred.iter().for_each(|peer| change(self.pending_by_preferred.entry(*peer).or_default()));
            }
            TaskState::Delayed { .. } => change(&mut self.delayed),
            TaskState::Running { .. } => change(&mut self.running),
            TaskState::Done { .. } if is_added => self.done += 1,
            TaskState::Done { .. } => self.done -= 1,
        }
    }
}
