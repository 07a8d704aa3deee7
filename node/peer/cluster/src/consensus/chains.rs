//! Remembers this peer's last write to the registers that it replaces again and again.

use std::collections::BTreeMap;
use std::time::Duration;

use parking_lot::Mutex;
use shoal_register::ChosenValue;
use shoal_types::{LayoutId, RegisterKey};

/// The registers that are remembered, each with its value. Others are written in two phases.
const REGISTERS_MAX: usize = 256;

/// A register that was not written for this long makes room for another.
const IDLE: Duration = Duration::from_secs(10);

#[derive(Default)]
pub(crate) struct Chains(Mutex<BTreeMap<RegisterKey, LastWrite>>);

struct LastWrite {
    layout: LayoutId,
    chosen: ChosenValue,
    at: Duration,
}

impl Chains {
    pub(super) fn take(&self, key: &RegisterKey, layout: LayoutId) -> Option<ChosenValue> {
        self.0.lock().remove(key).filter(|last| last.layout == layout).map(|last| last.chosen)
    }

    pub(super) fn remember(&self, key: &RegisterKey, layout: LayoutId, chosen: ChosenValue, now: Duration) {
        let mut all = self.0.lock();
        if all.len() >= REGISTERS_MAX {
            all.retain(|_, last| now < last.at + IDLE);
        }
        if all.len() < REGISTERS_MAX {
            all.insert(key.clone(), LastWrite { layout, chosen, at: now });
        }
    }
}
