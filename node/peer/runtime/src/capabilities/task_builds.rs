//! Chooses the builds that run the job of a Rust task. See `docs/design/tasks.md`.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use shoal_messages::Capability;
use shoal_types::{BuildRule, Error, JobWork, PeerId, PeerInfo};

use super::KnownCapabilities;
use super::executors::Executor;

/// How often, and at which interval, a submitter without the task looks for its peers: links may be on their way.
const LOOKS_MAX: u32 = 100;
const LOOK_PAUSE: Duration = Duration::from_millis(20);

/// The warnings that are remembered as logged.
const LOGGED_WARNINGS_MAX: usize = 1_000;

impl KnownCapabilities {
    /// The live peers that have a task, by the names of their builds.
    pub(crate) fn peers_by_build(&self, task: &Capability) -> BTreeMap<String, BTreeMap<PeerId, Executor>> {
        let peers = self.peers_with(task);
        let builds = self.builds();
        let mut by_build = BTreeMap::<_, BTreeMap<_, _>>::new();
        self.members.look(|table| {
            for (peer, executor) in peers {
                let capabilities = match peer == self.me {
                    true => Some(&*self.own),
                    false => table.entries.get(&peer).and_then(|entry| builds.of(&entry.info.as_ref()?.version)),
                };
                if let Some(capabilities) = capabilities {
                    by_build.entry(capabilities.build()).or_default().insert(peer, executor);
                }
            }
        });
        by_build.into_iter().map(|(build, peers)| (build.to_owned(), peers)).collect()
    }

    /// The live peers that have a task in a build that the rule admits.
    pub(super) fn peers_admitted(&self, task: &Capability, rule: &BuildRule) -> BTreeMap<PeerId, Executor> {
        let admitted = self.peers_by_build(task).into_iter().filter(|(build, _)| rule.admits(build));
        admitted.flat_map(|(_, peers)| peers).collect()
    }

    /// Decides the builds of a job that is submitted here. They are recorded with its work, and never change.
    pub(crate) async fn pin_builds(&self, work: &mut JobWork) {
        let JobWork::Rust(job) = work else { return };
        let task = Capability::task_of(job);
        let mut preferred = match &job.builds {
            BuildRule::Only(_) | BuildRule::Shipped(_) => return,
            BuildRule::Prefer(builds) => builds.clone(),
        };
        preferred.insert(self.own.build().to_owned());
        let chosen = if self.own.contains(&task) { preferred } else { self.choose_builds(&task, preferred).await };
        job.builds = BuildRule::Only(chosen);
    }

    /// Returns the preferred builds, unless only others have the task. Then it is the one with the most slots.
    async fn choose_builds(&self, task: &Capability, preferred: BTreeSet<String>) -> BTreeSet<String> {
        for _ in 0..LOOKS_MAX {
            if self.knows_live_peers() && !self.peers_with(task).is_empty() {
                break;
            }
            self.ports.clock.sleep(LOOK_PAUSE).await;
        }
        let by_build = self.peers_by_build(task);
        if by_build.keys().any(|build| preferred.contains(build)) {
            return preferred;
        }
        let largest = by_build.into_iter().max_by_key(|(_, peers)| peers.values().map(|peer| peer.slots).sum::<u32>());
        largest.map_or(preferred, |(build, _)| BTreeSet::from([build]))
    }

    fn knows_live_peers(&self) -> bool {
        let builds = self.builds();
        let is_known = |info: &PeerInfo| builds.of(&info.version).is_some() || !self.is_own_release(&info.version);
        self.members.look(|table| table.live().all(|(_, entry)| entry.info.as_deref().is_none_or(is_known)))
    }

    /// Logs a warning about builds, unless an earlier job has had the same.
    pub(crate) fn warn_once(&self, warning: &str) {
        let mut logged = self.logged_warnings.lock();
        if logged.len() >= LOGGED_WARNINGS_MAX {
            logged.clear();
        }
        if logged.insert(warning.to_owned()) {
            tracing::warn!("{warning}");
        }
    }
}

/// Adds the peer to an error of a user's Rust code, since its cause may be that peer's build, files or machine.
pub(crate) fn name_peer_in(mut error: Error, peer: &str) -> Error {
    if let Error::Invalid { what, .. } | Error::NotFound { what, .. } | Error::BadData { what, .. } = &mut error {
        what.push_str(&format!(" [peer {peer}]"));
    }
    error
}
