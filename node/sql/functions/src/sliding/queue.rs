//! A queue of two stacks, which knows the summary of all its rows.

use std::fmt::Debug;

/// What an aggregate keeps of some rows. The default is that of no rows.
pub(super) trait FrameSummary: Copy + Default + Debug + Send + Sync + 'static {
    fn merge(self, later: Self) -> Self;
}

#[derive(Debug, Clone, Default)]
pub(super) struct SummaryQueue<S> {
    /// The older rows, the oldest last. Each entry summarizes its row and the newer ones of this stack.
    older: Vec<S>,
    /// The newer rows, each by itself.
    newer: Vec<S>,
    all_newer: S,
}

impl<S: FrameSummary> SummaryQueue<S> {
    #[inline]
    pub(super) fn push(&mut self, row: S) {
        self.newer.push(row);
        self.push_for_good(row);
    }

    /// Adds a row that takes no memory. Only [`clear`](Self::clear) may remove rows after that.
    #[inline]
    pub(super) fn push_for_good(&mut self, row: S) {
        self.all_newer = self.all_newer.merge(row);
    }

    #[inline]
    pub(super) fn pop(&mut self) {
        if self.older.is_empty() {
            let mut behind = S::default();
            for row in self.newer.drain(..).rev() {
                behind = row.merge(behind);
                self.older.push(behind);
            }
            self.all_newer = S::default();
        }
        self.older.pop();
    }

    #[inline]
    pub(super) fn clear(&mut self) {
        self.older.clear();
        self.newer.clear();
        self.all_newer = S::default();
    }

    #[inline]
    pub(super) fn summary(&self) -> S {
        self.older.last().copied().unwrap_or_default().merge(self.all_newer)
    }

    pub(super) fn heap_bytes(&self) -> usize {
        (self.older.capacity() + self.newer.capacity()) * size_of::<S>()
    }
}
