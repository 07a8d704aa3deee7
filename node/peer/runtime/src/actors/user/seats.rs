//! A list of running actors, from which each removes itself when it ends.

use std::sync::{Arc, Weak};

use parking_lot::Mutex;

/// An entry that stays in its list until it is dropped.
pub(super) type Seat<T> = Arc<T>;

pub(super) struct Seats<T>(Mutex<Vec<Weak<T>>>);

impl<T> Default for Seats<T> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}

impl<T> Seats<T> {
    pub(super) fn all(&self) -> Vec<Seat<T>> {
        self.0.lock().iter().filter_map(Weak::upgrade).collect()
    }

    /// Adds the entry that `choose` gives for the present ones.
    pub(super) fn take(&self, choose: impl FnOnce(&[Seat<T>]) -> T) -> Seat<T> {
        let mut seats = self.0.lock();
        seats.retain(|seat| seat.strong_count() > 0);
        let others: Vec<_> = seats.iter().filter_map(Weak::upgrade).collect();
        let seat = Arc::new(choose(&others));
        seats.push(Arc::downgrade(&seat));
        seat
    }
}
