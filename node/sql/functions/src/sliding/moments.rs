//! Computes variances, correlations and regressions over sliding frames, from central moments.

use std::sync::Arc;

use arrow::datatypes::{DataType, FieldRef};
use datafusion::common::{Result as DfResult, ScalarValue};
use datafusion::functions_aggregate::min_max::{max_udaf, min_udaf};
use datafusion::logical_expr::function::{AccumulatorArgs, StateFieldsArgs};
use datafusion::logical_expr::utils::AggregateOrderSensitivity;
use datafusion::logical_expr::{
    Accumulator, AggregateUDF, AggregateUDFImpl, GroupsAccumulator, ReversedUDAF, Signature,
};

use super::summaries::{StatePart, Statistic};
use super::{FloatSummary, FrameSummary, SlidingAccumulator};
use crate::co_moments::{CoMoments, moment_ratio};
use crate::collected;

pub(super) type Finish = fn(CoMoments) -> Option<f64>;

/// The partial states of DataFusion, which stored views have.
const COVARIANCE_STATE: &[StatePart<CoMoments>] =
    &[|m| &mut m.count, |m| &mut m.mean_y, |m| &mut m.mean_x, |m| &mut m.xy];
const REGRESSION_STATE: &[StatePart<CoMoments>] =
    &[|m| &mut m.count, |m| &mut m.mean_x, |m| &mut m.mean_y, |m| &mut m.xx, |m| &mut m.yy, |m| &mut m.xy];

/// DataFusion's aggregates that need [`with_sliding_frames`].
pub(crate) const STATISTICS: [&str; 17] = [
    "var",
    "var_pop",
    "stddev",
    "stddev_pop",
    "covar_samp",
    "covar_pop",
    "corr",
    "regr_slope",
    "regr_intercept",
    "regr_r2",
    "regr_avgx",
    "regr_avgy",
    "regr_sxx",
    "regr_syy",
    "regr_sxy",
    "bool_and",
    "bool_or",
];

/// Replaces how one of [`STATISTICS`] slides over frames and collects the rows of groups.
pub(crate) fn with_sliding_frames(plain: Arc<AggregateUDF>) -> Arc<AggregateUDF> {
    Arc::new(AggregateUDF::from(SlidingStatistic { plain }))
}

impl FloatSummary for CoMoments {
    fn of(y: f64, x: f64) -> Self {
        let deviation = |value: f64| if value.is_finite() { 0.0 } else { f64::NAN };
        let (yy, xx) = (deviation(y), deviation(x));
        Self { count: 1.0, mean_y: y, mean_x: x, yy, xx, xy: yy + xx }
    }

    #[inline]
    fn add_row(&mut self, y: f64, x: f64) {
        self.add(x, y);
    }
}

impl FrameSummary for CoMoments {
    /// Merges by the pairwise formula of Chan, Golub and LeVeque.
    fn merge(self, later: Self) -> Self {
        if self.count == 0.0 || later.count == 0.0 {
            return if self.count == 0.0 { later } else { self };
        }
        let count = self.count + later.count;
        let (dy, dx) = (later.mean_y - self.mean_y, later.mean_x - self.mean_x);
        let (share, weight) = (later.count / count, self.count * later.count / count);
        Self {
            count,
            mean_y: self.mean_y + dy * share,
            mean_x: self.mean_x + dx * share,
            yy: self.yy + later.yy + dy * dy * weight,
            xx: self.xx + later.xx + dx * dx * weight,
            xy: self.xy + later.xy + dx * dy * weight,
        }
    }
}

