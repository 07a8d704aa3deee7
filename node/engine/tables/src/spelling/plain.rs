//! The functions that order and compare the texts of a plain column. They take any text, so none fails.
//!
//! A *key* sorts as the text's value does: blanks first, then the values, then all other texts. A placeholder has none.

use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray, StringViewArray, TimestampNanosecondArray};
use arrow::compute::cast;
use arrow::datatypes::{DataType, TimeUnit};
use chrono::{NaiveDateTime, Timelike};
use datafusion::common::{Result as DfResult, ScalarValue};
use datafusion::functions::core::expr_fn::coalesce;
use datafusion::logical_expr::{
    self, ColumnarValue, Expr, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, Volatility, lit,
};
use shoal_formats::spelling::date::WrittenDate;
use shoal_formats::spelling::{Spelling, is_placeholder};

use super::function::UTC;
use super::{SpelledColumn, SpelledType};

/// Stands between a key and its text, and sorts before every digit.
const SEPARATOR: char = '\u{1}';

/// A DOUBLE may not tell longer whole numbers apart.
const DOUBLE_DIGITS: usize = 15;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum PlainFunction {
    /// These three give NULL for a text that has no such value. That of a number is its key.
    Time,
    Moment,
    Number,
    TimeKey,
    NumberKey,
    /// A key with its text, for `min` and `max` to choose among.
    TimeChoice,
    NumberChoice,
    TextOfChoice,
    /// The key of a time, where a placeholder equals itself.
    TimeIdentity,
    /// The text, unless it is a placeholder.
    Present,
}

impl PlainFunction {
    const NAMES: [(Self, &'static str); 10] = [
        (Self::Time, "__plain_time"),
        (Self::Moment, "__plain_moment"),
        (Self::Number, "__plain_number"),
        (Self::TimeKey, "__time_key"),
        (Self::NumberKey, "__number_key"),
        (Self::TimeChoice, "__time_choice"),
        (Self::NumberChoice, "__number_choice"),
        (Self::TextOfChoice, "__text_of_choice"),
        (Self::TimeIdentity, "__time_identity"),
        (Self::Present, "__present"),
    ];

    /// Returns the function that an expression calls, if it is one of these.
    pub fn of(call: &Expr) -> Option<Self> {
        let Expr::ScalarFunction(call) = call else { return None };
        call.func.inner().downcast_ref::<PlainCall>().map(|it| it.function)
    }

    pub fn call(self, text: Expr) -> Expr {
        self.udf().call(vec![text])
    }

    fn udf(self) -> ScalarUDF {
        PlainCall { function: self, signature: Signature::any(1, Volatility::Immutable) }.into()
    }

    fn text(self, text: &str) -> Option<String> {
        let value = match self {
            Self::TextOfChoice => return Some(text.split_once(SEPARATOR)?.1.to_owned()),
            Self::Present => return (!is_placeholder(text)).then(|| text.to_owned()),
            Self::Number => return number_key(text),
            Self::NumberKey | Self::NumberChoice => number_key(text),
            _ => time(text).map(|it| key(it.and_utc().timestamp_micros(), &format!("{:03}", it.nanosecond() % 1000))),
        };
        match value {
            Some(key) if matches!(self, Self::TimeChoice | Self::NumberChoice) => {
                Some(format!("{key}{SEPARATOR}{text}"))
            }
            Some(key) => Some(key),
            None if is_placeholder(text) && self != Self::TimeIdentity => None,
            None => Some(format!("{}{SEPARATOR}{text}", if text.trim_ascii().is_empty() { 0 } else { 2 })),
        }
    }
}

impl SpelledColumn {
    /// Returns the value of a text for a comparison with another. A time without an offset is in the session's zone.
    pub fn plain_value(&self, text: Expr) -> Expr {
        let written = text.as_literal().and_then(|it| WrittenDate::parse(it.try_as_str()??));
        let function = match written.map_or(self.target == SpelledType::Moment, |it| it.offset.is_some()) {
            _ if self.is_numbers() => PlainFunction::Number,
            true => PlainFunction::Moment,
            false => PlainFunction::Time,
        };
        function.call(self.in_standard_spelling(text))
    }

    pub fn plain_key(&self, text: Expr) -> Expr {
        let function = if self.is_numbers() { PlainFunction::NumberKey } else { PlainFunction::TimeKey };
        function.call(self.in_standard_spelling(text))
    }

