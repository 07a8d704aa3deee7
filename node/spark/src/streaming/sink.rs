//! The sinks of a stream.

mod console;
mod foreach_batch;
mod kafka;
mod memory;
mod stored;

use shoal_spark_plan::{Plan, RelationId, StructField, spark_error, unsupported};
use shoal_types::Result;

use self::console::ConsoleSink;
use self::foreach_batch::ForeachBatchSink;
pub(crate) use self::foreach_batch::WorkerAccess;
use self::kafka::KafkaSink;
use self::memory::MemorySink;
use self::stored::StoredSink;
pub(super) use self::stored::publish_staged;
use super::analysis::OutputMode;
use super::checkpoint::Checkpoint;
use super::context::StreamContext;
use super::handle::QueryHandle;
use super::options::StreamOptions;
use crate::messages::streaming::StreamStart;

/// By this option Shoal's Python package says that the program fetches the batches: for its function, or to print them.
const IN_CLIENT: &str = "shoal.inClient";

pub(super) enum Sink {
    Stored(StoredSink),
    Memory(MemorySink),
    Console(ConsoleSink),
    ForeachBatch(Box<ForeachBatchSink>),
    Kafka(KafkaSink),
}

impl Sink {
    /// Checks the options of `writeStream`. It makes no request.
    pub(super) fn new(
        context: &StreamContext,
        start: StreamStart,
        mut options: StreamOptions,
        mode: OutputMode,
        has_checkpoint: bool,
    ) -> Result<Self> {
        if start.foreach.is_some() {
            return Err(unsupported("writeStream.foreach", "use foreachBatch"));
        }
        if !start.cluster_by.is_empty() {
            return Err(unsupported("clusterBy", "leave it out, or use partitionBy"));
        }
        let is_in_client = options.flag(IN_CLIENT)?;
        if let Some(function) = start.foreach_batch {
            if !start.partition_by.is_empty() {
                return Err(unsupported("partitionBy with foreachBatch", "partition the write in the function"));
            }
            // Other options mean nothing to this sink, in Spark too.
            return Ok(Self::ForeachBatch(ForeachBatchSink::new(function, is_in_client)?.into()));
        }
        let format = start.format.to_lowercase();
        Ok(match format.as_str() {
            "memory" => Self::Memory(MemorySink::new(&start.query_name, mode)?),
            "console" => Self::Console(ConsoleSink::new(options, is_in_client)?),
            _ if !has_checkpoint && format != "noop" => {
                let what =
                    "checkpointLocation must be specified, as an option or as spark.sql.streaming.checkpointLocation.";
                return Err(spark_error("_LEGACY_ERROR_TEMP_1298", what));
            }
            "kafka" => Self::Kafka(KafkaSink::new(options)?),
            "jdbc" => return Err(unsupported("writeStream of the format jdbc", "use foreachBatch")),
            _ => Self::Stored(StoredSink::new(context, start, options, mode)?),
        })
    }

    pub(super) fn needs_client(&self) -> bool {
        match self {
            Self::Console(sink) => sink.is_in_client,
            Self::ForeachBatch(sink) => sink.is_in_client(),
            Self::Stored(_) | Self::Memory(_) | Self::Kafka(_) => false,
        }
    }

    pub(super) fn description(&self) -> &'static str {
        match self {
            Self::Stored(sink) => sink.description(),
            Self::Memory(_) => "MemorySink",
            Self::Console(_) => "ConsoleSink",
            Self::ForeachBatch(_) => "ForeachBatchSink",
            Self::Kafka(_) => "KafkaSink",
        }
    }

    /// Checks that it can take rows of these columns, and creates what readers expect from the start.
    pub(super) async fn open(
        &mut self,
        context: &StreamContext,
        checkpoint: &Checkpoint,
        fields: Vec<StructField>,
    ) -> Result<()> {
        match self {
            Self::Stored(sink) => sink.open(context, fields).await,
            Self::Memory(sink) => sink.open(context, checkpoint, fields),
            Self::Console(_) => Ok(()),
            Self::ForeachBatch(sink) => sink.check_allowed(context).await,
            Self::Kafka(sink) => sink.open(context, checkpoint, &fields),
        }
    }

    /// Takes the output of the checkpoint's pending batch, which it may have had before.
    pub(super) async fn add_batch(
        &mut self,
        context: &StreamContext,
        query: &QueryHandle,
        checkpoint: &mut Checkpoint,
        plan: Plan,
        root: RelationId,
    ) -> Result<()> {
        let batch = checkpoint.entry.batch;
        match self {
            Self::Stored(sink) => context.write(&plan, root, sink.write_of(checkpoint)).await,
            Self::Memory(sink) => sink.add_batch(context, &plan, root).await,
            Self::Console(sink) => sink.add_batch(context, query, batch, plan, root).await,
            Self::ForeachBatch(sink) => sink.add_batch(context, query, batch, plan, root).await,
            Self::Kafka(sink) => sink.add_batch(context, batch, &plan, root).await,
        }
    }
}
