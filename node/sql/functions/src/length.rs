//! Implements `length` of strings, lists and maps. DataFusion's takes only strings.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, Int64Array};
use arrow::compute::{cast, kernels::length::length};
use arrow::datatypes::DataType;
use datafusion::common::{Result as DfResult, ScalarValue, exec_err, plan_err};
use datafusion::functions::unicode::character_length;
use datafusion::logical_expr::{ColumnarValue, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, Volatility};

pub(crate) fn lengths() -> Arc<ScalarUDF> {
    let signature = Signature::user_defined(Volatility::Immutable);
    Arc::new(ScalarUDF::from(Length { signature, aliases: vec!["len".into()] }))
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct Length {
    signature: Signature,
    aliases: Vec<String>,
}

impl ScalarUDFImpl for Length {
    fn name(&self) -> &'static str {
        "length"
    }

    fn aliases(&self) -> &[String] {
        &self.aliases
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn coerce_types(&self, types: &[DataType]) -> DfResult<Vec<DataType>> {
        match types {
            [text] if text.is_string() => Ok(vec![text.clone()]),
            [DataType::Dictionary(_, values)] if values.is_string() => Ok(vec![values.as_ref().clone()]),
            // Binary values are measured in bytes.
            [DataType::Binary | DataType::LargeBinary | DataType::BinaryView | DataType::FixedSizeBinary(_)] => {
                Ok(vec![DataType::Binary])
            }
            [DataType::Null] => Ok(vec![DataType::Utf8View]),
            [several @ (DataType::List(_) | DataType::LargeList(_) | DataType::FixedSizeList(..))] => {
                Ok(vec![several.clone()])
            }
            [DataType::Map(..)] => Ok(types.to_vec()),
            [other] => plan_err!("Function 'length' takes a text, a list or a map (DataType: {other})"),
            _ => plan_err!("length takes one text, list or map"),
        }
    }

    fn return_type(&self, _: &[DataType]) -> DfResult<DataType> {
        Ok(DataType::Int64)
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> DfResult<ColumnarValue> {
        let [of] = &args.args[..] else { return exec_err!("length takes one argument") };
        let as_bigint =
            |lengths: &ArrayRef| Ok::<_, datafusion::error::DataFusionError>(cast(lengths, &DataType::Int64)?);
        if of.data_type().is_string() {
            return Ok(match character_length().inner().invoke_with_args(args)? {
                ColumnarValue::Array(lengths) => ColumnarValue::Array(as_bigint(&lengths)?),
                ColumnarValue::Scalar(length) => ColumnarValue::Scalar(length.cast_to(&DataType::Int64)?),
            });
        }
        let constant = matches!(of, ColumnarValue::Scalar(_));
        let of = of.to_array(if constant { 1 } else { args.number_rows })?;
        let lengths: ArrayRef = match of.as_map_opt() {
            Some(map) => {
                let length = |at: usize| map.is_valid(at).then(|| i64::from(map.value_length(at)));
                Arc::new((0..map.len()).map(length).collect::<Int64Array>())
            }
            None => as_bigint(&length(&of)?)?,
        };
        Ok(match constant {
            true => ColumnarValue::Scalar(ScalarValue::try_from_array(&lengths, 0)?),
            false => ColumnarValue::Array(lengths),
        })
    }
}
