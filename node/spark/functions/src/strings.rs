//! The functions of text and of binary values. Positions count characters, or bytes, from 1.

mod digests;
mod digits;
mod encodings;
mod format_number;
mod joining;
mod letters;
mod like;
mod number_template;
mod printf;
mod regex;
mod search;
mod slices;
mod urls;
mod words;

pub(crate) use self::regex::{Matcher, split};

use datafusion::common::Result;
use datafusion::logical_expr::Expr;
use shoal_spark_plan::SparkType;

use crate::function::Family;
use crate::{Call, Kernel};

pub(crate) const FAMILIES: &[Family] = &[
    digests::FAMILY,
    encodings::FAMILY,
    format_number::FAMILY,
    joining::FAMILY,
    letters::FAMILY,
    like::FAMILY,
    number_template::FAMILY,
    printf::FAMILY,
    regex::FAMILY,
    search::FAMILY,
    slices::FAMILY,
    urls::FAMILY,
    words::FAMILY,
];

const TEXT: SparkType = SparkType::String;

/// Calls a kernel with arguments of these types. It gives NULL only for NULL.
fn apply<const N: usize>(call: &Call<'_>, kernel: &Kernel, takes: [SparkType; N], returns: SparkType) -> Result<Expr> {
    Ok(kernel.call_strict(call.arguments_as(takes)?.into(), &returns))
}

/// Returns the type as which a function takes some arguments: binary if they all are, else text.
fn text_or_binary(call: &Call<'_>, indices: impl IntoIterator<Item = usize>) -> SparkType {
    let mut given = indices.into_iter().filter_map(|index| call.arguments.get(index)).peekable();
    let is_binary = given.peek().is_some() && given.all(|value| value.data_type == SparkType::Binary);
    if is_binary { SparkType::Binary } else { TEXT }
}

/// What positions count.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Unit {
    Character,
    Byte,
}

impl Unit {
    fn of(data_type: &arrow::datatypes::DataType) -> Self {
        if data_type.is_string() { Self::Character } else { Self::Byte }
    }

    fn count(self, value: &[u8]) -> usize {
        if self == Self::Byte { value.len() } else { value.iter().filter(|byte| begins_character(byte)).count() }
    }

    /// Returns the bytes that the first `count` units take, or all that there are.
    fn offset(self, value: &[u8], count: usize) -> usize {
        if self == Self::Byte || count >= value.len() || value[..count].is_ascii() {
            return count.min(value.len());
        }
        value.iter().enumerate().filter(|(_, byte)| begins_character(byte)).nth(count).map_or(value.len(), |(at, _)| at)
    }

    /// Returns the bytes that `substring` takes. A negative position counts from the end.
    fn range(self, value: &[u8], position: i64, length: i64) -> std::ops::Range<usize> {
        let first = if position < 0 { self.count(value) as i64 + position } else { (position - 1).max(0) };
        let start = self.offset(value, first.max(0) as usize);
        start..start + self.offset(&value[start..], (length + first.min(0)).max(0) as usize)
    }
}

fn begins_character(byte: &u8) -> bool {
    byte & 0xC0 != 0x80
}
