//! Counts, sums, averages and extremes, by the engine's own aggregates.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, Decimal128Array, make_array};
use arrow::datatypes::{DataType, Decimal128Type, Decimal256Type, DecimalType, Int64Type, IntervalUnit, i256};
use datafusion::common::{Result, internal_datafusion_err, internal_err};
use datafusion::functions_aggregate::count::count_udaf;
use datafusion::logical_expr::utils::conjunction;
use datafusion::logical_expr::{Expr, cast, lit, try_cast, when};
use shoal_spark_plan::SparkType;

use super::calls::{aggregate, call_of, expect_plain, orderable};
use super::row_format::RowFormat;
use crate::function::FunctionFamily;
use crate::{CastMode, FunctionCall, Kernel, KernelArguments, TypedExpr, error};

const PRECISION_MAX: u8 = SparkType::PRECISION_MAX;

/// The digits that a sum has more than its values.
const SUM_DIGITS: u8 = 10;

/// The digits that an average has more than its values, after the point.
const AVERAGE_DIGITS: u8 = 4;

/// It holds every long.
const WHOLE_NUMBER: DataType = DataType::Decimal128(20, 0);

pub(super) const FAMILY: FunctionFamily = FunctionFamily {
    functions: &[
        aggregate(&["count"], count),
        aggregate(&["count_if"], count_if),
        aggregate(&["sum"], |call| sum(call, call.context.cast_mode())),
        aggregate(&["try_sum"], |call| sum(call, CastMode::Try)),
        aggregate(&["avg", "mean"], |call| avg(call, call.context.cast_mode())),
        aggregate(&["try_avg"], |call| avg(call, CastMode::Try)),
        aggregate(&["min", "max"], extreme),
        aggregate(&["bool_and", "every"], |call| logical(call, "bool_and")),
        aggregate(&["bool_or", "some", "any"], |call| logical(call, "bool_or")),
        aggregate(&["regr_count"], regr_count),
        aggregate(&["regr_avgy"], |call| regr_avg(call, 0)),
        aggregate(&["regr_avgx"], |call| regr_avg(call, 1)),
    ],
    kernels: &[MEAN, TRY_MEAN, RELABEL, ROW_KEY],
};

const MEAN: Kernel = Kernel { name: "spark_mean", run: |arguments| mean(arguments, CastMode::Ansi) };
const TRY_MEAN: Kernel = Kernel { name: "spark_try_mean", run: |arguments| mean(arguments, CastMode::Try) };
const RELABEL: Kernel =
    Kernel { name: "spark_relabel", run: |arguments| relabel(&arguments.array(0)?, arguments.returns) };
const ROW_KEY: Kernel = Kernel { name: "spark_row_key", run: row_keys };

fn engine(name: &str, value: Expr, call: &FunctionCall<'_>) -> Result<Expr> {
    let function = shoal_functions::aggregate_function(name);
    Ok(call_of(function.ok_or_else(|| internal_datafusion_err!("the engine lacks {name}"))?, vec![value], call))
}

fn count_of(value: Expr, call: &FunctionCall<'_>) -> Expr {
    call_of(count_udaf(), vec![value], call)
}

/// Returns `value` for the rows in which no argument is NULL.
fn if_complete(value: Expr, call: &FunctionCall<'_>) -> Result<Expr> {
    let is_complete = conjunction(call.arguments.iter().map(|given| given.expr.clone().is_not_null()));
    when(is_complete.unwrap_or_else(|| lit(true)), value).end()
}

fn count(call: &mut FunctionCall<'_>) -> Result<Expr> {
    expect_plain(call, 1..=usize::MAX)?;
    let counted = match &call.arguments[..] {
        [only] if !(call.modifiers.is_distinct && only.data_type.to_arrow().is_nested()) => only.expr.clone(),
        all if call.modifiers.is_distinct => {
            if_complete(ROW_KEY.call(all.iter().map(|given| given.expr.clone()).collect(), &SparkType::Binary), call)?
        }
        _ => if_complete(lit(true), call)?,
    };
    Ok(count_of(counted, call))
}

