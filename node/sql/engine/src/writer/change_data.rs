//! The rows of a change data feed: the table's columns, and what happened to each row.

use std::sync::Arc;

use arrow::array::{Int64Array, RecordBatch, StringArray};
use arrow::compute::{filter_record_batch, is_not_null};
use arrow::datatypes::{DataType, Field, Fields, Schema, SchemaRef};
use datafusion::common::Result as DfResult;
use shoal_delta::CHANGE_COLUMNS;
use shoal_sql::RowAction;

const CHANGE_TYPES: [(RowAction, &str); 4] = [
    (RowAction::Insert, "insert"),
    (RowAction::Delete, "delete"),
    (RowAction::Replaced, "update_preimage"),
    (RowAction::Update, "update_postimage"),
];

pub(super) fn with_change_type(columns: &Schema) -> SchemaRef {
    let change_type = Arc::new(Field::new(CHANGE_COLUMNS[0], DataType::Utf8, true));
    Arc::new(Schema::new(columns.fields().iter().cloned().chain([change_type]).collect::<Fields>()))
}

/// Picks the changes from the output of a [`RulesStep`](super::rules_step::RulesStep).
pub(super) fn changed_rows(rows: &RecordBatch, actions: &Int64Array) -> DfResult<RecordBatch> {
    let change_type = |code: &i64| CHANGE_TYPES.iter().find(|(action, _)| *action as i64 == *code).map(|it| it.1);
    let types: StringArray = actions.values().iter().map(change_type).collect();
    let (is_changed, mut rows) = (is_not_null(&types)?, rows.clone());
    rows.remove_column(rows.num_columns() - 1);
    let typed = RecordBatch::try_new(with_change_type(&rows.schema()), [rows.columns(), &[Arc::new(types)]].concat())?;
    Ok(filter_record_batch(&typed, &is_changed)?)
}