pub(super) fn finish(name: &str) -> Option<Finish> {
    Some(match name {
        "var" | "covar_samp" => |m| moment_ratio(m.xy, m.count - 1.0),
        "var_pop" | "covar_pop" => |m| moment_ratio(m.xy, m.count),
        "stddev" => |m| moment_ratio(m.xx, m.count - 1.0).map(f64::sqrt),
        "stddev_pop" => |m| moment_ratio(m.xx, m.count).map(f64::sqrt),
        "corr" => |m| moment_ratio(m.xy, m.xx.sqrt() * m.yy.sqrt()),
        "regr_slope" => |m| moment_ratio(m.xy, m.xx),
        "regr_intercept" => |m| moment_ratio(m.xy, m.xx).map(|slope| m.mean_y - slope * m.mean_x),
        "regr_r2" => |m| moment_ratio(m.xy, m.xx).map(|slope| moment_ratio(slope * m.xy, m.yy).unwrap_or(1.0)),
        "regr_avgx" => |m| (m.count > 0.0).then_some(m.mean_x),
        "regr_avgy" => |m| (m.count > 0.0).then_some(m.mean_y),
        "regr_sxx" => |m| (m.count > 0.0).then_some(m.xx),
        "regr_syy" => |m| (m.count > 0.0).then_some(m.yy),
        "regr_sxy" => |m| (m.count > 0.0).then_some(m.xy),
        _ => return None,
    })
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct SlidingStatistic {
    plain: Arc<AggregateUDF>,
}

impl SlidingStatistic {
    /// Returns the covariances and regressions, for which DataFusion has no accumulator of groups.
    fn own(&self, args: &AccumulatorArgs) -> Option<Statistic<CoMoments>> {
        let state = match self.name().split_once('_')?.0 {
            "covar" => COVARIANCE_STATE,
            "regr" => REGRESSION_STATE,
            _ => return None,
        };
        let takes_floats = args.expr_fields.iter().all(|field| *field.data_type() == DataType::Float64);
        Some(Statistic { state, finish: finish(self.name()).filter(|_| takes_floats && !args.is_distinct)? })
    }
}

impl AggregateUDFImpl for SlidingStatistic {
    fn name(&self) -> &str {
        self.plain.name()
    }

    fn aliases(&self) -> &[String] {
        self.plain.aliases()
    }

    fn signature(&self) -> &Signature {
        self.plain.signature()
    }

    fn coerce_types(&self, types: &[DataType]) -> DfResult<Vec<DataType>> {
        self.plain.coerce_types(types)
    }

    fn return_type(&self, types: &[DataType]) -> DfResult<DataType> {
        self.plain.return_type(types)
    }

    fn accumulator(&self, args: AccumulatorArgs) -> DfResult<Box<dyn Accumulator>> {
        self.own(&args).map_or_else(|| self.plain.accumulator(args), |own| Ok(own.accumulator()))
    }

    fn state_fields(&self, args: StateFieldsArgs) -> DfResult<Vec<FieldRef>> {
        self.plain.state_fields(args)
    }

    fn groups_accumulator_supported(&self, args: AccumulatorArgs) -> bool {
        self.own(&args).is_some() || self.plain.groups_accumulator_supported(args)
    }

    fn create_groups_accumulator(&self, args: AccumulatorArgs) -> DfResult<Box<dyn GroupsAccumulator>> {
        self.own(&args)
            .map_or_else(|| collected::groups_accumulator(&self.plain, args), |own| Ok(own.groups_accumulator()))
    }

    fn create_sliding_accumulator(&self, args: AccumulatorArgs) -> DfResult<Box<dyn Accumulator>> {
        let takes_floats = args.expr_fields.iter().all(|field| *field.data_type() == DataType::Float64);
        match (self.name(), finish(self.name())) {
            (_, Some(finish)) if takes_floats && !args.is_distinct => Ok(SlidingAccumulator::boxed(finish)),
            ("bool_and", _) => min_udaf().create_sliding_accumulator(args),
            ("bool_or", _) => max_udaf().create_sliding_accumulator(args),
            _ => self.plain.create_sliding_accumulator(args),
        }
    }

    fn order_sensitivity(&self) -> AggregateOrderSensitivity {
        self.plain.order_sensitivity()
    }

    fn reverse_expr(&self) -> ReversedUDAF {
        ReversedUDAF::Identical
    }

    fn default_value(&self, of: &DataType) -> DfResult<ScalarValue> {
        self.plain.default_value(of)
    }
}
