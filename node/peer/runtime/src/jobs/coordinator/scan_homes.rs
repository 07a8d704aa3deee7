//! Remembers where the tasks of recent scans have run, so that an equal query finds its columns decoded.

use std::collections::{BTreeMap, VecDeque};

use parking_lot::Mutex;
use shoal_job::{Job, ScanHomes};
use shoal_types::{FragmentId, PeerId, StageId, StagePlan};

use crate::capabilities::executors::Executor;

/// The scans that are remembered. Each takes 32 bytes a task.
const SCANS_MAX: usize = 128;

#[derive(Default)]
pub(crate) struct RecentScans(Mutex<KnownScans>);

#[derive(Default)]
struct KnownScans {
    /// The peers among which they were shared. Other peers share them anew.
    peers: BTreeMap<PeerId, Executor>,
    scans: VecDeque<(FragmentId, ScanHomes)>,
}

/// Names a scan of a Rust job by the chunks of its tasks. Its fragment holds arguments, which differ in each round.
pub(super) fn key_of_chunks(stage: &StagePlan) -> FragmentId {
    let mut hasher = blake3::Hasher::new();
    for chunks in &stage.chunks {
        hasher.update(&(chunks.len() as u64).to_le_bytes());
        for chunk in chunks {
            hasher.update(chunk.as_bytes());
        }
    }
    FragmentId::of(hasher.finalize().as_bytes())
}

impl RecentScans {
    /// Sends the tasks of a new job home. `fragments` are the keys of its stages.
    pub(crate) fn recall(
        &self,
        job: &mut Job,
        fragments: impl Iterator<Item = FragmentId>,
        peers: &BTreeMap<PeerId, Executor>,
    ) {
        let known = self.0.lock();
        for (fragment, stage) in fragments.zip(0..).filter(|_| known.peers == *peers) {
            if let Some((_, ScanHomes::At(homes))) = known.scans.iter().find(|(known, _)| *known == fragment) {
                job.return_to_homes(StageId(stage), homes);
            }
        }
    }

    /// Learns from a job that has its answer.
    pub(crate) fn note(
        &self,
        job: &Job,
        fragments: impl Iterator<Item = FragmentId>,
        peers: &BTreeMap<PeerId, Executor>,
    ) {
        let mut known = self.0.lock();
        if known.peers != *peers {
            *known = KnownScans { peers: peers.clone(), scans: VecDeque::new() };
        }
        for (fragment, stage) in fragments.zip(0..) {
            let before = known.scans.iter().position(|(known, _)| *known == fragment);
            let before = before.and_then(|at| known.scans.remove(at)).map(|(_, homes)| homes);
            let homes = before.filter(|homes| *homes == ScanHomes::Uncached).or_else(|| job.homes(StageId(stage)));
            known.scans.extend(homes.map(|homes| (fragment, homes)));
            if known.scans.len() > SCANS_MAX {
                known.scans.pop_front();
            }
        }
    }
}
