//! Tells whether a table's columns hold a sink's values unchanged. Nobody watches a sink as it rounds.

use arrow::datatypes::{DataType, FieldRef, Schema, TimeUnit};
use shoal_arrow::type_names::sql_type_name;
use shoal_delta::storable_type;
use shoal_types::{Error, Result};

/// Checks the input's columns against those of the table, or else against those that a new table would get.
/// A column without a counterpart is left to the statement, which refuses it.
pub(crate) fn check_columns(input: &Schema, table: Option<&Schema>) -> Result<()> {
    for field in input.fields() {
        let (name, from) = (field.name(), field.data_type());
        let stored = match table {
            Some(table) => find_column(table, name).map(|at| table.field(at).data_type().clone()),
            None => storable_type(from),
        };
        let Some(to) = stored.filter(|to| !is_lossless(from, to)) else { continue };
        let (from, to) = (sql_type_name(from), sql_type_name(&to));
        // The names of timestamps do not tell their unit.
        let loss = if from == to {
            "has nanoseconds, which a Delta table would cut to microseconds".to_owned()
        } else {
            format!("is {from}, whose values could change in the table's {to}")
        };
        // A cast to a plain TIMESTAMP keeps nanoseconds.
        let to = to.replace("TIMESTAMP", "TIMESTAMP(6)");
        return Err(Error::invalid(
            format!("the column {name} {loss}"),
            format!("let the sink read a materialized view that has CAST({name} AS {to}), or change the column's type"),
        ));
    }
    Ok(())
}

/// Whether each value either stays what it is, or fails the write as out of range.
pub fn is_lossless(from: &DataType, to: &DataType) -> bool {
    use DataType::*;
    match (from, to) {
        _ if from == to => true,
        (Null, _) => true,
        (Dictionary(_, plain), _) => is_lossless(plain, to),
        (List(item) | LargeList(item) | FixedSizeList(item, _), List(stored)) => {
            is_lossless(item.data_type(), stored.data_type())
        }
        (Struct(fields), Struct(stored)) => {
            let stored = Schema::new(stored.clone());
            fields.iter().all(|field| {
                find_column(&stored, field.name())
                    .is_some_and(|at| is_lossless(field.data_type(), stored.field(at).data_type()))
            })
        }
        (Map(entries, _), Map(stored, _)) => match (entries.data_type(), stored.data_type()) {
            (Struct(parts), Struct(stored)) => {
                parts.iter().zip(stored.iter()).all(|(part, stored)| is_lossless(part.data_type(), stored.data_type()))
            }
            _ => false,
        },
        (Timestamp(unit, _), Timestamp(..)) => *unit != TimeUnit::Nanosecond,
        (Date32 | Date64, Date32 | Timestamp(..)) | (Time32(_) | Time64(_), Time64(TimeUnit::Nanosecond)) => true,
        (Binary | LargeBinary | BinaryView | FixedSizeBinary(_), Binary | LargeBinary | BinaryView) => true,
        (Int8 | Int16 | UInt8 | UInt16 | Float16, Float32 | Float64) | (Int32 | UInt32 | Float32, Float64) => true,
        _ if to.is_string() => !from.is_nested(),
        _ => scale(from).zip(scale(to)).is_some_and(|(from, to)| from <= to),
    }
}

/// The digits after the point of an exact number.
fn scale(of: &DataType) -> Option<i8> {
    use DataType::*;
    match of {
        Decimal32(_, scale) | Decimal64(_, scale) | Decimal128(_, scale) | Decimal256(_, scale) => Some(*scale),
        _ => of.is_integer().then_some(0),
    }
}

pub(crate) fn find_column(schema: &Schema, name: &str) -> Option<usize> {
    let is_like = |field: &FieldRef| field.name().to_lowercase() == name.to_lowercase();
    schema.index_of(name).ok().or_else(|| schema.fields().iter().position(is_like))
}
