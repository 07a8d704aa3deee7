//! The sinks of a stream.

mod console;
mod foreach;
mod foreach_batch;
mod kafka;
mod memory;
mod stored;
mod worker;

use shoal_spark_plan::{Plan, RelationId, StructField, spark_error, unsupported};
use shoal_types::Result;

use self::console::ConsoleSink;
use self::foreach::ForeachSink;
use self::foreach_batch::ForeachBatchSink;
use self::kafka::KafkaSink;
use self::memory::MemorySink;
use self::stored::StoredSink;
pub(super) use self::stored::publish_staged;
pub(crate) use self::worker::WorkerAccess;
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
    Foreach(ForeachSink),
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
        if !start.cluster_by.is_empty() {
            return Err(unsupported("clusterBy", "leave it out, or use partitionBy"));
        }
        let is_in_client = options.flag(IN_CLIENT)?;
        if let Some(function) = start.foreach_batch.as_ref().or(start.foreach.as_ref()) {
            if !start.partition_by.is_empty() {
                return Err(unsupported(
                    "partitionBy with foreach or foreachBatch",
                    "partition the write in the function",
                ));
            }
            let no_jvm =
                || unsupported("foreach and foreachBatch in Java or Scala", "no JVM runs on the peers: use Python");
            let function = function.python.clone().ok_or_else(no_jvm)?;
            // Other options mean nothing to these sinks, in Spark too.
            return Ok(match start.foreach_batch {
                Some(_) => Self::ForeachBatch(ForeachBatchSink::new(function, is_in_client).into()),
                None => Self::Foreach(ForeachSink::new(function)),
            });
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
            Self::Stored(_) | Self::Memory(_) | Self::Foreach(_) | Self::Kafka(_) => false,
        }
    }

    pub(super) fn description(&self) -> &'static str {
        match self {
            Self::Stored(sink) => sink.description(),
            Self::Memory(_) => "MemorySink",
            Self::Console(_) => "ConsoleSink",
            Self::Foreach(_) => "ForeachWriterTable",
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
            Self::Foreach(_) => context.runner.peer.check_exec(),
            Self::ForeachBatch(sink) => sink.check_allowed(context),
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
            Self::Foreach(sink) => sink.add_batch(context, batch, plan, root).await,
            Self::ForeachBatch(sink) => sink.add_batch(context, query, batch, plan, root).await,
            Self::Kafka(sink) => sink.add_batch(context, batch, &plan, root).await,
        }
    }
}
