//! Names the peers on which a task runs best. [`shoal_job::Job`] then chooses by their free slots.

use std::collections::{BTreeMap, BTreeSet};

use shoal_cluster::common::cluster_map::ClusterMap;
use shoal_cluster::common::sites::Sites;
use shoal_job::{SCATTERED_TASKS_MAX, in_runs};
use shoal_types::{ChunkId, JobPlan, PeerId};

use crate::jobs::tables::KeptCopies;

/// A program's task without data prefers this many of the peers that run programs.
const PROGRAM_PEERS_PREFERRED: usize = 8;

/// A task's holders are judged by its first chunks.
const CHUNKS_SAMPLED: usize = 16;

/// What decides where the tasks of a job run best.
pub(super) struct TaskPlacement<'a> {
    pub(super) plan: &'a JobPlan,
    pub(super) layout: Option<&'a ClusterMap>,
    /// The owners of remote blocks, if they are not those of the layout.
    pub(super) blocks: Option<&'a ClusterMap>,
    pub(super) kept: &'a KeptCopies,
    pub(super) sites: &'a Sites,
    /// Whether any peer of the job is far.
    pub(super) spans_sites: bool,
    /// For each stage, the result of [`runs`].
    pub(super) runs: Vec<Vec<PeerId>>,
    /// The peers that run programs, if the job has any.
    pub(super) program_peers: Vec<PeerId>,
    /// The least loaded peers for tasks that read no data, by stage and partition.
    pub(super) by_load: BTreeMap<(usize, usize), Vec<PeerId>>,
    pub(super) coordinator: PeerId,
}

impl TaskPlacement<'_> {
    /// Returns the preferred peers of a task, first choice first; none if any peer will do.
    pub(super) fn preferred_peers(&self, stage: usize, partition: usize) -> Vec<PeerId> {
        if let Some(peers) = self.by_load.get(&(stage, partition)) {
            return peers.clone();
        }
        let Self { plan, program_peers, .. } = self;
        let in_run = self.runs[stage].get(partition).copied();
        match (plan.stages[stage].chunks.get(partition), self.layout) {
            (Some(chunks), Some(layout)) if !chunks.is_empty() => {
                let sample = &chunks[..chunks.len().min(CHUNKS_SAMPLED)];
                let owners: Vec<_> = sample.iter().map(|chunk| self.owners(layout, *chunk)).collect();
                if self.spans_sites {
                    return holders_by_site(&owners, self.sites);
                }
                match (holders(owners.iter().flatten()), in_run) {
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

    fn owners(&self, layout: &ClusterMap, chunk: ChunkId) -> Vec<PeerId> {
        match chunk.is_remote_block() {
            // One peer caches a remote block.
            true => self.blocks.unwrap_or(layout).owners_of(chunk, 1.into()).current,
            false => layout.owners_of(chunk, self.kept.get(&chunk).copied().unwrap_or_default()).current,
        }
    }
}

/// A peer for each task of each large stage.
pub(super) fn runs(plan: &JobPlan, slots: &BTreeMap<PeerId, u32>) -> Vec<Vec<PeerId>> {
    let tasks = plan.stages.iter().map(|stage| stage.partitions);
    tasks.map(|tasks| if tasks > SCATTERED_TASKS_MAX { in_runs(slots, tasks as usize) } else { vec![] }).collect()
}

/// The best holders at each of the sites that have the most chunks, given the owners of each chunk.
fn holders_by_site(owners: &[Vec<PeerId>], sites: &Sites) -> Vec<PeerId> {
    let mut held: BTreeMap<Option<PeerId>, usize> = BTreeMap::new();
    for site in owners.iter().flat_map(|it| it.iter().map(|peer| sites.site_of(*peer)).collect::<BTreeSet<_>>()) {
        *held.entry(site).or_default() += 1;
    }
    let most = held.values().max().copied();
    let best = held.into_iter().filter(|(_, count)| Some(*count) == most);
    best.flat_map(|(site, _)| holders(owners.iter().flatten().filter(|peer| sites.site_of(**peer) == site)).1).collect()
}

/// The most chunks that a peer owns, and the peers that own so many, given an owner for each replica.
fn holders<'a>(owners: impl Iterator<Item = &'a PeerId>) -> (usize, Vec<PeerId>) {
    let mut counts: Vec<(PeerId, usize)> = Vec::new();
    for owner in owners {
        match counts.iter_mut().find(|(peer, _)| peer == owner) {
            Some((_, count)) => *count += 1,
            None => counts.push((*owner, 1)),
        }
    }
    let most = counts.iter().map(|(_, count)| *count).max().unwrap_or(0);
    // A peer with fewer of the chunks would read the rest from others.
    (most, counts.into_iter().filter(|(_, count)| *count == most).map(|(peer, _)| peer).collect())
}
