//! Skips the row groups that cannot match a join's build side.
//!
//! A join reads its build side first. The scan of its probe side then skips row groups whose keys all lie outside the
//! build side's range, as is common in a table written day by day. In the other row groups, it drops the rows that a
//! Bloom filter of the keys rules out.

use std::sync::{Arc, OnceLock};

use arrow::datatypes::{DataType, Schema};
use datafusion::common::{JoinSide, Result as DfResult, ScalarValue};
use datafusion::logical_expr::Operator::{And, GtEq, LtEq};
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_expr::expressions::{Column, binary, lit};
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::execution_plan::replace_children_if_necessary;
use datafusion::physical_plan::filter::FilterExec;
use datafusion::physical_plan::joins::HashJoinExec;
use datafusion::physical_plan::joins::utils::build_join_schema;
use datafusion::physical_plan::projection::ProjectionExec;
use shoal_arrow::bloom::BloomFilter;

use super::exec::ColumnScanExec;

/// Operators that pass rows through unchanged.
const PASSING: [&str; 2] = ["CoalesceBatchesExec", "CooperativeExec"];

/// The minimum and maximum key of a build side, set once all of it has been read.
#[derive(Debug, Default)]
pub struct KeyRange {
    bounds: OnceLock<Option<(ScalarValue, ScalarValue)>>,
    /// A Bloom filter of the keys, if they are few.
    pub bloom: OnceLock<Arc<BloomFilter>>,
}

impl KeyRange {
    /// Makes a range that has a Bloom filter and no bounds.
    pub fn of(bloom: &Arc<BloomFilter>) -> Self {
        Self { bounds: OnceLock::new(), bloom: Arc::clone(bloom).into() }
    }

    /// Sets the bounds. They are NULL if the build side has no keys.
    pub fn tell(&self, least: ScalarValue, greatest: ScalarValue) {
        // A second reader of the same rows would set the same bounds.
        let _ = self.bounds.set((!least.is_null()).then_some((least, greatest)));
    }

    /// Returns a predicate that `column` lies within the bounds, or `None` while they are unknown.
    pub fn filter(&self, column: &Column, table: &Schema) -> Option<Arc<dyn PhysicalExpr>> {
        let column: Arc<dyn PhysicalExpr> = Arc::new(column.clone());
        let Some((least, greatest)) = self.bounds.get()? else { return Some(lit(false)) };
        let above = binary(Arc::clone(&column), GtEq, lit(least.clone()), table).ok()?;
        let below = binary(column, LtEq, lit(greatest.clone()), table).ok()?;
        binary(above, And, below, table).ok()
    }
}

/// Whether a minimum and a maximum bound all values of the type. For floats they do not, because of NaN.
pub fn has_range(data_type: &DataType) -> bool {
    data_type.is_integer() || data_type.is_temporal() || data_type.is_decimal() || data_type.is_string()
}

/// Pushes a key range down to the scan that produces `column`. Returns `None` if no scan produces it, or if an operator
/// in between counts rows.
pub fn narrowed(
    plan: &Arc<dyn ExecutionPlan>,
    column: usize,
    range: &Arc<KeyRange>,
) -> DfResult<Option<Arc<dyn ExecutionPlan>>> {
    if let Some(scan) = plan.downcast_ref::<ColumnScanExec>() {
        return Ok(scan.with_range(column, range).map(|scan| Arc::new(scan) as _));
    }
    if plan.fetch().is_some() {
        return Ok(None);
    }
    let (child, column) = if let Some(projection) = plan.downcast_ref::<ProjectionExec>() {
        let expr = projection.expr().get(column);
        (0, expr.and_then(|expr| expr.expr.downcast_ref::<Column>()).map(Column::index))
    } else if let Some(filter) = plan.downcast_ref::<FilterExec>() {
        (0, input_of(filter.projection().as_deref(), column))
    } else if let Some(join) = plan.downcast_ref::<HashJoinExec>() {
        let (_, columns) = build_join_schema(&join.left().schema(), &join.right().schema(), join.join_type());
        let from = input_of(join.projection.as_deref(), column).and_then(|column| columns.get(column));
        match from {
            Some(from) if from.side == JoinSide::Left => (0, Some(from.index)),
            Some(from) if from.side == JoinSide::Right => (1, Some(from.index)),
            _ => return Ok(None),
        }
    } else {
        (0, PASSING.contains(&plan.name()).then_some(column))
    };
    let mut children: Vec<_> = plan.children().into_iter().cloned().collect();
    let (Some(column), Some(input)) = (column, children.get_mut(child)) else { return Ok(None) };
    let Some(changed) = narrowed(input, column, range)? else { return Ok(None) };
    *input = changed;
    Ok(Some(replace_children_if_necessary(Arc::clone(plan), children)?))
}

fn input_of(projection: Option<&[usize]>, column: usize) -> Option<usize> {
    projection.map_or(Some(column), |projection| projection.get(column).copied())
}
