//! Jobs whose answer is known when they are planned.

use std::sync::Arc;

use arrow::array::RecordBatch;
use bytes::Bytes;
use datafusion::datasource::memory::MemorySourceConfig;
use shoal_ports::Planning;
use shoal_tables::snapshot::{ByteSource, SnapshotStore};
use shoal_types::{Error, JobPlan, Result, StagePlan, wire};

use super::codec::{ShoalCodec, encode_plan};
use super::context::title_of;
use super::stages::fragment::{Fragment, FragmentBody, JoinKeys, StageFragment};
use crate::state::Planner;

impl Planner {
    /// Returns a job whose answer is the given rows.
    pub(crate) fn constant_job(
        &self,
        title: &str,
        rows: &RecordBatch,
        planning: &Arc<dyn Planning>,
    ) -> Result<JobPlan> {
        let codec =
            ShoalCodec::for_planning(Arc::new(SnapshotStore::new([], ByteSource::Planning(Arc::clone(planning)))));
        let failed = |what: String| Error::bug(format!("writing rows into a plan: {what}"));
        let plan = MemorySourceConfig::try_new_exec(&[vec![rows.clone()]], rows.schema(), None)
            .map_err(|error| failed(error.to_string()))?;
        let fragment = StageFragment {
            union: None,
            plan: encode_plan(&(plan as _), &codec).map_err(|error| failed(error.to_string()))?,
            is_shared: false,
            is_partitioned: false,
            join_keys: JoinKeys::Unused,
            balancing: None,
            reports_sizes: false,
            refutable: None,
            bucket_offset: 0,
            buckets: 1,
            answer: true,
            snapshots: Vec::new(),
        };
        self.job_without_inputs(title_of(title), "what is known", FragmentBody::Stage(fragment))
    }

    /// Returns a job that answers with the frames that `plan` has given before.
    pub(crate) fn kept_answer_job(&self, plan: &JobPlan, frames: Vec<Bytes>) -> Result<JobPlan> {
        self.job_without_inputs(plan.title.clone(), "reused answer", FragmentBody::KeptAnswer(frames))
    }

    fn job_without_inputs(&self, title: String, stage_title: &str, body: FragmentBody) -> Result<JobPlan> {
        let fragment = wire::encode(&Fragment::new(&self.version, body))?;
        let stage = StagePlan {
            title: stage_title.into(),
            fragment,
            partitions: 1,
            buckets: 1,
            inputs: Vec::new(),
            chunks: vec![Vec::new()],
        };
        Ok(JobPlan { title, stages: vec![stage], engine: self.version.clone() })
    }
}
