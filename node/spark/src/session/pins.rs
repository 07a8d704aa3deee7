//! The seeds and times that cached DataFrames keep.

use std::time::{SystemTime, UNIX_EPOCH};

use shoal_spark_plan::{PinnedValues, Plan};
use shoal_types::Result;
use uuid::Uuid;

use super::{Session, SessionState};

/// A pin, which holds while the DataFrame of this key is persisted.
#[derive(Clone)]
pub(super) struct CachedPin {
    pin: PinnedValues,
    key: [u8; 32],
}

impl Session {
    /// Chooses pins for the DataFrames in the plan of one that is persisted under `key`. Those that have one keep it.
    pub(crate) fn choose_pins(&self, mut plan: Plan, key: [u8; 32]) -> Result<()> {
        let mut owners = std::collections::BTreeSet::new();
        plan.pin(|owner, _| {
            owners.insert(owner);
            None
        });
        let time = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_micros() as i64;
        for owner in owners {
            let pin = PinnedValues { time, seed: Uuid::new_v4().as_u64_pair().0 as i64 };
            let held = self.hold(CachedPin { pin, key }, size_of::<CachedPin>())?;
            self.state().pins.entry(owner).or_insert(held);
        }
        Ok(())
    }
}

impl SessionState {
    /// Forgets the pins of DataFrames that are no longer persisted.
    pub(crate) fn forget_pins(&mut self) {
        self.pins.retain(|_, cached| self.persisted.contains_key(&cached.key));
    }

    pub(super) fn apply_pins(&self, plan: &mut Plan) {
        if !self.pins.is_empty() {
            plan.pin(|owner, name| Some(self.pins.get(&owner).filter(|_| !self.functions.contains_key(name))?.pin));
        }
    }
}
