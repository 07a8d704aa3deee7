//! Formats single values as text.

use arrow::array::{Array, RecordBatch};
use arrow::buffer::NullBuffer;
use arrow::error::ArrowError;
use arrow::json::writer::{EncoderOptions, NullableEncoder, make_encoder};
use arrow::util::display::{ArrayFormatter, FormatOptions};

/// How lists, structs and maps are written.
pub struct NestedFormat {
    /// `None` selects the form for people, in which strings have no quotes.
    json: Option<EncoderOptions>,
}

impl NestedFormat {
    pub fn for_people() -> Self {
        Self { json: None }
    }

    /// Writes nested values as JSON, which distinguishes strings from numbers and delimits values.
    pub fn as_json() -> Self {
        Self { json: Some(EncoderOptions::default().with_explicit_nulls(true)) }
    }
}

/// Formats the values of one column of a batch.
pub struct CellFormatter<'a> {
    nulls: Option<NullBuffer>,
    values: Values<'a>,
}

enum Values<'a> {
    Plain(ArrayFormatter<'a>),
    Json { encoder: NullableEncoder<'a>, bytes: Vec<u8> },
}

impl<'a> CellFormatter<'a> {
    /// Creates a formatter for each column of the batch.
    pub fn for_columns(batch: &'a RecordBatch, nested: &'a NestedFormat) -> Result<Vec<Self>, ArrowError> {
        let columns = batch.columns().iter().zip(batch.schema_ref().fields());
        let cells = columns.map(|(column, field)| {
            let values = match &nested.json {
                Some(options) if field.data_type().is_nested() => {
                    Values::Json { encoder: make_encoder(field, column, options)?, bytes: Vec::new() }
                }
                _ => Values::Plain(ArrayFormatter::try_new(column, &FormatOptions::default().with_null("NULL"))?),
            };
            Ok(Self { nulls: column.logical_nulls(), values })
        });
        cells.collect()
    }

    /// Appends a value to `text`. For NULL, appends nothing and returns `false`.
    pub fn write(&mut self, row: usize, text: &mut String) -> Result<bool, ArrowError> {
        if self.nulls.as_ref().is_some_and(|nulls| nulls.is_null(row)) {
            return Ok(false);
        }
        match &mut self.values {
            Values::Plain(formatter) => formatter.value(row).write(text)?,
            Values::Json { encoder, bytes } => {
                bytes.clear();
                encoder.encode(row, bytes);
                text.push_str(&String::from_utf8_lossy(bytes));
            }
        }
        Ok(true)
    }
}
