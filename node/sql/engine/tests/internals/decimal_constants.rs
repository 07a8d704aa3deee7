//! Decimal constants are scaled once, when a plan is decoded.

use std::sync::Arc;

use arrow::array::{ArrayRef, Decimal128Array, RecordBatch};
use datafusion::common::ScalarValue;
use datafusion::logical_expr::Operator;
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_expr::expressions::{BinaryExpr, col, lit};
use shoal_engine::internals::with_scaled_constant;

#[test]
fn a_scaled_constant_gives_the_same_type_and_values() {
    let prices = Decimal128Array::from(vec![Some(5), None, Some(-99_999)]).with_precision_and_scale(5, 2).unwrap();
    let batch = RecordBatch::try_from_iter([("price", Arc::new(prices) as ArrayRef)]).unwrap();
    let values = |expr: &dyn PhysicalExpr| expr.evaluate(&batch).unwrap().into_array(3).unwrap();
    for (precision, scale, is_scaled) in [(1, 0, true), (20, 1, true), (36, 0, true), (37, 0, false), (5, 3, false)] {
        let sides =
            [lit(ScalarValue::Decimal128(Some(7), precision, scale)), col("price", batch.schema_ref()).unwrap()];
        for (first, op) in [(0, Operator::Minus), (1, Operator::Minus), (0, Operator::Plus)] {
            let planned = BinaryExpr::new(Arc::clone(&sides[first]), op, Arc::clone(&sides[1 - first]));
            let scaled = with_scaled_constant(&planned, batch.schema_ref());
            assert_eq!(scaled.map(|it| values(it.as_ref())), is_scaled.then(|| values(&planned)));
        }
    }
}
