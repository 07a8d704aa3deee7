//! Implements `AT TIME ZONE` in both directions.
//!
//! - A timestamp with a zone becomes the local time in the given zone, without a zone.
//! - A timestamp without a zone is read as local time there, and becomes an instant.
//!
//! DataFusion plans both as a cast. That keeps a zone in the first case, so later operations are
//! off by hours (apache/datafusion#25175).

use std::sync::Arc;

use arrow::array::timezone::Tz;
use arrow::array::{Array, ArrayRef, AsArray, PrimitiveArray, StringArray};
use arrow::compute::cast;
use arrow::datatypes::{
    ArrowTimestampType, DataType, Field, FieldRef, TimeUnit, TimestampMicrosecondType, TimestampMillisecondType,
    TimestampNanosecondType, TimestampSecondType,
};
use arrow::temporal_conversions::{as_datetime, as_datetime_with_timezone};
use datafusion::common::{Result as DfResult, ScalarValue, exec_err, plan_err};
use datafusion::logical_expr::{
    ColumnarValue, Expr, ReturnFieldArgs, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, Volatility,
};
use shoal_arrow::function_names::AT_TIME_ZONE as NAME;

use crate::clock::{TIMESTAMP, moment, parse_zone};

/// The default zone of timestamps with a time zone.
pub const UTC: &str = "+00:00";

pub(crate) fn at_time_zone() -> Arc<ScalarUDF> {
    Arc::new(ScalarUDF::from(AtTimeZone { signature: Signature::user_defined(Volatility::Immutable) }))
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct AtTimeZone {
    signature: Signature,
}

impl ScalarUDFImpl for AtTimeZone {
    fn name(&self) -> &'static str {
        NAME
    }

    /// The output is named after the timestamp argument, as with a cast.
    fn schema_name(&self, args: &[Expr]) -> DfResult<String> {
        Ok(args.first().map_or_else(|| NAME.to_owned(), |time| time.schema_name().to_string()))
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn coerce_types(&self, types: &[DataType]) -> DfResult<Vec<DataType>> {
        let [time, zone] = types else { return plan_err!("AT TIME ZONE takes a time and a zone") };
        let time = match time {
            DataType::Timestamp(_, _) | DataType::Utf8 => time.clone(),
            DataType::Utf8View | DataType::LargeUtf8 => DataType::Utf8,
            DataType::Date32 | DataType::Date64 | DataType::Null => TIMESTAMP,
            other => return plan_err!("AT TIME ZONE takes a time, not a value of type {other}"),
        };
        if !zone.is_string() && !zone.is_null() {
            return plan_err!("AT TIME ZONE takes the name of a zone, as 'Europe/Berlin', not a value of type {zone}");
        }
        Ok(vec![time, DataType::Utf8])
    }

    fn return_type(&self, _: &[DataType]) -> DfResult<DataType> {
        exec_err!("the type of {NAME} follows from its arguments")
    }

    fn return_field_from_args(&self, args: ReturnFieldArgs) -> DfResult<FieldRef> {
        let Some(time) = args.arg_fields.first() else { return plan_err!("AT TIME ZONE takes a time and a zone") };
        let zone = args.scalar_arguments.get(1).copied().flatten().and_then(|zone| zone.try_as_str().flatten());
        let zone = zone.map(|name| parse_zone(name).map(|_| name)).transpose()?;
        let moment = |unit| DataType::Timestamp(unit, Some(zone.unwrap_or(UTC).into()));
        let data_type = match time.data_type() {
            DataType::Timestamp(unit, Some(_)) => DataType::Timestamp(*unit, None),
            DataType::Timestamp(unit, None) => moment(*unit),
            _ => moment(TimeUnit::Microsecond),
        };
        Ok(Arc::new(Field::new(NAME, data_type, true)))
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> DfResult<ColumnarValue> {
        let [times, zones] = &args.args[..] else { return exec_err!("AT TIME ZONE takes a time and a zone") };
        let constant = [times, zones].iter().all(|arg| matches!(arg, ColumnarValue::Scalar(_)));
        let rows = if constant { 1 } else { args.number_rows };
        let (times, zones) = (times.to_array(rows)?, zones.to_array(rows)?);
        let zones = zones.as_string::<i32>();
        let to = args.return_field.data_type();
        let moved = match to {
            DataType::Timestamp(TimeUnit::Second, _) => moved::<TimestampSecondType>(&times, zones, to),
            DataType::Timestamp(TimeUnit::Millisecond, _) => moved::<TimestampMillisecondType>(&times, zones, to),
            DataType::Timestamp(TimeUnit::Microsecond, _) => moved::<TimestampMicrosecondType>(&times, zones, to),
            _ => moved::<TimestampNanosecondType>(&times, zones, to),
        }?;
        match constant {
            true => Ok(ColumnarValue::Scalar(ScalarValue::try_from_array(&moved, 0)?)),
            false => Ok(ColumnarValue::Array(moved)),
        }
    }
}

fn moved<T: ArrowTimestampType>(times: &ArrayRef, zones: &StringArray, to: &DataType) -> DfResult<ArrayRef> {
    if times.data_type().is_string() {
        // A string may include its own offset, which the cast respects.
        return Ok(cast(times, to)?);
    }
    let has_zone = matches!(times.data_type(), DataType::Timestamp(_, Some(_)));
    let times = times.as_primitive::<T>();
    let mut known: Option<(&str, Tz)> = None;
    let one = |at: usize| -> DfResult<Option<i64>> {
        if times.is_null(at) || zones.is_null(at) {
            return Ok(None);
        }
        let (name, time) = (zones.value(at), times.value(at));
        let zone = match known {
            Some((last, zone)) if last == name => zone,
            _ => known.insert((name, parse_zone(name)?)).1,
        };
        let moved = match has_zone {
            true => as_datetime_with_timezone::<T>(time, zone).map(|there| there.naive_local()),
            false => as_datetime::<T>(time).and_then(|there| moment(there, &zone)),
        };
        match moved.and_then(|moved| T::from_naive_datetime(moved, None)) {
            Some(moved) => Ok(Some(moved)),
            None => exec_err!("a time is too far away to be moved to the time zone '{name}'"),
        }
    };
    let moved = (0..times.len()).map(one).collect::<DfResult<PrimitiveArray<T>>>()?;
    Ok(Arc::new(moved.with_data_type(to.clone())))
}
