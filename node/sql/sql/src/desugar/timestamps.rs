//! Makes microseconds the unit of `TIMESTAMP`. DataFusion's is nanoseconds, which end in 2262.
//!
//! ```text
//! before:  TIMESTAMP '9999-12-31'       CAST(x AS TIMESTAMP)               now()
//! after:   TIMESTAMP(6) '9999-12-31'    timestamp_cast(x, false, false)    CAST(now() AS TIMESTAMP(6))
//! ```
//!
//! A constant with more than six digits after the point keeps its nanoseconds. So does a column that
//! has them, which `timestamp_cast` sees by its type.

use datafusion::sql::sqlparser::ast::{CastKind, DataType, Expr, TimezoneInfo, Value};

use crate::tree;

const MICROSECONDS: Option<u64> = Some(6);

pub(super) fn desugar(expr: &mut Expr) {
    match expr {
        Expr::TypedString(constant) => set_precision(&mut constant.data_type, &constant.value.value),
        Expr::Cast { kind, expr: value, data_type, format: None } => {
            let DataType::Timestamp(None, zone) = data_type else { return };
            if let Expr::Value(constant) = value.as_ref()
                && let Value::SingleQuotedString(_) = constant.value
            {
                return set_precision(data_type, &constant.value);
            }
            let flag = |is_set: bool| Expr::value(Value::Boolean(is_set));
            let is_try = flag(matches!(kind, CastKind::TryCast | CastKind::SafeCast));
            let has_zone = flag(matches!(zone, TimezoneInfo::Tz | TimezoneInfo::WithTimeZone));
            let value = std::mem::replace(value.as_mut(), Expr::value(Value::Null));
            *expr = tree::call("timestamp_cast", [value, is_try, has_zone]);
        }
        // `now()` shows the clock of UTC, without a zone. In another zone it is that moment.
        Expr::AtTimeZone { timestamp, .. } => {
            if let Expr::Cast { expr: value, data_type: DataType::Timestamp(_, zone), .. } = timestamp.as_mut()
                && is_now(value)
            {
                *zone = TimezoneInfo::Tz;
            }
        }
        // DataFusion plans this syntax with its own `date_part`.
        Expr::Extract { field, expr: value, .. } => {
            let part = Expr::value(Value::SingleQuotedString(field.to_string().trim_matches('\'').to_lowercase()));
            let value = std::mem::replace(value.as_mut(), Expr::value(Value::Null));
            *expr = tree::call("date_part", [part, value]);
        }
        Expr::Function(call) if tree::function_name(call) == "localtimestamp" && tree::arguments(call).is_empty() => {
            *expr = tree::call("now", []);
            desugar(expr);
        }
        _ if is_now(expr) => {
            let data_type = DataType::Timestamp(MICROSECONDS, TimezoneInfo::None);
            *expr = Expr::Cast { kind: CastKind::Cast, expr: Box::new(expr.clone()), data_type, format: None };
        }
        _ => {}
    }
}

fn set_precision(data_type: &mut DataType, constant: &Value) {
    if let (DataType::Timestamp(precision @ None, _), Value::SingleQuotedString(text)) = (data_type, constant) {
        let fraction = text.split_once('.').map_or("", |(_, fraction)| fraction);
        let has_nanoseconds = fraction.bytes().take_while(u8::is_ascii_digit).skip(6).any(|digit| digit != b'0');
        *precision = if has_nanoseconds { Some(9) } else { MICROSECONDS };
    }
}

fn is_now(expr: &Expr) -> bool {
    let Expr::Function(call) = expr else { return false };
    ["now", "current_timestamp"].contains(&call.name.to_string().to_lowercase().as_str())
}
