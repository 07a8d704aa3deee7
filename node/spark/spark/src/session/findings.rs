//! What was found out about a DataFrame at its first use, and holds from then on.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::ChargedValue;

/// Clients never say that a DataFrame is gone. So beyond this size, the findings that were used longest ago go.
const BYTES_MAX: usize = 64 << 20;

/// What each counts at least.
const FINDING_BYTES_MIN: usize = 8 << 10;

/// The client's id of a DataFrame, and a hash of the question.
pub(crate) type FindingKey = (i64, [u8; 32]);

pub(crate) type Finding<T> = Arc<ChargedValue<T>>;

pub(crate) struct Findings<T> {
    all: BTreeMap<FindingKey, UsedFinding<T>>,
    uses: u64,
}

struct UsedFinding<T> {
    finding: Finding<T>,
    bytes: usize,
    last_use: u64,
}

impl<T> Findings<T> {
    pub(super) fn new() -> Self {
        Self { all: BTreeMap::new(), uses: 0 }
    }

    pub(crate) fn get(&mut self, key: &FindingKey) -> Option<Finding<T>> {
        let found = self.all.get_mut(key)?;
        self.uses += 1;
        found.last_use = self.uses;
        Some(Arc::clone(&found.finding))
    }

    /// Returns the finding that holds: of two at the same time, the first. One that is in use is never forgotten.
    pub(crate) fn add(&mut self, key: FindingKey, value: ChargedValue<T>, bytes: usize) -> Finding<T> {
        self.uses += 1;
        let new = UsedFinding { finding: Arc::new(value), bytes: bytes.max(FINDING_BYTES_MIN), last_use: self.uses };
        let finding = Arc::clone(&self.all.entry(key).or_insert(new).finding);
        while self.all.values().map(|it| it.bytes).sum::<usize>() > BYTES_MAX {
            let idle = self.all.iter().filter(|(_, it)| Arc::strong_count(&it.finding) == 1);
            let Some((&oldest, _)) = idle.min_by_key(|(_, it)| it.last_use) else { break };
            self.all.remove(&oldest);
        }
        finding
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (&FindingKey, &ChargedValue<T>)> {
        self.all.iter().map(|(key, it)| (key, &*it.finding))
    }

    pub(crate) fn retain(&mut self, stays: impl Fn(&T) -> bool) {
        self.all.retain(|_, it| stays(&it.finding));
    }
}
