//! Variances, skewness, kurtosis, correlations and regressions, from central moments.
//!
//! The updates are those of Pébay, "Formulas for robust, one-pass parallel computation of covariances and
//! arbitrary-order statistical moments" (2008).

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, Float64Array};
use arrow::buffer::NullBuffer;
use arrow::datatypes::{DataType, Float64Type};
use datafusion::common::{Result, internal_datafusion_err};
use datafusion::logical_expr::Expr;
use shoal_functions::{CoMoments, moment_ratio};
use shoal_spark_plan::SparkType;

use super::calls::{aggregate, expect_plain};
use super::method::{AggregateDefinition, AggregateMethod, AggregateSetup, float_word, put_words, words};
use crate::FunctionCall;
use crate::function::FunctionFamily;

pub(super) const FAMILY: FunctionFamily = FunctionFamily {
    functions: &[
        aggregate(&["stddev_samp", "stddev", "std"], |call| statistic(call, "stddev_samp", 1)),
        aggregate(&["var_samp", "variance"], |call| statistic(call, "var_samp", 1)),
        aggregate(&["stddev_pop", "var_pop", "skewness", "kurtosis"], |call| statistic(call, call.name, 1)),
        aggregate(&["pandas_skew", "pandas_kurt"], |call| statistic(call, call.name, 1)),
        aggregate(&["corr", "covar_samp", "covar_pop"], |call| statistic(call, call.name, 2)),
        aggregate(&["regr_slope", "regr_intercept", "regr_r2"], |call| statistic(call, call.name, 2)),
        aggregate(&["regr_sxx", "regr_sxy", "regr_syy"], |call| statistic(call, call.name, 2)),
    ],
    kernels: &[],
};

pub(super) const DEFINITIONS: &[AggregateDefinition] = &[
    define::<Moments>("spark_stddev_samp"),
    define::<Moments>("spark_stddev_pop"),
    define::<Moments>("spark_var_samp"),
    define::<Moments>("spark_var_pop"),
    define::<Moments>("spark_skewness"),
    define::<Moments>("spark_kurtosis"),
    define::<Moments>("spark_pandas_skew"),
    define::<Moments>("spark_pandas_kurt"),
    define::<PairStatistic>("spark_corr"),
    define::<PairStatistic>("spark_covar_samp"),
    define::<PairStatistic>("spark_covar_pop"),
    define::<PairStatistic>("spark_regr_slope"),
    define::<PairStatistic>("spark_regr_intercept"),
    define::<PairStatistic>("spark_regr_r2"),
    define::<PairStatistic>("spark_regr_sxx"),
    define::<PairStatistic>("spark_regr_sxy"),
    define::<PairStatistic>("spark_regr_syy"),
];

const fn define<M: AggregateMethod>(name: &'static str) -> AggregateDefinition {
    AggregateDefinition::new::<M>(name, |_| DataType::Float64)
}

fn statistic(call: &FunctionCall<'_>, name: &str, count: usize) -> Result<Expr> {
    expect_plain(call, count..=count)?;
    let mut arguments = (0..count).map(|index| call.argument(index, &SparkType::Double)).collect::<Result<Vec<_>>>()?;
    if name.starts_with("regr_") {
        // A regression takes y first.
        arguments.reverse();
    }
    let definition = DEFINITIONS.iter().find(|known| known.name.strip_prefix("spark_") == Some(name));
    Ok(definition.ok_or_else(|| internal_datafusion_err!("there is no statistic {name}"))?.call(arguments, call))
}

pub(super) fn decode<const N: usize>(encoded: &[u8]) -> [f64; N] {
    let mut words = words(encoded);
    std::array::from_fn(|_| words.next().map_or(0.0, f64::from_bits))
}

/// Its state is the count, the mean, and the sums of the second to fourth powers of the deviations.
#[derive(Debug)]
struct Moments(fn([f64; 5]) -> Option<f64>);

impl AggregateMethod for Moments {
    type State = [f64; 5];
    type Batch = Float64Array;

    fn new(setup: &AggregateSetup) -> Result<Self> {
        Ok(Self(match setup.definition.name {
            "spark_stddev_samp" => |[n, _, m2, ..]| moment_ratio(m2, n - 1.0).map(f64::sqrt),
            "spark_stddev_pop" => |[n, _, m2, ..]| moment_ratio(m2, n).map(f64::sqrt),
            "spark_var_samp" => |[n, _, m2, ..]| moment_ratio(m2, n - 1.0),
            "spark_var_pop" => |[n, _, m2, ..]| moment_ratio(m2, n),
            "spark_skewness" => |[n, _, m2, m3, _]| moment_ratio(n.sqrt() * m3, (m2 * m2 * m2).sqrt()),
            "spark_pandas_skew" => sample_skewness,
            "spark_pandas_kurt" => sample_kurtosis,
            _ => |[n, _, m2, _, m4]| moment_ratio(n * m4, m2 * m2).map(|kurtosis| kurtosis - 3.0),
        }))
    }

    fn read(&self, columns: &[ArrayRef]) -> Result<Float64Array> {
        Ok(columns[0].as_primitive::<Float64Type>().clone())
    }

    fn add(&self, [n, mean, m2, m3, m4]: &mut [f64; 5], batch: &Float64Array, row: usize) {
        *n += 1.0;
        let delta = batch.value(row) - *mean;
        let share = delta / *n;
        let (delta2, share2) = (delta * delta, share * share);
        *mean += share;
        *m2 += delta * (delta - share);
        *m3 = *m3 - 3.0 * share * *m2 + delta * (delta2 - share2);
        *m4 = *m4 - 4.0 * share * *m3 - 6.0 * share2 * *m2 + delta * (delta * delta2 - share * share2);
    }

