//! Multiplies an interval by a number, which DataFusion cannot do. This serves `INTERVAL (n) DAY`
//! and `n * INTERVAL '1 day'`.

use std::sync::Arc;

use arrow::array::{AsArray, PrimitiveArray};
use arrow::datatypes::{DataType, Float64Type, IntervalMonthDayNano, IntervalMonthDayNanoType, IntervalUnit};
use datafusion::common::{Result as DfResult, ScalarValue, exec_err, plan_err};
use datafusion::logical_expr::{ColumnarValue, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, Volatility};
use shoal_arrow::function_names::SCALED_INTERVAL;

const INTERVAL: DataType = DataType::Interval(IntervalUnit::MonthDayNano);

const DAY_NS: f64 = 86_400e9;
const DAYS_OF_MONTH: f64 = 30.0;

pub(super) fn scaled_interval() -> Arc<ScalarUDF> {
    Arc::new(ScalarUDF::from(ScaledInterval { signature: Signature::user_defined(Volatility::Immutable) }))
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct ScaledInterval {
    signature: Signature,
}

impl ScalarUDFImpl for ScaledInterval {
    fn name(&self) -> &'static str {
        SCALED_INTERVAL
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn coerce_types(&self, types: &[DataType]) -> DfResult<Vec<DataType>> {
        match types {
            [DataType::Interval(_), count] if count.is_numeric() || count.is_null() => {
                Ok(vec![INTERVAL, DataType::Float64])
            }
            _ => plan_err!("an interval is multiplied by a number, as in n * INTERVAL '1 day'"),
        }
    }

    fn return_type(&self, _: &[DataType]) -> DfResult<DataType> {
        Ok(INTERVAL)
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> DfResult<ColumnarValue> {
        let [interval, count] = &args.args[..] else { return exec_err!("{SCALED_INTERVAL} takes two arguments") };
        let constant = args.args.iter().all(|arg| matches!(arg, ColumnarValue::Scalar(_)));
        let rows = if constant { 1 } else { args.number_rows };
        let (intervals, counts) = (interval.to_array(rows)?, count.to_array(rows)?);
        let intervals = intervals.as_primitive::<IntervalMonthDayNanoType>().iter();
        let counts = counts.as_primitive::<Float64Type>().iter();
        let values: PrimitiveArray<IntervalMonthDayNanoType> =
            intervals.zip(counts).map(|(interval, count)| Some(scale_interval(interval?, count?))).collect();
        Ok(match constant {
            true => ColumnarValue::Scalar(ScalarValue::try_from_array(&values, 0)?),
            false => ColumnarValue::Array(Arc::new(values)),
        })
    }
}

/// Multiplies an interval. Fractional months carry into days, and fractional days into nanoseconds.
fn scale_interval(interval: IntervalMonthDayNano, count: f64) -> IntervalMonthDayNano {
    let months = f64::from(interval.months) * count;
    let days = f64::from(interval.days) * count + months.fract() * DAYS_OF_MONTH;
    let nanoseconds = interval.nanoseconds as f64 * count + days.fract() * DAY_NS;
    IntervalMonthDayNano::new(months as i32, days as i32, nanoseconds.round() as i64)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parts_of_units_become_smaller_ones() {
        let interval = IntervalMonthDayNano::new;
        assert_eq!(scale_interval(interval(1, 0, 0), 3.0), interval(3, 0, 0));
        assert_eq!(scale_interval(interval(0, 1, 0), -1.5), interval(0, -1, -43_200_000_000_000));
        assert_eq!(scale_interval(interval(1, 0, 0), 0.5), interval(0, 15, 0));
        assert_eq!(scale_interval(interval(0, 0, 3_600_000_000_000), 2.0), interval(0, 0, 7_200_000_000_000));
    }
}
