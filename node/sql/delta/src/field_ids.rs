//! Numbers the fields of a table, for the field ids of its Parquet files.
//!
//! A field keeps its id for life, and no other field gets it. With column mapping the ids are Delta's. Without, they
//! stand under a key of Shoal's, which asks nothing of readers.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use arrow::datatypes::{DataType, Field, FieldRef, Fields, Schema};
use parquet::arrow::PARQUET_FIELD_ID_META_KEY;
use serde_json::Value;
use shoal_types::Result;

use crate::keys::{IDENTITY_COLUMNS, KEYS};
use crate::metadata::uuid_of;
use crate::schema::{DeltaField, DeltaType, MAPPED_ID, NestedType, PHYSICAL_NAME};
use crate::settings::MAPPING_MODE;
use crate::{ColumnMapping, TableMetadata};

const OWN_ID: &str = "shoal.fieldId";

/// The ids of the items, keys and values of a field's lists and maps, depth first.
const ITEM_IDS: &str = "shoal.itemIds";

/// The properties with the greatest id so far. Shoal's is set only once that field is gone.
const LAST_MAPPED_ID: &str = "delta.columnMapping.maxColumnId";
const LAST_OWN_ID: &str = "shoal.lastFieldId";

impl TableMetadata {
    /// The columns as new data files have them: with physical names, and with field ids if all fields have one.
    pub fn file_schema(&self, mapping: ColumnMapping) -> Result<Schema> {
        let (row, physical) = (self.row_type()?, self.physical_schema(mapping)?);
        let stored = |field: &arrow::datatypes::FieldRef| match crate::type_kept_as_text(field.data_type()) {
            Some(_) => std::sync::Arc::new(field.as_ref().clone().with_data_type(DataType::Utf8)),
            None => field.clone(),
        };
        let physical = Schema::new(Vec::from_iter(physical.fields().iter().map(stored)));
        // Another writer may have added fields, or copied them with their ids from other tables.
        let mut seen = HashSet::new();
        let is_numbered = row.all_fields().iter().all(|field| {
            let items = field.item_ids();
            field.id().is_some_and(|id| seen.insert(id))
                && items.len() == field.data_type.item_count()
                && items.iter().all(|id| seen.insert(*id))
        });
        Ok(Schema::new(match is_numbered || mapping != ColumnMapping::None {
            true => with_ids(physical.fields(), row.fields(), is_numbered),
            false => physical.fields().clone(),
        }))
    }

    /// Turns column mapping by name on. The files stay as they are, so physical names are the present ones.
    pub fn with_column_mapping(&self) -> Result<Self> {
        let (mut mapped, mut row) = (self.clone(), self.row_type()?);
        if !self.maps_columns() {
            mapped.set_setting(MAPPING_MODE, Some("name".into()));
            row.change_fields(&mut |field| _ = field.metadata.insert(PHYSICAL_NAME.into(), field.name.as_str().into()));
        }
        mapped.with_fields(row.fields().to_vec())
    }

    /// The properties without those that Shoal derives from columns and constraints.
    pub fn declared_properties(&self) -> impl Iterator<Item = (&String, &String)> {
        let is_last_id = |key: &str| [LAST_MAPPED_ID, LAST_OWN_ID].iter().any(|last| last.eq_ignore_ascii_case(key));
        let is_rule = |key: &str| crate::rules::check_name(key).is_some() || [KEYS, IDENTITY_COLUMNS].contains(&key);
        self.properties.iter().filter(move |(key, _)| !is_last_id(key) && !is_rule(key))
    }

    pub(crate) fn maps_columns(&self) -> bool {
        matches!(self.setting(MAPPING_MODE).as_deref(), Some("name" | "id"))
    }