    fn encode(&self, state: &mut [f64; 5], out: &mut Vec<u8>) {
        put_words(out, state.map(float_word));
    }

    fn merge(&self, state: &mut [f64; 5], encoded: &[u8]) {
        let ([a, mean, a2, a3, a4], later @ [b, later_mean, b2, b3, b4]) = (*state, decode(encoded));
        if a == 0.0 || b == 0.0 {
            *state = if a == 0.0 { later } else { *state };
            return;
        }
        let delta = later_mean - mean;
        let share = delta / (a + b);
        let m2 = a2 + b2 + delta * share * a * b;
        let m3 = a3 + b3 + share * share * delta * a * b * (a - b) + 3.0 * share * (a * b2 - b * a2);
        let m4 = a4
            + b4
            + share * share * share * delta * a * b * (a * a - a * b + b * b)
            + 6.0 * share * share * (a * a * b2 + b * b * a2)
            + 4.0 * share * (a * b3 - b * a3);
        *state = [a + b, mean + share * b, m2, m3, m4];
    }

    fn finish(&self, states: &mut [[f64; 5]]) -> Result<ArrayRef> {
        Ok(Arc::new(states.iter().copied().map(self.0).collect::<Float64Array>()))
    }
}

fn sample_skewness([n, _, m2, m3, _]: [f64; 5]) -> Option<f64> {
    let [m2, m3] = [m2, m3].map(without_noise);
    (n >= 3.0).then(|| moment_ratio((n - 1.0).sqrt() * (n / (n - 2.0)) * m3, (m2 * m2 * m2).sqrt()).unwrap_or(0.0))
}

fn sample_kurtosis([n, _, m2, _, m4]: [f64; 5]) -> Option<f64> {
    let [above, below] = [n * (n + 1.0) * (n - 1.0) * m4, (n - 2.0) * (n - 3.0) * m2 * m2].map(without_noise);
    let of_normal = (n - 1.0) / (n - 2.0) * ((n - 1.0) / (n - 3.0)) * 3.0;
    (n >= 4.0).then(|| moment_ratio(above, below).map_or(0.0, |kurtosis| kurtosis - of_normal))
}

/// pandas takes so small a sum for a rounding error.
fn without_noise(sum: f64) -> f64 {
    if sum.abs() < 1e-14 { 0.0 } else { sum }
}

/// A statistic of pairs `(x, y)`.
#[derive(Debug)]
struct PairStatistic(fn(CoMoments) -> Option<f64>);

impl AggregateMethod for PairStatistic {
    type State = CoMoments;
    type Batch = [Float64Array; 2];

    fn new(setup: &AggregateSetup) -> Result<Self> {
        Ok(Self(match setup.definition.name {
            "spark_corr" => correlation,
            "spark_covar_samp" => |m| moment_ratio(m.xy, m.count - 1.0),
            "spark_covar_pop" => |m| moment_ratio(m.xy, m.count),
            "spark_regr_slope" => |m| moment_ratio(m.xy, m.xx),
            "spark_regr_intercept" => |m| moment_ratio(m.xy, m.xx).map(|slope| m.mean_y - slope * m.mean_x),
            "spark_regr_r2" => |m| (m.xx != 0.0).then(|| correlation(m).map_or(1.0, |corr| corr * corr)),
            "spark_regr_sxx" => |m| (m.count > 0.0).then_some(m.xx),
            "spark_regr_sxy" => |m| (m.count > 0.0).then_some(m.xy),
            _ => |m| (m.count > 0.0).then_some(m.yy),
        }))
    }

    fn counted(&self, columns: &[ArrayRef]) -> Option<NullBuffer> {
        NullBuffer::union(columns[0].nulls(), columns[1].nulls())
    }

    fn read(&self, columns: &[ArrayRef]) -> Result<[Float64Array; 2]> {
        Ok([0, 1].map(|index| columns[index].as_primitive::<Float64Type>().clone()))
    }

    fn add(&self, state: &mut CoMoments, [xs, ys]: &[Float64Array; 2], row: usize) {
        state.add(xs.value(row), ys.value(row));
    }

    fn encode(&self, m: &mut CoMoments, out: &mut Vec<u8>) {
        put_words(out, [m.count, m.mean_x, m.mean_y, m.xy, m.xx, m.yy].map(float_word));
    }

    fn merge(&self, state: &mut CoMoments, encoded: &[u8]) {
        let [count, mean_x, mean_y, xy, xx, yy] = decode(encoded);
        let (a, b, dx, dy) = (state.count, count, mean_x - state.mean_x, mean_y - state.mean_y);
        let (share_x, share_y) = (dx / (a + b), dy / (a + b));
        if a == 0.0 {
            *state = CoMoments { count, mean_x, mean_y, xx, yy, xy };
        } else if b != 0.0 {
            *state = CoMoments {
                count: a + b,
                mean_x: state.mean_x + share_x * b,
                mean_y: state.mean_y + share_y * b,
                xx: state.xx + xx + dx * share_x * a * b,
                yy: state.yy + yy + dy * share_y * a * b,
                xy: state.xy + xy + dx * share_y * a * b,
            };
        }
    }

    fn finish(&self, states: &mut [CoMoments]) -> Result<ArrayRef> {
        Ok(Arc::new(states.iter().copied().map(self.0).collect::<Float64Array>()))
    }
}

fn correlation(m: CoMoments) -> Option<f64> {
    moment_ratio(m.xy, (m.xx * m.yy).sqrt())
}
