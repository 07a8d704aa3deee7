//! Converts texts to the values that they spell.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, NullBufferBuilder, PrimitiveArray, StringViewArray, new_null_array};
use arrow::compute::cast;
use arrow::datatypes::{
    ArrowPrimitiveType, DataType, Date32Type, Float64Type, Int64Type, Time64MicrosecondType, Time64NanosecondType,
    TimeUnit, TimestampMicrosecondType, TimestampNanosecondType,
};
use chrono::{NaiveDateTime, NaiveTime, Timelike};
use shoal_formats::spelling::date::{WrittenDate, days, time_of_day};
use shoal_formats::spelling::{Spelling, is_placeholder, number};

use crate::csv::values::{self, DecimalMark, ValueFormats};

/// One way to read a column's texts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Reading {
    pub data_type: DataType,
    /// `None` if no value has shown one. A value that depends on it then does not fit.
    pub spelling: Option<Spelling>,
}

impl Reading {
    /// Returns the values of texts, and the rows of the texts that do not fit. Those and placeholders are NULL.
    pub(crate) fn read(&self, texts: &StringViewArray) -> (ArrayRef, Vec<usize>) {
        let exact_micros = |time: &NaiveDateTime| time.nanosecond().is_multiple_of(1_000);
        match &self.data_type {
            DataType::Int64 => self.each::<Int64Type>(texts, integer),
            DataType::Float64 => self.each::<Float64Type>(texts, |text| self.double(text)),
            DataType::Date32 => self.each::<Date32Type>(texts, |text| {
                let standard = || values::date(text, &ValueFormats::default());
                standard().or_else(|| {
                    WrittenDate::parse(text).filter(|it| it.time.is_none()).and_then(|it| self.moment(&it)).map(days)
                })
            }),
            DataType::Timestamp(TimeUnit::Nanosecond, _) => {
                self.each::<TimestampNanosecondType>(texts, |text| self.time(text)?.and_utc().timestamp_nanos_opt())
            }
            DataType::Timestamp(..) => self.each::<TimestampMicrosecondType>(texts, |text| {
                Some(self.time(text).filter(exact_micros)?.and_utc().timestamp_micros())
            }),
            DataType::Time64(TimeUnit::Nanosecond) => self.each::<Time64NanosecondType>(texts, clock_nanoseconds),
            DataType::Time64(_) => self.each::<Time64MicrosecondType>(texts, |text| {
                clock_nanoseconds(text).filter(|nanoseconds| nanoseconds % 1_000 == 0).map(|it| it / 1_000)
            }),
            DataType::Decimal128(..) | DataType::Decimal256(..) => self.decimals(texts),
            // Any value shows that the column needs a type.
            _ => (Arc::new(texts.clone()), (0..texts.len()).filter(|row| has_value(texts, *row)).collect()),
        }
    }

    pub fn fits(&self, text: &str) -> bool {
        self.read(&StringViewArray::from(vec![text])).1.is_empty()
    }

    /// Whether a constant in a query is a placeholder, or has another value in this reading than it has in SQL.
    pub fn changes_constant(&self, text: &str) -> bool {
        let in_sql = cast(&StringViewArray::from(vec![text]), &self.data_type);
        let (own, misfits) = self.read(&StringViewArray::from(vec![text]));
        match in_sql {
            Ok(in_sql) if in_sql.is_valid(0) => own.is_valid(0) && own.to_data() != in_sql.to_data(),
            _ => misfits.is_empty(),
        }
    }

    fn each<T: ArrowPrimitiveType>(
        &self,
        texts: &StringViewArray,
        read: impl Fn(&str) -> Option<T::Native>,
    ) -> (ArrayRef, Vec<usize>) {
        let (mut values, mut nulls) = (Vec::with_capacity(texts.len()), NullBufferBuilder::new(texts.len()));
        let mut misfits = Vec::new();
        for (row, text) in texts.iter().enumerate() {
            let value = text.and_then(|text| read(text.trim()));
            if value.is_none() && has_value(texts, row) {
                misfits.push(row);
            }
            nulls.append(value.is_some());
            values.push(value.unwrap_or_default());
        }
        let values = PrimitiveArray::<T>::new(values.into(), nulls.finish());
        (Arc::new(values.with_data_type(self.data_type.clone())), misfits)
    }

    fn double(&self, text: &str) -> Option<f64> {
        number::read(text, self.mark_for(text)?)
    }

    fn decimals(&self, texts: &StringViewArray) -> (ArrayRef, Vec<usize>) {
        let standard = |text: &str| number::standardize(text.trim(), self.mark_for(text)?);
        let standard: StringViewArray = texts.iter().map(|text| text.and_then(standard)).collect();
        let values = cast(&standard, &self.data_type).unwrap_or_else(|_| new_null_array(&self.data_type, texts.len()));
        let misfits = (0..texts.len()).filter(|row| values.is_null(*row) && has_value(texts, *row)).collect();
        (values, misfits)
    }

    fn mark_for(&self, text: &str) -> Option<Spelling> {
        self.spelling.or_else(|| (!text.contains(',')).then_some(Spelling::DecimalPoint))
    }

    fn time(&self, text: &str) -> Option<NaiveDateTime> {
        let has_zone = matches!(self.data_type, DataType::Timestamp(_, Some(_)));
        let standard = if has_zone { text.strip_suffix('Z').unwrap_or(text) } else { text };
        values::iso_timestamp(standard.as_bytes())
            .or_else(|| self.moment(&WrittenDate::parse(text).filter(|date| has_zone || date.offset.is_none())?))
    }

    fn moment(&self, date: &WrittenDate) -> Option<NaiveDateTime> {
        let order = self.spelling.or_else(|| (!date.needs_order()).then_some(Spelling::YearFirst))?;
        date.read(order).filter(|_| !date.has_more)
    }
}

/// Whether a text is missing in a column of any type but text.
pub(super) fn is_missing(text: &str) -> bool {
    text.trim().is_empty() || is_placeholder(text)
}

fn has_value(texts: &StringViewArray, row: usize) -> bool {
    texts.is_valid(row) && !is_missing(texts.value(row))
}

/// Reads an integer without marks, which may have a plus sign.
pub(super) fn integer(text: &str) -> Option<i64> {
    values::integer(text).or_else(|| values::integer(text.strip_prefix('+')?).filter(|number| *number >= 0))
}

pub(super) fn is_standard_number(text: &str) -> bool {
    values::integer(text).is_some() || values::float(text, DecimalMark::Point).is_some()
}

fn clock_nanoseconds(text: &str) -> Option<i64> {
    time_of_day(text)?.signed_duration_since(NaiveTime::MIN).num_nanoseconds()
}
