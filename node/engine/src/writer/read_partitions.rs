//! The partitions of a table that a write depends on. Writers of other partitions do not conflict with it.

use std::collections::BTreeMap;
use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, RecordBatch, StringArray};
use arrow::compute::{CastOptions, cast_with_options};
use arrow::datatypes::{FieldRef, Schema};
use bytes::Bytes;
use datafusion::common::{DFSchema, Result as DfResult, exec_datafusion_err};
use datafusion::execution::TaskContext;
use datafusion::execution::context::ExecutionProps;
use datafusion::logical_expr::Expr;
use datafusion::logical_expr::physical_planning_context::PhysicalPlanningContext;
use datafusion::physical_expr::create_physical_expr;
use datafusion_proto::bytes::Serializeable;
use serde::{Deserialize, Serialize};
use shoal_arrow::schema_codec::{decode_schema, encode_schema};
use shoal_delta::{DataFile, PartitionValues, Snapshot};
use shoal_types::Result;

use crate::session::functions;

/// The partitions that pass one of some conditions. They need not exist yet.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) enum ReadPartitions {
    All,
    Matching(Vec<PartitionCondition>),
}

/// A condition on partition columns, and those columns; both encoded.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct PartitionCondition {
    columns: Vec<u8>,
    condition: Bytes,
    /// The names that the log has for the columns.
    physical_names: BTreeMap<String, String>,
}

impl ReadPartitions {
    pub(crate) const NONE: Self = Self::Matching(Vec::new());

    /// The partitions that pass a condition on these columns.
    pub(crate) fn matching(columns: &Schema, condition: &Expr) -> Self {
        match (encode_schema(columns), condition.to_bytes()) {
            (Ok(columns), Ok(condition)) => {
                Self::Matching(vec![PartitionCondition { columns, condition, physical_names: BTreeMap::new() }])
            }
            _ => Self::All,
        }
    }

    /// Lets the conditions find their columns in a table with column mapping.
    pub(crate) fn in_table(mut self, table: &Snapshot) -> Result<Self> {
        let (schema, physical) = (table.metadata.schema()?, table.metadata.physical_schema(table.column_mapping()?)?);
        let names = schema
            .fields()
            .iter()
            .zip(physical.fields())
            .map(|(it, stored)| (it.name().clone(), stored.name().clone()));
        let names: BTreeMap<_, _> = names.filter(|(name, _)| table.metadata.partition_columns.contains(name)).collect();
        if let Self::Matching(conditions) = &mut self {
            conditions.iter_mut().for_each(|condition| condition.physical_names.clone_from(&names));
        }
        Ok(self)
    }

    pub(crate) fn union(self, other: Self) -> Self {
        match (self, other) {
            (Self::Matching(ours), Self::Matching(theirs)) => Self::Matching([ours, theirs].concat()),
            _ => Self::All,
        }
    }

    /// Returns those of a table's files that are in these partitions.
    pub(crate) fn files_among(&self, files: &[DataFile]) -> Vec<DataFile> {
        let (context, mut judged) = (functions().task_ctx(), BTreeMap::new());
        let is_read = |file: &&DataFile| {
            let values = &file.partition_values;
            *judged.entry(values.clone()).or_insert_with(|| self.contains(values, &context))
        };
        files.iter().filter(is_read).cloned().collect()
    }

    /// A partition that cannot be judged counts as read.
    pub(super) fn contains(&self, values: &PartitionValues, context: &TaskContext) -> bool {
        match self {
            Self::All => true,
            Self::Matching(conditions) => conditions.iter().any(|it| it.passes(values, context).unwrap_or(true)),
        }
    }
}

impl PartitionCondition {
    fn passes(&self, values: &PartitionValues, context: &TaskContext) -> DfResult<bool> {
        let schema = decode_schema(&self.columns)?;
        let column = |field: &FieldRef| -> DfResult<ArrayRef> {
            let physical = self.physical_names.get(field.name()).unwrap_or(field.name());
            let value = values.iter().find(|(name, _)| name.eq_ignore_ascii_case(physical));
            let (_, text) = value.ok_or_else(|| exec_datafusion_err!("a file has no value of {}", field.name()))?;
            let text = StringArray::from(vec![text.as_deref().filter(|text| !text.is_empty())]);
            Ok(cast_with_options(&text, field.data_type(), &CastOptions { safe: false, ..Default::default() })?)
        };
        let columns = schema.fields().iter().map(column).collect::<DfResult<_>>()?;
        let partition = RecordBatch::try_new(Arc::clone(&schema), columns)?;
        let (condition, schema) = (Expr::from_bytes_with_ctx(&self.condition, context)?, DFSchema::try_from(schema)?);
        let condition =
            create_physical_expr(&condition, &schema, &ExecutionProps::new(), &PhysicalPlanningContext::default())?;
        let passes = condition.evaluate(&partition)?.into_array(1)?;
        Ok(passes.as_boolean_opt().is_none_or(|passes| passes.is_valid(0) && passes.value(0)))
    }
}
