//! Finds the UUIDs in Parquet, Avro and Arrow files, and writes their 16 bytes as text.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, StringViewArray, new_empty_array};
use arrow::datatypes::{DataType, Field, Schema};
use arrow::error::ArrowError;
use datafusion::common::{Result as DfResult, exec_err, plan_err};
use datafusion::logical_expr::{ColumnarValue, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, Volatility};
use parquet::basic::{LogicalType, Type};
use parquet::schema::types::SchemaDescriptor;

use super::nested::{children, replace_nested};

const UUID_BYTES: i32 = 16;

/// Returns the columns of a Parquet file in which all values of 16 bytes are UUIDs.
pub(crate) fn in_parquet(schema: &SchemaDescriptor) -> Vec<String> {
    let leaves = schema.columns().iter().enumerate();
    let leaves = leaves.filter(|(_, leaf)| leaf.physical_type() == Type::FIXED_LEN_BYTE_ARRAY);
    let marks = leaves.filter(|(_, leaf)| leaf.type_length() == UUID_BYTES).filter_map(|(at, leaf)| {
        let column = schema.get_column_root(at).name();
        leaf.logical_type_ref().map_or(Some((column, false)), |of| (*of == LogicalType::Uuid).then_some((column, true)))
    });
    all_marked(marks.collect())
}

/// Returns the columns of an Avro or Arrow file in which all values of 16 bytes are UUIDs.
pub(crate) fn in_arrow(schema: &Schema) -> Vec<String> {
    let mut marks = Vec::new();
    for column in schema.fields() {
        let mut open: Vec<&Field> = vec![column];
        while let Some(field) = open.pop() {
            open.extend(children(field.data_type()).iter().map(AsRef::as_ref));
            if *field.data_type() == DataType::FixedSizeBinary(UUID_BYTES) {
                let is_uuid = field.extension_type_name() == Some("arrow.uuid")
                    || field.metadata().get("logicalType").is_some_and(|name| name == "uuid");
                marks.push((column.name().as_str(), is_uuid));
            }
        }
    }
    all_marked(marks)
}

fn all_marked(marks: Vec<(&str, bool)>) -> Vec<String> {
    let columns = marks.chunk_by(|one, next| one.0 == next.0);
    columns.filter(|marks| marks.iter().all(|(_, is_uuid)| *is_uuid)).map(|marks| marks[0].0.to_owned()).collect()
}

/// The function that writes all values of 16 bytes in a column as UUIDs.
pub(crate) fn uuid_text() -> ScalarUDF {
    ScalarUDF::from(UuidText(Signature::any(1, Volatility::Immutable)))
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct UuidText(Signature);

impl ScalarUDFImpl for UuidText {
    fn name(&self) -> &str {
        "uuid_text"
    }

    fn signature(&self) -> &Signature {
        &self.0
    }

    fn return_type(&self, types: &[DataType]) -> DfResult<DataType> {
        let [of] = types else { return plan_err!("uuid_text takes one argument") };
        Ok(texts(&new_empty_array(of))?.data_type().clone())
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> DfResult<ColumnarValue> {
        let [values] = &args.args[..] else { return exec_err!("uuid_text takes one argument") };
        Ok(ColumnarValue::Array(texts(&values.to_array(args.number_rows)?)?))
    }
}

/// Writes all values of 16 bytes in a column as UUIDs.
pub(crate) fn texts(column: &ArrayRef) -> Result<ArrayRef, ArrowError> {
    replace_nested(column, as_text)
}

fn as_text(array: &ArrayRef) -> Result<Option<ArrayRef>, ArrowError> {
    if *array.data_type() != DataType::FixedSizeBinary(UUID_BYTES) {
        return Ok(None);
    }
    let text = |bytes: &[u8]| {
        let hex = format!("{:032x}", u128::from_be_bytes(bytes.try_into().ok()?));
        Some([&hex[..8], &hex[8..12], &hex[12..16], &hex[16..20], &hex[20..]].join("-"))
    };
    let texts: StringViewArray = array.as_fixed_size_binary().iter().map(|bytes| text(bytes?)).collect();
    Ok(Some(Arc::new(texts)))
}
