//! Scales the constant of `1 - discount` once. Arrow would scale both sides for each row, in checked 128 bits.

use std::sync::Arc;

use arrow::datatypes::{DECIMAL128_MAX_PRECISION, DataType, Schema};
use datafusion::common::ScalarValue;
use datafusion::logical_expr::Operator;
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_expr::expressions::{BinaryExpr, Literal};

/// Returns a sum or a difference with the same type and values, whose constant has the scale of the other side.
pub fn with_scaled_constant(expr: &dyn PhysicalExpr, schema: &Schema) -> Option<Arc<dyn PhysicalExpr>> {
    let binary = expr.downcast_ref::<BinaryExpr>().filter(|it| matches!(it.op(), Operator::Plus | Operator::Minus))?;
    let (left, right) = match scaled(binary.left().as_ref(), binary.right().as_ref(), schema) {
        Some(left) => (left, Arc::clone(binary.right())),
        None => (Arc::clone(binary.left()), scaled(binary.right().as_ref(), binary.left().as_ref(), schema)?),
    };
    Some(Arc::new(BinaryExpr::new(left, *binary.op(), right)))
}

fn scaled(constant: &dyn PhysicalExpr, other: &dyn PhysicalExpr, schema: &Schema) -> Option<Arc<dyn PhysicalExpr>> {
    let ScalarValue::Decimal128(Some(whole), precision, scale) = constant.downcast_ref::<Literal>()?.value() else {
        return None;
    };
    let DataType::Decimal128(_, wanted) = other.data_type(schema).ok()? else { return None };
    let digits = u8::try_from(wanted.checked_sub(*scale)?).ok()?;
    let precision = precision.checked_add(digits).filter(|precision| *precision <= DECIMAL128_MAX_PRECISION)?;
    let whole = whole.checked_mul(10_i128.pow(digits.into()))?;
    Some(Arc::new(Literal::new(ScalarValue::Decimal128(Some(whole), precision, wanted))))
}
