//! Gives DataFusion's spilling aggregate our accumulator for `count(DISTINCT text)`.
//!
//! Its own has a set for each group, and each set reserves up to megabytes. One batch then needs more than a task has.

use std::sync::Arc;

use arrow::datatypes::{DataType, FieldRef, SchemaRef};
use datafusion::common::Result as DfResult;
use datafusion::logical_expr::function::{AccumulatorArgs, StateFieldsArgs};
use datafusion::logical_expr::{Accumulator, AggregateUDF, AggregateUDFImpl, GroupsAccumulator, Signature};
use datafusion::physical_expr::aggregate::{AggregateExprBuilder, AggregateFunctionExpr};

use super::distinct_count::DistinctCount;

/// Returns a call with the same states and result, for a merge that may spill. `input` is the schema of the rows.
pub(super) fn for_merge(call: &Arc<AggregateFunctionExpr>, input: SchemaRef) -> DfResult<Arc<AggregateFunctionExpr>> {
    let Some(count) = DistinctCount::of(call)?.filter(|_| !call.groups_accumulator_supported()) else {
        return Ok(Arc::clone(call));
    };
    let function = AggregateUDF::from(MergedCount { count: call.fun().clone(), item: Arc::clone(count.item()) });
    let builder = AggregateExprBuilder::new(Arc::new(function), call.expressions());
    Ok(Arc::new(builder.schema(input).alias(call.name()).distinct().build()?))
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct MergedCount {
    count: AggregateUDF,
    item: FieldRef,
}

impl AggregateUDFImpl for MergedCount {
    fn name(&self) -> &str {
        self.count.name()
    }

    fn signature(&self) -> &Signature {
        self.count.signature()
    }

    fn return_type(&self, _: &[DataType]) -> DfResult<DataType> {
        Ok(DataType::Int64)
    }

    fn accumulator(&self, args: AccumulatorArgs) -> DfResult<Box<dyn Accumulator>> {
        self.count.accumulator(args)
    }

    fn state_fields(&self, args: StateFieldsArgs) -> DfResult<Vec<FieldRef>> {
        self.count.state_fields(args)
    }

    fn groups_accumulator_supported(&self, _: AccumulatorArgs) -> bool {
        true
    }

    fn create_groups_accumulator(&self, _: AccumulatorArgs) -> DfResult<Box<dyn GroupsAccumulator>> {
        Ok(Box::new(DistinctCount::new(&self.item)?))
    }
}
