//! Finds the type to which a column widens.

use std::sync::Arc;

use arrow::datatypes::{DECIMAL128_MAX_PRECISION, DataType, Field, FieldRef, Schema};
use shoal_delta::storable_type;
use shoal_optimizer::exact_digits;

use crate::session::values::lossless::find_column;

/// Returns a type that holds the values of a column and the given ones. Without one, it is the column's own.
pub(super) fn wider_type(column: &DataType, given: &DataType) -> DataType {
    storable_type(given).map_or_else(|| column.clone(), |given| wider(column, &given))
}

fn wider(column: &DataType, given: &DataType) -> DataType {
    use DataType::{Date32, Decimal128, Float32, Float64, List, Map, Struct, Timestamp};
    match (column, given) {
        (Struct(own), Struct(members)) => {
            let (names, mut fields) = (Schema::new(own.clone()), own.to_vec());
            for member in members {
                match find_column(&names, member.name()) {
                    Some(at) => fields[at] = wider_field(&own[at], member),
                    None => fields.push(Arc::clone(member)),
                }
            }
            Struct(fields.into())
        }
        (List(item), List(given)) => List(wider_field(item, given)),
        (Map(entries, is_sorted), Map(given, _)) => Map(wider_field(entries, given), *is_sorted),
        (Date32, Timestamp(..)) | (Float32, Float64) => given.clone(),
        _ if column.is_integer() && given.is_floating() => Float64,
        _ if column.is_integer() && given.is_integer() => {
            if given.primitive_width() > column.primitive_width() {
                given.clone()
            } else {
                column.clone()
            }
        }
        // A declared DECIMAL stays exact, so it does not follow a float or an integer.
        (_, Decimal128(..)) if let (Some(own), Some(its)) = (exact_digits(column), exact_digits(given)) => {
            let whole = |(digits, scale): (u8, i8)| digits.saturating_sub(scale.unsigned_abs());
            let scale = own.1.max(its.1);
            Decimal128((whole(own).max(whole(its)) + scale.unsigned_abs()).min(DECIMAL128_MAX_PRECISION), scale)
        }
        _ => column.clone(),
    }
}

fn wider_field(column: &Field, given: &Field) -> FieldRef {
    Arc::new(column.clone().with_data_type(wider(column.data_type(), given.data_type())))
}
