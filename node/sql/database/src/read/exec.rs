//! The operator that reads a database. Each partition has one connection.

use std::fmt;
use std::ops::Range;
use std::pin::Pin;
use std::sync::Arc;

use arrow::array::{RecordBatch, RecordBatchOptions};
use bytes::Bytes;
use datafusion::catalog::TableProvider;
use datafusion::common::stats::Precision;
use datafusion::common::{Result as DfResult, Statistics};
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_expr::EquivalenceProperties;
use datafusion::physical_plan::execution_plan::{Boundedness, EmissionType};
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::{
    DisplayAs, DisplayFormatType, ExecutionPlan, Partitioning, PlanProperties, StatisticsArgs,
};
use futures::{TryFutureExt, TryStreamExt, stream};
use shoal_arrow::batches::BATCH_ROWS;
use shoal_arrow::error::external;
use shoal_arrow::leaf_plan_methods;
use shoal_types::{Error, Result};
use tokio_postgres::CopyOutStream;

use super::DatabaseScan;
use super::decode::{decode_rows, row_in};
use crate::Databases;
use crate::connection::{Connection, Fault};

/// A batch ends with the row that reaches this size.
const BATCH_BYTES_TARGET: usize = 4 << 20;

/// The guessed size of a value whose type has none.
const VALUE_BYTES: usize = 48;

/// Reads the rows of a [`DatabaseScan`].
#[derive(Debug)]
pub struct DatabaseScanExec {
    pub scan: Arc<DatabaseScan>,
    properties: Arc<PlanProperties>,
}

impl DatabaseScanExec {
    pub fn new(scan: DatabaseScan) -> Self {
        let properties = Arc::new(PlanProperties::new(
            EquivalenceProperties::new(scan.table.schema()),
            Partitioning::UnknownPartitioning(scan.tasks as usize),
            EmissionType::Incremental,
            Boundedness::Bounded,
        ));
        Self { scan: Arc::new(scan), properties }
    }
}

impl DisplayAs for DatabaseScanExec {
    fn fmt_as(&self, _: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.name(), self.scan)
    }
}

impl ExecutionPlan for DatabaseScanExec {
    fn name(&self) -> &'static str {
        "DatabaseScanExec"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        &self.properties
    }

    leaf_plan_methods!();

    fn statistics_from_inputs(&self, _: &[Arc<Statistics>], args: &StatisticsArgs) -> DfResult<Arc<Statistics>> {
        let (schema, tasks) = (self.schema(), args.partition().map_or(1, |_| self.scan.tasks));
        let rows = (self.scan.table.estimate.rows / tasks) as usize;
        let width = schema.fields().iter().map(|it| it.data_type().primitive_width().unwrap_or(VALUE_BYTES)).sum();
        let statistics = Statistics::new_unknown(&schema).with_num_rows(Precision::Inexact(rows));
        Ok(Arc::new(statistics.with_total_byte_size(Precision::Inexact(rows.saturating_mul(width)))))
    }

    fn execute(&self, partition: usize, context: Arc<TaskContext>) -> DfResult<SendableRecordBatchStream> {
        let reader =
            RangeReader::open(Databases::of_session(context.session_config())?, Arc::clone(&self.scan), partition);
        let batches = reader.map_ok(|reader| stream::try_unfold(reader, RangeReader::next_batch)).try_flatten_stream();
        Ok(Box::pin(RecordBatchStreamAdapter::new(self.schema(), batches.map_err(external))))
    }
}

/// Reads the ranges of one task.
struct RangeReader {
    scan: Arc<DatabaseScan>,
    connection: Connection,
    ranges_left: Range<u64>,
    rows_left: Option<usize>,
    copy: Option<Pin<Box<CopyOutStream>>>,
}

impl RangeReader {
    async fn open(databases: Arc<Databases>, scan: Arc<DatabaseScan>, task: usize) -> Result<Self> {
        let snapshot = &scan.table.snapshot;
        let connection = databases.connect(&snapshot.server).await?;
        snapshot
            .import(&connection, &scan.table.relation)
            .await
            .map_err(|fault| snapshot.explain(&connection, fault))?;
        Ok(Self { connection, ranges_left: scan.ranges_of(task as u64), rows_left: scan.limit, copy: None, scan })
    }

    async fn next_batch(mut self) -> Result<Option<(RecordBatch, Self)>> {
        let (rows, table) = (self.next_rows().await, &self.scan.table);
        let rows = rows.map_err(|fault| table.snapshot.explain(&self.connection, fault))?;
        if rows.is_empty() {
            return Ok(None);
        }
        let columns = decode_rows(&rows, &table.columns, &table.url.to_string())?;
        let options = RecordBatchOptions::new().with_row_count(Some(rows.len()));
        let batch = RecordBatch::try_new_with_options(table.schema(), columns, &options);
        Ok(Some((batch.map_err(|error| Error::bug(error.to_string()))?, self)))
    }

    async fn next_rows(&mut self) -> Result<Vec<Bytes>, Fault> {
        let (mut rows, mut bytes) = (Vec::new(), 0);
        while rows.len() < BATCH_ROWS && bytes < BATCH_BYTES_TARGET {
            let Some(copy) = &mut self.copy else {
                let Some(range) = self.ranges_left.next().filter(|_| self.rows_left != Some(0)) else { break };
                let statement = self.scan.statement(range, self.rows_left);
                self.copy = Some(Box::pin(self.connection.client.copy_out(&statement).await?));
                continue;
            };
            match copy.try_next().await?.map(row_in) {
                Some(Some(row)) => {
                    self.rows_left = self.rows_left.map(|left| left.saturating_sub(1));
                    bytes += row.len();
                    rows.push(row);
                }
                Some(None) => {}
                None => self.copy = None,
            }
        }
        Ok(rows)
    }
}
