//! The steps by which a session's time zone changes a cast, or a sum with an interval.

use std::sync::Arc;

use arrow::array::timezone::Tz;
use arrow::array::{
    Array, ArrayRef, AsArray, Int64Array, ListArray, MapArray, StringArray, StructArray, new_empty_array,
};
use arrow::compute::cast;
use arrow::compute::kernels::cast_utils::string_to_datetime;
use arrow::datatypes::{DataType, FieldRef, IntervalMonthDayNano, IntervalMonthDayNanoType};
use chrono::{FixedOffset, Months, NaiveDateTime, TimeDelta, Utc};
use datafusion::common::{Result as DfResult, plan_err};
use datafusion::logical_expr::{ReturnFieldArgs, ScalarUDF};

use crate::UTC;
use crate::clock::{TIMESTAMP, TimestampClock, moment, out_of_range, parse_zone, ticks_of};
use crate::intervals::INTERVAL;
use crate::kernel::{ScalarDefinition, argument_type, value_type};

/// `__in_zone(value, sample of a type, zone)` prepares a value so that a cast to that type, which assumes UTC, gives
/// what it would in the zone. The cast stays, and reports what does not fit.
///
/// | value | type | result |
/// |---|---|---|
/// | a moment | a local time, a date, a time of day | the local time |
/// | a moment | text | the moment, in the zone |
/// | a local time, a date | a moment | the moment |
/// | text | any of these times | the text of that moment or local time |
pub fn in_zone() -> Arc<ScalarUDF> {
    let takes = |types: &[DataType]| match types {
        [from, to, _] => Ok(vec![from.clone(), to.clone(), DataType::Utf8]),
        _ => plan_err!("__in_zone takes a value, a type and a zone"),
    };
    let gives = |args: &ReturnFieldArgs| {
        let zone = args.scalar_arguments.get(2).and_then(|zone| zone.as_ref()?.try_as_str()?).unwrap_or(UTC);
        let prepared = prepare(&new_empty_array(&argument_type(args, 0)), &argument_type(args, 1), zone);
        prepared.map_or(DataType::Null, |values| values.data_type().clone())
    };
    let compute = |args: &[ArrayRef], to: &DataType| match args[0].is_empty() {
        true => Ok(new_empty_array(to)),
        false => prepare(&args[0], args[1].data_type(), args[2].as_string::<i32>().value(0)),
    };
    ScalarDefinition { name: "__in_zone", takes, gives, compute }.into_function()
}

/// Whether a cast depends on the time zone.
pub fn depends_on_zone(from: &DataType, to: &DataType) -> bool {
    use DataType::{Date32, Date64, FixedSizeList, LargeList, List, Map, Struct, Time32, Time64, Timestamp};
    match (value_type(from), value_type(to)) {
        (Timestamp(_, Some(_)), Timestamp(_, None) | Date32 | Date64 | Time32(_) | Time64(_))
        | (Timestamp(_, None) | Date32 | Date64, Timestamp(_, Some(_))) => true,
        (Timestamp(_, Some(_)), other) | (other, Timestamp(..) | Date32) => other.is_string(),
        (List(from) | LargeList(from) | FixedSizeList(from, _) | Map(from, _), to) => {
            depends_on_zone(from.data_type(), part_type(to, from))
        }
        (Struct(fields), to) => fields.iter().any(|field| depends_on_zone(field.data_type(), part_type(to, field))),
        _ => false,
    }
}

/// `__add_in_zone(moment, interval, zone)`. Months and days keep the local time of day; the rest is time that passes.
pub fn add_in_zone() -> Arc<ScalarUDF> {
    let takes = |types: &[DataType]| match types {
        [time @ DataType::Timestamp(..), _, _] => Ok(vec![time.clone(), INTERVAL, DataType::Utf8]),
        _ => plan_err!("__add_in_zone takes a moment, an interval and a zone"),
    };
    let compute = |args: &[ArrayRef], to: &DataType| {
        let zone = parse_zone(args[2].as_string::<i32>().iter().flatten().next().unwrap_or(UTC))?;
        let (clock, times) = (TimestampClock::of(to)?, ticks_of(&args[0])?);
        let sum = |(time, interval)| clock.ticks(add(clock.read(time)?.naive_utc(), interval, &zone)?);
        let pairs =
            times.iter().zip(args[1].as_primitive::<IntervalMonthDayNanoType>()).map(|(one, other)| one.zip(other));
        let sums = pairs.map(|pair| pair.map(|pair| sum(pair).ok_or_else(|| out_of_range("+ INTERVAL"))).transpose());
        Ok(cast(&sums.collect::<DfResult<Int64Array>>()?, to)?)
    };
    ScalarDefinition { name: "__add_in_zone", takes, gives: |args| argument_type(args, 0), compute }.into_function()
}

