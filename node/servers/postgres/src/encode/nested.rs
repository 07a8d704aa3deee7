//! Writes lists as arrays, and other nested values as JSON.

use std::sync::Arc;

use arrow::array::timezone::Tz;
use arrow::array::{Array, ArrayRef, AsArray};
use arrow::datatypes::{DataType, Field, FieldRef};
use arrow::json::writer::{EncoderOptions, make_encoder};
use shoal_sql::postgres::ColumnType;

use super::{ColumnEncoder, ValueWriter, cast, text};
use crate::error::{PgError, Result};

/// The first byte of a binary `jsonb`.
const JSONB_VERSION: u8 = 1;

/// Writes an array, or a vector. A vector counts from 0, and its text has only spaces between the items.
pub(super) fn array(values: &ArrayRef, of: ColumnType, is_binary: bool, zone: Tz) -> Result<ValueWriter> {
    use DataType::{FixedSizeList, LargeList, LargeListView, List, ListView};
    let (List(item) | LargeList(item) | ListView(item) | LargeListView(item) | FixedSizeList(item, _)) =
        values.data_type()
    else {
        return Err(PgError::unsupported(format!("sending {}", values.data_type()), "cast it to a list"));
    };
    let (base, is_vector) = (of.without_vector().base, !of.is_array);
    let lists = cast(values, &List(item.clone()))?;
    let (offsets, items) = (lists.as_list::<i32>().offsets().clone(), lists.as_list::<i32>().values());
    let (first, last) = (offsets[0] as usize, offsets[lists.len()] as usize);
    let items = ColumnEncoder::new(&items.slice(first, last - first), base.into(), is_binary, zone)?;
    Ok(Box::new(move |row, out| {
        let range = offsets[row] as usize - first..offsets[row + 1] as usize - first;
        if is_binary {
            // Dimensions, whether it has NULLs, the items' type; then length and lower bound of the dimension.
            let has_nulls = range.clone().any(|at| items.is_null(at));
            let header =
                [(!range.is_empty()).into(), has_nulls.into(), base.oid, range.len() as u32, (!is_vector).into()];
            out.extend(header[..if range.is_empty() { 3 } else { 5 }].iter().flat_map(|word| word.to_be_bytes()));
            return range.for_each(|at| items.write_with_length(at, out));
        }
        out.extend((!is_vector).then_some(b'{'));
        for at in range.clone() {
            out.extend((at > range.start).then_some(if is_vector { b' ' } else { b',' }));
            write_item(&items, at, out);
        }
        out.extend((!is_vector).then_some(b'}'));
    }))
}

fn write_item(items: &ColumnEncoder, at: usize, out: &mut Vec<u8>) {
    if items.is_null(at) {
        return out.extend_from_slice(b"NULL");
    }
    let start = out.len();
    items.write(at, out);
    let (item, is_special) = (&out[start..], |byte: &u8| b"{},\"\\ \t\n\r\x0b\x0c".contains(byte));
    if item.is_empty() || item.eq_ignore_ascii_case(b"NULL") || item.iter().any(is_special) {
        crate::copy::quote_from(start, b'"', b'\\', out);
    }
}

pub(super) fn jsonb(values: &ArrayRef, is_binary: bool) -> Result<ValueWriter> {
    let version = is_binary.then_some(JSONB_VERSION);
    if !values.data_type().is_nested() {
        return text(values, move |json, out| out.extend(version.into_iter().chain(json.bytes())));
    }
    let field = with_text_keys(&Field::new("", values.data_type().clone(), true).into());
    let (values, options) = (cast(values, field.data_type())?, EncoderOptions::default().with_explicit_nulls(true));
    let (mut encoder, mut json, mut ends) = (make_encoder(&field, &values, &options)?, Vec::new(), vec![0]);
    for row in 0..values.len() {
        if !encoder.is_null(row) {
            json.extend(version);
            encoder.encode(row, &mut json);
        }
        ends.push(json.len());
    }
    Ok(Box::new(move |row, out| out.extend_from_slice(&json[ends[row]..ends[row + 1]])))
}

/// The keys of a JSON object are texts.
fn with_text_keys(field: &FieldRef) -> FieldRef {
    let retyped = |field: &FieldRef, to| Arc::new(Field::clone(field).with_data_type(to));
    match field.data_type() {
        DataType::List(item) => retyped(field, DataType::List(with_text_keys(item))),
        DataType::Struct(fields) => retyped(field, DataType::Struct(fields.iter().map(with_text_keys).collect())),
        DataType::Map(entries, is_sorted) => match entries.data_type() {
            DataType::Struct(pair) if pair.len() == 2 => {
                let pair = [retyped(&pair[0], DataType::Utf8), with_text_keys(&pair[1])];
                retyped(field, DataType::Map(retyped(entries, DataType::Struct(pair.into())), *is_sorted))
            }
            _ => field.clone(),
        },
        _ => field.clone(),
    }
}