/// Turns each row into bytes. DataFusion counts a whole batch as the memory of each distinct struct.
fn row_keys(arguments: &KernelArguments<'_>) -> Result<ArrayRef> {
    let columns = (0..arguments.values.len()).map(|index| arguments.array(index)).collect::<Result<Vec<_>>>()?;
    let types: Vec<_> = columns.iter().map(|column| column.data_type().clone()).collect();
    Ok(Arc::new(RowFormat::new(&types)?.keys(&columns)?.try_into_binary()?))
}

fn count_if(call: &mut FunctionCall<'_>) -> Result<Expr> {
    expect_plain(call, 1..=1)?;
    Ok(count_of(when(call.argument(0, &SparkType::Boolean)?, lit(true)).end()?, call))
}

fn regr_count(call: &mut FunctionCall<'_>) -> Result<Expr> {
    expect_plain(call, 2..=2)?;
    call.arguments_as([SparkType::Double, SparkType::Double])?;
    count(call)
}

fn regr_avg(call: &FunctionCall<'_>, index: usize) -> Result<Expr> {
    expect_plain(call, 2..=2)?;
    call.arguments_as([SparkType::Double, SparkType::Double])?;
    let value = summand(call, index)?;
    average(TypedExpr { expr: if_complete(value.expr.clone(), call)?, ..value }, call.context.cast_mode(), call)
}

fn extreme(call: &mut FunctionCall<'_>) -> Result<Expr> {
    expect_plain(call, 1..=1)?;
    let value = orderable(call, 0)?;
    match call.arguments[0].data_type {
        // To the engine, a NULL inside a value is the greatest.
        SparkType::Array { .. } | SparkType::Struct(_) => {
            Ok(super::picks::at_extreme(value.clone(), value, call.name == "max", call))
        }
        _ => engine(call.name, value, call),
    }
}

fn logical(call: &FunctionCall<'_>, name: &str) -> Result<Expr> {
    expect_plain(call, 1..=1)?;
    engine(name, call.argument(0, &SparkType::Boolean)?, call)
}

/// Returns an argument as a number or an interval.
fn summand(call: &FunctionCall<'_>, index: usize) -> Result<TypedExpr> {
    use SparkType::*;
    let given = call.arguments[index].clone();
    match given.data_type {
        Byte | Short | Integer | Long | Double | Decimal { .. } | YearMonthInterval | DayTimeInterval => Ok(given),
        Float | String | Null | Timestamp => crate::cast(given, &Double, call.context.cast_mode(), call.context),
        _ => Err(call.mismatch(index, "\"NUMERIC\" or \"ANSI INTERVAL\"")),
    }
}

fn sum(call: &FunctionCall<'_>, mode: CastMode) -> Result<Expr> {
    expect_plain(call, 1..=1)?;
    let TypedExpr { expr, data_type, .. } = summand(call, 0)?;
    let is_try = mode == CastMode::Try;
    match data_type {
        SparkType::Double => engine("sum", expr, call),
        SparkType::Decimal { precision, scale } if mode != CastMode::Ansi && precision + SUM_DIGITS > PRECISION_MAX => {
            let total = engine("sum", cast(expr, DataType::Decimal256(precision, scale)), call)?;
            Ok(try_cast(total, DataType::Decimal128(PRECISION_MAX, scale)))
        }
        SparkType::Decimal { .. } => engine("sum", expr, call),
        SparkType::YearMonthInterval | SparkType::DayTimeInterval => {
            over_interval(expr, &data_type, mode, |whole| engine("sum", whole, call))
        }
        _ if is_try => Ok(try_cast(engine("sum", cast(expr, WHOLE_NUMBER), call)?, DataType::Int64)),
        SparkType::Long if mode == CastMode::Legacy => {
            let total = call.context.value(engine("sum", cast(expr, WHOLE_NUMBER), call)?, "")?;
            Ok(crate::cast(total, &SparkType::Long, mode, call.context)?.expr)
        }
        SparkType::Long => engine("sum", expr, call),
        _ => engine("sum", cast(expr, DataType::Int64), call),
    }
}

fn avg(call: &FunctionCall<'_>, mode: CastMode) -> Result<Expr> {
    expect_plain(call, 1..=1)?;
    average(summand(call, 0)?, mode, call)
}

