//! The operator that reads the output of another stage.

use std::fmt;
use std::sync::Arc;

use datafusion::common::{Result as DfResult, internal_err};
use datafusion::execution::memory_pool::MemoryConsumer;
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_expr::{EquivalenceProperties, LexOrdering};
use datafusion::physical_plan::execution_plan::{Boundedness, EmissionType};
use datafusion::physical_plan::limit::LimitStream;
use datafusion::physical_plan::metrics::{BaselineMetrics, ExecutionPlanMetricsSet};
use datafusion::physical_plan::sorts::streaming_merge::StreamingMergeBuilder;
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::{DisplayAs, DisplayFormatType, ExecutionPlan, Partitioning, PlanProperties};

use futures::stream::{self, StreamExt};
use shoal_arrow::batches::BatchStream;
use shoal_arrow::leaf_plan_methods;
use shoal_ports::OutputSelection;
use shoal_types::{InputPin, StageId};

use super::gatherer::gather_batches;
use super::inputs::{InputPortion, TaskInputs};

/// Rows that come from more buckets than this are gathered into batches of a good size.
const GATHERED_BUCKETS_MIN: usize = 16;

/// Reads the outputs of another stage's tasks. This leaf is the consumer's end of an exchange.
///
/// Partition `p` reads bucket `offset + p` of every producer, or bucket 0 of a broadcast. Producers are read in
/// partition order, so the rows come in the same order every time. A task of a balanced stage reads its
/// [`InputPortion`].
#[derive(Debug, Clone)]
pub struct ExchangeReadExec {
    /// The producing stage. The planner uses it while it cuts the plan into stages.
    pub producer: StageId,
    /// The index among the stage's inputs.
    pub input: usize,
    /// The bucket of the first partition. It is above 0 in a later branch of a union.
    pub offset: usize,
    pub broadcast: bool,
    /// Set where tasks divide the producers among them. Partition `p` then reads bucket 0 of `share` producers, starting
    /// at producer `p * share`.
    pub share: Option<usize>,
    pub gather: GatherOrder,
    /// The row limit.
    pub fetch: Option<usize>,
    pub properties: Arc<PlanProperties>,
    /// The task's inputs; `None` during planning.
    pub inputs: Option<Arc<TaskInputs>>,
}

/// The order in which the rows of several producers are combined.
#[derive(Debug, Clone)]
pub enum GatherOrder {
    /// Producer after producer.
    InOrder,
    /// A merge of producers that are each sorted by this ordering. The earlier producer wins a tie.
    Merge(LexOrdering),
}

impl ExchangeReadExec {
    /// Builds the plan properties of a reader.
    pub fn properties_of(equivalences: EquivalenceProperties, partitioning: Partitioning) -> Arc<PlanProperties> {
        Arc::new(PlanProperties::new(equivalences, partitioning, EmissionType::Incremental, Boundedness::Bounded))
    }

    pub fn partitions(&self) -> usize {
        self.properties.output_partitioning().partition_count()
    }

    /// Returns the outputs that a partition reads.
    fn producers<'a>(&self, inputs: &'a TaskInputs, partition: usize) -> DfResult<&'a [InputPin]> {
        let all = inputs.producers(self.input)?;
        Ok(self.share.map_or(all, |share| all.chunks(share).nth(partition).unwrap_or_default()))
    }

    fn in_order(&self, inputs: &Arc<TaskInputs>, partition: usize, bucket: u32) -> DfResult<BatchStream> {
        let own = InputPortion { buckets: bucket..bucket + 1, slice: None };
        let InputPortion { buckets, slice } = inputs.portion.get().filter(|_| !self.broadcast).unwrap_or(&own);
        if buckets.is_empty() {
            return Ok(stream::empty().boxed());
        }
        let (first, step) = slice.filter(|it| it.input == self.input).map_or((0, 1), |it| (it.index, it.count));
        let pins: Vec<InputPin> =
            self.producers(inputs, partition)?.iter().copied().skip(first).step_by(step).collect();
        let batches = inputs.in_order(&pins, OutputSelection::Buckets(buckets.clone()), &self.schema());
        Ok(if pins.len() * buckets.len() > GATHERED_BUCKETS_MIN { gather_batches(batches) } else { batches })
    }

    fn merge(
        &self,
        ordering: &LexOrdering,
        inputs: &Arc<TaskInputs>,
        partition: usize,
        bucket: u32,
        context: &TaskContext,
    ) -> DfResult<SendableRecordBatchStream> {
        let schema = self.schema();
        let producers = self.producers(inputs, partition)?;
        let with_schema =
            |rows| Box::pin(RecordBatchStreamAdapter::new(self.schema(), rows)) as SendableRecordBatchStream;
        let mut streams: Vec<_> =
            inputs.side_by_side(producers, bucket, &schema)?.into_iter().map(with_schema).collect();
        if streams.len() == 1 {
            return Ok(limit_stream(streams.swap_remove(0), self.fetch, partition));
        }
        let metrics = ExecutionPlanMetricsSet::new();
        let reservation = MemoryConsumer::new(format!("exchange merge {partition}")).register(context.memory_pool());
        StreamingMergeBuilder::new()
            .with_streams(streams)
            .with_schema(schema)
            .with_expressions(ordering)
            .with_metrics(BaselineMetrics::new(&metrics, partition))
            .with_batch_size(context.session_config().batch_size())
            .with_fetch(self.fetch)
            .with_reservation(reservation)
            // Round robin among equal rows would depend on which producer answers first.
            .with_round_robin_tie_breaker(false)
            .build()
    }
}

/// Limits a stream to `fetch` rows.
pub(crate) fn limit_stream(
    stream: SendableRecordBatchStream,
    fetch: Option<usize>,
    partition: usize,
) -> SendableRecordBatchStream {
    match fetch {
        None => stream,
        Some(_) => {
            let metrics = BaselineMetrics::new(&ExecutionPlanMetricsSet::new(), partition);
            Box::pin(LimitStream::new(stream, 0, fetch, metrics))
        }
    }
}

impl DisplayAs for ExchangeReadExec {
    fn fmt_as(&self, _: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let how = if self.broadcast { "all of" } else { "bucket of" };
        write!(f, "ExchangeReadExec: {how} stage {}, partitions={}", self.producer, self.partitions())?;
        if let GatherOrder::Merge(ordering) = &self.gather {
            write!(f, ", merged by [{ordering}]")?;
        }
        if let Some(share) = self.share {
            write!(f, ", {share} producers each")?;
        }
        match self.fetch {
            Some(fetch) => write!(f, ", fetch={fetch}"),
            None => Ok(()),
        }
    }
}

impl ExecutionPlan for ExchangeReadExec {
    fn name(&self) -> &'static str {
        "ExchangeReadExec"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        &self.properties
    }

    leaf_plan_methods!();

    fn execute(&self, partition: usize, context: Arc<TaskContext>) -> DfResult<SendableRecordBatchStream> {
        let Some(inputs) = &self.inputs else {
            return internal_err!("an exchange is read outside of a task");
        };
        let bucket = if self.broadcast || self.share.is_some() { 0 } else { (self.offset + partition) as u32 };
        match &self.gather {
            GatherOrder::Merge(ordering) => self.merge(ordering, inputs, partition, bucket, &context),
            GatherOrder::InOrder => {
                let schema = self.schema();
                let batches = self.in_order(inputs, partition, bucket)?;
                let batches: SendableRecordBatchStream = Box::pin(RecordBatchStreamAdapter::new(schema, batches));
                Ok(limit_stream(batches, self.fetch, partition))
            }
        }
    }
}
