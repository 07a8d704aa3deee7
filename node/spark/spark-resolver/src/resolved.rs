//! A resolved relation: a logical plan, its columns, and the order of its rows.

use std::sync::Arc;

use datafusion::common::{DFSchema, Result};
use datafusion::logical_expr::{LogicalPlan, Projection, Sort, SortExpr};
use shoal_arrow::error::external;
use shoal_spark_functions::TypedExpr;
use shoal_spark_plan::SparkType;

use crate::column::{DataFramePlace, SparkColumn, Visibility};

#[derive(Debug, Clone)]
pub(crate) struct ResolvedRelation {
    /// It has a field for each of `columns` and each key of `order`, in any sequence, and perhaps more.
    pub plan: LogicalPlan,
    pub columns: Vec<SparkColumn>,
    /// The order of the rows, by fields of `plan`. The plan does not sort until [`ResolvedRelation::sorted`] is
    /// called, so a sort outlives the operators that would mix partitions, and costs nothing below a join or an
    /// aggregate.
    pub order: Vec<SortExpr>,
}

impl ResolvedRelation {
    /// Returns a relation whose rows have no order.
    pub(crate) fn new(plan: LogicalPlan, columns: Vec<SparkColumn>) -> Self {
        Self { plan, columns, order: Vec::new() }
    }

    pub(crate) fn visible(&self) -> impl Iterator<Item = &SparkColumn> + Clone {
        self.columns.iter().filter(|column| column.is_visible())
    }

    pub(crate) fn value(&self, column: &SparkColumn) -> Result<TypedExpr> {
        column_value(column, self.plan.schema())
    }

    /// Returns the values of the visible columns.
    pub(crate) fn values(&self) -> Result<Vec<TypedExpr>> {
        self.visible().map(|column| self.value(column)).collect()
    }

    /// Sorts the plan, for an operator that takes rows by position. The relation keeps its order.
    pub(crate) fn sorted(mut self) -> Self {
        if !self.order.is_empty() {
            self.plan = LogicalPlan::Sort(Sort { expr: self.order.clone(), input: Arc::new(self.plan), fetch: None });
        }
        self
    }

    /// Forgets the order. The plan's fields become exactly the visible columns, in their sequence.
    pub(crate) fn only_visible(mut self) -> Result<Self> {
        self.columns.retain(SparkColumn::is_visible);
        let fields = self.plan.schema().fields().iter().map(|field| field.name());
        if !fields.eq(self.columns.iter().map(|column| &column.id)) {
            let exprs = self.columns.iter().map(SparkColumn::expr).collect();
            self.plan = LogicalPlan::Projection(Projection::try_new(exprs, Arc::new(self.plan))?);
        }
        Ok(Self::new(self.plan, self.columns))
    }
}

/// Notes that these columns are those of a DataFrame.
pub(crate) fn tag(columns: &mut [SparkColumn], plan_id: i64, use_number: u32) {
    let width = columns.iter().filter(|column| column.is_visible()).count() as u32;
    let mut visible = 0;
    for column in columns.iter_mut().filter(|column| column.visibility != Visibility::Dropped) {
        let position = if column.is_visible() { visible } else { width };
        visible += u32::from(column.is_visible());
        column.plan_ids.push(DataFramePlace { plan_id, use_number, position, width });
    }
}

pub(crate) fn column_value(column: &SparkColumn, schema: &DFSchema) -> Result<TypedExpr> {
    let field = schema.inner().field_with_name(&column.id)?;
    let data_type = SparkType::of(field.data_type()).map_err(external)?;
    Ok(TypedExpr { expr: column.expr(), data_type, is_nullable: field.is_nullable(), name: column.name.clone() })
}
