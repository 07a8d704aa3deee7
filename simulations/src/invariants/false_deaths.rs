use std::time::Duration;

use super::calm::Calm;
use super::{Invariant, Moment};
use crate::ledger::DeclaredDeath;
use crate::world::World;

/// For so long two peers must have reached each other. A broken link shows within 20 s, and its death follows.
const REACHED_FOR: Duration = Duration::from_secs(30);

/// Peers that have long reached each other never declare each other dead, whatever others say.
#[derive(Default)]
pub(crate) struct NoFalseDeaths {
    calm: Calm,
    /// Those of the last second. A peer that stops is declared dead a moment before it is.
    undecided: Vec<DeclaredDeath>,
}

impl Invariant for NoFalseDeaths {
    fn name(&self) -> &'static str {
        "no-false-deaths"
    }

    fn check(&mut self, world: &World, _: Moment) -> bool {
        self.calm.look(world);
        let declared = std::mem::take(&mut world.state().ledger.deaths);
        for death @ DeclaredDeath { at, by, of } in std::mem::replace(&mut self.undecided, declared) {
            if self.is_false(world, death) {
                let (at, long) = (at.as_secs_f64(), REACHED_FOR.as_secs());
                let what =
                    format!("{by} declared {of} dead at {at:.3} s, though they had reached each other for {long} s");
                world.violate(self.name(), &[by, of], what);
            }
        }
        true
    }
}

impl NoFalseDeaths {
    fn is_false(&self, world: &World, DeclaredDeath { at, by, of }: DeclaredDeath) -> bool {
        let Some(since) = at.checked_sub(REACHED_FOR) else { return false };
        [by, of].iter().all(|host| self.calm.up_since(*host).is_some_and(|up| up <= since))
            && world.state().network.is_undisturbed_since(by, of, since)
    }
}
