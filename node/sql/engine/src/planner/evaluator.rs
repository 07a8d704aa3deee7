//! Runs the queries with which a front end settles another, such as those that infer a schema.

use arrow::array::RecordBatch;
use bytes::Bytes;
use shoal_arrow::answer_reader::read_frames;
use shoal_arrow::async_method;
use shoal_types::{Query, QuerySource, Result};

use super::{PreparedQuery, Sink};
use crate::catalog::Catalog;
use crate::front_end::{ParsedQuery, QueryEvaluator};
use crate::state::answer_cache::ANSWER_BYTES_MAX;

impl Catalog<'_> {
    /// Lets a query [settle](ParsedQuery::settle), and takes snapshots of its tables.
    pub(crate) async fn prepare_settled(
        &self,
        source: &QuerySource,
        parsed: Box<dyn ParsedQuery>,
    ) -> Result<PreparedQuery> {
        match parsed.settle(self).await? {
            Some(settled) => self.prepare(&settled, self.planner.front_ends.parse(&settled)?, None).await,
            None => self.prepare(source, parsed, None).await,
        }
    }

    async fn answer(&self, source: QuerySource) -> Result<Vec<RecordBatch>> {
        let (planner, memory) = (self.planner, Query::TASK_MEMORY_BYTES);
        // Taking the snapshots checks the caller's rights, so the cache tells nobody more than the files would.
        let query = self.prepare(&source, planner.front_ends.parse(&source)?, None).await?;
        let key = query.cache_key(memory)?;
        if let Some(frames) = planner.answers.0.get(&key) {
            return Ok(read_frames(frames)?.1);
        }
        let planned = planner.plan_job(&query, memory, self.planning, Sink::Answer).await?;
        let frames = self.planning.evaluate(planned.job).await?;
        if planned.is_time_independent && frames.iter().map(Bytes::len).sum::<usize>() <= ANSWER_BYTES_MAX {
            planner.answers.0.insert(key, frames.clone());
        }
        Ok(read_frames(frames)?.1)
    }
}

impl QueryEvaluator for Catalog<'_> {
    async_method! {
        fn evaluate(self: &Catalog<'_>, source: QuerySource) -> Result<Vec<RecordBatch>> = Catalog::answer
    }
}
