//! Reads Debezium's values by the types of their columns, where no schema tells what they mean.

use std::borrow::Cow;

use arrow::datatypes::{DataType, Field, TimeUnit};

use super::connect::{base64_string, variable_decimal};
use super::logical::{Counted, DAY, MS, SECOND, US, decimal_json, quoted};
use super::members::{items_of, owned_text};
use super::rules::RecordRules;
use super::values::{SECONDS, ValueText, misfit};

const NO_UNIT: &str = "no schema tells its unit; let Debezium write schemas, or give the source the option \
                       time_unit = 'ms', 'us' or 'ns'";
const NO_PRECISION: &str = "no schema tells its unit; let Debezium write schemas, or go by the digits of a second in \
                            the table: for 0 to 3 declare TIMESTAMP(3), for 4 to 6 give the source time_unit = 'us', \
                            and for more time_unit = 'ns'";
const NO_SCALE: &str = "it may be bytes, and no schema tells their scale; let Debezium write schemas, or give the \
                        source decimals = 'bytes' and the DECIMAL types of the table, or decimals = 'text' if \
                        decimal.handling.mode is string";

/// Returns the text of a value. One that `is_typed` has been rewritten by its schema.
pub(super) fn text(
    json: &str,
    field: &Field,
    rules: &RecordRules,
    is_typed: bool,
) -> Result<ValueText<'static>, String> {
    if is_typed {
        return owned_text(json);
    }
    owned_text(&rewrite(json, field.data_type(), rules).map_err(|why| misfit(json.trim_matches('"'), field, why))?)
}

fn rewrite<'j>(json: &'j str, to: &DataType, rules: &RecordRules) -> Result<Cow<'j, str>, &'static str> {
    Ok(Cow::Owned(match (to, json.parse::<i64>()) {
        (DataType::Date32, Ok(days)) => quoted(&Counted::Days.text(days)),
        (DataType::Timestamp(precision, _), Ok(count)) => {
            quoted(&Counted::Timestamp(timestamp_unit(count, *precision, rules).ok_or(NO_PRECISION)?).text(count))
        }
        (DataType::Interval(_), Ok(count)) => quoted(&Counted::Time(US).text(count)),
        (DataType::Time64(_), Ok(count)) => {
            // Any smaller number is a time in several units. Those of MySQL have up to 839 hours.
            let certain = (count == 0 || count > 35 * DAY / US).then_some(1);
            quoted(&Counted::Time(rules.time_unit_ns.or(certain).ok_or(NO_UNIT)?).text(count))
        }
        (DataType::List(item), _) if let Some(items) = items_of(json) => {
            let items = items.into_iter().map(|json| rewrite(json, item.data_type(), rules));
            format!("[{}]", items.collect::<Result<Vec<_>, _>>()?.join(","))
        }
        (_, Err(_)) if to.is_numeric() => match (base64_string(json), rules.has_decimal_bytes, to) {
            (Some(bytes), Some(true), DataType::Decimal128(_, scale)) => decimal_json(&bytes, (*scale).into()),
            (Some(_), None | Some(true), _) if json != "\"Infinity\"" => return Err(NO_SCALE),
            _ => return Ok(variable_decimal(json).map_or(json.into(), Cow::Owned)),
        },
        _ => return Ok(json.into()),
    }))
}

/// Debezium chooses the unit by the precision in the table, which may be less than the column's.
fn timestamp_unit(count: i64, precision: TimeUnit, rules: &RecordRules) -> Option<i64> {
    let fits = |unit: i64| SECONDS.contains(&(i128::from(count) * i128::from(unit)).div_euclid(SECOND.into()));
    let own = match precision {
        TimeUnit::Second | TimeUnit::Millisecond => return fits(MS).then_some(MS),
        TimeUnit::Microsecond => US,
        TimeUnit::Nanosecond => 1,
    };
    rules.time_unit_ns.or((count == 0 || fits(own) && !fits(1_000 * own)).then_some(own))
}
