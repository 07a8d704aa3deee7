//! Scans the files of a Delta or Iceberg table that are more than plain Parquet.
//!
//! ```text
//! row groups ─▶ columns by physical name or id ─▶ partition values, positions ─▶ less deleted rows
//! ```

mod columns;
mod file;

use std::fmt;
use std::ops::Range;
use std::sync::Arc;

use arrow::datatypes::SchemaRef;
use datafusion::common::{Result as DfResult, Statistics, internal_err};
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_expr::EquivalenceProperties;
use datafusion::physical_plan::execution_plan::{Boundedness, EmissionType};
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::{
    DisplayAs, DisplayFormatType, ExecutionPlan, Partitioning, PlanProperties, StatisticsArgs,
};
use futures::stream::{self, StreamExt, TryStreamExt};
use serde::{Deserialize, Serialize};
use shoal_arrow::leaf_plan_methods;
use shoal_arrow::schema_codec::decode_schema;

pub use self::columns::{MAPPED_NAMES_KEY, conform, file_schema, find_field};
use crate::scan::ScanSlice;
use crate::snapshot::SnapshotStore;

/// All that a task needs for a scan with column mapping, deletion vectors or row positions.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct DeltaScan {
    /// The encoded schema of the scan's output.
    pub(crate) schema: Vec<u8>,
    /// The encoded schema of the columns that files hold, as they name them.
    pub(crate) stored: Vec<u8>,
    /// One for each column of the output.
    pub(crate) sources: Vec<ColumnSource>,
    pub files: Vec<DeltaScanFile>,
    /// A slice stands for the row groups that start in it.
    pub partitions: Vec<Vec<ScanSlice>>,
}

/// One file of a [`DeltaScan`].
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct DeltaScanFile {
    /// The key of its snapshot.
    pub key: String,
    pub(crate) constants: Vec<Option<String>>,
    /// By the index of a stored column, its value if the file lacks it.
    pub(crate) fallbacks: Vec<(usize, Vec<u8>)>,
    pub(crate) deleted_rows: Vec<Range<u64>>,
}

/// Where the values of a column come from.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum ColumnSource {
    /// The stored column of this index. It is NULL in a file that is older than it.
    Stored(usize),
    /// The file's constant of this index, such as a partition value.
    Constant(usize),
    /// The row's position in its file.
    RowPosition,
}

/// The leaf that runs a [`DeltaScan`].
#[derive(Debug, Clone)]
pub struct DeltaScanExec {
    pub scan: Arc<DeltaScan>,
    stored: SchemaRef,
    statistics: Arc<Statistics>,
    store: Arc<SnapshotStore>,
    properties: Arc<PlanProperties>,
}

impl DeltaScanExec {
    /// `statistics` are of the columns that the scan gives.
    pub fn new(scan: DeltaScan, statistics: Option<Statistics>, store: Arc<SnapshotStore>) -> DfResult<Self> {
        let (schema, stored) = (decode_schema(&scan.schema)?, decode_schema(&scan.stored)?);
        let statistics = Arc::new(statistics.unwrap_or_else(|| Statistics::new_unknown(&schema)));
        let properties = Arc::new(PlanProperties::new(
            EquivalenceProperties::new(schema),
            Partitioning::UnknownPartitioning(scan.partitions.len()),
            EmissionType::Incremental,
            Boundedness::Bounded,
        ));
        Ok(Self { scan: Arc::new(scan), stored, statistics, store, properties })
    }

    /// Returns the same scan for another task.
    #[must_use]
    pub fn with_store(&self, store: Arc<SnapshotStore>) -> Self {
        Self { store, ..self.clone() }
    }
}

impl DisplayAs for DeltaScanExec {
    fn fmt_as(&self, _: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let schema = self.schema();
        let columns: Vec<_> = schema.fields().iter().map(|field| field.name().as_str()).collect();
        let (files, partitions) = (self.scan.files.len(), self.scan.partitions.len());
        write!(f, "DeltaScanExec: files={files}, partitions={partitions}, columns=[{}]", columns.join(", "))
    }
}

impl ExecutionPlan for DeltaScanExec {
    fn name(&self) -> &'static str {
        "DeltaScanExec"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        &self.properties
    }

    leaf_plan_methods!();

    fn statistics_from_inputs(&self, _: &[Arc<Statistics>], args: &StatisticsArgs) -> DfResult<Arc<Statistics>> {
        Ok(match args.partition() {
            None => Arc::clone(&self.statistics),
            Some(_) => Arc::new(Statistics::new_unknown(&self.schema())),
        })
    }

    fn execute(&self, partition: usize, context: Arc<TaskContext>) -> DfResult<SendableRecordBatchStream> {
        let Some(slices) = self.scan.partitions.get(partition) else {
            return internal_err!("a scan has no partition {partition}");
        };
        let exec = self.clone();
        let read = move |slice| file::read_slice(exec.clone(), slice, Arc::clone(&context));
        let batches = stream::iter(slices.clone()).then(read).try_flatten();
        Ok(Box::pin(RecordBatchStreamAdapter::new(self.schema(), batches)))
    }
}
