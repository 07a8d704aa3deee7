//! Says what a manifest tells of the columns of a data file: constant values, bounds and counts of NULL.

use std::collections::HashMap;

use arrow::datatypes::{DataType, Schema};
use serde_json::{Map, Value as Json, json};

use crate::avro::AvroValue;
use crate::literal::{IdentityValue, bound_text, period_bounds, value_text};
use crate::metadata::PartitionField;
use crate::schema::field_id;

/// The table's outermost columns, by field id.
pub(crate) struct SummaryColumns(HashMap<i64, SummaryColumn>);

struct SummaryColumn {
    index: usize,
    name: String,
    data_type: DataType,
}

/// A file's value for each field of its partition spec.
pub(crate) type PartitionTuple<'a> = [(&'a PartitionField, &'a AvroValue<'a>)];

impl SummaryColumns {
    pub(crate) fn of(schema: &Schema) -> Self {
        let columns = schema.fields().iter().enumerate().filter(|(_, field)| !field.data_type().is_nested());
        let columns = columns.filter_map(|(index, field)| {
            let column = SummaryColumn { index, name: field.name().clone(), data_type: field.data_type().clone() };
            Some((field_id(field)?, column))
        });
        Self(columns.collect())
    }

    /// Returns the index and the value of each column that the partition fixes.
    pub(crate) fn identity_values(&self, partition: &PartitionTuple<'_>) -> Vec<(usize, IdentityValue)> {
        let identities = partition.iter().filter(|(field, _)| field.transform == "identity");
        let values = identities.filter_map(|(field, value)| {
            let column = self.0.get(&field.source_id?)?;
            Some((column.index, IdentityValue::of(value, &column.data_type)))
        });
        values.collect()
    }

    /// Writes the statistics of a manifest's `data_file` in the JSON of a Delta log.
    pub(crate) fn statistics(&self, file: &AvroValue<'_>, partition: &PartitionTuple<'_>, rows: u64) -> String {
        let bound = |value: &AvroValue<'_>, of: &DataType| bound_text(value.bytes()?, of).map(Json::from);
        let mut lower = self.by_name(file.field("lower_bounds"), bound);
        let mut upper = self.by_name(file.field("upper_bounds"), bound);
        let nulls = self.by_name(file.field("null_value_counts"), |count, _| count.integer().map(Json::from));
        // A writer need not keep bounds, but it always keeps the partition.
        for (field, value) in partition {
            let Some(column) = field.source_id.and_then(|id| self.0.get(&id)) else { continue };
            let bounds = match field.transform.as_str() {
                "identity" => value_text(value, &column.data_type).map(|text| (text.clone(), text)),
                transform => value.integer().and_then(|ordinal| period_bounds(transform, ordinal, &column.data_type)),
            };
            if let Some((least, greatest)) = bounds {
                lower.entry(column.name.clone()).or_insert(least.into());
                upper.entry(column.name.clone()).or_insert(greatest.into());
            }
        }
        json!({ "numRecords": rows, "minValues": lower, "maxValues": upper, "nullCount": nulls }).to_string()
    }

    /// Converts a map by field id, which Avro holds as a list of pairs.
    fn by_name(
        &self,
        map: &AvroValue<'_>,
        convert: impl Fn(&AvroValue<'_>, &DataType) -> Option<Json>,
    ) -> Map<String, Json> {
        let pairs = map.items().iter().filter_map(|pair| {
            let column = self.0.get(&pair.field("key").integer()?)?;
            Some((column.name.clone(), convert(pair.field("value"), &column.data_type)?))
        });
        pairs.collect()
    }
}
