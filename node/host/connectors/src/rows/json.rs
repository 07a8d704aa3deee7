//! Writes rows as JSON that a source reads as the same values.

use std::sync::{Arc, LazyLock};

use arrow::array::{Array, AsArray, Float64Array, RecordBatch, StructArray};
use arrow::compute::cast;
use arrow::datatypes::{DataType, Field, FieldRef, Int64Type};
use arrow::error::ArrowError;
use arrow::json::writer::{Encoder, EncoderFactory, EncoderOptions, NullableEncoder, make_encoder};
use arrow::util::display::{ArrayFormatter, FormatOptions};
use bytes::Bytes;

/// One object for each row.
pub(super) fn objects(batch: RecordBatch) -> Result<Vec<Bytes>, ArrowError> {
    let rows = StructArray::from(batch);
    let field = Arc::new(Field::new("", rows.data_type().clone(), false));
    let options = EncoderOptions::default().with_explicit_nulls(true).with_encoder_factory(Arc::new(Lossless));
    let mut encoder = make_encoder(&field, &rows, &options)?;
    let (mut all, mut ends) = (Vec::new(), vec![0]);
    for row in 0..rows.len() {
        encoder.encode(row, &mut all);
        ends.push(all.len());
    }
    let all = Bytes::from(all);
    Ok(ends.windows(2).map(|ends| all.slice(ends[0]..ends[1])).collect())
}

/// Takes over where Arrow's encoders change a value, or refuse it.
#[derive(Debug)]
struct Lossless;

static USUAL: LazyLock<EncoderOptions> = LazyLock::new(EncoderOptions::default);

impl EncoderFactory for Lossless {
    fn make_default_encoder<'a>(
        &self,
        field: &'a FieldRef,
        array: &'a dyn Array,
        options: &'a EncoderOptions,
    ) -> Result<Option<NullableEncoder<'a>>, ArrowError> {
        let encoder: Box<dyn Encoder + 'a> = match array.data_type() {
            kind if kind.is_floating() => Box::new(Floats {
                values: cast(array, &DataType::Float64)?.as_primitive().clone(),
                finite: make_encoder(field, array, &USUAL)?,
            }),
            DataType::Map(..) => Box::new(Maps {
                offsets: array.as_map().value_offsets(),
                keys: make_encoder(field, array.as_map().keys(), options)?,
                values: make_encoder(field, array.as_map().values(), options)?,
            }),
            DataType::Date32 | DataType::Date64 | DataType::Timestamp(..) => {
                return check_years(field, array).map(|()| None);
            }
            _ => return Ok(None),
        };
        Ok(Some(NullableEncoder::new(encoder, array.nulls().cloned())))
    }
}

/// Arrow would write the text of an error in the place of a time that it cannot print.
fn check_years(field: &Field, times: &dyn Array) -> Result<(), ArrowError> {
    let numbers = cast(times, &DataType::Int64)?;
    let placed = || numbers.as_primitive::<Int64Type>().iter().zip(0..).filter(|(number, _)| number.is_some());
    let texts = ArrayFormatter::try_new(times, &FormatOptions::default())?;
    if [placed().min(), placed().max()].iter().flatten().any(|(_, row)| texts.value(*row).try_to_string().is_err()) {
        return Err(ArrowError::JsonError(format!("'{}' has a year that is out of range", field.name())));
    }
    Ok(())
}

/// JSON has no number for NaN and the infinities, so they are texts.
struct Floats<'a> {
    values: Float64Array,
    finite: NullableEncoder<'a>,
}

impl Encoder for Floats<'_> {
    fn encode(&mut self, row: usize, out: &mut Vec<u8>) {
        match self.values.value(row) {
            value if value.is_finite() => self.finite.encode(row, out),
            value if value.is_nan() => out.extend(br#""NaN""#),
            value if value > 0.0 => out.extend(br#""Infinity""#),
            _ => out.extend(br#""-Infinity""#),
        }
    }
}

/// An object for each map. A key that is no text is the text of its JSON.
struct Maps<'a> {
    offsets: &'a [i32],
    keys: NullableEncoder<'a>,
    values: NullableEncoder<'a>,
}

impl Encoder for Maps<'_> {
    fn encode(&mut self, row: usize, out: &mut Vec<u8>) {
        let first = self.offsets[row] as usize;
        out.push(b'{');
        for entry in first..self.offsets[row + 1] as usize {
            out.extend((entry > first).then_some(b','));
            let start = out.len();
            self.keys.encode(entry, out);
            if out.get(start) != Some(&b'"') {
                let key = out.split_off(start);
                out.push(b'"');
                for byte in key {
                    out.extend(matches!(byte, b'"' | b'\\').then_some(b'\\'));
                    out.push(byte);
                }
                out.push(b'"');
            }
            out.push(b':');
            if self.values.is_null(entry) {
                out.extend(b"null");
            } else {
                self.values.encode(entry, out);
            }
        }
        out.push(b'}');
    }
}
