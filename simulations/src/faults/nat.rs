use serde::{Deserialize, Serialize};

use super::{Blow, Fault, Undo};
use crate::random::Random;
use crate::world::World;

/// The victims are behind NATs: they dial out, and cannot be dialled from outside.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
#[non_exhaustive]
pub struct Nat {
    /// Whether they share one NAT, and so can dial each other.
    pub shared: bool,
}

impl Fault for Nat {
    fn strike(&self, world: &World, blow: &Blow<'_>, _: &mut Random) -> Option<Undo> {
        let hosts_per_nat = if self.shared { usize::MAX } else { 1 };
        let nats: Vec<u64> = blow.victims.chunks(hosts_per_nat).map(|hosts| world.add_nat(hosts)).collect();
        Some(Box::new(move |world| nats.into_iter().for_each(|nat| world.remove_nat(nat))))
    }
}
