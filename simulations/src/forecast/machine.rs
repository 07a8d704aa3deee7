//! One peer of a forecast: each task has a core, and an equal share of the link and the disks.
//!
//! All peers do alike, so one serves as many bytes as it reads. They are charged to the reader's machine.

use std::collections::BTreeMap;
use std::time::Duration;

use shoal_types::OutputId;

use super::LargeJoin;

/// What a task needs: seconds of a core, and bytes. They overlap, so the scarcest sets its pace.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Work {
    pub(super) seconds: f64,
    pub(super) network: f64,
    pub(super) disk: f64,
}

pub(super) struct Machine {
    network: f64,
    disk: f64,
    /// Each with the share of its work that was left at `since`.
    tasks: BTreeMap<OutputId, (Work, f64)>,
    since: Duration,
}

impl Machine {
    pub(super) fn new(join: &LargeJoin) -> Self {
        Self { network: join.network, disk: join.disk, tasks: BTreeMap::new(), since: Duration::ZERO }
    }

    pub(super) fn start(&mut self, now: Duration, output: OutputId, work: Work) {
        self.advance(now);
        self.tasks.insert(output, (work, 1.0));
    }

    pub(super) fn stop(&mut self, now: Duration, output: OutputId) {
        self.advance(now);
        self.tasks.remove(&output);
    }

    /// The task that ends next, and when, unless another starts or stops before.
    pub(super) fn next_end(&self) -> Option<(Duration, OutputId)> {
        let after = |work, left: f64| Duration::from_secs_f64(left.max(0.0) * self.seconds_for(work));
        self.tasks.iter().map(|(output, (work, left))| (self.since + after(work, *left), *output)).min()
    }

    fn advance(&mut self, now: Duration) {
        let passed = (now - std::mem::replace(&mut self.since, now)).as_secs_f64();
        let paces: Vec<f64> = self.tasks.values().map(|(work, _)| self.seconds_for(work)).collect();
        self.tasks.values_mut().zip(paces).for_each(|((_, left), seconds)| *left -= passed / seconds);
    }

    /// How long all of this work would take beside the present tasks.
    fn seconds_for(&self, work: &Work) -> f64 {
        let sharing = self.tasks.len() as f64;
        let (network, disk) = (work.network * sharing / self.network, work.disk * sharing / self.disk);
        work.seconds.max(network).max(disk).max(f64::EPSILON)
    }
}
