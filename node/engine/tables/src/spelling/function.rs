//! The functions that read dates and numbers by a spelling. The planner calls them; queries need not.

use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray, PrimitiveArray, StringViewArray};
use arrow::datatypes::{ArrowPrimitiveType, DataType, Date32Type, Float64Type, TimeUnit, TimestampMicrosecondType};
use datafusion::common::{Result as DfResult, exec_err};
use datafusion::logical_expr::{ColumnarValue, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, Volatility};
use shoal_arrow::error::external;
use shoal_formats::spelling::date::{WrittenDate, days};
use shoal_formats::spelling::{Spelling, is_placeholder, number};
use shoal_types::{Error, ErrorCode};

use crate::csv::{shorten_value, type_name};

/// Follows the name of a spelling where placeholders are NULL.
pub(super) const OR_MISSING: &str = ", or missing";

pub(super) const UTC: &str = "+00:00";

/// The type as which a column's text is read. Of the times, a later one holds the earlier ones.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, serde::Serialize, serde::Deserialize)]
pub(super) enum SpelledType {
    Date,
    Timestamp,
    Moment,
    Number,
    /// JSON, which no function reads as another type.
    Document,
}

impl SpelledType {
    const ALL: [Self; 4] = [Self::Date, Self::Timestamp, Self::Moment, Self::Number];

    /// Returns the function of a text, a spelling and the column's name. Without a name, a misfit is NULL.
    pub(super) fn function(self) -> ScalarUDF {
        let signature =
            Signature::exact(vec![DataType::Utf8View, DataType::Utf8, DataType::Utf8], Volatility::Immutable);
        ScalarUDF::from(ReadSpelled { target: self, signature })
    }

    fn name(self) -> &'static str {
        match self {
            Self::Date => "spelled_date",
            Self::Timestamp => "spelled_timestamp",
            Self::Moment => "__spelled_moment",
            Self::Number | Self::Document => "spelled_number",
        }
    }
}

pub(super) fn functions() -> impl Iterator<Item = ScalarUDF> {
    SpelledType::ALL.into_iter().map(SpelledType::function)
}

/// Whether the function of this name reads a spelled column.
pub fn is_reader(name: &str) -> bool {
    SpelledType::ALL.iter().any(|target| target.name() == name)
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct ReadSpelled {
    target: SpelledType,
    signature: Signature,
}

impl ScalarUDFImpl for ReadSpelled {
    fn name(&self) -> &str {
        self.target.name()
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, _: &[DataType]) -> DfResult<DataType> {
        Ok(match self.target {
            SpelledType::Date => DataType::Date32,
            SpelledType::Timestamp => DataType::Timestamp(TimeUnit::Microsecond, None),
            SpelledType::Moment => DataType::Timestamp(TimeUnit::Microsecond, Some(UTC.into())),
            SpelledType::Number | SpelledType::Document => DataType::Float64,
        })
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> DfResult<ColumnarValue> {
        let [texts, ColumnarValue::Scalar(spelling), ColumnarValue::Scalar(column)] = &args.args[..] else {
            return exec_err!("{} takes a text and two constants", self.name());
        };
        let mut spellings = Spelling::DATES.into_iter().chain(Spelling::NUMBERS);
        let name = spelling.try_as_str().flatten().unwrap_or_default();
        let Some(spelling) = spellings.find(|known| name.trim_end_matches(OR_MISSING) == known.name()) else {
            return exec_err!("there is no spelling '{spelling}'");
        };
        let texts = texts.to_array(args.number_rows)?;
        let Some(texts) = texts.as_string_view_opt() else { return exec_err!("{} takes a text", self.name()) };
        let reading = SpelledTexts {
            texts,
            spelling,
            column: column.try_as_str().flatten(),
            may_be_missing: name.ends_with(OR_MISSING),
            to: args.return_type(),
        };
        let time = |text: &str| WrittenDate::parse(text).filter(|date| !date.has_more)?.read(spelling);
        let values = match self.target {
            SpelledType::Date => reading
                .all::<Date32Type>(|text| time(text).filter(|time| time.time() == chrono::NaiveTime::MIN).map(days)),
            SpelledType::Timestamp | SpelledType::Moment => {
                reading.all::<TimestampMicrosecondType>(|text| Some(time(text)?.and_utc().timestamp_micros()))
            }
            SpelledType::Number | SpelledType::Document => {
                reading.all::<Float64Type>(|text| number::read(text.trim(), spelling))
            }
        };
        values.map(ColumnarValue::Array).map_err(external)
    }
}

struct SpelledTexts<'a> {
    texts: &'a StringViewArray,
    spelling: Spelling,
    /// The column to name in an error. `None` makes a misfit NULL.
    column: Option<&'a str>,
    may_be_missing: bool,
    to: &'a DataType,
}

impl SpelledTexts<'_> {
    fn all<T: ArrowPrimitiveType>(&self, read: impl Fn(&str) -> Option<T::Native>) -> Result<ArrayRef, Error> {
        let value = |text: Option<&str>| {
            let Some(text) = text.filter(|text| !text.trim_ascii().is_empty()) else { return Ok(None) };
            match (read(text), self.column) {
                (None, Some(_)) if self.may_be_missing && is_placeholder(text) => Ok(None),
                (None, Some(column)) => Err(self.misfit(text, column, &T::DATA_TYPE)),
                (value, _) => Ok(value),
            }
        };
        Ok(Arc::new(
            self.texts.iter().map(value).collect::<Result<PrimitiveArray<T>, _>>()?.with_data_type(self.to.clone()),
        ))
    }

    fn misfit(&self, text: &str, column: &str, data_type: &DataType) -> Error {
        let (text, wanted, spelling) = (shorten_value(text), type_name(data_type), self.spelling.name());
        if self.may_be_missing {
            let what = format!("'{text}' in column '{column}' is no {wanted} like the others");
            return Error::invalid(what, format!("to have NULL for it: try_cast(\"{column}\" AS {wanted})"))
                .with_code(ErrorCode::InvalidText);
        }
        let hint = match (text.contains(|sign: char| sign.is_ascii_digit()), data_type) {
            (false, _) => {
                format!("where that means nothing is known, give the option nullstr => '{text}', or use try_cast")
            }
            (true, DataType::Float64) => "mend that value, or take it apart with replace() and cast it".to_owned(),
            (true, _) => {
                "say how it is written with dateformat or timestampformat, or read it with strptime".to_owned()
            }
        };
        Error::invalid(format!("'{text}' in column '{column}' is no {wanted} like the others ({spelling})"), hint)
            .with_code(ErrorCode::InvalidText)
    }
}
