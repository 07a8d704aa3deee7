//! Scales the constant of `1 - discount` once. Arrow would scale both sides for each row, in checked 128 bits.

use std::sync::Arc;

use arrow::datatypes::{DECIMAL128_MAX_PRECISION, DataType, Schema};
use datafusion::common::ScalarValue;
use datafusion::logical_expr::Operator;
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_expr::expressions::{BinaryExpr, Literal};

/// Returns a sum or a difference with the same type and values, whose constant has the scale of the other side.
pub(super) fn with_scaled_constant(expr: &dyn PhysicalExpr, schema: &Schema) -> Option<Arc<dyn PhysicalExpr>> {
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

#[cfg(test)]
mod tests {
    use arrow::array::{ArrayRef, Decimal128Array, RecordBatch};
    use datafusion::physical_expr::expressions::{col, lit};

    use super::*;

    #[test]
    fn a_scaled_constant_gives_the_same_type_and_values() {
        let prices = Decimal128Array::from(vec![Some(5), None, Some(-99_999)]).with_precision_and_scale(5, 2).unwrap();
        let batch = RecordBatch::try_from_iter([("price", Arc::new(prices) as ArrayRef)]).unwrap();
        let values = |expr: &dyn PhysicalExpr| expr.evaluate(&batch).unwrap().into_array(3).unwrap();
        for (precision, scale, is_scaled) in [(1, 0, true), (20, 1, true), (36, 0, true), (37, 0, false), (5, 3, false)]
        {
            let sides =
                [lit(ScalarValue::Decimal128(Some(7), precision, scale)), col("price", batch.schema_ref()).unwrap()];
            for (first, op) in [(0, Operator::Minus), (1, Operator::Minus), (0, Operator::Plus)] {
                let planned = BinaryExpr::new(Arc::clone(&sides[first]), op, Arc::clone(&sides[1 - first]));
                let scaled = with_scaled_constant(&planned, batch.schema_ref());
                assert_eq!(scaled.map(|it| values(it.as_ref())), is_scaled.then(|| values(&planned)));
            }
        }
    }
}
