//! Resolves the steps of structured streaming that the service has left in a plan.

use datafusion::common::Result;
use shoal_spark_functions::error;
use shoal_spark_plan::{EVENT_TIME_KEY, StreamStep};

use super::Resolver;
use crate::resolved::ResolvedRelation;

impl Resolver<'_> {
    pub(super) fn stream_step(&mut self, step: &StreamStep) -> Result<ResolvedRelation> {
        let refused = |what: &str| error("_LEGACY_ERROR_TEMP_3102", what.to_owned());
        match step {
            StreamStep::Source(_) => {
                Err(refused("Queries with streaming sources must be executed with writeStream.start()."))
            }
            StreamStep::DeduplicateWithinWatermark { input, .. } => {
                self.relation(*input)?;
                Err(refused("dropDuplicatesWithinWatermark is not supported with batch DataFrames."))
            }
            StreamStep::Watermark { input, .. } => self.relation(*input),
            StreamStep::EventTime { input, column: name, delay_ms } => {
                let mut rows = self.relation(*input)?;
                for column in &mut rows.columns {
                    let is_marked = self.settings.same_name(&column.name, name);
                    column.metadata = is_marked.then(|| format!("{{\"{EVENT_TIME_KEY}\":{delay_ms}}}"));
                }
                Ok(rows)
            }
        }
    }
}
