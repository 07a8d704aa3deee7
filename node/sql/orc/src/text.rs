//! Decodes text and binary values, stored directly or by a dictionary.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, BinaryArray, Int64Array, StringArray};
use arrow::compute::take;
use arrow::datatypes::DataType;

use crate::StripePlan;
use crate::budget::Budget;
use crate::column::VALUE_BYTES;
use crate::error::{Result, damaged};
use crate::integers::IntegerRuns;
use crate::messages::{DATA, DICTIONARY_DATA, LENGTH};
use crate::stream::ByteStream;

#[derive(Clone)]
pub(crate) enum TextReader {
    Direct { lengths: IntegerRuns, data: ByteStream },
    Dictionary { keys: IntegerRuns, values: BinaryArray },
}

impl TextReader {
    pub(crate) fn new(column: usize, stripe: &StripePlan<'_>) -> Result<Self> {
        let lengths = stripe.integers(column, LENGTH)?;
        let Some(size) = stripe.dictionary_size(column)? else {
            return Ok(Self::Direct { lengths, data: stripe.stream(column, DATA) });
        };
        stripe.budget.charge(size, VALUE_BYTES)?;
        let mut entries = Self::Direct { lengths, data: stripe.stream(column, DICTIONARY_DATA) };
        Ok(Self::Dictionary { keys: stripe.integers(column, DATA)?, values: entries.read_bytes(size, &stripe.budget)? })
    }

    /// Hive does not check text. What is not UTF-8 becomes U+FFFD, as Hive and Spark show it.
    pub(crate) fn read(&mut self, count: usize, of: &DataType, budget: &Budget) -> Result<ArrayRef> {
        let values = self.read_bytes(count, budget)?;
        if *of == DataType::Binary {
            return Ok(Arc::new(values));
        }
        if let Ok(texts) = StringArray::try_from_binary(values.clone()) {
            return Ok(Arc::new(texts));
        }
        budget.charge(values.value_data().len(), char::REPLACEMENT_CHARACTER.len_utf8())?;
        Ok(Arc::new(values.iter().map(|bytes| bytes.map(String::from_utf8_lossy)).collect::<StringArray>()))
    }

    /// Drops the spaces at the end of each text, which Hive's comparisons ignore.
    pub(crate) fn read_trimmed(&mut self, count: usize, budget: &Budget) -> Result<ArrayRef> {
        let padded = self.read(count, &DataType::Utf8, budget)?;
        let trimmed = padded.as_string::<i32>().iter().map(|text| Some(text?.trim_end_matches(' ')));
        Ok(Arc::new(trimmed.collect::<StringArray>()))
    }

    fn read_bytes(&mut self, count: usize, budget: &Budget) -> Result<BinaryArray> {
        match self {
            Self::Direct { lengths, data } => {
                let (offsets, total) = lengths.offsets(count, budget)?;
                Ok(BinaryArray::try_new(offsets, data.bytes(total)?.into(), None)?)
            }
            Self::Dictionary { keys, values } => {
                let keys = keys.read(count)?;
                if keys.iter().any(|key| key.cast_unsigned() >= values.len() as u64) {
                    return Err(damaged("a key lies outside its dictionary"));
                }
                budget.charge(1, keys.iter().map(|key| values.value_length(*key as usize) as usize).sum())?;
                Ok(take(&*values, &Int64Array::from(keys), None)?.as_binary().clone())
            }
        }
    }
}
