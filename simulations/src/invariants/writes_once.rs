use shoal_types::ObjectName;

use super::{Invariant, Moment};
use crate::compute::log_name;
use crate::world::World;

/// A write is made once, however often it is sent and whoever dies.
///
/// Each request writes a table of its own, so no acceptor may ever hear of a second entry in a log.
/// The client finds a missing first one when it reads the table.
pub(crate) struct WritesOnce;

impl Invariant for WritesOnce {
    fn name(&self) -> &'static str {
        "writes-once"
    }

    fn check(&mut self, world: &World, _: Moment) -> bool {
        let (twice, judged) = {
            let ledger = &world.state().ledger;
            let has_second = |table: &&String| {
                ObjectName::new(log_name(table, 1)).is_ok_and(|second| ledger.registers.knows(&second))
            };
            (ledger.jobs.tables.iter().find(has_second).cloned(), !ledger.jobs.tables.is_empty())
        };
        if let Some(table) = twice {
            world.violate(self.name(), &[], format!("one request commits to '{table}' a second time"));
        }
        judged
    }
}
