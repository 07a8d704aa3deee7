//! Finds a table's columns in a data file, and gives them the table's names and types.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, ListArray, MapArray, StructArray, new_null_array};
use arrow::compute::{CastOptions, cast_with_options};
use arrow::datatypes::{DataType, Field, FieldRef, Fields, Schema, TimeUnit};
use arrow::error::ArrowError;
use parquet::arrow::{PARQUET_FIELD_ID_META_KEY, parquet_to_arrow_schema};
use parquet::basic::Type;
use parquet::errors::ParquetError;
use parquet::schema::types::SchemaDescriptor;

use crate::table::table_type;

/// The key in the metadata of an Iceberg table's field for its names in files without field ids, as a JSON list.
pub const MAPPED_NAMES_KEY: &str = "shoal:mapped_names";

/// The Arrow schema in which a file is decoded, with its field ids.
pub fn file_schema(parquet: &SchemaDescriptor) -> Result<Schema, ParquetError> {
    let mut is_int96 = parquet.columns().iter().map(|leaf| leaf.physical_type() == Type::INT96);
    let column = |field: &FieldRef| {
        let field = with_far_timestamps(field, &mut is_int96);
        Field::clone(&field).with_data_type(table_type(field.data_type()))
    };
    Ok(Schema::new(parquet_to_arrow_schema(parquet, None)?.fields().iter().map(column).collect::<Fields>()))
}

/// Reads Spark's INT96 timestamps in microseconds: in nanoseconds they would end in the year 2262.
fn with_far_timestamps(field: &FieldRef, is_int96: &mut impl Iterator<Item = bool>) -> FieldRef {
    let data_type = match field.data_type() {
        DataType::Struct(fields) => {
            DataType::Struct(fields.iter().map(|field| with_far_timestamps(field, is_int96)).collect())
        }
        DataType::List(item) => DataType::List(with_far_timestamps(item, is_int96)),
        DataType::Map(entries, is_sorted) => DataType::Map(with_far_timestamps(entries, is_int96), *is_sorted),
        _ if is_int96.next() == Some(true) => DataType::Timestamp(TimeUnit::Microsecond, None),
        _ => return Arc::clone(field),
    };
    Arc::new(Field::clone(field).with_data_type(data_type))
}

/// The index of the field that holds `stored`: by id where both have one, else by name.
pub fn find_field(in_file: &Fields, stored: &Field) -> Option<usize> {
    // In Iceberg, the present name of a field may have been another field's.
    if let Some(names) = stored.metadata().get(MAPPED_NAMES_KEY) {
        let is_mapped = |name: &String| serde_json::from_str::<Vec<String>>(names).is_ok_and(|all| all.contains(name));
        let by_id = in_file.iter().position(|field| field_id(field) == field_id(stored));
        return by_id.or_else(|| in_file.iter().position(|field| field_id(field).is_none() && is_mapped(field.name())));
    }
    let find = |is_same_name: fn(&str, &str) -> bool| {
        in_file.iter().position(|field| match field_id(field).zip(field_id(stored)) {
            Some((its, wanted)) => its == wanted,
            None => is_same_name(field.name(), stored.name()),
        })
    };
    find(|one, other| one == other).or_else(|| find(str::eq_ignore_ascii_case))
}

/// Fails for an Iceberg table if nothing says which fields a file has. All would read as NULL.
pub(super) fn check_identified(in_file: &Fields, stored: &Fields) -> Result<(), ArrowError> {
    let is_unknown = stored.first().is_some_and(|field| field.metadata().contains_key(MAPPED_NAMES_KEY))
        && in_file.iter().all(|field| field_id(field).is_none())
        && stored.iter().all(|field| find_field(in_file, field).is_none());
    if is_unknown {
        let what = "its columns have no field ids, and the table's property schema.name-mapping.default names none";
        return Err(ArrowError::ParquetError(what.into()));
    }
    Ok(())
}

fn field_id(field: &Field) -> Option<&String> {
    field.metadata().get(PARQUET_FIELD_ID_META_KEY)
}

/// Converts a file's values to the type `wanted`. `stored` is that type with physical names.
///
/// Nested fields that the file lacks are NULL, and narrower types are widened.
pub fn conform(values: &ArrayRef, stored: &DataType, wanted: &DataType) -> Result<ArrayRef, ArrowError> {
    Ok(match (values.data_type(), stored, wanted) {
        (DataType::Struct(in_file), DataType::Struct(stored), DataType::Struct(wanted)) => {
            check_identified(in_file, stored)?;
            let values = values.as_struct();
            let child = |(stored, wanted): (&FieldRef, &FieldRef)| match find_field(in_file, stored) {
                Some(at) => conform(values.column(at), stored.data_type(), wanted.data_type()),
                None => Ok(new_null_array(wanted.data_type(), values.len())),
            };
            let children = stored.iter().zip(wanted).map(child).collect::<Result<_, _>>()?;
            Arc::new(StructArray::try_new_with_length(wanted.clone(), children, values.nulls().cloned(), values.len())?)
        }
        (DataType::List(_), DataType::List(stored), DataType::List(wanted)) => {
            let lists = values.as_list::<i32>();
            let items = conform(lists.values(), stored.data_type(), wanted.data_type())?;
            Arc::new(ListArray::try_new(Arc::clone(wanted), lists.offsets().clone(), items, lists.nulls().cloned())?)
        }
        (DataType::Map(..), DataType::Map(stored, _), DataType::Map(wanted, is_sorted)) => {
            let (DataType::Struct(stored), DataType::Struct(pair)) = (stored.data_type(), wanted.data_type()) else {
                return Err(ArrowError::SchemaError("a map without keys and values".into()));
            };
            // The first field holds the keys and the second the values; files name them differently.
            let maps = values.as_map();
            let parts = maps.entries().columns().iter().zip(stored.iter().zip(pair));
            let parts = parts.map(|(part, (stored, wanted))| conform(part, stored.data_type(), wanted.data_type()));
            let entries = StructArray::try_new(pair.clone(), parts.collect::<Result<_, _>>()?, None)?;
            let (offsets, nulls) = (maps.offsets().clone(), maps.nulls().cloned());
            Arc::new(MapArray::try_new(Arc::clone(wanted), offsets, entries, nulls, *is_sorted)?)
        }
        _ => cast_with_options(values, wanted, &CastOptions { safe: false, ..Default::default() })?,
    })
}
