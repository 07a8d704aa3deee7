//! The format `kafka`: the columns `key` and `value` as records, at least once.

use std::sync::Arc;

use arrow::array::{ArrayRef, RecordBatch, UInt64Array};
use bytes::Bytes;
use shoal_ports::{Connector, Direction, Endpoint, RowWriter};
use shoal_spark_plan::{Expression, Literal, Plan, RelationId, RelationKind, SparkType, StructField, unsupported};
use shoal_types::{Error, Result};
use tokio::sync::Mutex;

use crate::answer::LocalTable;
use crate::streaming::checkpoint::Checkpoint;
use crate::streaming::context::StreamContext;
use crate::streaming::kafka::{ATTEMPTS_MAX, RETRY_PAUSE, connector, endpoint};
use crate::streaming::options::{StreamOptions, illegal_argument};

pub(in crate::streaming) struct KafkaSink {
    endpoint: Endpoint,
    key_and_value: Vec<Expression>,
    /// The lock only makes it `Sync`.
    writer: Option<Mutex<Box<dyn RowWriter>>>,
}

impl KafkaSink {
    pub(super) fn new(mut options: StreamOptions) -> Result<Self> {
        let topic =
            options.text("topic").ok_or_else(|| unsupported("a topic for each row", "give the option topic"))?;
        let compression = options.text("kafka.compression.type").unwrap_or_else(|| "none".into());
        let mut endpoint = endpoint(options, topic)?;
        endpoint.options.extend([("compression".into(), compression), ("#raw".into(), "true".into())]);
        Ok(Self { endpoint, key_and_value: Vec::new(), writer: None })
    }

    pub(super) fn open(
        &mut self,
        context: &StreamContext,
        checkpoint: &Checkpoint,
        fields: &[StructField],
    ) -> Result<()> {
        let type_of = |name: &str| fields.iter().find(|field| field.name == name).map(|field| &field.data_type);
        if let Some(name) = ["headers", "partition"].into_iter().find(|name| type_of(name).is_some()) {
            return Err(unsupported(format_args!("the column {name} in a stream to Kafka"), "select key and value"));
        }
        for name in ["key", "value"] {
            self.key_and_value.push(match type_of(name) {
                Some(SparkType::String | SparkType::Binary) => Expression::column(name).cast(SparkType::Binary),
                None | Some(SparkType::Null) if name == "key" => Literal::Null(SparkType::Binary).into(),
                _ => return Err(illegal_argument(format_args!("Kafka needs the column {name} as STRING or BINARY."))),
            });
        }
        self.endpoint.id.clone_from(&checkpoint.entry.query_id);
        connector(context, &self.endpoint, Direction::Out).map(drop)
    }

    pub(super) async fn add_batch(
        &mut self,
        context: &StreamContext,
        batch: u64,
        plan: &Plan,
        input: RelationId,
    ) -> Result<()> {
        let connector = connector(context, &self.endpoint, Direction::Out)?;
        let query = context.query_of(plan, RelationKind::Project { input, expressions: self.key_and_value.clone() })?;
        let (mut rows, mut sent) = (context.runner.run(&query, None).await?, 0);
        while let Some(rows) = rows.next().await? {
            let places = sent..sent + rows.num_rows() as u64;
            sent = places.end;
            let columns: [(_, ArrayRef); 4] = [
                ("key", rows.column(0).clone()),
                ("value", rows.column(1).clone()),
                ("_append", Arc::new(UInt64Array::from_value(batch, rows.num_rows()))),
                ("_index", Arc::new(UInt64Array::from_iter_values(places))),
            ];
            let batches = vec![RecordBatch::try_from_iter(columns).map_err(|error| Error::bug(error.to_string()))?];
            let (stream, mut attempts) = (LocalTable { fields: Vec::new(), batches }.encode_whole()?, 1);
            while let Err(error) = self.deliver(&*connector, stream.clone()).await {
                if attempts == ATTEMPTS_MAX {
                    return Err(error);
                }
                attempts += 1;
                tokio::time::sleep(RETRY_PAUSE).await;
            }
        }
        Ok(())
    }

    async fn deliver(&mut self, connector: &dyn Connector, rows: Bytes) -> Result<()> {
        let mut writer = match self.writer.take() {
            Some(writer) => writer.into_inner(),
            None => connector.write(&self.endpoint).await?,
        };
        let outcome = writer.deliver(rows).await;
        self.writer = (outcome.is_ok() || writer.unconfirmed_rows().is_some()).then(|| writer.into());
        outcome
    }
}
