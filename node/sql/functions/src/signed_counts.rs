//! Makes ranks and lengths signed where a query computes with them.
//!
//! ```text
//! before:  (rank - 1) <signed> NULL     -- a DECIMAL, since rank is a BIGINT UNSIGNED
//! after:   CAST(rank AS BIGINT) - 1
//! ```

use arrow::datatypes::DataType;
use datafusion::common::{DFSchema, Result as DfResult};
use datafusion::logical_expr::planner::{ExprPlanner, PlannerResult, RawBinaryExpr};
use datafusion::logical_expr::{BinaryExpr, Expr, ExprSchemable, Operator, cast};
use datafusion::sql::sqlparser::ast::BinaryOperator;
use shoal_arrow::function_names::{SIGNED, SIGNED_CHOICE};

/// The common type of a signed and an unsigned BIGINT.
pub(crate) const MIXED_INTEGER: DataType = DataType::Decimal128(20, 0);

/// Plans the operators [`SIGNED`] and [`SIGNED_CHOICE`].
#[derive(Debug)]
pub(crate) struct SignedCountPlanner;

impl ExprPlanner for SignedCountPlanner {
    fn plan_binary_op(&self, mut marked: RawBinaryExpr, schema: &DFSchema) -> DfResult<PlannerResult<RawBinaryExpr>> {
        if matches!(&marked.op, BinaryOperator::Custom(name) if name == SIGNED_CHOICE) {
            let is_mixed = marked.left.get_type(schema).is_ok_and(|of| of == MIXED_INTEGER);
            return Ok(PlannerResult::Planned(if is_mixed { cast(marked.left, DataType::Int64) } else { marked.left }));
        }
        if !matches!(&marked.op, BinaryOperator::Custom(name) if name == SIGNED) {
            return Ok(PlannerResult::Original(marked));
        }
        if let Expr::BinaryExpr(BinaryExpr { left, op, right }) = &mut marked.left {
            let types = [&left, &right].map(|side| side.get_type(schema).unwrap_or(DataType::Null));
            let stays_unsigned = *op != Operator::Minus && types.iter().all(|of| *of == DataType::UInt64);
            if types.iter().all(DataType::is_integer) && !stays_unsigned {
                for (side, _) in [left, right].into_iter().zip(types).filter(|(_, of)| *of == DataType::UInt64) {
                    **side = cast(std::mem::take(side.as_mut()), DataType::Int64);
                }
            }
        }
        Ok(PlannerResult::Planned(marked.left))
    }
}
