//! A list of running actors, from which each removes itself when it ends.

use std::sync::{Arc, Mutex, Weak};

use shoal_cluster::common::lock;

/// An entry that stays in its list until it is dropped.
pub(super) type Seat<T> = Arc<T>;

pub(super) struct Seats<T>(Mutex<Vec<Weak<T>>>);

impl<T> Default for Seats<T> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}

impl<T: Clone> Seats<T> {
    pub(super) fn all(&self) -> Vec<T> {
        lock(&self.0).iter().filter_map(Weak::upgrade).map(Arc::unwrap_or_clone).collect()
    }

    /// Adds the entry that `choose` gives for the present ones, and returns those too.
    pub(super) fn take(&self, choose: impl FnOnce(&[T]) -> T) -> (Seat<T>, Vec<T>) {
        let mut seats = lock(&self.0);
        seats.retain(|seat| seat.strong_count() > 0);
        let others: Vec<T> = seats.iter().filter_map(Weak::upgrade).map(Arc::unwrap_or_clone).collect();
        let seat = Arc::new(choose(&others));
        seats.push(Arc::downgrade(&seat));
        (seat, others)
    }
}
