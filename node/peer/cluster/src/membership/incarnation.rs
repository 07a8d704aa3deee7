//! Numbers the starts of a peer, so that a later one has a larger number.

use serde::{Deserialize, Serialize};
use shoal_membership::AHEAD_MS_MAX;
use shoal_ports::{Clock, Store};
use shoal_stored::{Kind, Stored};
use shoal_types::Result;

/// The note with the last incarnation.
const NOTE: &str = "incarnation";

/// The content of that note.
#[derive(Serialize, Deserialize)]
struct Incarnation {
    last: u64,
}

impl Stored for Incarnation {
    const KIND: Kind = Kind::Incarnation;
}

/// The incarnation of a peer that starts: its wall clock in ms, but always later than
/// the last one, even if the clock was set back. To be called once for each start,
/// before the peer speaks to others. Waits for the disk.
///
/// A remembered incarnation too far in the future is ignored, since other peers would
/// reject it.
///
/// # Errors
/// Those of the store.
pub fn next_incarnation(store: &dyn Store, clock: &dyn Clock) -> Result<u64> {
    let last =
        store.note_get(NOTE)?.map(|note| shoal_stored::decode(&note)).transpose()?.map(|Incarnation { last }| last);
    let now = clock.wall_ms();
    let believed = last.filter(|last| *last < now.saturating_add(AHEAD_MS_MAX));
    if let (Some(last), None) = (last, believed) {
        tracing::warn!(last, now, "ignoring the last incarnation: it is far in the future");
    }
    let next = believed.map_or(0, |last| last.saturating_add(1)).max(now);
    keep(store, next)?;
    Ok(next)
}

/// Whether a peer has ever started on this store. Waits for the disk.
///
/// # Errors
/// Those of the store.
pub fn has_started(store: &dyn Store) -> Result<bool> {
    Ok(store.note_get(NOTE)?.is_some())
}

/// Stores an incarnation that the peer has taken while running.
pub(super) fn keep(store: &dyn Store, incarnation: u64) -> Result<()> {
    store.note_put(NOTE, &shoal_stored::encode(&Incarnation { last: incarnation })?)
}

#[cfg(test)]
mod tests {
    use shoal_mocks::{Store as Notes, Time};

    use super::*;

    #[test]
    fn every_start_is_a_later_one_whatever_the_clock_shows() {
        let (store, clock) = (Notes::default(), Time::at(1_000));
        assert_eq!(next_incarnation(&store, &clock).unwrap(), 1_000);
        assert_eq!(next_incarnation(&store, &Time::at(2_000)).unwrap(), 2_000);
        assert_eq!(next_incarnation(&store, &clock).unwrap(), 2_001);
        keep(&store, 5_000).unwrap();
        assert_eq!(next_incarnation(&store, &clock).unwrap(), 5_001);
    }

    #[test]
    fn a_start_in_a_future_that_nobody_believes_in_is_not_gone_on_from() {
        let (store, clock) = (Notes::default(), Time::at(1_000));
        for mad in [u64::MAX, 1_000 + AHEAD_MS_MAX] {
            keep(&store, mad).unwrap();
            assert_eq!(next_incarnation(&store, &clock).unwrap(), 1_000);
        }
        keep(&store, 999 + AHEAD_MS_MAX).unwrap();
        assert_eq!(next_incarnation(&store, &clock).unwrap(), 1_000 + AHEAD_MS_MAX);
    }
}
