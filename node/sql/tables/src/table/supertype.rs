//! The common supertype of a column whose files have it in different types.

use std::collections::HashMap;
use std::sync::Arc;

use arrow::datatypes::{DataType, Field, FieldRef, Fields, Schema, TimeUnit};
use shoal_arrow::type_names::sql_type_name;
use shoal_types::{Error, Result};

use super::nested::children;

/// Digits of the widest decimals: of 128 and of 256 bits.
const DIGITS_128: u8 = 38;
const DIGITS_256: u8 = 76;

/// Unites the schemas of a table's files by column name, in order of first appearance. Every column is nullable, since
/// a file may lack it.
///
/// # Errors
///
/// `Invalid`, naming both files and types, if two types have no supertype.
pub(super) fn unite_schemas<'a>(files: impl IntoIterator<Item = (&'a str, &'a Schema)>) -> Result<Schema> {
    let mut fields: Vec<FieldRef> = Vec::new();
    // Each column's index in `fields`, and the file that gave it its type.
    let mut known: HashMap<&str, (usize, &str)> = HashMap::new();
    for (file, schema) in files {
        for field in schema.fields() {
            let Some((at, from)) = known.get_mut(field.name().as_str()) else {
                known.insert(field.name(), (fields.len(), file));
                fields.push(Arc::new(Field::new(field.name(), field.data_type().clone(), true)));
                continue;
            };
            let before = fields[*at].data_type();
            if before == field.data_type() {
                continue;
            }
            let wider = supertype(before, field.data_type()).ok_or_else(|| unlike(field, file, before, from))?;
            if wider != *before {
                *from = file;
                fields[*at] = Arc::new(Field::new(field.name(), wider, true));
            }
        }
    }
    Ok(Schema::new(fields))
}

fn unlike(field: &Field, file: &str, before: &DataType, from: &str) -> Error {
    let (name, here, there) = (field.name(), sql_type_name(field.data_type()), sql_type_name(before));
    Error::invalid(
        format!("column '{name}' is {here} in {file} and {there} in {from}: no table of both"),
        format!(
            "cast it in a query for each, and put these together: SELECT CAST(\"{name}\" AS VARCHAR) … UNION ALL …"
        ),
    )
}

/// Returns the type that holds the values of both, if there is one.
///
/// Integers widen to `DOUBLE` with floats, and to decimals with decimals. Structs get the fields of both, by name. A
/// timestamp without a zone is taken as UTC if the other has one.
pub(super) fn supertype(one: &DataType, other: &DataType) -> Option<DataType> {
    use DataType::{Date32, Date64, Float16, Float32, Float64, Int64, Null, Struct, Time32, Time64, Timestamp};
    use DataType::{FixedSizeList, LargeList, List};
    if one == other {
        return Some(one.clone());
    }
    match (one, other) {
        (Null, known) | (known, Null) => Some(known.clone()),
        (DataType::Dictionary(_, values), other) | (other, DataType::Dictionary(_, values)) => supertype(values, other),
        (one, other) if is_text(one) && is_text(other) => Some(DataType::Utf8View),
        (one, other) if is_binary(one) && is_binary(other) => Some(DataType::BinaryView),
        (Float16 | Float32 | Float64, number) | (number, Float16 | Float32 | Float64) if number.is_numeric() => {
            Some(Float64)
        }
        (one, other) if one.is_integer() && other.is_integer() => match (one, other) {
            // No integer holds both.
            (DataType::UInt64, _) | (_, DataType::UInt64) => Some(DataType::Decimal128(20, 0)),
            _ => Some(Int64),
        },
        (one, other) if one.is_numeric() && other.is_numeric() => decimal(digits(one)?, digits(other)?),
        (Date32, Date64) | (Date64, Date32) => Some(Date64),
        (Date32 | Date64, time @ Timestamp(_, None)) | (time @ Timestamp(_, None), Date32 | Date64) => {
            Some(time.clone())
        }
        (Timestamp(one, zone), Timestamp(other, same)) => {
            let zone = if zone == same { zone.clone() } else { Some("UTC".into()) };
            Some(Timestamp(finer(*one, *other), zone))
        }
        (Time32(one) | Time64(one), Time32(other) | Time64(other)) => Some(match finer(*one, *other) {
            unit @ (TimeUnit::Second | TimeUnit::Millisecond) => Time32(unit),
            unit => Time64(unit),
        }),
        (Struct(one), Struct(other)) => Some(Struct(fields_of_both(one, other)?)),
        (List(one), List(other)) => item_of_both(one, other).map(List),
        (LargeList(one), LargeList(other)) => item_of_both(one, other).map(LargeList),
        // Between two kinds of list Arrow casts, which cannot add a field to a struct.
        (
            List(item) | LargeList(item) | FixedSizeList(item, _),
            List(same) | LargeList(same) | FixedSizeList(same, _),
        ) if have_same_fields(item.data_type(), same.data_type()) => {
            let is_large = matches!((one, other), (LargeList(_), _) | (_, LargeList(_)));
            item_of_both(item, same).map(|item| if is_large { LargeList(item) } else { List(item) })
        }
        // Writers name the parts of a map differently.
        (DataType::Map(..), DataType::Map(..)) if sql_type_name(one) == sql_type_name(other) => Some(one.clone()),
        _ => None,
    }
}

