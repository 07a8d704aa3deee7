//! Computes the keys under which a materialized view of 0.6.0 has stored the groups of a text with a format.
//!
//! | text | key |
//! |---|---|
//! | a date or a time | `1`, its microseconds with the sign bit flipped as 16 hexadecimal digits, and `000` |
//! | blank | `0`, the byte 1, and the text |
//! | any other | `2`, the byte 1, and the text |

use arrow::datatypes::DataType;
use datafusion::common::Result as DfResult;
use datafusion::functions::expr_fn::{btrim, coalesce, to_hex};
use datafusion::logical_expr::{Expr, Operator, binary_expr, bitwise_xor, cast, lit, when};
use shoal_tables::spelling::TextMeaning;

use super::origins::{Expectation, OriginScope};

/// Returns the key of a text, if the query is such a view and the text is such a column.
pub(super) fn stored_key(text: &Expr, scope: &OriginScope) -> DfResult<Option<Expr>> {
    let origins =
        scope.origins(text).into_iter().filter(|it| scope.known.expectation(*it) == Expectation::StoredGroups);
    let Some(TextMeaning::Undecided { group_reading: Some(reading), .. }) =
        origins.filter_map(|origin| scope.known.meaning(origin)).next().filter(|_| scope.data_type(text).is_string())
    else {
        return Ok(None);
    };
    let join = |left, right| binary_expr(left, Operator::StringConcat, right);
    let micros = cast(reading.try_read(text.clone())?, DataType::Int64);
    let of_time = join(join(lit("1"), to_hex(bitwise_xor(micros, lit(i64::MIN)))), lit("000"));
    let kind = when(btrim(vec![text.clone()]).eq(lit("")), lit("0\u{1}")).otherwise(lit("2\u{1}"))?;
    Ok(Some(coalesce(vec![of_time, join(kind, text.clone())])))
}
