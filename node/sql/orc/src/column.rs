//! Decodes the values of a column.
//!
//! Streams have nothing for a NULL, nor for what lies inside one. So values are read densely, and then spread out.

use std::sync::Arc;

use arrow::array::*;
use arrow::buffer::{BooleanBuffer, NullBuffer};
use arrow::compute::{CastOptions, cast_with_options, take};
use arrow::datatypes::{DataType, Decimal128Type, DecimalType, Fields};

use crate::StripePlan;
use crate::budget::Budget;
use crate::error::{OrcError, Result, damaged};
use crate::integers::IntegerRuns;
use crate::messages::{DATA, LENGTH, SECONDARY};
use crate::schema::{ColumnKind, ColumnType};
use crate::stream::{BitRuns, ByteRuns, ByteStream};
use crate::text::TextReader;
use crate::time::{Calendar, WriterClock};

/// What is charged for a value, besides its text and elements.
pub(crate) const VALUE_BYTES: usize = 16;

#[derive(Clone)]
pub(crate) struct ColumnReader {
    data_type: DataType,
    present: Option<BitRuns>,
    values: ValueStreams,
    children: Vec<Self>,
}

#[derive(Clone)]
enum ValueStreams {
    Boolean(BitRuns),
    Byte(ByteRuns),
    Integer(IntegerRuns),
    Float(ByteStream),
    Double(ByteStream),
    Text(TextReader),
    PaddedText(TextReader),
    Decimal { digits: ByteStream, scales: IntegerRuns, precision: u8, scale: i8 },
    Date(IntegerRuns, Calendar),
    Timestamp { seconds: IntegerRuns, nanos: IntegerRuns, clock: WriterClock },
    List { lengths: IntegerRuns },
    Struct,
    Union { tags: ByteRuns },
}

impl ColumnReader {
    pub(crate) fn root(present: Option<BitRuns>, fields: &Fields, children: Vec<Self>) -> Self {
        Self { data_type: DataType::Struct(fields.clone()), present, values: ValueStreams::Struct, children }
    }

    pub(crate) fn new(column: &ColumnType, stripe: &StripePlan<'_>) -> Result<Self> {
        let id = column.ids.start;
        let (data, signed) = (stripe.stream(id, DATA), |kind| stripe.integers(id, kind).map(IntegerRuns::signed));
        let values = match column.kind {
            ColumnKind::Boolean => ValueStreams::Boolean(BitRuns::new(data)),
            ColumnKind::Byte => ValueStreams::Byte(ByteRuns::new(data)),
            ColumnKind::Integer => ValueStreams::Integer(signed(DATA)?),
            ColumnKind::Float => ValueStreams::Float(data),
            ColumnKind::Double => ValueStreams::Double(data),
            ColumnKind::Text => ValueStreams::Text(TextReader::new(id, stripe)?),
            ColumnKind::PaddedText => ValueStreams::PaddedText(TextReader::new(id, stripe)?),
            ColumnKind::Decimal { precision, scale } => {
                ValueStreams::Decimal { digits: data, scales: signed(SECONDARY)?, precision, scale }
            }
            ColumnKind::Date => ValueStreams::Date(signed(DATA)?, stripe.file.calendar),
            ColumnKind::Timestamp | ColumnKind::Instant => {
                let zone = if column.kind == ColumnKind::Instant { "UTC" } else { &stripe.footer.time_zone };
                let clock = WriterClock::new(zone, stripe.file.calendar, stripe.file.options.has_instants)?;
                ValueStreams::Timestamp { seconds: signed(DATA)?, nanos: stripe.integers(id, SECONDARY)?, clock }
            }
            ColumnKind::List => ValueStreams::List { lengths: stripe.integers(id, LENGTH)? },
            ColumnKind::Struct => ValueStreams::Struct,
            ColumnKind::Union => ValueStreams::Union { tags: ByteRuns::new(data) },
        };
        let children = column.children.iter().map(|child| Self::new(child, stripe)).collect::<Result<_>>()?;
        Ok(Self { data_type: column.data_type.clone(), present: stripe.present(id), values, children })
    }

    /// Reads the columns of a [`ColumnReader::root`].
    pub(crate) fn read_fields(&mut self, rows: usize, budget: &Budget) -> Result<Vec<ArrayRef>> {
        Ok(self.read(rows, budget)?.as_struct().columns().to_vec())
    }

    fn read(&mut self, rows: usize, budget: &Budget) -> Result<ArrayRef> {
        budget.charge(rows, VALUE_BYTES)?;
        let Some(present) = &mut self.present else { return self.read_values(rows, budget) };
        let present = present.read(rows)?;
        spread(self.read_values(present.count_set_bits(), budget)?, present, budget)
    }

