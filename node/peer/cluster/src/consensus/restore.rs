//! Takes over the values that other survivors of a disaster have accepted.

use shoal_ports::{RegisterPut, Store};
use shoal_types::{RegisterEntry, Result};

/// Stores each value whose ballot is above the one accepted here, in one sync. The fence must be closed.
///
/// Promises do not count: the proposals that got them are under a layout that is over. Neither does the horizon, since
/// a tombstone is deleted only when no member holds an older value.
pub(crate) fn keep_newer(store: &dyn Store, entries: Vec<RegisterEntry>) -> Result<()> {
    let horizon = store.register_horizon()?;
    let mut puts = Vec::new();
    for entry in entries {
        let held = store.register_get(&entry.key)?;
        if held.as_ref().is_none_or(|held| held.accepted < entry.accepted) {
            let promised = held.map_or(horizon, |held| held.promised).max(entry.accepted);
            puts.push(RegisterPut::from(RegisterEntry { promised, ..entry }));
        }
    }
    if puts.is_empty() { Ok(()) } else { store.register_put(&puts) }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use shoal_types::{Ballot, RegisterKey};

    use super::*;

    fn entry(name: &str, promised: u64, accepted: u64) -> RegisterEntry {
        let ballot = |counter| Ballot { counter, ..Ballot::ZERO };
        let (key, value) = (RegisterKey::Object(name.parse().unwrap()), Some(Bytes::from(accepted.to_string())));
        RegisterEntry { key, promised: ballot(promised), accepted: ballot(accepted), value }
    }

    #[test]
    fn the_newer_value_stays_whatever_was_promised() {
        let store = shoal_mocks::Store::default();
        store.register_put(&[entry("b/old", 9, 2).into(), entry("b/new", 7, 7).into()]).unwrap();
        keep_newer(&store, vec![entry("b/old", 5, 5), entry("b/new", 5, 5), entry("b/none", 5, 5)]).unwrap();
        for expected in [entry("b/old", 9, 5), entry("b/new", 7, 7), entry("b/none", 5, 5)] {
            assert_eq!(store.register_get(&expected.key).unwrap(), Some(expected));
        }
    }
}