fn average(value: TypedExpr, mode: CastMode, call: &FunctionCall<'_>) -> Result<Expr> {
    let mean = |summed: Expr, counted: Expr, returns| {
        let kernel = if mode == CastMode::Ansi { MEAN } else { TRY_MEAN };
        Ok(kernel.call_passing_nulls(vec![engine("sum", summed, call)?, count_of(counted, call)], &returns))
    };
    let TypedExpr { expr, data_type, .. } = value;
    match data_type {
        SparkType::Decimal { precision, scale } => {
            let may_overflow = mode != CastMode::Ansi && precision + SUM_DIGITS > PRECISION_MAX;
            let summed =
                if may_overflow { cast(expr.clone(), DataType::Decimal256(precision, scale)) } else { expr.clone() };
            let precision = (precision + AVERAGE_DIGITS).min(PRECISION_MAX);
            let scale = (scale + AVERAGE_DIGITS as i8).min(PRECISION_MAX as i8);
            mean(summed, expr, SparkType::Decimal { precision, scale })
        }
        SparkType::YearMonthInterval | SparkType::DayTimeInterval => over_interval(expr, &data_type, mode, |whole| {
            mean(whole.clone(), whole, SparkType::Decimal { precision: PRECISION_MAX, scale: 0 })
        }),
        SparkType::Double => engine("avg", expr, call),
        _ => engine("avg", cast(expr, DataType::Float64), call),
    }
}

/// Aggregates the months or the microseconds of intervals as decimals.
fn over_interval(
    intervals: Expr,
    of: &SparkType,
    mode: CastMode,
    aggregate: impl FnOnce(Expr) -> Result<Expr>,
) -> Result<Expr> {
    let units = if *of == SparkType::YearMonthInterval { SparkType::Integer } else { SparkType::Long };
    let total = aggregate(cast(RELABEL.call(vec![intervals], &units), WHOLE_NUMBER))?;
    let total = if mode == CastMode::Try { try_cast(total, units.to_arrow()) } else { cast(total, units.to_arrow()) };
    Ok(RELABEL.call(vec![total], of))
}

/// Returns the integers in which dates, timestamps or intervals of this type are stored.
pub(super) fn integer_type(data_type: &DataType) -> Option<DataType> {
    match data_type {
        DataType::Date32 | DataType::Interval(IntervalUnit::YearMonth) => Some(DataType::Int32),
        DataType::Timestamp(..) | DataType::Duration(_) => Some(DataType::Int64),
        _ => None,
    }
}

/// Reads the same bytes as another type.
pub(super) fn relabel(values: &ArrayRef, to: &DataType) -> Result<ArrayRef> {
    Ok(make_array(values.to_data().into_builder().data_type(to.clone()).build()?))
}

/// Divides decimal sums by counts, and rounds half away from zero.
fn mean(arguments: &KernelArguments<'_>, mode: CastMode) -> Result<ArrayRef> {
    let (sums, counts) = (arguments.array(0)?, arguments.primitive::<Int64Type>(1)?);
    let (&DataType::Decimal128(precision, scale), DataType::Decimal128(_, given) | DataType::Decimal256(_, given)) =
        (arguments.returns, sums.data_type())
    else {
        return internal_err!("a mean is of decimals");
    };
    let factor = i256::from_i128(10).wrapping_pow((scale - given) as u32);
    let sums = match sums.as_primitive_opt::<Decimal128Type>() {
        Some(narrow) => narrow.unary::<_, Decimal256Type>(i256::from_i128),
        None => sums.as_primitive::<Decimal256Type>().clone(),
    };
    let means = sums.iter().zip(&counts).map(|(sum, count)| {
        let (Some(sum), Some(count @ 1..)) = (sum, count) else { return Ok(None) };
        let half = i256::from(count / 2).wrapping_mul(sum.signum());
        let mean = sum.wrapping_mul(factor).wrapping_add(half).wrapping_div(i256::from(count)).to_i128();
        match mean.filter(|mean| Decimal128Type::is_valid_decimal_precision(*mean, precision)) {
            None if mode == CastMode::Ansi => Err(error(
                "NUMERIC_VALUE_OUT_OF_RANGE.WITH_SUGGESTION",
                format!("An average cannot be represented as Decimal({precision}, {scale}). Use `try_avg` for NULL."),
            )),
            mean => Ok(mean),
        }
    });
    Ok(Arc::new(means.collect::<Result<Decimal128Array>>()?.with_data_type(arguments.returns.clone())))
}
