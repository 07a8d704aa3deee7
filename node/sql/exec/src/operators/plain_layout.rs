//! Converts batches to Arrow layouts that every reader supports.
//!
//! Rows between stages have no dictionaries, since two producers' dictionaries differ. An answer has no views
//! either: many Arrow libraries load them but cannot filter, sort or join them.

mod text_views;

use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray, RecordBatch, RecordBatchOptions};
use arrow::compute::cast;
use arrow::datatypes::{DataType, Field, FieldRef, Schema, SchemaRef};
use arrow::error::ArrowError;
use shoal_arrow::batches::has_dictionary;
use shoal_arrow::fingerprint::plain_type;

/// Returns the schema of a task's output, for other tasks or as the answer.
pub fn plain_schema(schema: &SchemaRef, is_answer: bool) -> SchemaRef {
    let field = |field: &FieldRef| -> FieldRef {
        let plain = if is_answer {
            answer_type(field.data_type())
        } else if has_dictionary(field.data_type()) {
            plain_type(field.data_type())
        } else {
            return Arc::clone(field);
        };
        if &plain == field.data_type() {
            return Arc::clone(field);
        }
        Arc::new(Field::new(field.name(), plain, field.is_nullable()))
    };
    let fields: Vec<_> = schema.fields().iter().map(field).collect();
    if schema.fields()[..] == fields[..] { Arc::clone(schema) } else { Arc::new(Schema::new(fields)) }
}

/// Casts a batch to a plain schema. It is split if a column's text is too long for one batch.
pub fn plain_batches(batch: RecordBatch, schema: &SchemaRef) -> Result<Vec<RecordBatch>, ArrowError> {
    if batch.schema_ref() == schema {
        return Ok(vec![batch]);
    }
    match plain_batch(&batch, schema) {
        Err(_) if batch.num_rows() > 1 => {
            let half = batch.num_rows() / 2;
            let mut batches = plain_batches(batch.slice(0, half), schema)?;
            batches.extend(plain_batches(batch.slice(half, batch.num_rows() - half), schema)?);
            Ok(batches)
        }
        plain => Ok(vec![plain?]),
    }
}

fn plain_batch(batch: &RecordBatch, schema: &SchemaRef) -> Result<RecordBatch, ArrowError> {
    let plain = |(column, field): (&ArrayRef, &FieldRef)| match (column.data_type(), field.data_type()) {
        (from, to) if from == to => Ok(Arc::clone(column)),
        (DataType::Utf8View, DataType::Utf8) => Ok(Arc::new(text_views::with_offsets(column.as_string_view())?) as _),
        (_, to) => cast(column, to),
    };
    let columns = batch.columns().iter().zip(schema.fields()).map(plain).collect::<Result<Vec<_>, _>>()?;
    let options = RecordBatchOptions::new().with_row_count(Some(batch.num_rows()));
    RecordBatch::try_new_with_options(Arc::clone(schema), columns, &options)
}

/// Returns the equivalent type without dictionaries and views, at any depth.
fn answer_type(data_type: &DataType) -> DataType {
    let field = |field: &FieldRef| -> FieldRef {
        Arc::new(field.as_ref().clone().with_data_type(answer_type(field.data_type())))
    };
    match data_type {
        DataType::Dictionary(_, values) => answer_type(values),
        DataType::RunEndEncoded(_, values) => answer_type(values.data_type()),
        DataType::Utf8View => DataType::Utf8,
        DataType::BinaryView => DataType::Binary,
        DataType::List(item) | DataType::ListView(item) => DataType::List(field(item)),
        DataType::LargeList(item) | DataType::LargeListView(item) => DataType::LargeList(field(item)),
        DataType::FixedSizeList(item, length) => DataType::FixedSizeList(field(item), *length),
        DataType::Struct(fields) => DataType::Struct(fields.iter().map(field).collect()),
        DataType::Map(entries, is_sorted) => DataType::Map(field(entries), *is_sorted),
        other => other.clone(),
    }
}

#[cfg(test)]
mod tests {
    use arrow::array::{
        DictionaryArray, FixedSizeListArray, MapBuilder, StringArray, StringBuilder, StringViewArray, StringViewBuilder,
    };
    use arrow::datatypes::Int32Type;

    use super::*;

    #[test]
    fn an_answer_has_no_views_and_no_dictionaries_at_any_depth() {
        let views: ArrayRef = Arc::new(StringViewArray::from(vec!["a", "a text that is longer than a view"]));
        let item = Arc::new(Field::new("item", DataType::Utf8View, true));
        let pair: ArrayRef = Arc::new(FixedSizeListArray::new(item, 1, Arc::clone(&views), None));
        let words: DictionaryArray<Int32Type> = ["x", "x"].into_iter().collect();
        let mut map = MapBuilder::new(None, StringBuilder::new(), StringViewBuilder::new());
        for _ in 0..2 {
            map.keys().append_value("k");
            map.values().append_value("v");
            map.append(true).unwrap();
        }
        let columns: [(&str, ArrayRef); 4] =
            [("text", views), ("pair", pair), ("word", Arc::new(words)), ("map", Arc::new(map.finish()))];
        let batch = RecordBatch::try_from_iter(columns).unwrap();
        let schema = plain_schema(&batch.schema(), true);
        let plain = plain_batches(batch, &schema).unwrap().remove(0);
        let types = format!("{:?}", plain.schema().fields());
        assert!(!types.contains("View") && !types.contains("Dictionary"), "{types}");
        assert_eq!(plain.column(2).as_ref(), &StringArray::from(vec!["x", "x"]) as &dyn arrow::array::Array);
        assert_eq!(plain_schema(&schema, true), schema);
    }

    #[test]
    fn between_stages_views_stay() {
        let schema = Arc::new(Schema::new(vec![Field::new("text", DataType::Utf8View, true)]));
        assert_eq!(plain_schema(&schema, false), schema);
        assert_eq!(*plain_schema(&schema, true).field(0).data_type(), DataType::Utf8);
    }
}
