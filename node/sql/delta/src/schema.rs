//! Delta's types, and the Arrow types that stand for them.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use arrow::datatypes::{DataType, Field, Fields, IntervalUnit, TimeUnit};
use parquet::arrow::PARQUET_FIELD_ID_META_KEY;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use shoal_arrow::type_limits::check_column;
use shoal_arrow::type_names::sql_type_name;
use shoal_types::{Error, Result};

use crate::ColumnMapping;

/// The key of a column's comment, in Arrow's and in Delta's field metadata.
pub(crate) const COMMENT: &str = "comment";

/// The field metadata that Arrow's and Delta's schemas share: the comment, how a text spells dates or numbers, and
/// the type that a PostgreSQL client has declared.
const SHARED_METADATA: [&str; 3] = [COMMENT, "shoal.spelling", "shoal.declared_type"];

/// Further keys of Delta's field metadata.
pub(crate) const DEFAULT: &str = "CURRENT_DEFAULT";
pub(crate) const GENERATION: &str = "delta.generationExpression";
pub(crate) const MAPPED_ID: &str = "delta.columnMapping.id";
pub(crate) const PHYSICAL_NAME: &str = "delta.columnMapping.physicalName";

/// Marks a column of texts that are times of day or intervals, for which Delta has no type.
const TEXT_TYPE: &str = "shoal.type";
const TEXT_TYPES: [(&str, DataType); 2] =
    [("time", DataType::Time64(TimeUnit::Nanosecond)), ("interval", DataType::Interval(IntervalUnit::MonthDayNano))];

pub(crate) const TIMESTAMP_WITHOUT_ZONE: &str = "timestamp_ntz";

#[derive(Serialize, Deserialize, Clone, Debug)]
#[serde(untagged)]
pub(crate) enum DeltaType {
    Primitive(String),
    Nested(Box<NestedType>),
}

#[derive(Serialize, Deserialize, Clone, Debug)]
#[serde(tag = "type", rename_all = "camelCase", rename_all_fields = "camelCase")]
pub(crate) enum NestedType {
    Struct { fields: Vec<DeltaField> },
    Array { element_type: DeltaType, contains_null: bool },
    Map { key_type: DeltaType, value_type: DeltaType, value_contains_null: bool },
}

#[derive(Serialize, Deserialize, Clone, Debug)]
pub(crate) struct DeltaField {
    pub name: String,
    #[serde(rename = "type")]
    pub data_type: DeltaType,
    pub nullable: bool,
    #[serde(default)]
    pub metadata: Map<String, Value>,
}

/// The Arrow type in which a table keeps values of `data_type`, if it can.
pub fn storable_type(data_type: &DataType) -> Option<DataType> {
    DeltaType::from_arrow(data_type)?.to_arrow(ColumnMapping::None).ok()
}

/// The type of a column that keeps such values as texts, if it is one.
pub fn type_kept_as_text(data_type: &DataType) -> Option<DataType> {
    let [(_, time), (_, interval)] = TEXT_TYPES;
    match data_type {
        DataType::Time32(_) | DataType::Time64(_) => Some(time),
        DataType::Interval(_) | DataType::Duration(_) => Some(interval),
        _ => None,
    }
}

