//! The kernels that read the records of files. Each takes the options and the time zone behind its first argument.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, BooleanArray, ListArray};
use arrow::buffer::OffsetBuffer;
use arrow::compute::filter;
use arrow::datatypes::{DataType, Field};
use datafusion::common::{Result, ScalarValue, internal_err};
use shoal_arrow::error::external;
use shoal_spark_plan::{SparkType, StructField};

use super::decode_options;
use crate::collections::json::{self, Json, JsonOptions, ParseMode};
use crate::csv::{self, CsvOptions};
use crate::function::FunctionFamily;
use crate::{Kernel, KernelArguments};

pub(super) const FAMILY: FunctionFamily =
    FunctionFamily { functions: &[], kernels: &[CSV_ROWS, JSON_ROWS, CSV_FIELDS, CSV_COLUMN, DISCARD] };

pub(super) const CSV_ROWS: Kernel = Kernel {
    name: "spark_csv_rows",
    run: |arguments| {
        let (records, options) = (arguments.text(0)?, csv_options(arguments)?);
        let rows = csv::read_records(&records, &fields_of(arguments.returns)?, &options)?;
        kept_rows(rows, &vec![1; records.len()], options.mode)
    },
};

pub(super) const JSON_ROWS: Kernel = Kernel {
    name: "spark_json_rows",
    run: |arguments| {
        let options = JsonOptions::new(&decode_options(arguments.constant_text(1)?)?, arguments.constant_text(2)?)?;
        let (texts, mut records, mut counts) = (arguments.text(0)?, Vec::new(), Vec::new());
        for text in texts.iter().map(Option::unwrap_or_default) {
            let values = json_objects(text, &options);
            counts.push(values.len());
            records.extend(values.into_iter().map(|value| Some((text, value))));
        }
        let rows = json::read_records(&records, &SparkType::Struct(fields_of(arguments.returns)?), &options)?;
        kept_rows(rows, &counts, options.mode)
    },
};

pub(super) const CSV_FIELDS: Kernel = Kernel {
    name: "spark_csv_fields",
    run: |arguments| Ok(Arc::new(csv::split_all(&arguments.text(0)?, &csv_options(arguments)?))),
};

/// Takes the position of the column last.
pub(super) const CSV_COLUMN: Kernel = Kernel {
    name: "spark_csv_column",
    run: |arguments| {
        let (fields, to) = (arguments.array(0)?, SparkType::of(arguments.returns).map_err(external)?);
        match (fields.as_list_opt(), arguments.constant(3)) {
            (Some(fields), Some(ScalarValue::Int64(Some(at)))) => {
                csv::read_column(fields, *at as usize, &to, &csv_options(arguments)?)
            }
            _ => internal_err!("a column of CSV takes fields and a position"),
        }
    },
};

pub(super) const DISCARD: Kernel =
    Kernel { name: "spark_discard", run: |arguments| Ok(Arc::new(BooleanArray::from(vec![false; arguments.rows]))) };

fn csv_options(arguments: &KernelArguments<'_>) -> Result<CsvOptions> {
    CsvOptions::new(&decode_options(arguments.constant_text(1)?)?, arguments.constant_text(2)?)
}

/// Returns the fields of a struct, or of those in an array.
pub(crate) fn fields_of(data_type: &DataType) -> Result<Vec<StructField>> {
    match data_type {
        DataType::List(item) => fields_of(item.data_type()),
        DataType::Struct(fields) => fields.iter().map(|field| StructField::of(field).map_err(external)).collect(),
        other => internal_err!("{other} has no fields"),
    }
}

/// Returns the object of a record, or those of its array. If it has anything else, it is one `None`.
pub(super) fn json_objects<'a>(text: &'a str, options: &JsonOptions) -> Vec<Option<Json<'a>>> {
    match json::JsonParser::new(text, options.syntax).next() {
        None => Vec::new(),
        Some(Ok(object @ Json::Object(_))) => vec![Some(object)],
        Some(Ok(Json::Array(items))) if items.iter().all(|item| matches!(item, Json::Object(_))) => {
            items.into_iter().map(Some).collect()
        }
        Some(_) => vec![None],
    }
}

/// Groups rows by their records, which have `counts` of them.
fn kept_rows((rows, malformed): (ArrayRef, Vec<bool>), counts: &[usize], mode: ParseMode) -> Result<ArrayRef> {
    let is_kept = |(row, is_malformed): (usize, &bool)| {
        rows.is_valid(row) && !(*is_malformed && mode == ParseMode::DropMalformed)
    };
    let kept: Vec<bool> = malformed.iter().enumerate().map(is_kept).collect();
    let mut flags = kept.iter();
    let lengths = counts.iter().map(|count| flags.by_ref().take(*count).filter(|is_kept| **is_kept).count());
    let offsets = OffsetBuffer::from_lengths(lengths.collect::<Vec<_>>());
    let item = Arc::new(Field::new_list_field(rows.data_type().clone(), true));
    Ok(Arc::new(ListArray::try_new(item, offsets, filter(&rows, &BooleanArray::from(kept))?, None)?))
}
