//! The format `memory`: a temporary view under the query's name.

use bytes::Bytes;
use shoal_spark_plan::{Plan, RelationId, RelationKind, StructField, spark_error};
use shoal_types::Result;

use crate::session::{TemporaryView, ViewName};
use crate::streaming::analysis::OutputMode;
use crate::streaming::checkpoint::Checkpoint;
use crate::streaming::context::StreamContext;

pub(in crate::streaming) struct MemorySink {
    view: ViewName,
    is_complete: bool,
    fields: Vec<StructField>,
    streams: Vec<Bytes>,
}

impl MemorySink {
    pub(super) fn new(name: &str, mode: OutputMode) -> Result<Self> {
        if name.is_empty() {
            return Err(spark_error("_LEGACY_ERROR_TEMP_1296", "queryName must be specified for memory sink."));
        }
        let (view, is_complete) = (ViewName::new(name, false), mode == OutputMode::Complete);
        Ok(Self { view, is_complete, fields: Vec::new(), streams: Vec::new() })
    }

    pub(super) fn open(
        &mut self,
        context: &StreamContext,
        checkpoint: &Checkpoint,
        fields: Vec<StructField>,
    ) -> Result<()> {
        if checkpoint.entry.batch > 0 && !self.is_complete {
            return Err(checkpoint.refusal("cannot be continued into memory, which has lost the earlier rows"));
        }
        self.fields = fields;
        self.replace_view(context)
    }

    pub(super) async fn add_batch(&mut self, context: &StreamContext, plan: &Plan, root: RelationId) -> Result<()> {
        if self.is_complete {
            self.streams.clear();
        }
        context
            .collect_into(&context.query(plan, root), &mut self.streams, ("the memory sink", "write to a table"))
            .await?;
        self.replace_view(context)
    }

    fn replace_view(&self, context: &StreamContext) -> Result<()> {
        let rows = RelationKind::Local { streams: self.streams.clone(), schema: Some(self.fields.clone()) };
        let query = context.query_of(&Plan::default(), rows)?;
        let view = TemporaryView { plan: query.plan.clone().into(), root: query.root, is_late: false };
        context.runner.session.add_view(self.view.clone(), view, &query, true)
    }
}
