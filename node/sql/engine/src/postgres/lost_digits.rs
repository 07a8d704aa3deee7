//! Refuses the values that a `numeric` without a precision would round. PostgreSQL's keeps all digits.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray};
use arrow::compute::cast;
use arrow::datatypes::{DataType, Field};
use datafusion::common::{Result as DfResult, ScalarValue};
use datafusion::logical_expr::{Expr, lit};
use shoal_arrow::error::external;
use shoal_optimizer::exact_digits;
use shoal_sql::postgres::DeclaredType;
use shoal_types::{Error, ErrorCode};

use super::kernel::{Kernel, constant, type_of_first};
use super::numerics::digits;

/// Returns its first argument. The second is a NULL of the type that must hold it, and the third names a column.
const ALL_DIGITS: Kernel = Kernel {
    name: "__all_digits_or_fail",
    arguments: 3,
    gives: type_of_first,
    compute: |args| {
        let column = constant(&args[2])?;
        check_digits(&args[0], args[1].data_type(), column.try_as_str().flatten()).map(|()| Arc::clone(&args[0]))
    },
};

pub(super) const KERNELS: [Kernel; 1] = [ALL_DIGITS];

/// Whether a table's column is declared as `numeric` without a precision, and is no array.
pub(crate) fn never_rounds(field: &Field) -> bool {
    field.data_type().is_decimal() && DeclaredType::of_field(field) == Some(DeclaredType::Numeric)
}

/// Fails if a value has more decimal places than a column of the type `to` holds.
pub(crate) fn check_stored_digits(values: &ArrayRef, to: &DataType, column: &str) -> DfResult<()> {
    check_digits(values, to, Some(column))
}

/// Returns an expression that fails where `value` has more decimal places than the type `to` holds.
pub(super) fn with_all_digits(value: Expr, to: &DataType, column: Option<String>) -> Expr {
    let typed_null = ScalarValue::try_from(to).unwrap_or(ScalarValue::Null);
    ALL_DIGITS.call([value, lit(typed_null), lit(ScalarValue::Utf8(column))])
}

fn check_digits(values: &ArrayRef, to: &DataType, column: Option<&str>) -> DfResult<()> {
    let from = values.data_type();
    if let DataType::List(item) = to {
        return match values.as_list_opt::<i32>() {
            Some(lists) => lists.iter().flatten().try_for_each(|items| check_digits(&items, item.data_type(), column)),
            None => check_digits(values, item.data_type(), column),
        };
    }
    let Some((_, scale)) = exact_digits(to) else { return Ok(()) };
    let may_be_longer = exact_digits(from).map_or(from.is_floating() || from.is_string(), |(_, places)| places > scale);
    if !may_be_longer {
        return Ok(());
    }
    let texts = cast(values, &DataType::Utf8View)?;
    for text in texts.as_string_view().iter().flatten() {
        let significant = from.is_floating().then(|| digits(text)).flatten();
        let text = significant.as_deref().unwrap_or(text);
        // The text of an array has several numbers.
        if text.split(['{', '}', '[', ']', ',', '"']).any(|number| places_of(number.trim()) > Some(scale.into())) {
            let place = column.map_or_else(|| "a cast to numeric".to_owned(), |name| format!("the column {name}"));
            let what = format!("the value {text:.80} would lose digits: {place} keeps {scale} decimal places");
            let hint = format!("write round(…, {scale}), or use a type with a scale, such as numeric(38, 18)");
            return Err(external(Error::invalid(what, hint).with_code(ErrorCode::OutOfRange)));
        }
    }
    Ok(())
}

/// Counts the decimal places that a number needs. Returns `None` for zero, and for a text that is no number.
fn places_of(number: &str) -> Option<i64> {
    let (mantissa, exponent) = number.split_once(['e', 'E']).unwrap_or((number, "0"));
    let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    let digits = || whole.trim_start_matches(['+', '-']).bytes().chain(fraction.bytes());
    let zeros = digits().rev().position(|digit| digit != b'0').filter(|_| digits().all(|it| it.is_ascii_digit()))?;
    Some(fraction.len() as i64 - zeros as i64 - i64::from(exponent.parse::<i32>().ok()?))
}