impl DeltaType {
    fn from_arrow(data_type: &DataType) -> Option<Self> {
        use DataType::*;
        let nested = |nested| Some(Self::Nested(Box::new(nested)));
        let name = match data_type {
            Null | Utf8 | LargeUtf8 | Utf8View => "string",
            Binary | LargeBinary | BinaryView | FixedSizeBinary(_) => "binary",
            Boolean => "boolean",
            Int8 => "byte",
            Int16 | UInt8 => "short",
            Int32 | UInt16 => "integer",
            Int64 | UInt32 | UInt64 => "long",
            Float16 | Float32 => "float",
            Float64 => "double",
            Date32 | Date64 => "date",
            Timestamp(_, Some(_)) => "timestamp",
            Timestamp(_, None) => TIMESTAMP_WITHOUT_ZONE,
            Decimal32(digits, scale)
            | Decimal64(digits, scale)
            | Decimal128(digits, scale)
            | Decimal256(digits, scale) => {
                let fits = *digits <= 38 && (0..=*digits as i8).contains(scale);
                return fits.then(|| Self::Primitive(format!("decimal({digits},{scale})")));
            }
            Dictionary(_, values) => return Self::from_arrow(values),
            RunEndEncoded(_, values) => return Self::from_arrow(values.data_type()),
            List(item) | LargeList(item) | ListView(item) | LargeListView(item) | FixedSizeList(item, _) => {
                let element_type = Self::from_arrow(item.data_type())?;
                return nested(NestedType::Array { element_type, contains_null: true });
            }
            Struct(fields) if !fields.is_empty() => {
                let field = |field: &Field| {
                    Some(DeltaField {
                        nullable: true,
                        ..DeltaField::of_type(field, Self::from_arrow(field.data_type())?)
                    })
                };
                let fields = fields.iter().map(Arc::as_ref).map(field).collect::<Option<_>>()?;
                return nested(NestedType::Struct { fields });
            }
            Map(entries, _) => {
                let Struct(pair) = entries.data_type() else { return None };
                let part = |at: usize| Self::from_arrow(pair.get(at)?.data_type());
                return nested(NestedType::Map { key_type: part(0)?, value_type: part(1)?, value_contains_null: true });
            }
            _ => return None,
        };
        Some(Self::Primitive(name.to_owned()))
    }

    /// The error is the name of a type that Arrow has no match for.
    fn to_arrow(&self, mapping: ColumnMapping) -> Result<DataType, String> {
        let nested = match self {
            Self::Primitive(name) => return primitive_type(name).ok_or_else(|| name.clone()),
            Self::Nested(nested) => nested.as_ref(),
        };
        Ok(match nested {
            NestedType::Struct { fields } => {
                DataType::Struct(fields.iter().map(|field| field.to_arrow(mapping)).collect::<Result<Fields, _>>()?)
            }
            NestedType::Array { element_type, contains_null } => {
                DataType::new_list(element_type.to_arrow(mapping)?, *contains_null)
            }
            NestedType::Map { key_type, value_type, value_contains_null } => {
                let key = Field::new("key", key_type.to_arrow(mapping)?, false);
                let value = Field::new("value", value_type.to_arrow(mapping)?, *value_contains_null);
                DataType::Map(Arc::new(Field::new_struct("entries", vec![key, value], false)), false)
            }
        })
    }

    /// Calls `visit` with this type and every type within it.
    pub(crate) fn walk<'a>(&'a self, visit: &mut impl FnMut(&'a Self)) {
        visit(self);
        let Self::Nested(nested) = self else { return };
        match nested.as_ref() {
            NestedType::Struct { fields } => fields.iter().for_each(|field| field.data_type.walk(visit)),
            NestedType::Array { element_type, .. } => element_type.walk(visit),
            NestedType::Map { key_type, value_type, .. } => {
                key_type.walk(visit);
                value_type.walk(visit);
            }
        }
    }

    /// The fields of all structs within this type.
    pub(crate) fn all_fields(&self) -> Vec<&DeltaField> {
        let mut all = Vec::new();
        self.walk(&mut |within| all.extend(within.fields()));
        all
    }

    /// Calls `change` with each of those, depth first.
    pub(crate) fn change_fields(&mut self, change: &mut impl FnMut(&mut DeltaField)) {
        let Self::Nested(nested) = self else { return };
        match nested.as_mut() {
            NestedType::Struct { fields } => {
                for field in fields {
                    change(field);
                    field.data_type.change_fields(change);
                }
            }
            NestedType::Array { element_type, .. } => element_type.change_fields(change),
            NestedType::Map { key_type, value_type, .. } => {
                key_type.change_fields(change);
                value_type.change_fields(change);
            }
        }
    }

    /// The fields of a struct; other types have none.
    pub(crate) fn fields(&self) -> &[DeltaField] {
        match self {
            Self::Nested(nested) => match nested.as_ref() {
                NestedType::Struct { fields } => fields,
                _ => &[],
            },
            Self::Primitive(_) => &[],
        }
    }

