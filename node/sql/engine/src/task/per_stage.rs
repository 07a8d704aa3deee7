//! Caches values that a peer computes once for all tasks of a stage.

use std::collections::VecDeque;
use std::sync::Arc;

use datafusion::common::Result as DfResult;
use parking_lot::Mutex;
use shoal_types::{FragmentId, InputPin, JobId, StageId, TaskSpec};
use tokio::sync::OnceCell;

/// The cache holds this many values and evicts the oldest first. Releasing a job drops its values.
const KEPT_MAX: usize = 64;

/// Caches one value for a stage, or for each of its inputs.
#[derive(Debug)]
pub(crate) struct PerStage<T>(Mutex<VecDeque<StageEntry<T>>>);

type StageEntry<T> = (StageInputKey, Arc<OnceCell<Arc<T>>>);

#[derive(Debug, PartialEq)]
struct StageInputKey {
    job: JobId,
    stage: StageId,
    fragment: FragmentId,
    /// `None` for a value that needs no input.
    input: Option<usize>,
    /// A replanned job has the same stage numbers, but other attempts.
    pins: Option<Vec<InputPin>>,
}

impl<T> Default for PerStage<T> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}

impl<T> PerStage<T> {
    /// Returns the value for an input, and computes it if needed. Other tasks wait meanwhile. If the computation
    /// fails or is cancelled, the next task tries.
    pub(super) async fn get_or_make(
        &self,
        task: &TaskSpec,
        input: impl Into<Option<usize>>,
        make: impl Future<Output = DfResult<T>>,
    ) -> DfResult<Arc<T>> {
        let (id, input) = (task.output.task, input.into());
        let pins = input.and_then(|input| task.inputs.get(input)).cloned();
        let cell = self.cell(StageInputKey { job: id.job, stage: id.stage, fragment: task.fragment, input, pins });
        cell.get_or_try_init(|| async { make.await.map(Arc::new) }).await.cloned()
    }

    pub(super) fn clear(&self) {
        self.0.lock().clear();
    }

    pub(crate) fn release(&self, job: JobId) {
        self.0.lock().retain(|(key, _)| key.job != job);
    }

    fn cell(&self, key: StageInputKey) -> Arc<OnceCell<Arc<T>>> {
        let mut kept = self.0.lock();
        if let Some((_, cell)) = kept.iter().find(|(known, _)| *known == key) {
            return Arc::clone(cell);
        }
        if kept.len() >= KEPT_MAX {
            kept.pop_front();
        }
        let cell = Arc::default();
        kept.push_back((key, Arc::clone(&cell)));
        cell
    }
}
