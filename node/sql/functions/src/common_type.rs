//! Gives the values that share a column their common type, where DataFusion would choose another one.
//!
//! | values | common type | DataFusion's |
//! |---|---|---|
//! | `n` and `'0'` | that of `n` | text, in which `'9'` is greater than `'100'` |
//! | a DECIMAL and a float | DOUBLE | a DECIMAL with 15 places, in which `1e-20` is 0 |

use std::sync::Arc;

use arrow::datatypes::{DECIMAL128_MAX_PRECISION, DataType, Field, TimeUnit};
use datafusion::common::ScalarValue;
use datafusion::logical_expr::{Expr, cast, lit};

use crate::decimal_floats::DOUBLE_DIGITS;
use crate::intervals::{INTERVAL, is_span};
use crate::kernel::value_type;
use crate::timestamp_casts::with_unit;

/// An expression that may be replaced, with its type.
pub struct TypedValue<'a> {
    pub expr: &'a mut Expr,
    pub of: DataType,
}

impl TypedValue<'_> {
    fn text(&self) -> Option<&str> {
        self.expr.as_literal()?.try_as_str()?
    }

    fn set(&mut self, value: ScalarValue) {
        (self.of, *self.expr) = (value.data_type(), lit(value));
    }

    fn cast_to(&mut self, to: DataType) {
        (*self.expr, self.of) = (cast(std::mem::take(self.expr), to.clone()), to);
    }
}

/// Converts those values for which DataFusion's own rules would not find the right type.
pub(crate) fn unify(values: &mut [TypedValue]) {
    type_string_literals(values);
    let mut types: Vec<DataType> = Vec::new();
    for value in values.iter() {
        if !types.contains(&value.of) {
            types.push(value.of.clone());
        }
    }
    for value in values {
        let to = types.iter().fold(value.of.clone(), |own, other| with_doubles(&own, other));
        if to != value.of {
            value.cast_to(to);
        }
    }
}

/// Unifies values where the digits of literals are no longer known. Beside a DECIMAL, a float such as `1.19` is exact
/// if it has few digits.
pub fn unify_with_exact_literals(values: &mut [TypedValue]) {
    let exact = |value: &TypedValue| value.expr.as_literal().and_then(short_decimal);
    let is_float = |value: &&TypedValue| value_type(&value.of).is_floating();
    if values.iter().any(|value| value.of.is_decimal()) && values.iter().filter(is_float).all(|it| exact(it).is_some())
    {
        for value in values.iter_mut() {
            if let Some(decimal) = exact(value) {
                value.set(decimal);
            }
        }
    }
    unify(values);
}

/// Returns the DECIMAL that a DOUBLE prints as, if every such DECIMAL has a DOUBLE of its own.
pub fn short_decimal(float: &ScalarValue) -> Option<ScalarValue> {
    let ScalarValue::Float64(Some(float)) = float else { return None };
    decimal_of(&float.to_string())
        .filter(|decimal| matches!(decimal, ScalarValue::Decimal128(_, digits, _) if *digits <= DOUBLE_DIGITS))
}

/// Reads digits with an optional sign and point.
pub fn decimal_of(text: &str) -> Option<ScalarValue> {
    let (whole, fraction) = text.split_once('.').unwrap_or((text, ""));
    let digits = whole.trim_start_matches(['-', '+', '0']).len() + fraction.len();
    let digits = u8::try_from(digits.max(1)).ok().filter(|digits| *digits <= DECIMAL128_MAX_PRECISION)?;
    let unscaled = format!("{whole}{fraction}").parse().ok().filter(|_| !fraction.starts_with(['-', '+']))?;
    Some(ScalarValue::Decimal128(Some(unscaled), digits, i8::try_from(fraction.len()).ok()?))
}

