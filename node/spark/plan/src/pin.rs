//! Pins the draws and the clock of cached DataFrames.
//!
//! Spark computes a cached DataFrame once, so `uuid()` and `current_timestamp()` keep their values. Here each action
//! computes it again, with a seed and a time that were chosen when it was cached.

use crate::{Expression, Literal, Plan, RelationKind};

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
            let mut pending = roots(&mut relation.kind);
            while let Some(expression) = pending.pop() {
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
                push_children(expression, &mut pending);
            }
        }
    }
}

fn varies(name: &str, arguments: usize) -> bool {
    DRAWS.contains(&(name, arguments)) || (arguments == 0 && CLOCKS.contains(&name))
}

/// Returns the expressions that decide the values and the order of a relation's rows.
fn roots(kind: &mut RelationKind) -> Vec<&mut Expression> {
    use RelationKind::*;
    match kind {
        Project { expressions: list, .. }
        | WithColumns { aliases: list, .. }
        | TableFunction { arguments: list, .. } => list.iter_mut().collect(),
        Filter { condition: one, .. } | Having { condition: one, .. } | LateralView { generator: one, .. } => vec![one],
        Values(rows) => rows.iter_mut().flatten().collect(),
        Sort { order, .. } => order.iter_mut().map(|key| &mut key.child).collect(),
        Join(join) => join.condition.iter_mut().collect(),
        Aggregate(aggregate) => {
            let crate::Aggregate { keys, outputs, grouping, .. } = &mut **aggregate;
            let sets = if let crate::Grouping::Sets(sets) = grouping { &mut sets[..] } else { &mut [] };
            keys.iter_mut().chain(outputs).chain(sets.iter_mut().flatten()).collect()
        }
        _ => Vec::new(),
    }
}

fn push_children<'e>(expression: &'e mut Expression, pending: &mut Vec<&'e mut Expression>) {
    use Expression::*;
    match expression {
        Function { arguments, .. } | Python { arguments, .. } => pending.extend(arguments),
        Filtered { call: one, condition: other } | Extract { child: one, key: other } => {
            pending.extend([&mut **one, &mut **other]);
        }
        Alias { child, .. } | Cast { child, .. } | Lambda { body: child, .. } | IgnoreNulls(child) => {
            pending.push(child);
        }
        UpdateField { child, value, .. } => pending.extend(value.as_deref_mut().into_iter().chain([&mut **child])),
        Window(window) => {
            let crate::Window { function, partition, order, .. } = &mut **window;
            pending.extend(partition.iter_mut().chain(order.iter_mut().map(|key| &mut key.child)).chain([function]));
        }
        _ => {}
    }
}
