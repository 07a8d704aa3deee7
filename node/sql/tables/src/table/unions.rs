//! Turns the unions of Avro and Arrow files into plain columns, since SQL has no such type.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, StringViewBuilder, new_null_array};
use arrow::compute::{CastOptions, cast_with_options, interleave};
use arrow::datatypes::{DataType, FieldRef};
use arrow::error::ArrowError;
use arrow::json::writer::{EncoderOptions, make_encoder};
use arrow::util::display::{ArrayFormatter, FormatOptions};

use super::nested::replace_nested;
use super::supertype::supertype;

/// Gives each union in a column the supertype of its branches, or else makes it text.
pub(crate) fn flatten_unions(array: &ArrayRef) -> Result<ArrayRef, ArrowError> {
    replace_nested(array, flatten)
}

fn flatten(array: &ArrayRef) -> Result<Option<ArrayRef>, ArrowError> {
    let (DataType::Union(fields, _), Some(union)) = (array.data_type(), array.as_union_opt()) else { return Ok(None) };
    let branches = fields.iter().map(|(id, _)| flatten_unions(union.child(id))).collect::<Result<Vec<_>, _>>()?;
    let unite = |known: DataType, branch: &ArrayRef| match known.is_nested() && !branch.data_type().is_null() {
        // One record with the fields of two would hide which of them a value was.
        true => None,
        false => supertype(&known, branch.data_type()),
    };
    let common = branches.iter().try_fold(DataType::Null, unite);
    let convert = |(branch, (_, field)): (&ArrayRef, (i8, &FieldRef))| match &common {
        _ if branch.data_type().is_null() => {
            Ok(new_null_array(common.as_ref().unwrap_or(&DataType::Utf8View), branch.len()))
        }
        Some(common) => cast_with_options(branch, common, &CastOptions { safe: false, ..CastOptions::default() }),
        None => as_text(branch, field),
    };
    let branches = branches.iter().zip(fields.iter()).map(convert).collect::<Result<Vec<_>, _>>()?;
    if branches.is_empty() {
        return Ok(Some(new_null_array(&DataType::Null, union.len())));
    }
    let place = |row: usize| {
        let branch = fields.iter().position(|(id, _)| id == union.type_id(row));
        (branch.unwrap_or_default(), union.value_offset(row))
    };
    let branches: Vec<&dyn Array> = branches.iter().map(AsRef::as_ref).collect();
    interleave(&branches, &(0..union.len()).map(place).collect::<Vec<_>>()).map(Some)
}

/// Writes plain values as they are shown, and nested ones as JSON.
fn as_text(branch: &ArrayRef, field: &FieldRef) -> Result<ArrayRef, ArrowError> {
    let field = Arc::new(field.as_ref().clone().with_data_type(branch.data_type().clone()));
    let (json_options, plain_options) = (EncoderOptions::default(), FormatOptions::default());
    let mut json = branch.data_type().is_nested().then(|| make_encoder(&field, branch, &json_options)).transpose()?;
    let plain = ArrayFormatter::try_new(branch, &plain_options)?;
    let (mut texts, nulls) = (StringViewBuilder::with_capacity(branch.len()), branch.logical_nulls());
    for row in 0..branch.len() {
        match &mut json {
            _ if nulls.as_ref().is_some_and(|nulls| nulls.is_null(row)) => texts.append_null(),
            Some(json) => {
                let mut text = Vec::new();
                json.encode(row, &mut text);
                texts.append_value(String::from_utf8_lossy(&text));
            }
            None => texts.append_value(plain.value(row).try_to_string()?),
        }
    }
    Ok(Arc::new(texts.finish()))
}
