//! The partitions of a table that a write depends on. Writers of other partitions do not conflict with it.

use std::collections::BTreeMap;
use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, RecordBatch, RecordBatchOptions, StringArray};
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
use shoal_arrow::error::external;
use shoal_arrow::schema_codec::{decode_schema, encode_schema};
use shoal_delta::{DataFile, PartitionTest, PartitionValues, PreparedCommit, Snapshot};
use shoal_optimizer::CompareFloats;
use shoal_types::{Error, Result};

use super::assign::conform;
use super::row_rules::all_nullable;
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
        PartitionCondition::new(columns, condition).map_or(Self::All, |condition| Self::Matching(vec![condition]))
    }

    /// Lets the conditions find their columns in a table with column mapping.
    pub(crate) fn in_table(self, table: &Snapshot) -> Result<Self> {
        let Self::Matching(conditions) = self else { return Ok(self) };
        conditions.into_iter().map(|it| it.in_table(table)).collect::<Result<_>>().map(Self::Matching)
    }

    pub(crate) fn union(self, other: Self) -> Self {
        match (self, other) {
            (Self::Matching(ours), Self::Matching(theirs)) => Self::Matching([ours, theirs].concat()),
            _ => Self::All,
        }
    }

    /// Tells whether a partition is among those that the statements of a transaction have read.
    pub(crate) fn of_commit(commit: &PreparedCommit) -> Box<PartitionTest<'static>> {
        let parse = |text: &String| serde_json::from_str(text).unwrap_or(Self::All);
        let read = commit.read_partitions.as_ref().map(|all| all.iter().map(parse).fold(Self::NONE, Self::union));
        let (read, context) = (read.unwrap_or(Self::All), functions().task_ctx());
        Box::new(move |values| read.contains(values, &context))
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
    pub(crate) fn contains(&self, values: &PartitionValues, context: &TaskContext) -> bool {
        match self {
            Self::All => true,
            Self::Matching(conditions) => conditions.iter().any(|it| it.passes(values, context).unwrap_or(true)),
        }
    }
}

impl PartitionCondition {
    pub(crate) fn new(columns: &Schema, condition: &Expr) -> DfResult<Self> {
        Ok(Self { columns: encode_schema(columns)?, condition: condition.to_bytes()?, physical_names: BTreeMap::new() })
    }

    /// Lets the condition find its columns in a table with column mapping.
    pub(crate) fn in_table(self, table: &Snapshot) -> Result<Self> {
        let (schema, physical) = (table.metadata.schema()?, table.metadata.physical_schema(table.column_mapping()?)?);
        let names = schema
            .fields()
            .iter()
            .zip(physical.fields())
            .map(|(it, stored)| (it.name().clone(), stored.name().clone()));
        Ok(Self {
            physical_names: names.filter(|(name, _)| table.metadata.partition_columns.contains(name)).collect(),
            ..self
        })
    }

    /// Like [`ReadPartitions::files_among`], and fails if a partition cannot be judged.
    pub(crate) fn files_among(&self, files: &[DataFile]) -> DfResult<Vec<DataFile>> {
        let context = functions().task_ctx();
        let mut judged: BTreeMap<_, _> = files.iter().map(|file| (&file.partition_values, false)).collect();
        for (values, passes) in &mut judged {
            *passes = self.passes(values, &context)?;
        }
        Ok(files.iter().filter(|file| judged[&file.partition_values]).cloned().collect())
    }

    /// Refuses new rows in a partition that does not pass.
    pub(crate) fn require(&self, values: &PartitionValues, context: &TaskContext) -> DfResult<()> {
        if self.passes(values, context)? {
            return Ok(());
        }
        let shown: Vec<_> =
            values.iter().map(|(name, it)| format!("{name} = {}", it.as_deref().unwrap_or("NULL"))).collect();
        let what = format!("a new row is outside the partitions that are replaced: ({})", shown.join(", "));
        Err(external(Error::invalid(what, "nothing was changed; leave such rows out, or widen the condition")))
    }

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
        let one_row = RecordBatchOptions::new().with_row_count(Some(1));
        let partition = RecordBatch::try_new_with_options(Arc::clone(&schema), columns, &one_row)?;
        let passes = self.evaluate(&partition, context)?;
        Ok(passes.as_boolean_opt().is_none_or(|passes| passes.is_valid(0) && passes.value(0)))
    }

    /// Judges whole rows of the table. For these the condition may name any column.
    pub(super) fn judge_rows(&self, rows: &RecordBatch) -> DfResult<ArrayRef> {
        let schema = all_nullable(&*decode_schema(&self.columns)?);
        let sources: Vec<_> = schema.fields().iter().map(|field| rows.schema().index_of(field.name()).ok()).collect();
        self.evaluate(&conform(rows, &sources, &schema)?, &functions().task_ctx())
    }

    pub(super) fn names(&self, column: &str) -> bool {
        decode_schema(&self.columns).is_ok_and(|schema| schema.index_of(column).is_ok())
    }

    fn evaluate(&self, rows: &RecordBatch, context: &TaskContext) -> DfResult<ArrayRef> {
        let (condition, schema) =
            (Expr::from_bytes_with_ctx(&self.condition, context)?, DFSchema::try_from(rows.schema())?);
        let condition = CompareFloats::rewrite_expression(condition, &schema)?;
        let condition =
            create_physical_expr(&condition, &schema, &ExecutionProps::new(), &PhysicalPlanningContext::default())?;
        condition.evaluate(rows)?.into_array(rows.num_rows())
    }
}
