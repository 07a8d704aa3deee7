//! Keeps one of the rows that a join gives for a table's row with several matches.

use std::sync::Arc;

use arrow::array::{AsArray, Int64Array};
use arrow::datatypes::{DataType, Int64Type, UInt64Type};
use datafusion::common::{Result as DfResult, exec_err};
use datafusion::logical_expr::{ColumnarValue, ScalarUDF, Volatility, create_udf};
use shoal_arrow::error::external;
use shoal_sql::RowAction;
use shoal_types::{Error, ErrorCode};

/// The function [`RowAction::SINGLE_MATCH`]. The matches of a row are ranked with deletions first, then updates.
pub(crate) fn single_match_function() -> Arc<ScalarUDF> {
    let (arguments, volatility) = (vec![DataType::Int64, DataType::UInt64], Volatility::Immutable);
    Arc::new(create_udf(RowAction::SINGLE_MATCH, arguments, DataType::Int64, volatility, Arc::new(single_match)))
}

pub(crate) fn several_matches() -> Error {
    Error::invalid(
        "a row of the table matches several rows of the source, so its new values are not clear",
        "nothing was changed; keep one source row for each key, for example with \
         QUALIFY row_number() OVER (PARTITION BY id ORDER BY changed DESC) = 1",
    )
    .with_code(ErrorCode::SeveralMatches)
}

fn single_match(arguments: &[ColumnarValue]) -> DfResult<ColumnarValue> {
    let [actions, ranks] = &ColumnarValue::values_to_arrays(arguments)?[..] else {
        return exec_err!("{} takes an action and a rank", RowAction::SINGLE_MATCH);
    };
    let rows = actions.as_primitive::<Int64Type>().values().iter().zip(ranks.as_primitive::<UInt64Type>().values());
    let actions = rows.map(|(&action, &rank)| match action {
        // New rows have no ids, and so are all ranked together.
        _ if rank == 1 || action == RowAction::Insert as i64 => Ok(action),
        _ if action == RowAction::Update as i64 => Err(external(several_matches())),
        _ => Ok(RowAction::Skip as i64),
    });
    Ok(ColumnarValue::Array(Arc::new(Int64Array::from(actions.collect::<DfResult<Vec<_>>>()?))))
}
