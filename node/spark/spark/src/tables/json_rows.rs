//! Makes the answers of statements from rows in JSON.

use std::sync::Arc;

use arrow::array::RecordBatch;
use arrow::datatypes::{Field, Schema};
use arrow::json::ReaderBuilder;
use serde_json::Value;
use shoal_spark_plan::StructField;
use shoal_spark_sql::parse_schema;
use shoal_types::{Error, Result};

use crate::answer::LocalTable;

/// Takes the keys of each object that `columns` declares. Those that it lacks are NULL.
pub(super) fn json_rows(columns: &str, rows: &[Value]) -> Result<LocalTable> {
    let fields = parse_schema(columns)?;
    let field = |field: &StructField| Field::new(&field.name, field.data_type.to_arrow(), field.is_nullable);
    let schema = Arc::new(Schema::new(fields.iter().map(field).collect::<Vec<_>>()));
    let reader = ReaderBuilder::new(schema.clone()).with_batch_size(rows.len() + 1).with_coerce_primitive(true);
    let batch = reader.build_decoder().and_then(|mut decoder| decoder.serialize(rows).and_then(|()| decoder.flush()));
    let batch = batch.map_err(|error| Error::invalid(format!("a table's log has an odd value: {error}"), ""))?;
    Ok(LocalTable { fields, batches: vec![batch.unwrap_or_else(|| RecordBatch::new_empty(schema))] })
}

/// Returns one row of named counts.
pub(super) fn counts(all: &[(&str, i64)]) -> Result<LocalTable> {
    let columns: Vec<_> = all.iter().map(|(name, _)| format!("{name} bigint")).collect();
    json_rows(&columns.join(","), &[all.iter().copied().collect()])
}
