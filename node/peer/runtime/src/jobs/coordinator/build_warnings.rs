//! Tells the user when the peers that have a job's task run different builds.

use shoal_messages::Capability;
use shoal_types::{BuildRule, Error, PeerId};

use super::CoordinatorState;

/// The most peers of one build that a message names.
const PEERS_NAMED_MAX: usize = 3;

const NOT_SHIPPED: &str = "the peers of shoal up run none of this program's tasks; to use them, start them with \
                           --allow-exec, and begin main with: let tasks = shoal_mesh::ship(tasks);";

impl CoordinatorState {
    /// Notes the peers that are left out for their build.
    pub(super) fn warn_of_builds(&mut self) {
        let Some(job) = self.work.as_rust() else { return };
        let (task, known) = (Capability::task_of(job), &self.jobs.capabilities);
        let could_ship = known.own.contains(&task) && !known.own.contains(&Capability::ships());
        if could_ship && !known.peers_with(&Capability::engine()).is_empty() {
            known.warn_once(NOT_SHIPPED);
            self.planning_report.warn(NOT_SHIPPED);
        }
        let BuildRule::Only(builds) = &job.builds else { return };
        let by_build = self.jobs.capabilities.peers_by_build(&task);
        for (build, peers) in by_build.iter().filter(|(build, _)| !builds.contains(*build)) {
            let described = self.describe_build(build, peers.keys());
            let warning = format!("left out {described}: {task} runs on build {}", list(builds));
            self.jobs.capabilities.warn_once(&warning);
            self.planning_report.warn(&warning);
        }
    }

    /// The error of a job without peers, if other builds have its task.
    pub(super) fn missing_build(&self, task: &Capability) -> Option<Error> {
        let BuildRule::Only(builds) = &self.work.as_rust()?.builds else { return None };
        let by_build = self.jobs.capabilities.peers_by_build(task);
        let others: Vec<_> = by_build.iter().map(|(build, peers)| self.describe_build(build, peers.keys())).collect();
        let what = format!("no live peer of build {} has {task}; left out {}", list(builds), others.join("; "));
        let hint = "start a peer of that build, or submit the job from a build that the peers run";
        (!others.is_empty()).then(|| Error::invalid(what, hint))
    }

    fn describe_build<'a>(&self, build: &str, peers: impl ExactSizeIterator<Item = &'a PeerId>) -> String {
        let unnamed = peers.len().saturating_sub(PEERS_NAMED_MAX);
        let mut names: Vec<String> = peers.take(PEERS_NAMED_MAX).map(|peer| self.name_of(*peer)).collect();
        names.extend((unnamed > 0).then(|| format!("and {unnamed} more")));
        format!("build '{build}' on {}", names.join(", "))
    }
}

fn list<'a>(builds: impl IntoIterator<Item = &'a String>) -> String {
    builds.into_iter().map(|build| format!("'{build}'")).collect::<Vec<_>>().join(" or ")
}
