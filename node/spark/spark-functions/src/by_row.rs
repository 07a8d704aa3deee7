//! Runs a function for each row of a kernel's arguments. A row with a NULL among them gives NULL.

use std::sync::Arc;

use arrow::array::{
    ArrayRef, AsArray, BinaryViewArray, BinaryViewBuilder, BooleanArray, Int64Array, PrimitiveArray, StringViewBuilder,
};
use arrow::buffer::NullBuffer;
use arrow::compute::cast;
use arrow::datatypes::{ArrowPrimitiveType, DataType, Int64Type, IntervalYearMonthType};
use datafusion::common::Result;
use datafusion::logical_expr::ColumnarValue;
use shoal_arrow::allowance;

use crate::{KernelArguments, error};

/// A function that multiplies its input, such as `repeat`, makes values of at most this size.
const VALUE_BYTES_MAX: usize = 64 << 20;

/// What was made of a pattern or a name. It is made once for a batch if it is the same in all rows.
pub(crate) struct LastCompiled<'a, T>(Option<(&'a str, T)>);

impl<'a, T> LastCompiled<'a, T> {
    pub(crate) fn new() -> Self {
        Self(None)
    }

    pub(crate) fn get(&mut self, text: &'a str, compile: impl FnOnce(&str) -> Result<T>) -> Result<&T> {
        self.0.take_if(|(last, _)| *last != text);
        match &mut self.0 {
            Some((_, compiled)) => Ok(compiled),
            empty => Ok(&empty.insert((text, compile(text)?)).1),
        }
    }
}

impl KernelArguments<'_> {
    /// Returns integers, or the days, months or microseconds that dates, timestamps and intervals store.
    pub(crate) fn counts(&self, index: usize) -> Result<Int64Array> {
        let array = self.array(index)?;
        Ok(match array.as_primitive_opt::<IntervalYearMonthType>() {
            Some(months) => months.unary(i64::from),
            None => cast(&array, &DataType::Int64)?.as_primitive::<Int64Type>().clone(),
        })
    }

    /// Returns texts or binary values.
    pub(crate) fn byte_views(&self, index: usize) -> Result<BinaryViewArray> {
        Ok(cast(&self.array(index)?, &DataType::BinaryView)?.as_binary_view().clone())
    }

    /// Returns whether a row has a NULL in none of the arguments.
    pub(crate) fn is_complete(&self) -> impl Fn(usize) -> bool {
        let nulls = self.values.iter().fold(None, |all, value| {
            let nulls = match value {
                ColumnarValue::Array(array) => array.logical_nulls(),
                ColumnarValue::Scalar(value) => value.is_null().then(|| NullBuffer::new_null(self.rows)),
            };
            NullBuffer::union(all.as_ref(), nulls.as_ref())
        });
        move |row| nulls.as_ref().is_none_or(|nulls| nulls.is_valid(row))
    }

    pub(crate) fn number_by_row<T: ArrowPrimitiveType>(
        &self,
        mut compute: impl FnMut(usize) -> Result<Option<T::Native>>,
    ) -> Result<ArrayRef> {
        let (is_complete, mut results) = (self.is_complete(), PrimitiveArray::<T>::builder(self.rows));
        for row in 0..self.rows {
            results.append_option(if is_complete(row) { compute(row)? } else { None });
        }
        Ok(Arc::new(results.finish()))
    }

    pub(crate) fn boolean_by_row(&self, mut compute: impl FnMut(usize) -> Result<bool>) -> Result<ArrayRef> {
        let is_complete = self.is_complete();
        let results = (0..self.rows).map(|row| is_complete(row).then(|| compute(row)).transpose());
        Ok(Arc::new(results.collect::<Result<BooleanArray>>()?))
    }

    /// `write` appends a row's text, and returns false for NULL.
    pub(crate) fn text_by_row(&self, mut write: impl FnMut(usize, &mut String) -> Result<bool>) -> Result<ArrayRef> {
        let is_complete = self.is_complete();
        text_of_rows(self.rows, |row, out| Ok(is_complete(row) && write(row, out)?))
    }

    /// Like [`KernelArguments::text_by_row`]. If the result's type is text, the bytes must be UTF-8.
    pub(crate) fn bytes_by_row(&self, mut write: impl FnMut(usize, &mut Vec<u8>) -> Result<bool>) -> Result<ArrayRef> {
        let (is_complete, mut results) = (self.is_complete(), BinaryViewBuilder::with_capacity(self.rows));
        let (mut bytes, mut total) = (Vec::new(), 0);
        for row in 0..self.rows {
            bytes.clear();
            let is_valid = is_complete(row) && write(row, &mut bytes)?;
            total = add_to_batch(total, bytes.len())?;
            results.append_option(is_valid.then_some(&bytes));
        }
        Ok(Arc::new(results.finish()))
    }
}

/// Like [`KernelArguments::text_by_row`], but `write` also gets the rows with NULLs.
pub(crate) fn text_of_rows(rows: usize, mut write: impl FnMut(usize, &mut String) -> Result<bool>) -> Result<ArrayRef> {
    let (mut results, mut text, mut total) = (StringViewBuilder::with_capacity(rows), String::new(), 0);
    for row in 0..rows {
        text.clear();
        let is_valid = write(row, &mut text)?;
        total = add_to_batch(total, text.len())?;
        results.append_option(is_valid.then_some(&text));
    }
    Ok(Arc::new(results.finish()))
}

/// Fails if a value is about to grow to more bytes than are allowed.
pub(crate) fn check_value_size(bytes: usize) -> Result<()> {
    check_size(bytes, VALUE_BYTES_MAX, "one row")
}

/// Counts the bytes that a function has made for a batch, and fails if they are too many.
pub(crate) fn add_to_batch(total: usize, bytes: usize) -> Result<usize> {
    check_size(total + bytes, allowance::call_bytes(), "a batch of rows").map(|()| total + bytes)
}

fn check_size(bytes: usize, most: usize, what: &str) -> Result<()> {
    if bytes <= most {
        return Ok(());
    }
    let message = format!("A function would make more than {} MiB for {what}. Ask for shorter values.", most >> 20);
    Err(error("EXCEED_LIMIT_LENGTH", message))
}
