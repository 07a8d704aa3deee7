//! Lets texts reach the Parquet encoder as the views that a query gives. A table's type for them would need a copy.

use std::sync::Arc;

use arrow::array::RecordBatch;
use arrow::datatypes::{DataType, Field, FieldRef, Schema, SchemaRef};

use super::{FileFormat, FileLayout};

/// Returns the written columns, with views for those texts that `rows` has as views and that only the encoder reads.
pub(super) fn keep_views(layout: &FileLayout, schema: &Schema, rows: &RecordBatch) -> SchemaRef {
    let is_kept = |at: usize| {
        matches!(layout.format, FileFormat::Parquet { .. })
            && !layout.partition_columns.contains(&at)
            && layout.padded_lengths.get(at).is_none_or(Option::is_none)
            && layout.sources[at].is_some_and(|source| is_view(rows, source))
    };
    with_views(schema, is_kept)
}

/// Returns the columns of `schema`, with views where `rows` has them.
pub(super) fn with_views_of(schema: &Schema, rows: &RecordBatch) -> SchemaRef {
    with_views(schema, |at| is_view(rows, at))
}

fn is_view(rows: &RecordBatch, column: usize) -> bool {
    rows.column(column).data_type() == &DataType::Utf8View
}

fn with_views(schema: &Schema, is_chosen: impl Fn(usize) -> bool) -> SchemaRef {
    let field = |(at, field): (usize, &FieldRef)| match field.data_type() == &DataType::Utf8 && is_chosen(at) {
        true => Arc::new(Field::clone(field).with_data_type(DataType::Utf8View)),
        false => Arc::clone(field),
    };
    let fields: Vec<_> = schema.fields().iter().enumerate().map(field).collect();
    Arc::new(Schema::new_with_metadata(fields, schema.metadata().clone()))
}
