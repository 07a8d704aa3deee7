//! The key of a Z-order curve: rows that are close in several columns get close keys.

use std::sync::Arc;

use arrow::array::{AsArray, BinaryBuilder};
use arrow::datatypes::{DataType, UInt64Type};
use datafusion::common::Result as DfResult;
use datafusion::logical_expr::{ColumnarValue, ScalarUDF, Signature, SimpleScalarUDF, Volatility};
use shoal_sql::Optimize;

/// The function [`Optimize::Z_ORDER`].
pub(crate) fn z_order_function() -> Arc<ScalarUDF> {
    let signature = Signature::variadic(vec![DataType::UInt64], Volatility::Immutable);
    Arc::new(
        SimpleScalarUDF::new_with_signature(Optimize::Z_ORDER, signature, DataType::Binary, Arc::new(interleave))
            .into(),
    )
}

fn interleave(arguments: &[ColumnarValue]) -> DfResult<ColumnarValue> {
    let columns = ColumnarValue::values_to_arrays(arguments)?;
    let ranks: Vec<_> = columns.iter().map(|column| column.as_primitive::<UInt64Type>().values()).collect();
    let (mut keys, mut key) = (BinaryBuilder::new(), vec![0_u8; 8 * ranks.len()]);
    for row in 0..ranks.first().map_or(0, |first| first.len()) {
        key.fill(0);
        for (column, values) in ranks.iter().enumerate() {
            let mut bits = values[row].saturating_sub(1);
            while bits != 0 {
                let at = (63 - bits.trailing_zeros() as usize) * ranks.len() + column;
                key[at / 8] |= 0x80 >> (at % 8);
                bits &= bits - 1;
            }
        }
        keys.append_value(&key);
    }
    Ok(ColumnarValue::Array(Arc::new(keys.finish())))
}
