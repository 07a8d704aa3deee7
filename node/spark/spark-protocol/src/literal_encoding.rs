//! Encodes literals.

use bytes::Bytes;
use prost::Message;
use shoal_spark_plan::Literal;

use crate::encode_type;
use crate::messages::expressions::{self as messages, LiteralKind as Kind};

/// Encodes a `spark.connect.Expression.Literal`.
pub fn encode_literal(literal: &Literal) -> Bytes {
    let data_type = encode_type(&literal.data_type());
    let kind = match *literal {
        Literal::Null(_) => Kind::Null(data_type.clone()),
        Literal::Boolean(value) => Kind::Boolean(value),
        Literal::Byte(value) => Kind::Byte(value.into()),
        Literal::Short(value) => Kind::Short(value.into()),
        Literal::Integer(value) => Kind::Integer(value),
        Literal::Long(value) => Kind::Long(value),
        Literal::Float(value) => Kind::Float(value),
        Literal::Double(value) => Kind::Double(value),
        Literal::Decimal { unscaled, precision, scale } => {
            let (precision, scale) = (i32::from(precision), i32::from(scale));
            Kind::Decimal(messages::Decimal { value: format!("{unscaled}E{}", -scale), precision, scale })
        }
        Literal::String(ref value) => Kind::String(value.clone()),
        Literal::Binary(ref value) => Kind::Binary(value.clone().into()),
        Literal::Date(days) => Kind::Date(days),
        Literal::Timestamp(microseconds) => Kind::Timestamp(microseconds),
        Literal::TimestampNtz(microseconds) => Kind::TimestampNtz(microseconds),
        Literal::Time(nano) => Kind::Time(messages::Time { nano }),
        Literal::YearMonthInterval { months } => Kind::YearMonthInterval(months),
        Literal::DayTimeInterval { microseconds } => Kind::DayTimeInterval(microseconds),
        Literal::CalendarInterval { months, days, microseconds } => {
            Kind::CalendarInterval(messages::CalendarInterval { months, days, microseconds })
        }
        Literal::Array { ref element, ref elements } => Kind::Array(messages::Array {
            element_type: Some(encode_type(element)),
            elements: elements.iter().map(encode_literal).collect(),
        }),
        Literal::Map { ref key, ref value, ref entries } => {
            let (keys, values) =
                entries.iter().map(|(key, value)| (encode_literal(key), encode_literal(value))).unzip();
            Kind::Map(messages::Map {
                key_type: Some(encode_type(key)),
                value_type: Some(encode_type(value)),
                keys,
                values,
            })
        }
        Literal::Struct(ref fields) => Kind::Struct(messages::Struct {
            struct_type: Some(data_type.clone()),
            elements: fields.iter().map(|(_, value)| encode_literal(value)).collect(),
        }),
    };
    messages::Literal { data_type: Some(data_type), kind: Some(kind) }.encode_to_vec().into()
}
