//! Spark's implicit casts. Beside another type, text is parsed in ANSI mode; otherwise the other value is printed.

use datafusion::common::Result;
use shoal_spark_plan::SparkType::{self, *};
use shoal_spark_plan::StructField;

use crate::cast::decimal_shape;
use crate::{ExprContext, TypedExpr, cast, error};

/// Returns the narrowest type to which both are widened, as for `UNION` and `coalesce`.
pub fn common_type(one: &SparkType, other: &SparkType, context: ExprContext<'_>) -> Option<SparkType> {
    widen(one, other, context.is_ansi(), &|one, other| context.settings.same_name(one, other))
}

/// Like [`common_type`], but the fields of structs match by position.
pub(crate) fn compared_type(one: &SparkType, other: &SparkType, context: ExprContext<'_>) -> Option<SparkType> {
    widen(one, other, context.is_ansi(), &|_, _| true)
}

/// Returns the type from which the common type of many is sought. With ANSI mode off, text is taken first.
pub(crate) fn first_type<'a>(mut types: impl Iterator<Item = &'a SparkType>, context: ExprContext<'_>) -> SparkType {
    if !context.is_ansi() && types.any(|of| *of == String) { String } else { Null }
}

/// Casts values to their common type, and to one Arrow layout. `call` names them in the error.
pub fn coerce_all(values: Vec<TypedExpr>, call: &str, context: ExprContext<'_>) -> Result<Vec<TypedExpr>> {
    let first = first_type(values.iter().map(|value| &value.data_type), context);
    let Some(common) = values.iter().try_fold(first, |common, value| common_type(&common, &value.data_type, context))
    else {
        return Err(different_types(&values, call));
    };
    values.into_iter().map(|value| cast(value, &common, context.cast_mode(), context)).collect()
}

pub(crate) fn different_types(values: &[TypedExpr], call: &str) -> datafusion::common::DataFusionError {
    let types: Vec<_> = values.iter().map(|value| format!("\"{}\"", value.data_type.sql())).collect();
    let what = format!("Cannot resolve \"{call}\": its inputs must have one type, but have [{}].", types.join(", "));
    error("DATATYPE_MISMATCH.DATA_DIFF_TYPES", what)
}

/// Whether a function that wants `to` takes `from`.
pub(crate) fn casts_implicitly(from: &SparkType, to: &SparkType) -> bool {
    match (from, to) {
        (Null, _) => true,
        (Array { element: from, .. }, Array { element: to, .. }) => is_assignable(from, to),
        (Map { key, value, .. }, Map { key: to_key, value: to_value, .. }) => {
            is_assignable(key, to_key) && is_assignable(value, to_value)
        }
        (Struct(from), Struct(to)) => {
            from.len() == to.len()
                && from.iter().zip(to).all(|(from, to)| is_assignable(&from.data_type, &to.data_type))
        }
        (String, other) | (other, String) => !matches!(other, Null | Array { .. } | Map { .. } | Struct(_)),
        (Date | Timestamp | TimestampNtz, Date | Timestamp | TimestampNtz) => true,
        _ => from == to || (from.is_numeric() && to.is_numeric()),
    }
}

/// Inside another value, text is not parsed.
fn is_assignable(from: &SparkType, to: &SparkType) -> bool {
    if *from == String { *to == String } else { casts_implicitly(from, to) }
}

fn widen(
    one: &SparkType,
    other: &SparkType,
    is_ansi: bool,
    same_name: &dyn Fn(&str, &str) -> bool,
) -> Option<SparkType> {
    let inner = |one, other| widen(one, other, is_ansi, same_name);
    Some(match (one, other) {
        _ if one == other => one.clone(),
        (Null, only) | (only, Null) => only.clone(),
        (Array { element, contains_null }, Array { element: other, contains_null: other_null }) => {
            let common = inner(element, other)?;
            let contains_null = *contains_null || *other_null || parses(element, other, &common);
            Array { element: Box::new(common), contains_null }
        }
        (Map { key, value, contains_null }, Map { key: other_key, value: other, contains_null: other_null }) => {
            let common_key = inner(key, other_key).filter(|common| !parses(key, other_key, common))?;
            let common = inner(value, other)?;
            let contains_null = *contains_null || *other_null || parses(value, other, &common);
            Map { key: Box::new(common_key), value: Box::new(common), contains_null }
        }
        (Struct(fields), Struct(others)) if fields.len() == others.len() => {
            let field = |(one, other): (&StructField, &StructField)| {
                let common = widen(&one.data_type, &other.data_type, is_ansi, same_name)?;
                let is_nullable =
                    one.is_nullable || other.is_nullable || parses(&one.data_type, &other.data_type, &common);
                same_name(&one.name, &other.name)
                    .then(|| StructField { is_nullable, ..StructField::new(&one.name, common) })
            };
            Struct(fields.iter().zip(others).map(field).collect::<Option<_>>()?)
        }
        (String, other) | (other, String) if !is_ansi => match other {
            Boolean | Binary | CalendarInterval | Array { .. } | Map { .. } | Struct(_) => return None,
            _ => String,
        },
        (Float, whole) | (whole, Float) if !is_ansi && whole.is_integral() => Float,
        (String, other) | (other, String) => match other {
            _ if other.is_integral() => Long,
            _ if other.is_numeric() => Double,
            Boolean | Binary | Date | Timestamp | TimestampNtz | Time => other.clone(),
            _ => return None,
        },
        (Timestamp, Date | TimestampNtz) | (Date | TimestampNtz, Timestamp) => Timestamp,
        (Date, TimestampNtz) | (TimestampNtz, Date) => TimestampNtz,
        (Float | Double, number) | (number, Float | Double) if number.is_numeric() => Double,
        _ => {
            let ((precision, scale), (other_precision, other_scale)) = decimal_shape(one).zip(decimal_shape(other))?;
            if one.is_integral() && other.is_integral() {
                return Some(if precision > other_precision { one } else { other }.clone());
            }
            // Digits before the point count for more than those after it.
            let whole = (precision - scale).max(other_precision - other_scale);
            let scale = scale.max(other_scale).min(i32::from(SparkType::PRECISION_MAX) - whole);
            Decimal { precision: (whole + scale) as u8, scale: scale as i8 }
        }
    })
}

/// Whether one of two types is text that is parsed. Spark declares the result of that nullable.
fn parses(one: &SparkType, other: &SparkType, common: &SparkType) -> bool {
    (*one == String || *other == String) && !matches!(common, String | Binary)
}
