//! Relations that take rows by position: `limit`, `offset` and `tail`.

use datafusion::common::Result;
use datafusion::logical_expr::{LogicalPlanBuilder, SortExpr};
use shoal_functions::volatile::row_position;
use shoal_spark_plan::RelationId;

use crate::column::reference;
use crate::resolved::ResolvedRelation;
use crate::resolver::Resolver;

/// No relation has so many rows, and sums of such counts do not overflow.
const ROWS_MAX: u64 = 1 << 48;

impl ResolvedRelation {
    /// Skips some rows, and keeps at most `rows` of the others.
    pub(crate) fn slice(self, skipped: u64, rows: Option<u64>) -> Result<Self> {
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