/// Reads a number as the type `beside`, or as a wider type if that would change it. Returns `None` for a word.
pub(crate) fn number_of(text: &str, beside: &DataType) -> Option<ScalarValue> {
    let (text, beside) = (text.trim(), value_type(beside));
    let float = text.parse::<f64>().ok()?;
    if beside.is_floating() {
        let is_narrow = *beside == DataType::Float32 && ((float as f32).is_finite() || !float.is_finite());
        return if is_narrow { text.parse::<f32>().ok().map(ScalarValue::from) } else { Some(float.into()) };
    }
    let integer = text.parse::<i64>().ok().filter(|_| beside.is_integer()).map(ScalarValue::from);
    integer
        .map(|integer| integer.cast_to(beside).unwrap_or(integer))
        .or_else(|| decimal_of(text))
        .or_else(|| float.is_finite().then(|| float.into()))
}

/// Gives each string literal the type of the other values. A text that is no literal has a type of its own.
fn type_string_literals(values: &mut [TypedValue]) {
    let is_literal = |value: &&mut TypedValue| value.expr.as_literal().is_some_and(|it| it.try_as_str().is_some());
    let (literals, others): (Vec<_>, Vec<_>) = values.iter_mut().partition(is_literal);
    let types = others.iter().map(|value| value_type(&value.of)).filter(|of| !of.is_null());
    let breadth = |of: &&DataType| {
        let has_zone = matches!(of, DataType::Timestamp(_, Some(_)));
        (of.is_string(), of.is_floating(), of.is_decimal(), has_zone, of.primitive_width())
    };
    let Some(beside) = types.max_by_key(breadth) else { return };
    // A word beside numbers, as in `ELSE 'none'`, can only mean a column of text.
    let is_word = |literal: &&mut TypedValue| literal.text().is_some_and(|text| number_of(text, beside).is_none());
    if beside.is_string() || beside.is_numeric() && literals.iter().any(is_word) {
        return;
    }
    for literal in literals {
        match literal.text() {
            None => literal.set(ScalarValue::Null),
            Some(text) if beside.is_numeric() => number_of(text, beside).into_iter().for_each(|it| literal.set(it)),
            Some(text) => literal_type(text, beside).into_iter().for_each(|to| literal.cast_to(to)),
        }
    }
}

fn literal_type(text: &str, beside: &DataType) -> Option<DataType> {
    Some(match beside {
        DataType::Timestamp(..) => {
            let fraction = text.split_once('.').map_or("", |(_, fraction)| fraction);
            let has_nanoseconds = fraction.bytes().take_while(u8::is_ascii_digit).skip(6).any(|digit| digit != b'0');
            with_unit(beside, if has_nanoseconds { TimeUnit::Nanosecond } else { TimeUnit::Microsecond })
        }
        _ if is_span(beside) => INTERVAL,
        DataType::List(item) if !item.data_type().is_null() => DataType::new_list(item.data_type().clone(), true),
        _ if beside.is_temporal() || *beside == DataType::Boolean => beside.clone(),
        _ => return None,
    })
}

/// Returns a type with DOUBLE wherever it has a DECIMAL and `other` a float, or the reverse.
fn with_doubles(own: &DataType, other: &DataType) -> DataType {
    use DataType::{FixedSizeList, LargeList, List, Struct};
    let part = |field: &Field, other: &Field| {
        Arc::new(field.clone().with_data_type(with_doubles(field.data_type(), other.data_type())))
    };
    match (value_type(own), value_type(other)) {
        (own, other) if own.is_decimal() && other.is_floating() || own.is_floating() && other.is_decimal() => {
            DataType::Float64
        }
        (
            List(item) | LargeList(item) | FixedSizeList(item, _),
            List(other) | LargeList(other) | FixedSizeList(other, _),
        ) => Some(part(item, other)).filter(|changed| changed != item).map_or_else(|| own.clone(), List),
        (Struct(fields), Struct(others)) if fields.len() == others.len() => {
            let pairs = fields.iter().zip(others);
            Struct(pairs.map(|(field, at)| part(field, others.find(field.name()).map_or(at, |(_, it)| it))).collect())
        }
        _ => own.clone(),
    }
}
