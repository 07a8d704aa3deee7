//! The aggregate that infers the types of records: one for each column of CSV, and one struct for JSON.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray};
use arrow::compute::cast;
use arrow::datatypes::DataType;
use datafusion::common::{Result, ScalarValue, internal_err};
use datafusion::logical_expr::function::AccumulatorArgs;
use datafusion::logical_expr::{Accumulator, AggregateUDF, AggregateUDFImpl, Signature, Volatility};
use shoal_arrow::error::external;
use shoal_spark_plan::{SparkType, StructField};
use shoal_types::wire;

use super::kernels::json_objects;
use super::{RecordParser, decode_options};
use crate::collections::json::{self, JsonOptions, ParseMode};
use crate::{csv, refusal};

/// An inferred schema has at most this many fields, at all depths.
const FIELDS_MAX: usize = 20_480;

/// Takes the records, the options, the session's time zone, and whether they are CSV.
pub(crate) fn implementation() -> Arc<AggregateUDF> {
    Arc::new(AggregateUDF::from(InferTypes(Signature::any(4, Volatility::Immutable))))
}

pub(super) fn decode(value: &ScalarValue) -> Result<Vec<SparkType>> {
    match value.cast_to(&DataType::Binary)? {
        ScalarValue::Binary(Some(bytes)) => wire::decode(&bytes).map_err(external),
        _ => Ok(Vec::new()),
    }
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct InferTypes(Signature);

impl AggregateUDFImpl for InferTypes {
    fn name(&self) -> &'static str {
        "spark_infer_types"
    }

    fn signature(&self) -> &Signature {
        &self.0
    }

    fn return_type(&self, _: &[DataType]) -> Result<DataType> {
        Ok(DataType::Binary)
    }

    fn accumulator(&self, _: AccumulatorArgs<'_>) -> Result<Box<dyn Accumulator>> {
        Ok(Box::new(Types::default()))
    }
}

#[derive(Debug, Default)]
struct Types(Vec<SparkType>);

impl Types {
    fn merge(&mut self, others: Vec<SparkType>) -> Result<()> {
        self.0.resize(self.0.len().max(others.len()), SparkType::Null);
        for (known, other) in self.0.iter_mut().zip(others) {
            *known = match other {
                _ if *known == other => continue,
                SparkType::Struct(_) => json::merge(std::mem::replace(known, SparkType::Null), other),
                _ => csv::merge(known, &other),
            };
        }
        if self.0.iter().map(count_fields).sum::<usize>() > FIELDS_MAX {
            return Err(refusal(format!("inferring more than {FIELDS_MAX} columns and fields"), "give a schema"));
        }
        Ok(())
    }

    fn add_json(&mut self, text: &str, options: &JsonOptions) -> Result<()> {
        for object in json_objects(text, options) {
            let corrupt = || SparkType::Struct(vec![StructField::new(&options.corrupt_record, SparkType::String)]);
            match (object, options.mode) {
                (Some(object), _) => self.merge(vec![json::infer(&object, options)?])?,
                (None, ParseMode::Permissive) => self.merge(vec![corrupt()])?,
                (None, ParseMode::DropMalformed) => {}
                (None, ParseMode::FailFast) => return Err(json::malformed_record(text)),
            }
        }
        Ok(())
    }
}

fn count_fields(data_type: &SparkType) -> usize {
    match data_type {
        SparkType::Struct(fields) => fields.iter().map(|field| count_fields(&field.data_type)).sum(),
        SparkType::Array { element, .. } => count_fields(element),
        _ => 1,
    }
}

impl Accumulator for Types {
    fn update_batch(&mut self, values: &[ArrayRef]) -> Result<()> {
        let [records, options, zone, is_csv] = values else { return internal_err!("inference has four arguments") };
        if records.is_empty() {
            return Ok(());
        }
        let first = |texts: &ArrayRef| ScalarValue::try_from_array(texts, 0).map(|text| text.to_string());
        let records = cast(records, &DataType::Utf8View)?;
        let mut records = records.as_string_view().iter().flatten();
        match RecordParser::new(is_csv.as_boolean().value(0), &decode_options(&first(options)?)?, &first(zone)?)? {
            RecordParser::Json(options) => records.try_for_each(|text| self.add_json(text, &options)),
            RecordParser::Csv(options) => {
                csv::infer(&mut self.0, records, &options).and_then(|()| self.merge(Vec::new()))
            }
        }
    }

    fn merge_batch(&mut self, states: &[ArrayRef]) -> Result<()> {
        let [states] = states else { return internal_err!("inference has one state") };
        (0..states.len()).try_for_each(|row| self.merge(decode(&ScalarValue::try_from_array(states, row)?)?))
    }

    fn state(&mut self) -> Result<Vec<ScalarValue>> {
        Ok(vec![self.evaluate()?])
    }

    fn evaluate(&mut self) -> Result<ScalarValue> {
        Ok(ScalarValue::Binary(Some(wire::encode(&self.0).map_err(external)?.into())))
    }

    fn size(&self) -> usize {
        size_of::<Self>() + size_of::<StructField>() * self.0.iter().map(count_fields).sum::<usize>()
    }
}
