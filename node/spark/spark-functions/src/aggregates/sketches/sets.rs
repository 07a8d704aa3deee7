//! The scalar functions of theta and tuple sketches.
//!
//! A kernel's first three arguments are its options: the function's name, the logarithm of its size, and its mode.

use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray};
use arrow::datatypes::{Float64Type, Int64Type};
use datafusion::common::{Result, ScalarValue};
use datafusion::logical_expr::{Expr, lit};
use shoal_spark_plan::{Literal, SparkType};

use super::theta::{SummaryMode, SummaryType, ThetaOptions, ThetaSketch};
use crate::aggregates::calls::constant_integer;
use crate::function::FunctionFamily;
use crate::{FunctionCall, Kernel, KernelArguments, SparkFunction, error};

const DEFAULT_SIZE_BITS: i32 = 12;

pub(in crate::aggregates) const FAMILY: FunctionFamily = FunctionFamily {
    functions: &[
        SparkFunction::scalar(&["theta_sketch_estimate"], |call| {
            apply(call, &ESTIMATE, 1, Optional::Nothing, SparkType::Long)
        }),
        SparkFunction::scalar(&["tuple_sketch_estimate_double", "tuple_sketch_estimate_integer"], |call| {
            apply(call, &ESTIMATE, 1, Optional::Nothing, SparkType::Double)
        }),
        SparkFunction::scalar(&["tuple_sketch_theta_double", "tuple_sketch_theta_integer"], |call| {
            apply(call, &SHARE, 1, Optional::Nothing, SparkType::Double)
        }),
        SparkFunction::scalar(&["tuple_sketch_summary_double"], |call| {
            apply(call, &SUMMARY, 1, Optional::Mode, SparkType::Double)
        }),
        SparkFunction::scalar(&["tuple_sketch_summary_integer"], |call| {
            apply(call, &SUMMARY, 1, Optional::Mode, SparkType::Long)
        }),
        SparkFunction::scalar(
            &[
                "theta_union",
                "tuple_union_double",
                "tuple_union_integer",
                "tuple_union_theta_double",
                "tuple_union_theta_integer",
            ],
            |call| apply(call, &UNION, 2, Optional::SizeAndMode, SparkType::Binary),
        ),
        SparkFunction::scalar(
            &[
                "theta_intersection",
                "tuple_intersection_double",
                "tuple_intersection_integer",
                "tuple_intersection_theta_double",
                "tuple_intersection_theta_integer",
            ],
            |call| apply(call, &INTERSECTION, 2, Optional::Mode, SparkType::Binary),
        ),
        SparkFunction::scalar(
            &[
                "theta_difference",
                "tuple_difference_double",
                "tuple_difference_integer",
                "tuple_difference_theta_double",
                "tuple_difference_theta_integer",
            ],
            |call| apply(call, &DIFFERENCE, 2, Optional::Nothing, SparkType::Binary),
        ),
    ],
    kernels: &[ESTIMATE, SHARE, SUMMARY, UNION, INTERSECTION, DIFFERENCE],
};

const ESTIMATE: Kernel = Kernel {
    name: "spark_theta_estimate",
    run: |arguments| {
        measure(arguments, |sketch, options| match options.summary {
            SummaryType::Absent => sketch.estimate().round(),
            _ => sketch.estimate(),
        })
    },
};
const SHARE: Kernel =
    Kernel { name: "spark_theta_share", run: |arguments| measure(arguments, |sketch, _| sketch.share()) };
const SUMMARY: Kernel = Kernel { name: "spark_theta_summary", run: |arguments| measure(arguments, total_summary) };
const UNION: Kernel = Kernel {
    name: "spark_theta_union",
    run: |arguments| {
        combine(arguments, |sketch, other, options| {
            let untrimmed = std::mem::take(sketch);
            sketch.unite(&untrimmed, options);
            sketch.unite(other, options);
        })
    },
};
const INTERSECTION: Kernel =
    Kernel { name: "spark_theta_intersection", run: |arguments| combine(arguments, ThetaSketch::intersect) };
const DIFFERENCE: Kernel = Kernel {
    name: "spark_theta_difference",
    run: |arguments| combine(arguments, |sketch, other, _| sketch.subtract(other)),
};

/// The last arguments of a function. Only those of tuple sketches have a mode.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Optional {
    Nothing,
    Mode,
    SizeAndMode,
}

pub(super) fn summary_type(function: &str) -> SummaryType {
    match function.rsplit('_').next() {
        Some("double") => SummaryType::Double,
        Some("integer") => SummaryType::Integer,
        _ => SummaryType::Absent,
    }
}

