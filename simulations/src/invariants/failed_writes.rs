use shoal_types::ObjectName;

use super::{Invariant, Moment};
use crate::compute::log_name;
use crate::world::World;

/// A write that is reported as failed is not made, then or later.
///
/// No acceptor may ever hear of an entry in its table's log. The client checks the other outcomes: it reads the
/// table of a write that is done, and repeats the request of one that is unknown.
pub(crate) struct FailedWritesAreUnmade;

impl Invariant for FailedWritesAreUnmade {
    fn name(&self) -> &'static str {
        "failed-is-unmade"
    }

    fn check(&mut self, world: &World, _: Moment) -> bool {
        let (made, judged) = {
            let ledger = &world.state().ledger;
            let is_made = |(table, _): &&(String, String)| {
                ObjectName::new(log_name(table, 0)).is_ok_and(|entry| ledger.registers.knows(&entry))
            };
            (ledger.jobs.failed_writes.iter().find(is_made).cloned(), !ledger.jobs.tables.is_empty())
        };
        if let Some((table, error)) = made {
            world.violate(self.name(), &[], format!("'{table}' has a commit, and its client was told: {error}"));
        }
        judged
    }
}
