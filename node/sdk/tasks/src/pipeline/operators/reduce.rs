//! Operators that summarize each partition, and then all summaries in one task.

use std::iter::once;
use std::sync::Arc;

use crate::pipeline::graph::{Partitioning, StageRole};
use crate::pipeline::shuffle::Buckets;
use crate::{Dataset, Rows, Value};

impl<T: 'static> Dataset<T> {
    /// Folds each partition into one row, starting from `initial()`. Combine these rows with [`Dataset::reduce`].
    pub fn fold<A: 'static>(
        self,
        initial: impl Fn() -> A + Send + Sync + 'static,
        add: impl Fn(A, T) -> A + Send + Sync + 'static,
    ) -> Dataset<A> {
        let fold = move |rows: Rows<T>| rows.fold(initial(), &add);
        self.then("fold", fold, |rows, fold, _| Rows::new(once(fold(rows))))
    }

    /// A dataset with one row: the number of rows in this one.
    #[track_caller]
    pub fn count(self) -> Dataset<u64> {
        self.fold(|| 0, |count, _| count + 1).reduce(|earlier, later| earlier + later)
    }
}

impl<T: Value> Dataset<T> {
    /// Combines all rows into one. The result is empty if this dataset is.
    ///
    /// `reduce` must be associative. It gets the earlier value first, so it need not be commutative.
    #[track_caller]
    pub fn reduce(self, reduce: impl Fn(T, T) -> T + Send + Sync + 'static) -> Self {
        self.summarize("reduce", move |rows| rows.reduce(&reduce))
    }

    /// The first `count` rows. Partitions run in their order, and the stage ends once it has given that many.
    ///
    /// As with an iterator, an error in a later partition does not fail the job.
    #[track_caller]
    pub fn take(self, count: usize) -> Self {
        self.summarize_as(StageRole::FirstRows(count as u64), "take", move |rows| rows.take(count))
    }

    /// The first row for which the predicate is true, if there is one. It stops early, as [`Dataset::take`] does.
    #[track_caller]
    pub fn find_first(self, is_wanted: impl Fn(&T) -> bool + Send + Sync + 'static) -> Self {
        self.filter(is_wanted).take(1)
    }

    /// Applies a function to each partition, and again to the concatenation of its results.
    #[track_caller]
    pub(super) fn summarize<C: IntoIterator<Item = T> + 'static>(
        self,
        title: &str,
        summarize: impl Fn(Rows<T>) -> C + Send + Sync + 'static,
    ) -> Self {
        self.summarize_as(StageRole::Complete, title, summarize)
    }

    #[track_caller]
    fn summarize_as<C: IntoIterator<Item = T> + 'static>(
        self,
        role: StageRole,
        title: &str,
        summarize: impl Fn(Rows<T>) -> C + Send + Sync + 'static,
    ) -> Self {
        let total = Arc::new(summarize);
        let partial = total.clone();
        let mut stages = self.into_stages(move |rows, task| Buckets::write_all(task, partial(rows).into_iter()));
        stages.iter_mut().for_each(|stage| stage.role = role);
        Self::shuffled(title, [stages], Partitioning::Summary, move |task| {
            Ok(Rows::checked(task, total(Rows::of_run(task, task.take_input())).into_iter().map(Ok)))
        })
    }
}
