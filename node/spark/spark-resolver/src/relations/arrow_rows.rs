//! The rows that a client sends: `createDataFrame`.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use arrow::array::{RecordBatch, RecordBatchOptions};
use arrow::datatypes::{Schema, SchemaRef};
use arrow::error::ArrowError;
use bytes::Bytes;
use datafusion::common::{DataFusionError, Result};
use datafusion::datasource::MemTable;
use shoal_arrow::error::external;
use shoal_engine::{arrow_batches, arrow_schema};
use shoal_spark_functions::{CastMode, cast_array, error};
use shoal_spark_plan::StructField;

use crate::resolved::ResolvedRelation;
use crate::resolver::Resolver;

/// Local rows have at most this many values. Their bytes do not bound them, since NULLs may take none.
const VALUES_MAX: usize = 100_000_000;

impl Resolver<'_> {
    pub(crate) fn local(&mut self, streams: &[Bytes], schema: Option<&[StructField]>) -> Result<ResolvedRelation> {
        // Arrow's decoder panics on some wrong lengths.
        let decoded = catch_unwind(AssertUnwindSafe(|| decode(streams)));
        let (sent, batches) = decoded.map_err(|_| invalid("they are damaged"))?.map_err(invalid)?;
        let fields = match (schema, sent) {
            (Some(fields), _) => fields.to_vec(),
            (None, Some(sent)) => {
                sent.fields().iter().map(|field| StructField::of(field).map_err(external)).collect::<Result<_>>()?
            }
            (None, None) => return Err(invalid("they have no schema")),
        };
        let rows = batches.iter().map(RecordBatch::num_rows).fold(0, usize::saturating_add);
        if rows.saturating_mul(fields.len().max(1)) > VALUES_MAX {
            return Err(invalid(format!(
                "they have more than {VALUES_MAX} values; write them to a file, and read that"
            )));
        }
        let arrow_fields = fields.iter().map(|field| field.to_arrow().with_name(self.new_id(&field.name)));
        let schema = Arc::new(Schema::new(arrow_fields.collect::<Vec<_>>()));
        let batches = batches.iter().map(|batch| convert(batch, &schema, &self.settings.time_zone));
        let table = MemTable::try_new(Arc::clone(&schema), vec![batches.collect::<Result<_>>()?])?;
        let mut rows = self.scan(Arc::new(table), fields.iter().map(|field| field.name.clone()).collect())?;
        for (column, field) in rows.columns.iter_mut().zip(fields) {
            column.metadata = field.metadata;
        }
        Ok(rows)
    }
}

fn decode(streams: &[Bytes]) -> Result<(Option<SchemaRef>, Vec<RecordBatch>), ArrowError> {
    let schema = streams.iter().find(|stream| !stream.is_empty()).map(|stream| arrow_schema(stream)).transpose()?;
    Ok((schema.flatten(), streams.iter().cloned().flat_map(arrow_batches).collect::<Result<_, _>>()?))
}

/// Casts the columns by position.
fn convert(batch: &RecordBatch, schema: &SchemaRef, zone: &str) -> Result<RecordBatch> {
    let (given, wanted) = (batch.num_columns(), schema.fields().len());
    if given != wanted {
        return Err(invalid(format!("they have {given} columns, and their schema has {wanted}")));
    }
    let columns = batch.columns().iter().zip(schema.fields());
    let columns = columns.map(|(column, field)| cast_array(column, field.data_type(), CastMode::Ansi, zone));
    let options = RecordBatchOptions::new().with_row_count(Some(batch.num_rows()));
    RecordBatch::try_new_with_options(Arc::clone(schema), columns.collect::<Result<_>>()?, &options).map_err(invalid)
}

fn invalid(why: impl std::fmt::Display) -> DataFusionError {
    error("CONNECT_INVALID_PLAN", format!("Cannot read the local rows: {why}."))
}
