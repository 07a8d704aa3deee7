//! Keeps aggregates over rows that may be taken back. A row has the weight 1 or -1, and all state is exact sums.
//!
//! | call | kept |
//! |---|---|
//! | `count`; `sum`, `avg` of whole numbers and decimals | the sum of the weights, and of the signed values |
//! | `sum`, `avg` of floats | a row for each 256-fold of magnitude: a unit, and the whole number of such units |
//! | `min`, `max`, `bool_and`, `count(DISTINCT x)`, … | a row for each value, with the sum of its weights |
//!
//! So a row that has gone leaves no trace, not even in the last bit of a float.

use std::sync::Arc;

use arrow::datatypes::DataType;
use datafusion::common::Result as DfResult;
use datafusion::logical_expr::expr::AggregateFunction;
use datafusion::logical_expr::utils::{conjunction, disjunction};
use datafusion::logical_expr::{AggregateUDF, Expr, ExprSchemable, LogicalPlan, cast, ident, lit, when};
use shoal_optimizer::{BARRIER_COLUMN, with_columns, without_alias};

use super::groups::{MergeFunctions, OF_DISTINCT, aggregate, distinct_name, final_name, key_name, named, partial_name};
use crate::relations::columns::{filter, union_by_name};
use crate::relations::live_rows::WEIGHT;

/// The aggregates to which it does not matter how often a value comes.
const OF_VALUES: [&str; 7] = ["min", "max", "bool_and", "bool_or", "bit_and", "bit_or", "approx_distinct"];

/// How often the value of a row of the state is there.
const TIMES: &str = "__times";

/// It holds every whole number and its negative.
const WHOLE: DataType = DataType::Decimal128(28, 0);

#[derive(PartialEq)]
pub(super) struct SignedGroups {
    keys: Vec<Expr>,
    /// What is summed for each group. The first is its number of rows.
    terms: Vec<Expr>,
    /// The values that have rows of their own, each with what is summed for it.
    values: Vec<(Expr, Expr)>,
    /// The calls over those rows.
    finals: Vec<Expr>,
    /// The value of each aggregate of the query.
    results: Vec<Expr>,
    sum: Arc<AggregateUDF>,
}

impl SignedGroups {
    /// `None` if one of the calls cannot take a row back.
    pub(super) fn new(keys: Vec<Expr>, calls: &[Expr], rows: &LogicalPlan, with: &MergeFunctions) -> Option<Self> {
        let (values, finals, results) = Default::default();
        let mut groups = Self { keys, terms: vec![ident(WEIGHT)], values, finals, results, sum: Arc::clone(&with.sum) };
        for call in calls {
            let result = groups.add(call, rows, with)?;
            groups.results.push(result);
        }
        Some(groups)
    }

    /// The rows have [`WEIGHT`].
    pub(super) fn keep(&self, rows: LogicalPlan) -> DfResult<LogicalPlan> {
        let values = named(self.values.iter().map(|(value, _)| value), distinct_name);
        let rows = with_columns(rows, named(&self.keys, key_name).chain(values).collect())?;
        let sums: Vec<Expr> = self.terms.iter().map(|term| self.sum.call(vec![term.clone()])).collect();
        let mut branches = vec![aggregate(rows.clone(), self.key_names(), named(&sums, partial_name))?];
        for (at, (_, times)) in self.values.iter().enumerate() {
            let rows = filter(rows.clone(), ident(distinct_name(at)).is_not_null())?;
            let times = self.sum.call(vec![cast(times.clone(), WHOLE)]).alias(TIMES);
            branches.push(aggregate(rows, self.key_names().chain([distinct_name(at)]), [times].into_iter())?);
        }
        self.without_zeros(union_by_name(branches)?)
    }

    pub(super) fn merge(&self, state: LogicalPlan) -> DfResult<LogicalPlan> {
        let keys = self.key_names().chain((0..self.values.len()).map(distinct_name));
        self.without_zeros(aggregate(state, keys, self.sum_names().map(|name| self.total(name)))?)
    }

    /// Returns the groups that have rows, and the query's keys and aggregates over them.
    pub(super) fn finish(&self, state: LogicalPlan) -> DfResult<(LogicalPlan, Vec<Expr>)> {
        let state = if self.values.is_empty() { state } else { self.merge(state)? };
        let rows = self.sum.call(vec![ident(partial_name(0))]).alias(BARRIER_COLUMN);
        let totals = [rows].into_iter().chain((1..self.terms.len()).map(|at| self.total(partial_name(at))));
        let mut groups = aggregate(state, self.key_names(), totals.chain(named(&self.finals, final_name)))?;
        if !self.keys.is_empty() {
            groups = filter(groups, ident(BARRIER_COLUMN).gt(lit(0_i64)))?;
        }
        let groups = with_columns(groups, vec![ident(BARRIER_COLUMN).alias(partial_name(0))])?;
        Ok((groups, self.key_names().map(ident).chain(self.results.iter().cloned()).collect()))
    }

    pub(super) fn key_count(&self) -> usize {
        self.keys.len()
    }

    fn key_names(&self) -> impl Iterator<Item = String> + use<> {
        (0..self.keys.len()).map(key_name)
    }

    fn sum_names(&self) -> impl Iterator<Item = String> {
        (0..self.terms.len()).map(partial_name).chain((!self.values.is_empty()).then(|| TIMES.to_owned()))
    }

    fn total(&self, name: String) -> Expr {
        self.sum.call(vec![ident(&name)]).alias(name)
    }

