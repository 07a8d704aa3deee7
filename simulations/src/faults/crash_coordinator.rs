use serde::{Deserialize, Serialize};

use super::{Blow, Fault, Undo};
use crate::host::Death;
use crate::random::Random;
use crate::scenario::Span;
use crate::world::World;

/// The peer dies that coordinates the oldest job, and comes back with its disk once the fault ends.
///
/// If no job is coordinated, the first of `peers` dies.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct CrashCoordinator {
    /// `kill` or `power`.
    pub by: Death,
    /// At a random moment within this.
    pub within: Span,
}

impl Default for CrashCoordinator {
    fn default() -> Self {
        Self { by: Death::Kill, within: Span::default() }
    }
}

impl Fault for CrashCoordinator {
    fn strike(&self, world: &World, blow: &Blow<'_>, random: &mut Random) -> Option<Undo> {
        let (by, lasts, otherwise) = (self.by, blow.lasts, *blow.victims.first()?);
        let delay = random.time_below(lasts.map_or(self.within.0, |lasts| lasts.min(self.within.0)));
        world.after(delay, "coordinator dies", move |world| {
            let coordinators = world.coordinators();
            let oldest = world.state().ledger.jobs.records.iter().find_map(|job| coordinators.get(&job.awaited()?));
            let victim = oldest.or_else(|| coordinators.values().next()).copied().unwrap_or(otherwise);
            world.hold(victim);
            world.crash(victim, by);
            if let Some(lasts) = lasts {
                world.after(lasts - delay, "coordinator returns", move |world| world.release(victim));
            }
        });
        None
    }
}
