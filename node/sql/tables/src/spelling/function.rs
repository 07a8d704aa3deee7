//! The function that reads a text column outside the scan of its files. The planner calls it; queries need not.

use arrow::datatypes::DataType;
use datafusion::common::{Result as DfResult, ScalarValue, exec_err};
use datafusion::logical_expr::{
    ColumnarValue, Expr, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, Volatility, lit,
};
use shoal_arrow::error::external;
use shoal_formats::spelling::Spelling;

use super::converter::correction;
use super::{LateValues, Reading, STORED_FORMATS};

/// The name of the function.
pub const READ_TEXT: &str = "__read_text";

impl Reading {
    /// Returns the expression that reads a text. A text that does not fit is NULL.
    pub fn try_read(&self, text: Expr) -> DfResult<Expr> {
        self.call(text, None)
    }

    /// With the name of its `column`, a text that does not fit is a schema correction.
    pub(crate) fn call(&self, text: Expr, column: Option<&str>) -> DfResult<Expr> {
        let texts = [self.spelling.map(Spelling::name), column];
        let sample = lit(ScalarValue::try_from(&self.data_type)?);
        let constants = texts.map(|text| lit(ScalarValue::Utf8(text.map(str::to_owned))));
        Ok(read_text().call([text, sample].into_iter().chain(constants).collect()))
    }
}

pub(crate) fn read_text() -> ScalarUDF {
    ReadText(Signature::any(4, Volatility::Immutable)).into()
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct ReadText(Signature);

impl ScalarUDFImpl for ReadText {
    fn name(&self) -> &'static str {
        READ_TEXT
    }

    fn signature(&self) -> &Signature {
        &self.0
    }

    fn return_type(&self, types: &[DataType]) -> DfResult<DataType> {
        Ok(types.get(1).cloned().unwrap_or(DataType::Null))
    }

    fn invoke_with_args(&self, call: ScalarFunctionArgs) -> DfResult<ColumnarValue> {
        use ColumnarValue::Scalar;
        let [texts, _, Scalar(spelling), Scalar(column)] = &call.args[..] else {
            return exec_err!("{} takes a text and three constants", self.name());
        };
        let [spelling, column] = [spelling, column].map(|text| text.try_as_str().flatten());
        let spelling = Spelling::DATES.into_iter().chain(Spelling::NUMBERS).find(|it| Some(it.name()) == spelling);
        let reading = Reading { data_type: call.return_type().clone(), spelling };
        match (reading.read_or_list_misfits(&texts.to_array(call.number_rows)?)?, column) {
            ((_, values), Some(column)) if !values.is_empty() => Err(external(correction(
                STORED_FORMATS,
                STORED_FORMATS,
                vec![LateValues { path: vec![column.to_owned()], values }],
            ))),
            ((values, _), _) => Ok(ColumnarValue::Array(values)),
        }
    }
}