    fn read_values(&mut self, count: usize, budget: &Budget) -> Result<ArrayRef> {
        let Self { data_type, values, children, .. } = self;
        let mut inner = |count| children.iter_mut().map(|it| it.read(count, budget)).collect::<Result<Vec<_>>>();
        Ok(match values {
            ValueStreams::Boolean(bits) => Arc::new(BooleanArray::from(bits.read(count)?)),
            ValueStreams::Byte(bytes) => Arc::new(Int8Array::from(bytes.read(count)?)),
            ValueStreams::Integer(integers) => integers_as(integers.read(count)?, data_type)?,
            ValueStreams::Float(data) => Arc::new(Float32Array::from(floats(data, count, f32::from_le_bytes)?)),
            ValueStreams::Double(data) => Arc::new(Float64Array::from(floats(data, count, f64::from_le_bytes)?)),
            ValueStreams::Text(texts) => texts.read(count, data_type, budget)?,
            ValueStreams::PaddedText(texts) => texts.read_trimmed(count, budget)?,
            ValueStreams::Decimal { digits, scales, precision, scale } => {
                let fits = |value: &i128| Decimal128Type::is_valid_decimal_precision(*value, *precision);
                let decimal = |stored| {
                    let value = rescale(digits.signed_varint()?, stored, *scale).filter(fits);
                    value.ok_or_else(|| damaged("a decimal does not fit its type"))
                };
                let values = scales.read(count)?.into_iter().map(decimal).collect::<Result<Vec<_>>>()?;
                Arc::new(Decimal128Array::from(values).with_data_type(data_type.clone()))
            }
            ValueStreams::Date(days, calendar) => {
                integers_as(days.read(count)?.into_iter().map(|day| calendar.gregorian_day(day)).collect(), data_type)?
            }
            ValueStreams::Timestamp { seconds, nanos, clock } => {
                let stored = seconds.read(count)?.into_iter().zip(nanos.read(count)?);
                let micros: Option<Vec<_>> = stored.map(|(seconds, nanos)| clock.micros(seconds, nanos)).collect();
                let micros = micros.ok_or_else(|| damaged("a timestamp is out of range"))?;
                Arc::new(TimestampMicrosecondArray::from(micros).with_data_type(data_type.clone()))
            }
            ValueStreams::List { lengths } => {
                let (offsets, total) = lengths.offsets(count, budget)?;
                let mut parts = inner(total)?;
                match data_type {
                    DataType::List(item) => {
                        Arc::new(ListArray::try_new(Arc::clone(item), offsets, parts.remove(0), None)?)
                    }
                    DataType::Map(entry, _) if parts[0].null_count() == 0 => {
                        let entries = structs(entry.data_type(), parts, total)?;
                        Arc::new(MapArray::try_new(Arc::clone(entry), offsets, entries, None, false)?)
                    }
                    _ => return Err(OrcError::Unsupported("NULL as the key of a map".into())),
                }
            }
            ValueStreams::Struct => Arc::new(structs(data_type, inner(count)?, count)?),
            ValueStreams::Union { tags } => {
                Arc::new(structs(data_type, union_fields(tags.read(count)?, children, budget)?, count)?)
            }
        })
    }
}

/// Returns the tags, and then each branch, with NULL where the tag is another's.
fn union_fields(tags: Vec<i8>, branches: &mut [ColumnReader], budget: &Budget) -> Result<Vec<ArrayRef>> {
    if tags.iter().any(|tag| *tag as usize >= branches.len()) {
        return Err(damaged("a union has an unknown tag"));
    }
    let mut fields: Vec<ArrayRef> = vec![Arc::new(Int8Array::from(tags.clone()))];
    for (at, branch) in branches.iter_mut().enumerate() {
        let is_taken: BooleanBuffer = tags.iter().map(|tag| *tag as usize == at).collect();
        fields.push(spread(branch.read(is_taken.count_set_bits(), budget)?, is_taken, budget)?);
    }
    Ok(fields)
}

fn structs(of: &DataType, columns: Vec<ArrayRef>, count: usize) -> Result<StructArray> {
    let fields = if let DataType::Struct(fields) = of { fields.clone() } else { Fields::empty() };
    Ok(StructArray::try_new_with_length(fields, columns, None, count)?)
}

/// Puts the values where `present` is set, and NULL between them.
fn spread(values: ArrayRef, present: BooleanBuffer, budget: &Budget) -> Result<ArrayRef> {
    if values.len() == present.len() {
        return Ok(values);
    }
    budget.charge(present.len() - values.len(), null_bytes(values.data_type()))?;
    if values.is_empty() {
        return Ok(new_null_array(values.data_type(), present.len()));
    }
    let mut positions = vec![0; present.len()];
    present.set_indices().zip(0_u32..).for_each(|(row, position)| positions[row] = position);
    Ok(take(&values, &UInt32Array::new(positions.into(), Some(NullBuffer::new(present))), None)?)
}

fn null_bytes(of: &DataType) -> usize {
    let DataType::Struct(fields) = of else { return VALUE_BYTES };
    fields.iter().map(|field| null_bytes(field.data_type())).sum::<usize>() + 1
}

fn integers_as(values: Vec<i64>, to: &DataType) -> Result<ArrayRef> {
    let strict = CastOptions { safe: false, ..CastOptions::default() };
    let stored = if to.primitive_width() == Some(4) { &DataType::Int32 } else { to };
    Ok(cast_with_options(&cast_with_options(&Int64Array::from(values), stored, &strict)?, to, &strict)?)
}

fn floats<T, const N: usize>(data: &mut ByteStream, count: usize, decode: impl Fn([u8; N]) -> T) -> Result<Vec<T>> {
    Ok(data.bytes(count * N)?.as_chunks().0.iter().copied().map(decode).collect())
}

/// Each decimal is stored with a scale of its own. A half is rounded away from zero.
fn rescale(value: i128, from: i64, to: i8) -> Option<i128> {
    let unit = 10_i128.checked_pow(from.abs_diff(to.into()).try_into().ok()?)?;
    if from <= i64::from(to) {
        return value.checked_mul(unit);
    }
    Some(value / unit + if (value % unit).abs() >= unit / 2 { value.signum() } else { 0 })
}
