//! Finds the greatest rows without sorting the others.

use std::cmp::Ordering;

use crate::{Dataset, Rows, Value};

impl<T: Value> Dataset<T> {
    /// The `count` greatest rows, in descending order. Each task holds at most twice that many in memory.
    #[track_caller]
    pub fn top_k(self, count: usize) -> Self
    where
        T: Ord,
    {
        self.top_k_by(count, T::cmp)
    }

    /// Like [`Dataset::top_k`], by a key of each row. Wrap the key in [`Reverse`](std::cmp::Reverse) for the smallest.
    #[track_caller]
    pub fn top_k_by_key<K: Ord>(self, count: usize, key: impl Fn(&T) -> K + Send + Sync + 'static) -> Self {
        self.top_k_by(count, move |one, other| key(one).cmp(&key(other)))
    }

    /// Like [`Dataset::top_k`], by a total order such as [`f64::total_cmp`]. Of equal rows, the earlier ones win.
    #[track_caller]
    pub fn top_k_by(self, count: usize, compare: impl Fn(&T, &T) -> Ordering + Send + Sync + 'static) -> Self {
        self.summarize("top_k", move |rows| greatest(rows, count, &compare))
    }
}

fn greatest<T>(mut rows: Rows<T>, count: usize, compare: &impl Fn(&T, &T) -> Ordering) -> Vec<T> {
    let mut best: Vec<T> = Vec::new();
    loop {
        // After the first batch, `best` is full or the rows have ended.
        let is_candidate = |row: &T| best.last().is_none_or(|least| compare(row, least).is_gt());
        let candidates: Vec<T> = rows.by_ref().filter(is_candidate).take(count).collect();
        if candidates.is_empty() {
            return best;
        }
        best.extend(candidates);
        best.sort_by(|one, other| compare(other, one));
        best.truncate(count);
    }
}