pub(crate) fn add(mut utc: NaiveDateTime, interval: IntervalMonthDayNano, zone: &Tz) -> Option<NaiveDateTime> {
    if interval.months != 0 {
        let (time, months) = (local(utc, zone)?, Months::new(interval.months.unsigned_abs()));
        let moved = if interval.months < 0 { time.checked_sub_months(months) } else { time.checked_add_months(months) };
        utc = moment(moved?, zone)?;
    }
    if interval.days != 0 {
        utc = moment(local(utc, zone)?.checked_add_signed(TimeDelta::try_days(interval.days.into())?)?, zone)?;
    }
    utc.checked_add_signed(TimeDelta::nanoseconds(interval.nanoseconds))
}

pub(crate) fn local(utc: NaiveDateTime, zone: &Tz) -> Option<NaiveDateTime> {
    utc.checked_add_offset(*utc.and_utc().with_timezone(zone).fixed_offset().offset())
}

/// Returns the type that a part of a value gets when the whole is cast.
fn part_type<'a>(whole: &'a DataType, part: &'a FieldRef) -> &'a DataType {
    use DataType::{FixedSizeList, LargeList, List, Map, Struct};
    match whole {
        List(item) | LargeList(item) | FixedSizeList(item, _) | Map(item, _) => item.data_type(),
        Struct(fields) => {
            fields.iter().find(|it| it.name().eq_ignore_ascii_case(part.name())).unwrap_or(part).data_type()
        }
        text => text,
    }
}

fn prepare(values: &ArrayRef, to: &DataType, name: &str) -> DfResult<ArrayRef> {
    let (from, to, zone) = (values.data_type(), value_type(to), parse_zone(name)?);
    let part = |field: &FieldRef, values: &ArrayRef| -> DfResult<(FieldRef, ArrayRef)> {
        let values = prepare(values, part_type(to, field), name)?;
        Ok((Arc::new(field.as_ref().clone().with_data_type(values.data_type().clone())), values))
    };
    Ok(match from {
        _ if !depends_on_zone(from, to) => Arc::clone(values),
        DataType::Dictionary(_, plain) => prepare(&cast(values, plain)?, to, name)?,
        DataType::Date32 | DataType::Date64 => prepare(&cast(values, &TIMESTAMP)?, to, name)?,
        DataType::LargeList(item) | DataType::FixedSizeList(item, _) => {
            prepare(&cast(values, &DataType::List(Arc::clone(item)))?, to, name)?
        }
        DataType::List(item) => {
            let lists = values.as_list::<i32>();
            let (item, items) = part(item, lists.values())?;
            Arc::new(ListArray::try_new(item, lists.offsets().clone(), items, lists.nulls().cloned())?)
        }
        DataType::Map(entry, is_sorted) => {
            let (_, offsets, entries, nulls, _) = values.as_map().clone().into_parts();
            let (entry, entries) = part(entry, &(Arc::new(entries) as ArrayRef))?;
            Arc::new(MapArray::try_new(entry, offsets, entries.as_struct().clone(), nulls, *is_sorted)?)
        }
        DataType::Struct(fields) => {
            let parts = fields.iter().zip(values.as_struct().columns()).map(|(field, column)| part(field, column));
            let (fields, columns): (Vec<_>, Vec<_>) = parts.collect::<DfResult<_>>()?;
            Arc::new(StructArray::try_new(fields.into(), columns, values.nulls().cloned())?)
        }
        DataType::Timestamp(unit, _) if to.is_string() => cast(values, &DataType::Timestamp(*unit, Some(name.into())))?,
        DataType::Timestamp(unit, own) => {
            let (clock, convert) = (TimestampClock::of(from)?, if own.is_some() { local } else { moment });
            let moved = |ticks| clock.ticks(convert(clock.read(ticks)?.naive_utc(), &zone)?);
            // The first and the last value stand for all beyond them.
            let moved: Int64Array = ticks_of(values)?.unary(|ticks| moved(ticks).unwrap_or(ticks));
            cast(&moved, &DataType::Timestamp(*unit, own.is_none().then(|| UTC.into())))?
        }
        _ => {
            let is_moment = matches!(to, DataType::Timestamp(_, Some(_)));
            let moved = |text: &str| moved_text(text, is_moment, &zone).unwrap_or_else(|| text.to_owned());
            let texts = cast(values, &DataType::Utf8)?;
            Arc::new(texts.as_string::<i32>().iter().map(|text| text.map(moved)).collect::<StringArray>())
        }
    })
}

/// Returns the text of a moment for that of a local time, or the reverse; `None` if there is nothing to move.
fn moved_text(text: &str, is_moment_wanted: bool, zone: &Tz) -> Option<String> {
    let time = string_to_datetime(&Utc, text).ok()?.naive_utc();
    let is_moment = string_to_datetime(&FixedOffset::east_opt(3_600)?, text).ok()?.naive_utc() == time;
    match (is_moment, is_moment_wanted) {
        (false, true) => Some(format!("{:?}Z", moment(time, zone)?)),
        (true, false) => Some(format!("{:?}", local(time, zone)?)),
        _ => None,
    }
}
