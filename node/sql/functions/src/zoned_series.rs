//! Lets `range` and `generate_series` step over the changes of a region's clocks.
//!
//! DataFusion ends a series before the first local time that is skipped or repeated.

use std::sync::Arc;

use arrow::array::timezone::Tz;
use arrow::array::{Array, ArrayRef, AsArray, Int64Builder, ListBuilder};
use arrow::compute::cast;
use arrow::datatypes::{DataType, IntervalMonthDayNanoType, TimeUnit};
use datafusion::common::utils::take_function_args;
use datafusion::common::{Result as DfResult, exec_err};
use datafusion::logical_expr::{ColumnarValue, Documentation, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature};

use crate::UTC;
use crate::clock::{TimestampClock, out_of_range, parse_zone, ticks_of};
use crate::in_zone::add;
use crate::intervals::length_ns;
use crate::kernel::over_arrays;

pub(crate) const NAMES: [&str; 2] = ["range", "generate_series"];

pub(crate) fn with_zones(plain: Arc<ScalarUDF>) -> Arc<ScalarUDF> {
    Arc::new(ScalarUDF::from(ZonedSeries(plain)))
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct ZonedSeries(Arc<ScalarUDF>);

impl ZonedSeries {
    /// Returns lists of nanoseconds.
    fn series(&self, args: &[ArrayRef], zone: &Tz) -> DfResult<impl Array + use<>> {
        let (name, clock) = (self.name(), TimestampClock { tick_ns: 1, zone: None });
        let [starts, ends, steps] = take_function_args(name, args)?;
        let in_ns = |times| ticks_of(&cast(times, &DataType::Timestamp(TimeUnit::Nanosecond, Some(UTC.into())))?);
        let (starts, ends, steps) = (in_ns(starts)?, in_ns(ends)?, steps.as_primitive::<IntervalMonthDayNanoType>());
        let mut lists = ListBuilder::new(Int64Builder::new());
        for row in 0..starts.len() {
            if args.iter().any(|arg| arg.is_null(row)) {
                lists.append_null();
                continue;
            }
            if starts.is_null(row) || ends.is_null(row) {
                return Err(out_of_range(name));
            }
            let (mut time, end, step) = (starts.value(row), ends.value(row), steps.value(row));
            let direction = length_ns(step).cmp(&0);
            let parts = [step.months.into(), step.days.into(), step.nanoseconds];
            if parts.iter().any(|part| *part > 0) == parts.iter().any(|part| *part < 0) {
                return exec_err!("the step of {name} is not 0, and all of its parts have one sign");
            }
            while end.cmp(&time) == direction || time == end && name != "range" {
                lists.values().append_value(time);
                let next = clock.read(time).and_then(|time| clock.ticks(add(time.naive_utc(), step, zone)?));
                time = next.filter(|next| next.cmp(&time) == direction).ok_or_else(|| out_of_range(name))?;
            }
            lists.append(true);
        }
        Ok(lists.finish())
    }
}

impl ScalarUDFImpl for ZonedSeries {
    fn name(&self) -> &str {
        self.0.name()
    }

    fn signature(&self) -> &Signature {
        self.0.signature()
    }

    fn return_type(&self, types: &[DataType]) -> DfResult<DataType> {
        self.0.return_type(types)
    }

    fn documentation(&self) -> Option<&Documentation> {
        self.0.documentation()
    }

    fn invoke_with_args(&self, call: ScalarFunctionArgs) -> DfResult<ColumnarValue> {
        if let DataType::List(item) = call.return_type()
            && let DataType::Timestamp(_, Some(zone)) = item.data_type()
            && !(zone.starts_with(['+', '-']) || &**zone == "UTC")
            && call.args.iter().all(|arg| !arg.data_type().is_null())
        {
            let zone = parse_zone(zone)?;
            return over_arrays(&call.args, |args| Ok(cast(&self.series(args, &zone)?, call.return_type())?));
        }
        self.0.inner().invoke_with_args(call)
    }
}
