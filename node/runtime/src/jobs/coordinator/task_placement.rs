//! Names the peers on which a task runs best. [`shoal_job::Job`] then chooses by their free slots.

use std::collections::BTreeMap;

use shoal_cluster::common::cluster_map::ClusterMap;
use shoal_job::in_runs;
use shoal_types::{ChunkId, JobPlan, PeerId};

use crate::jobs::tables::KeptCopies;

/// A program's task without data prefers this many of the peers that run programs.
const PROGRAM_PEERS_PREFERRED: usize = 8;

/// A stage with more tasks gives each peer neighbouring ones, unless their chunks lie elsewhere.
const SCATTERED_TASKS_MAX: u32 = 64;

/// A task's holders are judged by its first chunks.
const CHUNKS_SAMPLED: usize = 16;

/// What decides where the tasks of a job run best.
pub(super) struct TaskPlacement<'a> {
    pub(super) plan: &'a JobPlan,
    pub(super) layout: Option<&'a ClusterMap>,
    /// The owners of remote blocks, if they are not those of the layout.
    pub(super) blocks: Option<&'a ClusterMap>,
    pub(super) kept: &'a KeptCopies,
    /// For each stage, the result of [`runs`].
    pub(super) runs: Vec<Vec<PeerId>>,
    /// The peers that run programs, if the job has any.
    pub(super) program_peers: Vec<PeerId>,
    pub(super) coordinator: PeerId,
}

impl TaskPlacement<'_> {
    /// Returns the preferred peers of a task, first choice first; none if any peer will do.
    pub(super) fn preferred_peers(&self, stage: usize, partition: usize) -> Vec<PeerId> {
        let Self { plan, program_peers, .. } = self;
        let in_run = self.runs[stage].get(partition).copied();
        match (plan.stages[stage].chunks.get(partition), self.layout) {
            (Some(chunks), Some(layout)) if !chunks.is_empty() => {
                let sample = &chunks[..chunks.len().min(CHUNKS_SAMPLED)];
                match (holders(layout, self.blocks.unwrap_or(layout), sample, self.kept), in_run) {
                    // It reads most of them from afar wherever it runs.
                    ((held, _), Some(peer)) if held * 4 < sample.len() => vec![peer],
                    ((_, holders), _) => holders,
                }
            }
            // Programs take longer than their answer takes to come here.
            _ if plan.stages[stage].inputs.is_empty() && !program_peers.is_empty() => {
                (0..program_peers.len().min(PROGRAM_PEERS_PREFERRED))
                    .map(|n| program_peers[(partition + n) % program_peers.len()])
                    .collect()
            }
            // The answer is needed here.
            _ if stage + 1 == plan.stages.len() => vec![self.coordinator],
            _ => in_run.into_iter().collect(),
        }
    }
}

/// A peer for each task of each large stage.
pub(super) fn runs(plan: &JobPlan, slots: &BTreeMap<PeerId, u32>) -> Vec<Vec<PeerId>> {
    let tasks = plan.stages.iter().map(|stage| stage.partitions);
    tasks.map(|tasks| if tasks > SCATTERED_TASKS_MAX { in_runs(slots, tasks as usize) } else { vec![] }).collect()
}

/// The most of these chunks that a peer owns, and the peers that own so many.
fn holders(layout: &ClusterMap, blocks: &ClusterMap, chunks: &[ChunkId], kept: &KeptCopies) -> (usize, Vec<PeerId>) {
    let mut counts: Vec<(PeerId, usize)> = Vec::new();
    for chunk in chunks {
        // One peer caches a remote block.
        let owners = match chunk.is_remote_block() {
            true => blocks.owners_of(*chunk, 1.into()),
            false => layout.owners_of(*chunk, kept.get(chunk).copied().unwrap_or_default()),
        };
        for owner in owners.current {
            match counts.iter_mut().find(|(peer, _)| *peer == owner) {
                Some((_, count)) => *count += 1,
                None => counts.push((owner, 1)),
            }
        }
    }
    let most = counts.iter().map(|(_, count)| *count).max().unwrap_or(0);
    // A peer with fewer of the chunks would read the rest from others.
    (most, counts.into_iter().filter(|(_, count)| *count == most).map(|(peer, _)| peer).collect())
}
