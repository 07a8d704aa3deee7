//! Moves a frame over rows that arrive in batches.

use std::collections::VecDeque;
use std::ops::Range;

use arrow::array::{Array, ArrayRef};
use datafusion::common::{Result as DfResult, internal_err};

use super::queue::{FrameSummary, SummaryQueue};

/// What an aggregate keeps of the rows in a frame.
pub(super) trait FrameState: Default {
    /// The default stands for a row with a NULL.
    type Row: Clone + Default + std::fmt::Debug;

    /// Unless `may_leave`, only [`clear`](Self::clear) removes the row.
    fn push(&mut self, row: Self::Row, may_leave: bool);

    /// Removes the oldest row.
    fn pop(&mut self);

    fn clear(&mut self);
}

#[derive(Debug, Clone)]
pub(super) struct Fold<F: FrameState> {
    is_sliding: bool,
    state: F,
    /// The rows in the state.
    rows: Range<usize>,
    /// The rows of the batch that is being read, and their numbers.
    current: Vec<F::Row>,
    current_rows: Range<usize>,
    unread: Unread,
}

/// The arguments of each batch.
pub(super) type Unread = VecDeque<Vec<ArrayRef>>;

/// Converts each row of a batch. What it gives for NULL does not matter.
pub(super) type Read<'a, R> = &'a dyn Fn(&[ArrayRef]) -> DfResult<Vec<R>>;

impl<F: FrameState> Fold<F> {
    pub(super) fn new(is_sliding: bool) -> Self {
        Self { is_sliding, state: F::default(), rows: 0..0, current: vec![], current_rows: 0..0, unread: Unread::new() }
    }

    pub(super) fn unread(&mut self) -> &mut Unread {
        &mut self.unread
    }

    /// Returns what `finish` makes of each frame.
    pub(super) fn each_frame<T>(
        &mut self,
        frames: &[Range<usize>],
        read: Read<'_, F::Row>,
        mut finish: impl FnMut(&mut F) -> T,
    ) -> DfResult<Vec<T>> {
        let mut results = Vec::with_capacity(frames.len());
        for frame in frames {
            if frame.start >= self.rows.end {
                self.state.clear();
                self.rows = frame.start..frame.start;
            }
            for row in self.rows.end..frame.end {
                while row >= self.current_rows.end {
                    self.read_next(read)?;
                }
                self.state.push(self.current[row - self.current_rows.start].clone(), self.is_sliding);
            }
            (self.rows.start..frame.start).for_each(|_| self.state.pop());
            self.rows = frame.clone();
            results.push(finish(&mut self.state));
        }
        // Rows that lie in no frame would otherwise pile up.
        while self.current_rows.end < self.rows.end {
            self.read_next(read)?;
        }
        Ok(results)
    }

    fn read_next(&mut self, read: Read<'_, F::Row>) -> DfResult<()> {
        let Some(values) = self.unread.pop_front() else { return internal_err!("a frame ends behind the last row") };
        self.current = read(&values)?;
        for nulls in values.iter().filter_map(|column| column.logical_nulls()) {
            (!nulls.inner()).set_indices().for_each(|row| self.current[row] = F::Row::default());
        }
        self.current_rows = self.current_rows.end..self.current_rows.end + self.current.len();
        Ok(())
    }
}

impl<S: FrameSummary> Fold<SummaryQueue<S>> {
    pub(super) fn summarize(&mut self, frames: &[Range<usize>], read: Read<'_, S>) -> DfResult<Vec<S>> {
        self.each_frame(frames, read, |queue| queue.summary())
    }
}

impl<S: FrameSummary> FrameState for SummaryQueue<S> {
    type Row = S;

    #[inline]
    fn push(&mut self, row: S, may_leave: bool) {
        if may_leave { Self::push(self, row) } else { self.push_for_good(row) }
    }

    #[inline]
    fn pop(&mut self) {
        Self::pop(self);
    }

    #[inline]
    fn clear(&mut self) {
        Self::clear(self);
    }
}
