//! Says which peers can run the tasks of a job.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use shoal_messages::Capability;
use shoal_types::{BuildRule, Error, ErrorClass, JobWork, PeerId, RustJob};

use super::KnownCapabilities;
use super::executors::Executor;

/// The most tasks of other peers that an error names.
const TASKS_NAMED_MAX: usize = 8;

/// The live peers that might run the tasks of a job, by what is known of them.
#[derive(Default, PartialEq)]
pub(crate) struct RunnerSurvey {
    pub(crate) ready: BTreeMap<PeerId, Executor>,
    pub(crate) preparing: Vec<PeerId>,
    pub(crate) unfit: BTreeMap<PeerId, Error>,
    /// Whether a peer that was ready is no longer live.
    pub(super) misses_fit_peer: bool,
}

impl RunnerSurvey {
    /// Whether all peers have given a lasting reason.
    pub(crate) fn is_refused(&self) -> bool {
        self.ready.is_empty() && self.preparing.is_empty() && !self.unfit.is_empty() && !self.may_improve()
    }

    /// Whether a peer may become ready without any change of its configuration.
    pub(crate) fn may_improve(&self) -> bool {
        self.misses_fit_peer || self.unfit.values().any(|error| error.class() == ErrorClass::Retry)
    }
}

impl KnownCapabilities {
    /// Returns what is known now. For shipped code, it also sends the questions that are due.
    pub(crate) fn survey_runners(self: &Arc<Self>, work: &JobWork) -> RunnerSurvey {
        let ready = match work.as_rust() {
            None => self.same_build(),
            Some(RustJob { builds: BuildRule::Shipped(shipment), .. }) => return self.survey_fitness(shipment),
            Some(job) => self.peers_admitted(&Capability::task_of(job), &job.builds),
        };
        RunnerSurvey { ready, ..RunnerSurvey::default() }
    }

    /// The name and short id of a peer, for messages.
    pub(crate) fn describe_peer(&self, peer: PeerId) -> String {
        let name = match peer == self.me {
            true => Some(self.info().name.clone()),
            false => self.members.look(|table| Some(table.entries.get(&peer)?.info.as_ref()?.name.clone())),
        };
        format!("{} ({})", name.as_deref().unwrap_or("unnamed"), peer.short())
    }

    /// Says which tasks the live peers have.
    pub(crate) fn tasks_of_peers(&self) -> String {
        let builds = self.builds();
        let mut versions: BTreeSet<String> = self
            .members
            .look(|table| table.live().filter_map(|(_, entry)| Some(entry.info.as_ref()?.version.clone())).collect());
        versions.insert(self.config.info.version.clone());
        let capabilities = versions.iter().filter_map(|version| builds.of(version)).flat_map(|all| all.iter());
        let tasks: BTreeSet<(&str, u32)> = capabilities.filter_map(Capability::as_task).collect();
        let named = tasks.iter().take(TASKS_NAMED_MAX).map(|(name, version)| format!("'{name}' (version {version})"));
        match named.collect::<Vec<_>>().join(", ") {
            _ if tasks.is_empty() => "the live peers have no tasks".into(),
            named if tasks.len() > TASKS_NAMED_MAX => format!("the live peers have {named} and others"),
            named => format!("the live peers have {named}"),
        }
    }
}
