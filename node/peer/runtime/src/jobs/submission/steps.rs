//! What streams need of jobs: the queries of a step, and a way into each planner.

use std::sync::Arc;

use futures::{StreamExt, TryStreamExt, future, stream};
use shoal_ports::{FrameStream, LiveStore};
use shoal_types::{Caller, JobPlan, Query, Reach};

use crate::jobs::Jobs;
use crate::jobs::answer::Update;
use crate::jobs::tables::{PlannedJob, Tables};

/// Gives the live names as the planner of a job sees them.
pub(crate) type LiveStores = Box<dyn Fn(&PlannedJob) -> Option<Arc<dyn LiveStore>> + Send + Sync>;

impl Jobs {
    /// Once, before any job starts.
    pub(crate) fn set_live_stores(&self, stores: LiveStores) {
        let _ = self.live_stores.set(stores);
    }

    /// The tables of a step of a view. Its jobs have no record, and are not remembered.
    pub(crate) fn step_tables(self: &Arc<Self>, title: String, caller: Caller, reach: Reach) -> Arc<Tables> {
        let planned = PlannedJob {
            id: self.new_job_id(None),
            priority: 0,
            is_repeated: false,
            caller,
            is_step: true,
            rust: None,
            runs_programs: false,
            reach,
            terms: Arc::default(),
        };
        Arc::new(Tables::of(self, Query::new(title), planned))
    }
}

impl Tables {
    /// The frames of a plan's answer, however long it is. Dropping them cancels the job.
    pub(crate) fn run(&self, plan: JobPlan) -> FrameStream {
        let answer = self.jobs.submit_subquery(plan, self.query.clone(), &self.planned);
        let frame_of = |update| future::ok(if let Update::Frame(frame) = update { Some(frame) } else { None });
        stream::iter([answer.map(|answer| answer.updates)]).try_flatten().try_filter_map(frame_of).boxed()
    }
}
