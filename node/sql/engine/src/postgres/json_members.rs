//! Prepares the keys and values from which PostgreSQL's functions build JSON.

use std::sync::Arc;

use arrow::array::AsArray;
use arrow::compute::cast;
use arrow::datatypes::{DataType, Float64Type};
use datafusion::common::{Result as DfResult, exec_err};
use datafusion::logical_expr::{ColumnarValue, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, Volatility};
use shoal_arrow::error::external;
use shoal_types::Error;

use super::output_text::{is_bytes, texts};

pub(super) fn functions() -> [Arc<ScalarUDF>; 2] {
    [true, false]
        .map(|is_key| Arc::new(JsonMember { is_key, signature: Signature::any(1, Volatility::Immutable) }.into()))
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct JsonMember {
    is_key: bool,
    signature: Signature,
}

fn is_written_as_text(of: &DataType) -> bool {
    matches!(of, DataType::Interval(_) | DataType::Duration(_)) || is_bytes(of)
}

impl ScalarUDFImpl for JsonMember {
    fn name(&self) -> &'static str {
        if self.is_key { "__json_key" } else { "__json_value" }
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, types: &[DataType]) -> DfResult<DataType> {
        Ok(types.first().filter(|of| !is_written_as_text(of)).cloned().unwrap_or(DataType::Utf8View))
    }

    fn invoke_with_args(&self, call: ScalarFunctionArgs) -> DfResult<ColumnarValue> {
        let [values] = &call.args[..] else { return exec_err!("{} takes one argument", self.name()) };
        let (values, refuse) = (values.to_array(call.number_rows)?, |what, hint| external(Error::invalid(what, hint)));
        if self.is_key && values.logical_null_count() > 0 {
            return Err(refuse("the key of a JSON object is NULL", "leave such rows out, or give a key by coalesce"));
        }
        if values.data_type().is_floating() {
            let floats = cast(&values, &DataType::Float64)?;
            if floats.as_primitive::<Float64Type>().iter().flatten().any(|it| !it.is_finite()) {
                return Err(refuse("JSON has no number for NaN or Infinity", "cast the value to text"));
            }
        }
        let is_text = is_written_as_text(values.data_type());
        Ok(ColumnarValue::Array(if is_text { Arc::new(texts(&values)?) } else { values }))
    }
}
