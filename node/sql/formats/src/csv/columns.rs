//! Converts CSV fields to typed Arrow columns.

use std::sync::Arc;

use arrow::array::{Array, BooleanArray, NullBufferBuilder};
use arrow::array::{ArrayRef, PrimitiveArray, StringViewArray, StringViewBuilder};
use arrow::compute::{CastOptions, cast_with_options};
use arrow::datatypes::{
    ArrowPrimitiveType, DataType, Date32Type, Float64Type, Int64Type, TimeUnit, TimestampMicrosecondType,
    TimestampMillisecondType, TimestampNanosecondType, TimestampSecondType,
};
use arrow::error::ArrowError;

use super::TextRecords;
use super::{CsvDialect, values};

/// A parsed column, or the first row whose value does not fit the column's type.
pub enum ParsedColumn {
    Whole(ArrayRef),
    Misfit { row: usize },
}

/// Parses field `at` of the records `rows` as a column of `data_type`.
pub fn column(
    texts: &TextRecords<'_>,
    rows: &[usize],
    at: usize,
    data_type: &DataType,
    dialect: &CsvDialect,
) -> Result<ParsedColumn, ArrowError> {
    let fields = Fields { texts, rows, at, dialect };
    let spelling = &dialect.spelling;
    let timestamp = |text: &str, unit| values::timestamp(text, unit, spelling);
    Ok(match data_type {
        DataType::Utf8View => ParsedColumn::Whole(Arc::new(fields.texts())),
        DataType::Boolean => match fields.values(values::boolean) {
            Ok(values) => ParsedColumn::Whole(Arc::new(BooleanArray::from(values))),
            Err(row) => ParsedColumn::Misfit { row },
        },
        DataType::Int64 => {
            fields.primitive::<Int64Type>(data_type, |text| values::integer(&values::strip_thousands(text, spelling)))
        }
        DataType::Float64 => fields.primitive::<Float64Type>(data_type, |text| {
            values::float(&values::strip_thousands(text, spelling), spelling.decimal)
        }),
        DataType::Date32 => fields.primitive::<Date32Type>(data_type, |text| values::date(text, spelling)),
        DataType::Timestamp(unit, None) => match unit {
            TimeUnit::Second => fields.primitive::<TimestampSecondType>(data_type, |text| timestamp(text, *unit)),
            TimeUnit::Millisecond => {
                fields.primitive::<TimestampMillisecondType>(data_type, |text| timestamp(text, *unit))
            }
            TimeUnit::Microsecond => {
                fields.primitive::<TimestampMicrosecondType>(data_type, |text| timestamp(text, *unit))
            }
            TimeUnit::Nanosecond => {
                fields.primitive::<TimestampNanosecondType>(data_type, |text| timestamp(text, *unit))
            }
        },
        // These types are never inferred; only a query can give them.
        other => {
            let mut texts = fields.texts();
            if !other.is_string() {
                let standard = |text| values::standard_text(text, other, spelling);
                texts = rows.iter().map(|row| fields.get(*row).map(standard)).collect();
            }
            let safe = CastOptions { safe: true, ..CastOptions::default() };
            let values = cast_with_options(&texts, other, &safe)?;
            match (0..texts.len()).find(|row| texts.is_valid(*row) && values.is_null(*row)) {
                Some(row) => ParsedColumn::Misfit { row: rows[row] },
                None => ParsedColumn::Whole(values),
            }
        }
    })
}

struct Fields<'a> {
    texts: &'a TextRecords<'a>,
    rows: &'a [usize],
    at: usize,
    dialect: &'a CsvDialect,
}

impl Fields<'_> {
    /// Returns a record's field, or `None` if it is NULL.
    #[inline]
    fn get(&self, row: usize) -> Option<&str> {
        let text = self.dialect.value(self.at, self.texts.field(row, self.at));
        if self.dialect.is_null(text) { None } else { Some(text) }
    }

    fn texts(&self) -> StringViewArray {
        let mut builder = StringViewBuilder::with_capacity(self.rows.len());
        for row in self.rows {
            let text = self.get(*row);
            builder.append_option(text.or_else(|| self.dialect.is_empty_text(self.texts, *row, self.at).then_some("")));
        }
        builder.finish()
    }

    /// Parses all fields. Fails with the first record whose field does not parse.
    fn values<T>(&self, parse: impl Fn(&str) -> Option<T>) -> Result<Vec<Option<T>>, usize> {
        let value = |row: &usize| match self.get(*row) {
            None => Ok(None),
            Some(text) => parse(text).map(Some).ok_or(*row),
        };
        self.rows.iter().map(value).collect()
    }

    fn primitive<T: ArrowPrimitiveType>(
        &self,
        data_type: &DataType,
        parse: impl Fn(&str) -> Option<T::Native>,
    ) -> ParsedColumn {
        let (mut values, mut nulls) = (Vec::with_capacity(self.rows.len()), NullBufferBuilder::new(self.rows.len()));
        for row in self.rows {
            let value = match self.get(*row).map(&parse) {
                Some(None) => return ParsedColumn::Misfit { row: *row },
                value => value.flatten(),
            };
            values.push(value.unwrap_or_default());
            nulls.append(value.is_some());
        }
        let values = PrimitiveArray::<T>::new(values.into(), nulls.finish());
        ParsedColumn::Whole(Arc::new(values.with_data_type(data_type.clone())))
    }
}
