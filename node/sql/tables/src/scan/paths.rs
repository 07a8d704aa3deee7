//! Adds Hive partition values and file names to a scan's batches.

use std::sync::Arc;

use arrow::array::{RecordBatch, RecordBatchOptions, StringArray};
use arrow::compute::cast;
use arrow::datatypes::SchemaRef;
use datafusion::common::{Result as DfResult, ScalarValue};

use super::{RecordScan, ScanFile};

/// Adds the columns whose values come from a file's path.
pub(super) struct PathValues {
    /// The scan of the other columns.
    pub in_files: RecordScan,
    schema: SchemaRef,
    /// The value of each output column that comes from the path.
    values: Vec<Option<ScalarValue>>,
}

impl PathValues {
    /// Returns `None` if the scan needs no such column.
    pub(super) fn new(scan: &RecordScan, table: &SchemaRef, file: &ScanFile) -> DfResult<Option<Self>> {
        let in_files = table.fields().len() - file.path_values.len();
        if scan.projection.iter().all(|at| *at < in_files) {
            return Ok(None);
        }
        let value = |at: &usize| -> DfResult<Option<ScalarValue>> {
            let Some(text) = at.checked_sub(in_files).and_then(|at| file.path_values.get(at)) else { return Ok(None) };
            let text = cast(&StringArray::from(vec![text.as_deref()]), table.field(*at).data_type())?;
            ScalarValue::try_from_array(&text, 0).map(Some)
        };
        let inner = RecordScan {
            reader: scan.reader,
            files: Vec::new(),
            partitions: Vec::new(),
            projection: scan.projection.iter().copied().filter(|at| *at < in_files).collect(),
            limit: scan.limit,
            told: scan.told.clone(),
            unseen: scan.unseen.clone(),
            texts: scan.texts.clone(),
            new_members: scan.new_members.clone(),
            rejects: None,
        };
        let schema = Arc::new(table.project(&scan.projection)?);
        let values = scan.projection.iter().map(value).collect::<DfResult<_>>()?;
        Ok(Some(Self { in_files: inner, schema, values }))
    }

    /// Adds the path's columns to a batch of the file's own columns.
    pub(super) fn added_to(&self, batch: &RecordBatch) -> DfResult<RecordBatch> {
        let mut in_files = batch.columns().iter();
        let mut columns = Vec::with_capacity(self.values.len());
        for value in &self.values {
            match value {
                Some(value) => columns.push(value.to_array_of_size(batch.num_rows())?),
                None => columns.extend(in_files.next().cloned()),
            }
        }
        let options = RecordBatchOptions::new().with_row_count(Some(batch.num_rows()));
        Ok(RecordBatch::try_new_with_options(Arc::clone(&self.schema), columns, &options)?)
    }
}