fn item_of_both(one: &Field, other: &Field) -> Option<FieldRef> {
    Some(Arc::new(Field::new(one.name(), supertype(one.data_type(), other.data_type())?, true)))
}

/// Whether the structs in two types have fields of the same names, at any depth.
fn have_same_fields(one: &DataType, other: &DataType) -> bool {
    let agree = |field: &FieldRef, same: &FieldRef| have_same_fields(field.data_type(), same.data_type());
    match (one, other) {
        (DataType::Struct(one), DataType::Struct(other)) => {
            one.len() == other.len()
                && one.iter().all(|field| other.find(field.name()).is_some_and(|(_, same)| agree(field, same)))
        }
        _ => children(one).iter().zip(children(other)).all(|(field, same)| agree(field, same)),
    }
}

fn fields_of_both(one: &Fields, other: &Fields) -> Option<Fields> {
    let mut fields: Vec<FieldRef> = Vec::with_capacity(one.len().max(other.len()));
    for field in one {
        let data_type = match other.iter().find(|same| same.name() == field.name()) {
            Some(same) => supertype(field.data_type(), same.data_type())?,
            None => field.data_type().clone(),
        };
        fields.push(Arc::new(Field::new(field.name(), data_type, true)));
    }
    let new = other.iter().filter(|field| one.iter().all(|known| known.name() != field.name()));
    fields.extend(new.map(|field| Arc::new(Field::new(field.name(), field.data_type().clone(), true))));
    Some(fields.into())
}

fn is_text(of: &DataType) -> bool {
    matches!(of, DataType::Utf8 | DataType::LargeUtf8 | DataType::Utf8View)
}

fn is_binary(of: &DataType) -> bool {
    use DataType::{Binary, BinaryView, FixedSizeBinary, LargeBinary};
    matches!(of, Binary | LargeBinary | BinaryView | FixedSizeBinary(_))
}

fn finer(one: TimeUnit, other: TimeUnit) -> TimeUnit {
    one.max(other)
}

/// Returns the digits before and after the point of an exact numeric type.
fn digits(of: &DataType) -> Option<(i16, i16)> {
    use DataType::{
        Decimal32, Decimal64, Decimal128, Decimal256, Int8, Int16, Int32, Int64, UInt8, UInt16, UInt32, UInt64,
    };
    Some(match of {
        Int8 | UInt8 => (3, 0),
        Int16 | UInt16 => (5, 0),
        Int32 | UInt32 => (10, 0),
        Int64 => (19, 0),
        UInt64 => (20, 0),
        Decimal32(digits, scale) | Decimal64(digits, scale) | Decimal128(digits, scale) | Decimal256(digits, scale) => {
            (i16::from(*digits) - i16::from(*scale), i16::from(*scale))
        }
        _ => return None,
    })
}

