//! Relations that take rows by position: `limit`, `offset` and `tail`.

use datafusion::common::Result;
use datafusion::logical_expr::{LogicalPlan, LogicalPlanBuilder, SortExpr};
use shoal_engine::Arrangement;
use shoal_functions::volatile::{depends_on_position, row_position};
use shoal_spark_plan::RelationId;

use super::repartition::is_correlated;
use crate::column::reference;
use crate::resolved::ResolvedRelation;
use crate::resolver::Resolver;

/// No relation has so many rows, and sums of such counts do not overflow.
const ROWS_MAX: u64 = 1 << 48;

impl ResolvedRelation {
    /// Skips some rows, and keeps at most `rows` of the others.
    pub(crate) fn slice(mut self, skipped: u64, rows: Option<u64>) -> Result<Self> {
        // A limit gathers rows. Moved below a projection, it would change the partitions and positions that this sees.
        // Moved below a window, it would replace a stable sort, so that rows that tie would get other numbers.
        if self.order.is_empty() && computes_positions(&self.plan) && !is_correlated(&self) {
            self.plan = Arrangement::Fixed.of(self.plan);
        }
        let (sorted, count) = (self.sorted(), |rows: u64| rows.min(ROWS_MAX) as usize);
        let plan = LogicalPlanBuilder::from(sorted.plan).limit(count(skipped), rows.map(count))?.build()?;
        Ok(Self { plan, ..sorted })
    }
}

impl Resolver<'_> {
    /// Takes the first rows of the reversed order. Rows that it leaves equal go by their position.
    pub(crate) fn tail(&mut self, input: RelationId, rows: u64) -> Result<ResolvedRelation> {
        let (input, id) = (self.relation(input)?, self.new_id("position"));
        let mut input = self.extend(input, vec![(id.clone(), row_position())])?;
        input.order.push(reference(&id).sort(true, true));
        let reversed = input.order.iter().map(SortExpr::reverse).collect();
        let order = std::mem::replace(&mut input.order, reversed);
        Ok(ResolvedRelation { order, ..input.slice(0, Some(rows))? })
    }
}

/// Whether a projection or a window that a limit could reach uses the positions of rows.
fn computes_positions(plan: &LogicalPlan) -> bool {
    let mut pending = vec![plan];
    while let Some(node) = pending.pop() {
        match node {
            LogicalPlan::Projection(it) if it.expr.iter().any(depends_on_position) => return true,
            LogicalPlan::Window(_) => return true,
            LogicalPlan::Limit(_) | LogicalPlan::Aggregate(_) => {}
            _ => pending.extend(node.inputs()),
        }
    }
    false
}