    fn without_zeros(&self, state: LogicalPlan) -> DfResult<LogicalPlan> {
        let counts = |name: String| cast(ident(name), DataType::Float64).not_eq(lit(0.0));
        filter(state, disjunction(self.sum_names().map(counts)).unwrap_or_default())
    }

    /// Adds what a call needs to the state, and returns its value.
    fn add(&mut self, call: &Expr, rows: &LogicalPlan, with: &MergeFunctions) -> Option<Expr> {
        let Expr::AggregateFunction(AggregateFunction { func, params }) = without_alias(call) else { return None };
        let chosen = |value: &Expr| match &params.filter {
            Some(condition) => when(Expr::clone(condition), value.clone()).end().ok(),
            None => Some(value.clone()),
        };
        let args: Vec<Expr> = params.args.iter().map(chosen).collect::<Option<_>>()?;
        match (func.name(), &args[..]) {
            (name, [value]) if OF_VALUES.contains(&name) || params.distinct && OF_DISTINCT.contains(&name) => {
                let values = vec![self.value(value.clone(), |_| Some(ident(WEIGHT)))?];
                let call =
                    AggregateFunction::new_udf(Arc::clone(func), values, params.distinct, None, Vec::new(), None);
                Some(self.last(Expr::AggregateFunction(call)))
            }
            _ if params.distinct => None,
            ("count", [_, ..]) => or_else(self.count(&args)?, lit(0_i64)),
            (name @ ("sum" | "avg"), [value]) => {
                let (count, of) = (self.count(&args)?, value.get_type(rows.schema().as_ref()).ok()?);
                let sum = match of {
                    DataType::Float64 => or_else(self.float_sum(value, with)?, lit(0.0))?,
                    DataType::Decimal128(_, scale) => self.exact_sum(value.clone(), scale)?,
                    DataType::Boolean => self.exact_sum(cast(value.clone(), DataType::Int64), 0)?,
                    _ if of.is_integer() => self.exact_sum(value.clone(), 0)?,
                    _ => return None,
                };
                let result = match (name, of) {
                    ("sum", _) => sum,
                    (_, DataType::Float64) => sum / cast(count.clone(), DataType::Float64),
                    _ => with.quotient.call(vec![sum, count.clone()]),
                };
                when(count.gt(lit(0_i64)), result).end().ok()
            }
            _ => None,
        }
    }

    fn count(&mut self, args: &[Expr]) -> Option<Expr> {
        let may_be_null = args.iter().filter(|arg| without_alias(arg).as_literal().is_none_or(|value| value.is_null()));
        Some(match conjunction(may_be_null.map(|arg| arg.clone().is_not_null())) {
            Some(counts) => self.term(when(counts, ident(WEIGHT)).end().ok()?),
            None => ident(partial_name(0)),
        })
    }

    fn exact_sum(&mut self, value: Expr, scale: i8) -> Option<Expr> {
        let [value, zero] = [value, lit(0_i64)].map(|number| cast(number, DataType::Decimal128(38, scale)));
        or_else(self.term(when(ident(WEIGHT).gt(lit(0_i64)), value.clone()).otherwise(-value).ok()?), zero)
    }

    /// A finite float is a whole number, below 2⁶², of its unit. Zero, infinity and NaN are their own unit.
    fn float_sum(&mut self, value: &Expr, with: &MergeFunctions) -> Option<Expr> {
        let size = with.abs.call(vec![value.clone()]);
        let has_digits = size.clone().gt(lit(0.0)).and(size.clone().lt(lit(f64::INFINITY)));
        let exponent = with.floor.call(vec![with.log2.call(vec![size.clone()]) * lit(0.125)]) * lit(8.0) - lit(53.0);
        let unit = when(!has_digits.clone(), value.clone())
            .when(size.lt(lit(f64::MIN_POSITIVE * 128.0)), lit(f64::from_bits(1)))
            .otherwise(with.power.call(vec![lit(2.0), exponent]));
        let unit = self.value(unit.ok()?, |unit| {
            when(has_digits, cast(value.clone() / unit, DataType::Int64) * ident(WEIGHT)).otherwise(ident(WEIGHT)).ok()
        })?;
        Some(self.last(self.sum.call(vec![unit * cast(ident(TIMES), DataType::Float64)])))
    }

    fn term(&mut self, term: Expr) -> Expr {
        ident(partial_name(place_in(&mut self.terms, term)))
    }

    fn last(&mut self, call: Expr) -> Expr {
        ident(final_name(place_in(&mut self.finals, call)))
    }

    /// Gives a value rows of its own, and returns its column. `times` gets that column too.
    fn value(&mut self, value: Expr, times: impl FnOnce(Expr) -> Option<Expr>) -> Option<Expr> {
        let at = self.values.iter().position(|(known, _)| *known == value).unwrap_or(self.values.len());
        if at == self.values.len() {
            self.values.push((value, times(ident(distinct_name(at)))?));
        }
        Some(ident(distinct_name(at)))
    }
}

/// Adds an expression unless it is there.
fn place_in(all: &mut Vec<Expr>, expr: Expr) -> usize {
    all.iter().position(|known| *known == expr).unwrap_or_else(|| {
        all.push(expr);
        all.len() - 1
    })
}

fn or_else(value: Expr, if_null: Expr) -> Option<Expr> {
    when(value.clone().is_null(), if_null).otherwise(value).ok()
}