fn decimal(one: (i16, i16), other: (i16, i16)) -> Option<DataType> {
    let scale = one.1.max(other.1);
    let digits = u8::try_from(one.0.max(other.0) + scale).ok()?;
    let scale = i8::try_from(scale).ok()?;
    if digits <= DIGITS_128 {
        return Some(DataType::Decimal128(digits, scale));
    }
    (digits <= DIGITS_256).then_some(DataType::Decimal256(digits, scale))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(one: DataType, other: DataType, wanted: Option<DataType>) {
        assert_eq!(supertype(&one, &other), wanted, "{one} and {other}");
        if !one.is_nested() {
            assert_eq!(supertype(&other, &one), wanted, "{other} and {one}");
        }
    }

    fn fields(of: &[(&str, DataType)]) -> Fields {
        of.iter().map(|(name, data_type)| Field::new(*name, data_type.clone(), true)).collect()
    }

    #[test]
    fn numbers_widen_to_what_holds_both() {
        use DataType::{Decimal128, Decimal256, Float32, Float64, Int32, Int64, UInt32, UInt64, Utf8};
        check(Int32, Int64, Some(Int64));
        check(UInt32, Int32, Some(Int64));
        check(UInt64, Int64, Some(Decimal128(20, 0)));
        check(Int64, Float32, Some(Float64));
        check(Decimal128(9, 2), Decimal128(12, 4), Some(Decimal128(12, 4)));
        check(Decimal128(12, 2), Decimal128(12, 4), Some(Decimal128(14, 4)));
        check(Decimal128(12, 2), Int32, Some(Decimal128(12, 2)));
        check(Decimal128(38, 30), Int64, Some(Decimal256(49, 30)));
        check(Decimal128(12, 2), Float64, Some(Float64));
        check(Int32, Utf8, None);
    }

    #[test]
    fn times_keep_their_finest_unit_and_become_utc_beside_a_zone() {
        use DataType::{Date32, Timestamp};
        use TimeUnit::{Microsecond, Millisecond, Nanosecond};
        check(Timestamp(Millisecond, None), Timestamp(Nanosecond, None), Some(Timestamp(Nanosecond, None)));
        check(Date32, Timestamp(Microsecond, None), Some(Timestamp(Microsecond, None)));
        let berlin = Timestamp(Microsecond, Some("Europe/Berlin".into()));
        check(berlin, Timestamp(Microsecond, None), Some(Timestamp(Microsecond, Some("UTC".into()))));
    }

    #[test]
    fn nested_fields_are_united_by_name() {
        use DataType::{Int32, Int64, List, Struct, Utf8};
        let one = Struct(fields(&[("a", Int32), ("b", Utf8)]));
        let two = Struct(fields(&[("c", Utf8), ("a", Int64)]));
        let both = Struct(fields(&[("a", Int64), ("b", Utf8), ("c", Utf8)]));
        check(one.clone(), two.clone(), Some(both.clone()));
        let list = |items| List(Arc::new(Field::new("item", items, true)));
        check(list(one.clone()), list(two), Some(list(both)));
        check(one, Struct(fields(&[("a", Utf8)])), None);
    }

    #[test]
    fn what_cannot_be_one_column_names_both_files_and_types() {
        let schema = |data_type| Schema::new(vec![Field::new("v", data_type, true)]);
        let (one, two, three) = (schema(DataType::Int32), schema(DataType::Int64), schema(DataType::Utf8));
        let error =
            unite_schemas([("1.parquet", &one), ("2.parquet", &two), ("3.parquet", &three)]).unwrap_err().to_string();
        assert!(error.contains("'v' is VARCHAR in 3.parquet and BIGINT in 2.parquet"), "{error}");
    }
}
