//! Turns the list of a file's types into a tree, with Arrow's types.

use std::ops::Range;
use std::sync::Arc;

use arrow::datatypes::{DataType, Field, Fields, IntervalUnit, TimeUnit};
use shoal_types::limits::TYPE_DEPTH_MAX;

use crate::error::{OrcError, Result, damaged};
use crate::messages::Type;

/// A file has at most this many columns, with the nested ones.
const COLUMNS_MAX: usize = 100_000;

/// Spark stores the types that ORC lacks as integers, and names them in this attribute.
const SPARK_TYPE: &str = "spark.sql.catalyst.type";

/// How the values of a column are stored.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum ColumnKind {
    Boolean,
    Byte,
    Integer,
    Float,
    Double,
    Text,
    /// `CHAR`, with spaces up to its length.
    PaddedText,
    Decimal {
        precision: u8,
        scale: i8,
    },
    Date,
    /// Counts from 2015 in the writer's time zone.
    Timestamp,
    /// Counts from 2015 in UTC.
    Instant,
    List,
    Struct,
    Union,
}

#[derive(Clone)]
pub(crate) struct ColumnType {
    /// Its own id, and then those of all columns inside it.
    pub ids: Range<usize>,
    pub kind: ColumnKind,
    pub data_type: DataType,
    pub children: Vec<Self>,
}

impl ColumnType {
    pub(crate) fn root(types: &[Type], has_instants: bool) -> Result<Self> {
        if types.len() > COLUMNS_MAX {
            return Err(OrcError::Unsupported(format!("more than {COLUMNS_MAX} columns")));
        }
        Self::at(0, 0, types, has_instants)
    }

    fn at(id: usize, depth: usize, types: &[Type], has_instants: bool) -> Result<Self> {
        // The root is the struct of all columns.
        if depth > TYPE_DEPTH_MAX + 1 {
            return Err(OrcError::TooDeep);
        }
        let stored = types.get(id).ok_or_else(|| damaged("a type is missing"))?;
        let (mut children, mut end) = (Vec::new(), id + 1);
        for &child in &stored.subtypes {
            if child as usize != end {
                return Err(damaged("its types are no tree"));
            }
            let child = Self::at(end, depth + 1, types, has_instants)?;
            end = child.ids.end;
            children.push(child);
        }
        let (kind, data_type) = arrow_type(stored, &children, has_instants)?;
        Ok(Self { ids: id..end, kind, data_type, children })
    }

    fn field(&self, name: impl Into<String>) -> Field {
        Field::new(name, self.data_type.clone(), true)
    }
}

fn arrow_type(stored: &Type, children: &[ColumnType], has_instants: bool) -> Result<(ColumnKind, DataType)> {
    use ColumnKind::*;
    let timestamp = |is_instant: bool| DataType::Timestamp(TimeUnit::Microsecond, is_instant.then(|| "UTC".into()));
    let in_spark = |name| stored.attributes.iter().any(|it| it.key == SPARK_TYPE && it.value.starts_with(name));
    Ok(match (stored.kind, children) {
        (0, []) => (Boolean, DataType::Boolean),
        (1, []) => (Byte, DataType::Int8),
        (2, []) => (Integer, DataType::Int16),
        (3, []) if in_spark("interval") => (Integer, DataType::Interval(IntervalUnit::YearMonth)),
        (3, []) => (Integer, DataType::Int32),
        (4, []) if in_spark("interval") => (Integer, DataType::Duration(TimeUnit::Microsecond)),
        (4, []) if in_spark("timestamp_ntz") => (Integer, timestamp(false)),
        (4, []) if in_spark("time(") => (Integer, DataType::Time64(TimeUnit::Nanosecond)),
        (4, []) => (Integer, DataType::Int64),
        (5, []) => (Float, DataType::Float32),
        (6, []) => (Double, DataType::Float64),
        // STRING and VARCHAR.
        (7 | 16, []) => (Text, DataType::Utf8),
        (17, []) => (PaddedText, DataType::Utf8),
        // BINARY, GEOMETRY and GEOGRAPHY.
        (8 | 19 | 20, []) => (Text, DataType::Binary),
        (9, []) => (Timestamp, timestamp(has_instants)),
        (10, [item]) => (List, DataType::new_list(item.data_type.clone(), true)),
        (11, [key, value]) => {
            let pair = Fields::from(vec![key.field("key").with_nullable(false), value.field("value")]);
            (List, DataType::Map(Arc::new(Field::new_struct("entries", pair, false)), false))
        }
        (12, _) if children.len() == stored.field_names.len() => {
            let fields = children.iter().zip(&stored.field_names).map(|(child, name)| child.field(name));
            (Struct, DataType::Struct(fields.collect()))
        }
        (13, _) => {
            let branches = children.iter().enumerate().map(|(tag, child)| child.field(format!("field{tag}")));
            (Union, DataType::Struct([Field::new("tag", DataType::Int8, true)].into_iter().chain(branches).collect()))
        }
        (14, []) if stored.precision <= 38 && stored.scale <= stored.precision => {
            // Hive 0.11 and 0.12 declare neither.
            let (precision, scale) =
                if stored.precision == 0 { (38, 10) } else { (stored.precision as u8, stored.scale as i8) };
            (Decimal { precision, scale }, DataType::Decimal128(precision, scale))
        }
        (15, []) => (Date, DataType::Date32),
        (18, []) => (Instant, timestamp(true)),
        (..=20, _) => return Err(damaged("a type is malformed")),
        (other, _) => return Err(OrcError::Unsupported(format!("the type number {other}"))),
    })
}