    /// Returns what is equal for all texts that spell the same time.
    pub fn time_identity(&self, text: Expr) -> Expr {
        PlainFunction::TimeIdentity.call(self.in_standard_spelling(text))
    }

    /// Gives dates in a local spelling that of ISO, and leaves other texts as they are.
    fn in_standard_spelling(&self, text: Expr) -> Expr {
        if self.is_plain() {
            return text;
        }
        let arguments = vec![text.clone(), lit(self.assumed_spelling().name()), lit(ScalarValue::Utf8(None))];
        let time = SpelledType::Timestamp.function().call(arguments);
        coalesce(vec![logical_expr::cast(time, DataType::Utf8View), text])
    }

    pub fn plain_choice(&self, text: Expr) -> Expr {
        (if self.is_numbers() { PlainFunction::NumberChoice } else { PlainFunction::TimeChoice }).call(text)
    }
}

pub(super) fn functions() -> impl Iterator<Item = ScalarUDF> {
    PlainFunction::NAMES.into_iter().map(|(function, _)| function.udf())
}

/// Reads a time whose day and month cannot be confused.
fn time(text: &str) -> Option<NaiveDateTime> {
    WrittenDate::parse(text).filter(|date| !date.has_more && !date.needs_order())?.read(Spelling::YearFirst)
}

/// Returns the day of a text that has a time of day too, in ISO's spelling.
pub fn day_of_time(text: &str) -> Option<String> {
    let date = WrittenDate::parse(text).filter(|date| date.time.is_some() && !date.has_more && !date.needs_order())?;
    Some(date.without_time().read(Spelling::YearFirst)?.date().to_string())
}

fn number_key(text: &str) -> Option<String> {
    let text = text.trim_ascii();
    let bits = (text.parse::<f64>().ok().filter(|it| !it.is_nan())? + 0.0).to_bits().cast_signed();
    let is_long = text.len() > DOUBLE_DIGITS && text.bytes().all(|byte| byte.is_ascii_digit());
    Some(key(if bits < 0 { bits ^ i64::MAX } else { bits }, if is_long { text } else { "" }))
}

fn key(rank: i64, finer: &str) -> String {
    format!("1{:016x}{finer}", rank ^ i64::MIN)
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct PlainCall {
    function: PlainFunction,
    signature: Signature,
}

impl ScalarUDFImpl for PlainCall {
    fn name(&self) -> &str {
        PlainFunction::NAMES.iter().find(|(function, _)| *function == self.function).map_or("", |(_, name)| name)
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, _: &[DataType]) -> DfResult<DataType> {
        Ok(match self.function {
            PlainFunction::Time => DataType::Timestamp(TimeUnit::Nanosecond, None),
            PlainFunction::Moment => DataType::Timestamp(TimeUnit::Nanosecond, Some(UTC.into())),
            _ => DataType::Utf8View,
        })
    }

    fn invoke_with_args(&self, call: ScalarFunctionArgs) -> DfResult<ColumnarValue> {
        let texts = cast(&call.args[0].to_array(call.number_rows)?, &DataType::Utf8View)?;
        let texts = texts.as_string_view().iter();
        let results: ArrayRef = match call.return_type() {
            to @ DataType::Timestamp(..) => {
                let times = texts.map(|text| time(text?)?.and_utc().timestamp_nanos_opt());
                Arc::new(times.collect::<TimestampNanosecondArray>().with_data_type(to.clone()))
            }
            _ => Arc::new(texts.map(|text| self.function.text(text?)).collect::<StringViewArray>()),
        };
        Ok(ColumnarValue::Array(results))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_sort_blanks_before_values_and_those_before_words() {
        let numbers = ["", "-20", "-0.5", "9", "1e2", "1234567890123456788", "1234567890123456789", "A17"];
        let times =
            ["2026-01-06T01:00:00+02:00", "2026-01-06", "2026-01-06T00:00:00.000000001Z", "9999-12-31", "still open"];
        for (function, texts) in [(PlainFunction::NumberKey, &numbers[..]), (PlainFunction::TimeChoice, &times)] {
            assert!(texts.iter().map(|text| function.text(text).unwrap()).is_sorted_by(|one, other| one < other));
            assert_eq!(function.text("NA"), None);
        }
    }
}
