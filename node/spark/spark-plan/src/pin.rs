//! Pins the draws and the clock of a plan that runs several times, so that `uuid()` and `now()` keep their values.

use crate::{Expression, Literal, Plan};

/// The function that stands for a pinned call. It takes the call's name, the time, a seed, and the call's arguments.
pub const PINNED_CALL: &str = "pinned call";

/// The functions that draw, each with the number of its arguments before the seed.
pub const DRAWS: [(&str, usize); 7] =
    [("rand", 0), ("randn", 0), ("random", 0), ("randstr", 1), ("shuffle", 1), ("uniform", 2), ("uuid", 0)];

/// The functions that read the clock if they have no arguments.
const CLOCKS: [&str; 7] =
    ["curdate", "current_date", "current_time", "current_timestamp", "localtimestamp", "now", "unix_timestamp"];

/// Neighbouring seeds serve the partitions of one call, so those of two calls are far apart.
const SEED_STEP: i64 = 0x2545_f491_4f6c_dd1d;

/// The values that the calls of one DataFrame keep.
#[derive(Debug, Clone, Copy)]
pub struct PinnedValues {
    /// Microseconds since 1970.
    pub time: i64,
    pub seed: i64,
}

impl Plan {
    /// Pins the calls that draw without a seed or read the clock.
    ///
    /// `pin_of` gets the client's id of the DataFrame that has such a call, and the function's name. `None` leaves the call.
    pub fn pin(&mut self, mut pin_of: impl FnMut(i64, &str) -> Option<PinnedValues>) {
        let client_ids = self.client_ids.clone();
        let relations: Vec<_> = self.relations_mut().collect();
        let (mut owner, mut calls) = (None, 0_i64);
        // The relations of SQL have no ids, and stand before that of their DataFrame.
        for (_, relation) in relations.into_iter().rev() {
            if let Some(plan_id) = relation.plan_id {
                (owner, calls) = (client_ids.get(plan_id as usize).copied(), 0);
            }
            relation.kind.visit_expressions(|expression| {
                if let Expression::Function { name, arguments, .. } = expression
                    && varies(name, arguments.len())
                    && let Some(pin) = owner.and_then(|owner| pin_of(owner, name))
                {
                    calls += 1;
                    let seed = pin.seed.wrapping_add(calls.wrapping_mul(SEED_STEP));
                    let name = std::mem::replace(name, PINNED_CALL.into());
                    let first = [Literal::String(name), Literal::Long(pin.time), Literal::Long(seed)];
                    arguments.splice(..0, first.map(Expression::from));
                }
            });
        }
    }
}

fn varies(name: &str, arguments: usize) -> bool {
    DRAWS.contains(&(name, arguments)) || (arguments == 0 && CLOCKS.contains(&name))
}
