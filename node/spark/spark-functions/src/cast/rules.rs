//! Which casts exist, and what is known of them without a value.

use datafusion::common::Result;
use shoal_spark_plan::SparkType::{self, *};
use shoal_spark_plan::StructField;

use crate::{TypedExpr, error, refusal};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CastMode {
    /// A value that does not fit fails the query.
    Ansi,
    /// It becomes NULL.
    Try,
    /// ANSI mode is off: an integer wraps around, and most other values become NULL.
    Legacy,
}

impl CastMode {
    /// Intervals fail on overflow even with ANSI mode off.
    pub(crate) fn for_intervals(self) -> Self {
        if self == Self::Legacy { Self::Ansi } else { self }
    }
}

/// Fails if the mode has no such cast.
pub(super) fn check(value: &TypedExpr, to: &SparkType, mode: CastMode) -> Result<()> {
    let from = &value.data_type;
    if exists(from, to, mode) {
        return Ok(());
    }
    let is_interval = |of: &SparkType| matches!(of, YearMonthInterval | DayTimeInterval);
    if [(from, to), (to, from)].iter().any(|(one, other)| is_interval(one) && decimal_shape(other).is_some()) {
        // The unit is the interval's last field, which our types do not keep.
        let remedy =
            "cast `end - start` where it is computed, or divide or multiply by an interval such as INTERVAL '1' DAY";
        return Err(refusal("casts between intervals and numbers", remedy));
    }
    let (class, remedy) = match (from, to) {
        (Date, to) if to.is_numeric() => ("CAST_WITH_FUNC_SUGGESTION", " Use the function `UNIX_DATE`."),
        (from, Date) if from.is_numeric() => ("CAST_WITH_FUNC_SUGGESTION", " Use the function `DATE_FROM_UNIX_DATE`."),
        (Date | Timestamp, Boolean) | (Boolean, Timestamp) | (Byte | Short | Integer | Long, Binary) => {
            ("CAST_WITH_CONF_SUGGESTION", " ANSI mode has no such cast.")
        }
        _ => ("CAST_WITHOUT_SUGGESTION", ""),
    };
    let what =
        format!("Cannot resolve \"{}\": cannot cast \"{}\" to \"{}\".{remedy}", value.name, from.sql(), to.sql());
    Err(error(&format!("DATATYPE_MISMATCH.{class}"), what))
}

fn exists(from: &SparkType, to: &SparkType, mode: CastMode) -> bool {
    let exists = |from: &SparkType, to: &SparkType| exists(from, to, mode);
    match (from, to) {
        _ if mode == CastMode::Legacy && super::legacy::is_added(from, to) => true,
        (Null, _) | (_, String) => true,
        (Array { element: from, .. }, Array { element: to, .. }) => exists(from, to),
        (Map { key, value, .. }, Map { key: to_key, value: to_value, .. }) => {
            exists(key, to_key) && exists(value, to_value)
        }
        (Struct(from), Struct(to)) => {
            from.len() == to.len() && from.iter().zip(to).all(|(from, to)| exists(&from.data_type, &to.data_type))
        }
        (String, to) => !matches!(to, Null | Array { .. } | Map { .. } | Struct(_)),
        (Date | Timestamp | TimestampNtz, Date | Timestamp | TimestampNtz) => true,
        (Boolean | Timestamp, number) | (number, Boolean | Timestamp) if number.is_numeric() => true,
        _ => from == to || (from.is_numeric() && to.is_numeric()),
    }
}

/// Returns the precision and scale of the narrowest decimal for an exact type.
pub(crate) fn decimal_shape(of: &SparkType) -> Option<(i32, i32)> {
    match *of {
        Byte => Some((3, 0)),
        Short => Some((5, 0)),
        Integer => Some((10, 0)),
        Long => Some((20, 0)),
        Decimal { precision, scale } => Some((precision.into(), scale.into())),
        _ => None,
    }
}

/// Whether Arrow's cast cannot fail, and gives Spark's value.
pub(super) fn is_native(from: &SparkType, to: &SparkType) -> bool {
    match (from, to) {
        (String, String) | (Binary, Binary) | (Float | Byte | Short | Integer | Long, Float | Double) => true,
        // Both the digits and the power of ten are exact as doubles, so their quotient is rounded once.
        (Decimal { precision, .. }, Double) => *precision <= 15,
        (Decimal { .. }, to) if to.is_integral() => false,
        _ => {
            decimal_shape(from).zip(decimal_shape(to)).is_some_and(|((precision, scale), (to_precision, to_scale))| {
                to_scale >= scale && to_precision - to_scale >= precision - scale
            })
        }
    }
}

/// Whether Spark declares the result nullable even if the operand is not.
pub(super) fn is_nullable(from: &SparkType, to: &SparkType) -> bool {
    match (from, to) {
        (_, String) | (String, Binary) | (Timestamp, Date) => false,
        (Boolean, Decimal { precision, scale }) => *precision as i8 == *scale,
        (Date, to) if to.is_numeric() || *to == Boolean => true,
        (String, _) | (Float | Double, Timestamp) | (Timestamp, Byte | Short | Integer) | (_, Date) => true,
        (_, Decimal { .. }) => !is_native(from, to),
        (Float | Double | Decimal { .. }, to) => to.is_integral(),
        _ => false,
    }
}

/// Returns the type that `try_cast` gives: its elements and fields may be NULL.
pub(super) fn with_nulls(from: &SparkType, to: &SparkType) -> SparkType {
    match (from, to) {
        _ if from == to => to.clone(),
        (Array { element: from, .. }, Array { element, .. }) => SparkType::array(with_nulls(from, element)),
        (Map { value: from, .. }, Map { key, value, .. }) => SparkType::map(*key.clone(), with_nulls(from, value)),
        (Struct(from), Struct(fields)) => {
            let field = |(from, to): (&StructField, &StructField)| {
                StructField::new(&to.name, with_nulls(&from.data_type, &to.data_type))
            };
            Struct(from.iter().zip(fields).map(field).collect())
        }
        _ => to.clone(),
    }
}