    /// Gives ids to those fields of the table's next columns that lack them.
    pub(crate) fn number_fields(&mut self, row: &mut DeltaType) {
        // A writer may have set the mode without the feature. It then has no effect.
        let is_mapped =
            self.maps_columns() && row.fields().iter().any(|field| field.metadata.contains_key(PHYSICAL_NAME));
        let (mut last, mut seen) = (self.last_id().max(greatest_id(row)), HashSet::new());
        let mut kept_or_next = |id: Option<u32>| {
            id.filter(|id| seen.insert(*id)).unwrap_or_else(|| {
                last = last.saturating_add(1);
                last
            })
        };
        // Named fields come first, so that they keep their ids if Spark turns column mapping on.
        row.change_fields(&mut |field| {
            let id = kept_or_next(field.id());
            if is_mapped {
                field.metadata.remove(OWN_ID);
                field.metadata.insert(MAPPED_ID.into(), id.into());
                let name = format!("col-{}", uuid_of(&format!("{} {id}", self.id)));
                field.metadata.entry(PHYSICAL_NAME).or_insert(name.into());
            } else {
                field.metadata.insert(OWN_ID.into(), id.to_string().into());
            }
        });
        row.change_fields(&mut |field| {
            let (known, count) = (field.item_ids(), field.data_type.item_count());
            let ids: Vec<_> = (0..count).map(|at| kept_or_next(known.get(at).copied()).to_string()).collect();
            field.set_text(ITEM_IDS, (count > 0).then(|| ids.join(",")));
        });
        self.set_setting(LAST_OWN_ID, (!is_mapped && last > greatest_id(row)).then(|| last.to_string()));
        if is_mapped {
            self.set_setting(LAST_MAPPED_ID, Some(last.to_string()));
        }
    }

    /// Keeps later fields from getting the ids that another version has used.
    pub(crate) fn reserve_ids_of(&mut self, other: &Self) {
        if other.last_id() > self.last_id() {
            let key = if self.maps_columns() { LAST_MAPPED_ID } else { LAST_OWN_ID };
            self.set_setting(key, Some(other.last_id().to_string()));
        }
    }

    fn last_id(&self) -> u32 {
        let recorded = [LAST_MAPPED_ID, LAST_OWN_ID].into_iter().filter_map(|key| self.setting(key)?.parse().ok());
        recorded.chain(self.row_type().map(|row| greatest_id(&row))).max().unwrap_or(0)
    }
}

impl DeltaField {
    fn id(&self) -> Option<u32> {
        match self.metadata.get(MAPPED_ID).or(self.metadata.get(OWN_ID))? {
            Value::String(text) => text.parse().ok(),
            number => number.as_u64()?.try_into().ok(),
        }
    }

    fn item_ids(&self) -> Vec<u32> {
        self.text(ITEM_IDS).unwrap_or_default().split(',').filter_map(|id| id.parse().ok()).collect()
    }
}

impl DeltaType {
    /// The item of a list, or the key and value of a map.
    pub(crate) fn items(&self) -> Vec<&Self> {
        let Self::Nested(nested) = self else { return Vec::new() };
        match nested.as_ref() {
            NestedType::Struct { .. } => Vec::new(),
            NestedType::Array { element_type, .. } => vec![element_type],
            NestedType::Map { key_type, value_type, .. } => vec![key_type, value_type],
        }
    }

    fn item_count(&self) -> usize {
        self.items().iter().map(|item| 1 + item.item_count()).sum()
    }
}

fn greatest_id(row: &DeltaType) -> u32 {
    row.all_fields().iter().flat_map(|field| field.item_ids().into_iter().chain(field.id())).max().unwrap_or(0)
}

fn with_ids(fields: &Fields, logged: &[DeltaField], numbers_items: bool) -> Fields {
    let field = |(field, logged): (&FieldRef, &DeltaField)| {
        let items = logged.item_ids().into_iter().filter(|_| numbers_items);
        with_id(field, &logged.data_type, &mut logged.id().into_iter().chain(items), numbers_items)
    };
    fields.iter().zip(logged).map(field).collect()
}

fn with_id(field: &Field, logged: &DeltaType, ids: &mut dyn Iterator<Item = u32>, numbers_items: bool) -> Field {
    let id: HashMap<_, _> =
        ids.next().map(|id| (PARQUET_FIELD_ID_META_KEY.to_owned(), id.to_string())).into_iter().collect();
    let mut item = |(field, logged): (&FieldRef, &DeltaType)| with_id(field, logged, ids, numbers_items);
    let data_type = match (field.data_type(), &logged.items()[..]) {
        (DataType::List(element), [logged]) => DataType::List(Arc::new(item((element, logged)))),
        (DataType::Map(entries, is_sorted), logged) if let DataType::Struct(pair) = entries.data_type() => {
            let pair = DataType::Struct(pair.iter().zip(logged.iter().copied()).map(item).collect());
            DataType::Map(Arc::new(Field::clone(entries).with_data_type(pair)), *is_sorted)
        }
        (DataType::Struct(fields), _) => DataType::Struct(with_ids(fields, logged.fields(), numbers_items)),
        (other, _) => other.clone(),
    };
    field.clone().with_data_type(data_type).with_metadata(id)
}