    /// Fails if two fields of a struct differ only in case, which Delta forbids.
    pub(crate) fn check_names(&self) -> Result<()> {
        let mut repeated = None;
        self.walk(&mut |within| {
            let mut seen = HashSet::new();
            repeated = repeated.or(within.fields().iter().find(|field| !seen.insert(field.name.to_lowercase())));
        });
        repeated.map_or(Ok(()), |field| {
            let what = format!("the column name '{}' is used twice; a table does not tell names by case", field.name);
            Err(Error::invalid(what, "give one of them another name with AS"))
        })
    }
}

impl DeltaField {
    pub(crate) fn text(&self, key: &str) -> Option<&str> {
        self.metadata.get(key)?.as_str()
    }

    pub(crate) fn set_text(&mut self, key: &str, text: Option<String>) {
        match text {
            Some(text) => self.metadata.insert(key.into(), text.into()),
            None => self.metadata.remove(key),
        };
    }

    /// Converts a column.
    pub(crate) fn from_arrow(field: &Field) -> Result<Self> {
        check_column(field)?;
        if let Some((name, _)) = TEXT_TYPES.iter().find(|(_, of)| of == field.data_type()) {
            let mut text = Self::from_arrow(&field.clone().with_data_type(DataType::Utf8))?;
            text.set_text(TEXT_TYPE, Some((*name).into()));
            return Ok(text);
        }
        let data_type = DeltaType::from_arrow(field.data_type()).ok_or_else(|| {
            let (name, data_type) = (field.name(), sql_type_name(field.data_type()));
            let what = format!("the column '{name}' has the type {data_type}, which a Delta table cannot hold");
            Error::invalid(what, "cast it to another type, such as VARCHAR")
        })?;
        Ok(Self::of_type(field, data_type))
    }

    fn of_type(field: &Field, data_type: DeltaType) -> Self {
        let shared = |key: &str| Some((key.to_owned(), Value::from(field.metadata().get(key)?.as_str())));
        let metadata = SHARED_METADATA.into_iter().filter_map(shared).collect();
        Self { name: field.name().clone(), data_type, nullable: field.is_nullable(), metadata }
    }

    pub(crate) fn to_arrow(&self, mapping: ColumnMapping) -> Result<Field, String> {
        let shared = |key: &str| Some((key.to_owned(), self.text(key)?.to_owned()));
        let (name, metadata): (_, HashMap<_, _>) = match mapping {
            ColumnMapping::None => (None, SHARED_METADATA.into_iter().chain([DEFAULT]).filter_map(shared).collect()),
            ColumnMapping::Name | ColumnMapping::Id => {
                let id = self.metadata.get(MAPPED_ID).filter(|_| mapping == ColumnMapping::Id);
                let id = id.map(|id| (PARQUET_FIELD_ID_META_KEY.to_owned(), id.to_string()));
                (self.text(PHYSICAL_NAME), id.into_iter().collect())
            }
        };
        let stored = self.data_type.to_arrow(mapping)?;
        let meant =
            TEXT_TYPES.into_iter().find(|(name, _)| stored == DataType::Utf8 && self.text(TEXT_TYPE) == Some(name));
        let field = Field::new(name.unwrap_or(&self.name), meant.map_or(stored, |(_, of)| of), self.nullable);
        Ok(field.with_metadata(metadata))
    }
}

fn primitive_type(name: &str) -> Option<DataType> {
    Some(match name {
        "string" => DataType::Utf8,
        "binary" => DataType::Binary,
        "boolean" => DataType::Boolean,
        "byte" => DataType::Int8,
        "short" => DataType::Int16,
        "integer" => DataType::Int32,
        "long" => DataType::Int64,
        "float" => DataType::Float32,
        "double" => DataType::Float64,
        "date" => DataType::Date32,
        "timestamp" => DataType::Timestamp(TimeUnit::Microsecond, Some("UTC".into())),
        TIMESTAMP_WITHOUT_ZONE => DataType::Timestamp(TimeUnit::Microsecond, None),
        "void" => DataType::Null,
        _ => {
            let (digits, scale) = name.strip_prefix("decimal(")?.strip_suffix(')')?.split_once(',')?;
            DataType::Decimal128(digits.trim().parse().ok()?, scale.trim().parse().ok()?)
        }
    })
}
