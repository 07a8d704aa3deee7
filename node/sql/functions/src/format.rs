//! Implements `format('{} has {:.2f}', name, price)` and `printf('%s has %.2f', name, price)`.

mod spec;

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, StringBuilder};
use arrow::compute::cast;
use arrow::datatypes::{DECIMAL128_MAX_PRECISION, DataType, Decimal128Type, Float64Type};
use datafusion::common::{Result as DfResult, ScalarValue, exec_err};
use datafusion::logical_expr::{ColumnarValue, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, Volatility};
use shoal_arrow::error::external;
use shoal_types::Error;
use spec::{FormatValue, TemplatePiece};

/// The placeholder syntax of a format string.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum PlaceholderSyntax {
    /// `{:>5}`, as in Python.
    Braces,
    /// `%5s`, as in C.
    Percent,
}

pub(crate) fn format() -> Arc<ScalarUDF> {
    function(PlaceholderSyntax::Braces)
}

pub(crate) fn printf() -> Arc<ScalarUDF> {
    function(PlaceholderSyntax::Percent)
}

fn function(marks: PlaceholderSyntax) -> Arc<ScalarUDF> {
    Arc::new(ScalarUDF::from(Format { marks, signature: Signature::variadic_any(Volatility::Immutable) }))
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct Format {
    marks: PlaceholderSyntax,
    signature: Signature,
}

impl ScalarUDFImpl for Format {
    fn name(&self) -> &'static str {
        match self.marks {
            PlaceholderSyntax::Braces => "format",
            PlaceholderSyntax::Percent => "printf",
        }
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, _: &[DataType]) -> DfResult<DataType> {
        Ok(DataType::Utf8)
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> DfResult<ColumnarValue> {
        let Some((format, values)) = args.args.split_first() else {
            return exec_err!("{} takes a text and values", self.name());
        };
        let constant = args.args.iter().all(|arg| matches!(arg, ColumnarValue::Scalar(_)));
        let rows = if constant { 1 } else { args.number_rows };
        let formats = cast(&format.to_array(rows)?, &DataType::Utf8)?;
        let formats = formats.as_string::<i32>();
        let values = values.iter().map(|value| Column::of(&value.to_array(rows)?)).collect::<DfResult<Vec<_>>>()?;
        let (mut texts, mut text) = (StringBuilder::new(), String::new());
        let mut known: Option<(&str, Vec<TemplatePiece>)> = None;
        for row in 0..rows {
            if formats.is_null(row) || values.iter().any(|value| value.texts.is_null(row)) {
                texts.append_null();
                continue;
            }
            let format = formats.value(row);
            let told = |what: String| external(Error::invalid(format!("{}('{format}', …): {what}", self.name()), HINT));
            if known.as_ref().is_none_or(|(before, _)| *before != format) {
                let pieces = match self.marks {
                    PlaceholderSyntax::Braces => spec::with_braces(format),
                    PlaceholderSyntax::Percent => spec::with_percent(format),
                };
                known = Some((format, pieces.map_err(told)?));
            }
            text.clear();
            for piece in known.iter().flat_map(|(_, pieces)| pieces) {
                match piece {
                    TemplatePiece::Text(plain) => text.push_str(plain),
                    TemplatePiece::Value(at, spec) => {
                        let Some(value) = values.get(*at) else {
                            return Err(told(format!("there is no value for place {}", at + 1)));
                        };
                        spec.write(&value.at(row), &mut text).map_err(told)?;
                    }
                }
            }
            texts.append_value(&text);
        }
        let texts: ArrayRef = Arc::new(texts.finish());
        Ok(match constant {
            true => ColumnarValue::Scalar(ScalarValue::try_from_array(&texts, 0)?),
            false => ColumnarValue::Array(texts),
        })
    }
}

const HINT: &str =
    "for example format('{} {:.2f} {:,}', name, price, count) or printf('%s %.2f %d', name, price, count)";

/// One argument's values as strings, and also as numbers if they are numeric.
struct Column {
    texts: ArrayRef,
    numbers: Option<ArrayRef>,
}

impl Column {
    fn of(values: &ArrayRef) -> DfResult<Self> {
        let numbers = match values.data_type() {
            of if of.is_integer() => Some(DataType::Decimal128(DECIMAL128_MAX_PRECISION, 0)),
            of if of.is_numeric() => Some(DataType::Float64),
            _ => None,
        };
        let numbers = numbers.map(|to| cast(values, &to)).transpose()?;
        Ok(Self { texts: cast(values, &DataType::Utf8)?, numbers })
    }

    fn at(&self, row: usize) -> FormatValue<'_> {
        let text = self.texts.as_string::<i32>().value(row);
        match &self.numbers {
            Some(numbers) if *numbers.data_type() == DataType::Float64 => {
                FormatValue::Real(numbers.as_primitive::<Float64Type>().value(row), text)
            }
            Some(numbers) => FormatValue::Whole(numbers.as_primitive::<Decimal128Type>().value(row)),
            None => FormatValue::Text(text),
        }
    }
}
