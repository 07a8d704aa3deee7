//! Decodes literals.

use bytes::Bytes;
use shoal_spark_plan::{Literal, SparkType, spark_error, unsupported};
use shoal_types::Result;

use crate::data_type::{decimal_type, decode_schema, decode_type};
use crate::decoder::{PlanDecoder, decode, invalid, missing};
use crate::messages::expressions::{self, LiteralKind};

impl PlanDecoder<'_> {
    pub(crate) fn literal(&mut self, bytes: Bytes) -> Result<Literal> {
        self.literal_of(bytes, None)
    }

    /// Only the outermost literal need say its type. `outer` is what that has said of this one.
    fn literal_of(&mut self, bytes: Bytes, outer: Option<&SparkType>) -> Result<Literal> {
        let expressions::Literal { data_type, kind } = decode(bytes)?;
        let own = data_type.map(decode_type).transpose()?;
        let kind = kind.ok_or_else(|| missing("literal"))?;
        self.nested(|decoder| decoder.literal_kind(kind, own.as_ref().or(outer)))
    }

    fn literal_kind(&mut self, kind: LiteralKind, data_type: Option<&SparkType>) -> Result<Literal> {
        let too_wide = |_| invalid("a literal does not fit its type");
        let untyped = || invalid("a nested literal has no type");
        Ok(match kind {
            LiteralKind::Null(own) => Literal::Null(data_type.cloned().map_or_else(|| decode_type(own), Ok)?),
            LiteralKind::Binary(bytes) => Literal::Binary(bytes.into()),
            LiteralKind::Boolean(value) => Literal::Boolean(value),
            LiteralKind::Byte(value) => Literal::Byte(value.try_into().map_err(too_wide)?),
            LiteralKind::Short(value) => Literal::Short(value.try_into().map_err(too_wide)?),
            LiteralKind::Integer(value) => Literal::Integer(value),
            LiteralKind::Long(value) => Literal::Long(value),
            LiteralKind::Float(value) => Literal::Float(value),
            LiteralKind::Double(value) => Literal::Double(value),
            LiteralKind::Decimal(value) => decimal(&value)?,
            LiteralKind::String(text) => Literal::String(text),
            LiteralKind::Date(days) => Literal::Date(days),
            LiteralKind::Timestamp(microseconds) => Literal::Timestamp(microseconds),
            LiteralKind::TimestampNtz(microseconds) => Literal::TimestampNtz(microseconds),
            LiteralKind::Time(time) => Literal::Time(time.nano),
            LiteralKind::CalendarInterval(expressions::CalendarInterval { months, days, microseconds }) => {
                Literal::CalendarInterval { months, days, microseconds }
            }
            LiteralKind::YearMonthInterval(months) => Literal::YearMonthInterval { months },
            LiteralKind::DayTimeInterval(microseconds) => Literal::DayTimeInterval { microseconds },
            LiteralKind::Array(array) => {
                let element = match data_type {
                    Some(SparkType::Array { element, .. }) => (**element).clone(),
                    _ => decode_type(array.element_type.ok_or_else(untyped)?)?,
                };
                Literal::Array { elements: self.literals_of(array.elements, &element)?, element }
            }
            LiteralKind::Map(map) => {
                let (key, value) = match (data_type, map.key_type, map.value_type) {
                    (Some(SparkType::Map { key, value, .. }), ..) => ((**key).clone(), (**value).clone()),
                    (_, Some(key), Some(value)) => (decode_type(key)?, decode_type(value)?),
                    _ => return Err(untyped()),
                };
                let (keys, values) = (self.literals_of(map.keys, &key)?, self.literals_of(map.values, &value)?);
                Literal::Map { key, value, entries: keys.into_iter().zip(values).collect() }
            }
            LiteralKind::Struct(value) => {
                let fields = match data_type {
                    Some(SparkType::Struct(fields)) => fields.clone(),
                    _ => decode_schema(value.struct_type.ok_or_else(untyped)?)?,
                };
                let field = |(field, bytes): (shoal_spark_plan::StructField, _)| {
                    self.literal_of(bytes, Some(&field.data_type)).map(|literal| (field, literal))
                };
                Literal::Struct(fields.into_iter().zip(value.elements).map(field).collect::<Result<_>>()?)
            }
            LiteralKind::SpecializedArray(_) => return Err(unsupported("the vectors of MLlib", "")),
        })
    }

    fn literals_of(&mut self, all: Vec<Bytes>, data_type: &SparkType) -> Result<Vec<Literal>> {
        self.each(all, |decoder, bytes| decoder.literal_of(bytes, Some(data_type)))
    }
}

/// The type is at least as wide as the message says, and as the digits need.
fn decimal(message: &expressions::Decimal) -> Result<Literal> {
    let too_long =
        || spark_error("NUMERIC_VALUE_OUT_OF_RANGE", format!("{} is no decimal of 38 digits.", message.value));
    let Some(Literal::Decimal { unscaled, precision, scale }) = Literal::decimal(&message.value) else {
        return Err(too_long());
    };
    let added = message.scale.saturating_sub(scale.into()).clamp(0, SparkType::PRECISION_MAX.into());
    let unscaled = unscaled.checked_mul(10_i128.pow(added.unsigned_abs())).ok_or_else(too_long)?;
    let (precision, scale) = (message.precision.max(i32::from(precision) + added), i32::from(scale) + added);
    decimal_type(precision, scale)?;
    Ok(Literal::Decimal { unscaled, precision: precision as u8, scale: scale as i8 })
}