/// Checks the arguments after the `required` ones, and returns the options as literals.
pub(super) fn option_literals(call: &mut FunctionCall<'_>, required: usize, optional: Optional) -> Result<Vec<Expr>> {
    let has_size = optional == Optional::SizeAndMode;
    let has_mode = optional != Optional::Nothing && summary_type(call.name) != SummaryType::Absent;
    let mode_at = required + usize::from(has_size);
    call.expect(required..=mode_at + usize::from(has_mode))?;
    let mut options: [ScalarValue; 3] = [call.name.into(), i64::from(DEFAULT_SIZE_BITS).into(), "sum".into()];
    if has_size {
        call.default(required, Literal::Integer(DEFAULT_SIZE_BITS))?;
        options[1] = constant_integer(call, required)?.into();
    }
    if has_mode {
        call.default(mode_at, Literal::String("sum".into()))?;
        options[2] = call.constant_text(mode_at)?.into();
    }
    read_options(|index| options.get(index))?;
    Ok(options.map(lit).into())
}

pub(super) fn read_options<'a>(constant: impl Fn(usize) -> Option<&'a ScalarValue>) -> Result<ThetaOptions> {
    let text = |index| constant(index).and_then(|value| value.try_as_str()?).unwrap_or_default();
    let Some(ScalarValue::Int64(Some(bits @ 4..=26))) = constant(1) else {
        let what = format!("The `lgNomEntries` of `{}` must be between 4 and 26.", text(0));
        return Err(error("SKETCH_INVALID_LG_NOM_ENTRIES", what));
    };
    let mode = match text(2).to_lowercase().as_str() {
        "sum" => SummaryMode::Sum,
        "min" => SummaryMode::Min,
        "max" => SummaryMode::Max,
        "alwaysone" => SummaryMode::AlwaysOne,
        other => {
            let what = format!("`{}` has no mode '{other}'. Use sum, min, max or alwaysone.", text(0));
            return Err(error("DATATYPE_MISMATCH.INVALID_ARG_VALUE", what));
        }
    };
    Ok(ThetaOptions { summary: summary_type(text(0)), mode, entries_max: 1 << bits })
}

fn apply(
    call: &mut FunctionCall<'_>,
    kernel: &Kernel,
    sketches: usize,
    optional: Optional,
    returns: SparkType,
) -> Result<Expr> {
    let mut arguments = option_literals(call, sketches, optional)?;
    for index in 0..sketches {
        arguments.push(call.argument(index, &SparkType::Binary)?);
    }
    Ok(kernel.call_strict(arguments, &returns))
}

fn measure(arguments: &KernelArguments<'_>, measure: fn(&ThetaSketch, ThetaOptions) -> f64) -> Result<ArrayRef> {
    let (options, sketches) = (read_options(|index| arguments.constant(index))?, arguments.byte_views(3)?);
    let numbers = arguments.number_by_row::<Float64Type>(|row| {
        Ok(Some(measure(&ThetaSketch::decode(sketches.value(row), options)?, options)))
    })?;
    if arguments.returns.is_floating() {
        return Ok(numbers);
    }
    // The extremes of no integers are the ends of BIGINT.
    Ok(Arc::new(numbers.as_primitive::<Float64Type>().unary::<_, Int64Type>(|number| number as i64)))
}

fn total_summary(sketch: &ThetaSketch, options: ThetaOptions) -> f64 {
    let wide = ThetaOptions { summary: SummaryType::Double, ..options };
    match options.mode {
        SummaryMode::AlwaysOne => sketch.summaries.len() as f64,
        _ => sketch.summaries.values().fold(wide.neutral(), |total, summary| wide.combine(total, *summary)),
    }
}

fn combine(
    arguments: &KernelArguments<'_>,
    operation: fn(&mut ThetaSketch, &ThetaSketch, ThetaOptions),
) -> Result<ArrayRef> {
    let options = read_options(|index| arguments.constant(index))?;
    let summary = if arguments.constant_text(0)?.contains("_theta_") { SummaryType::Absent } else { options.summary };
    let (left, right) = (arguments.byte_views(3)?, arguments.byte_views(4)?);
    arguments.bytes_by_row(|row, out| {
        let mut sketch = ThetaSketch::decode(left.value(row), options)?;
        operation(&mut sketch, &ThetaSketch::decode(right.value(row), ThetaOptions { summary, ..options })?, options);
        sketch.encode(options, out);
        Ok(true)
    })
}
