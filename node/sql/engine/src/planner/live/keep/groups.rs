//! Keeps aggregates as plain columns that a GROUP BY merges.
//!
//! | call | kept | merged by |
//! |---|---|---|
//! | `count` | the same | `sum` |
//! | `sum`, `min`, `max`, `bool_and`, `bit_or`, … | the same | the same |
//! | `avg(x)` | `sum(x)`, `count(x)` | `sum`; divided at the end |
//! | `first_value(x ORDER BY y)` | the same of `x` and of `y`; a count | the same, of the rows with a count |
//! | `count(DISTINCT x)` and others | rows of their own, with `x` as a further key | the same call at the end |

use std::sync::Arc;

use arrow::datatypes::DataType;
use datafusion::common::Result as DfResult;
use datafusion::execution::registry::FunctionRegistry;
use datafusion::execution::session_state::SessionState;
use datafusion::logical_expr::expr::{AggregateFunction, AggregateFunctionParams, NullTreatment};
use datafusion::logical_expr::{
    Aggregate, AggregateUDF, Expr, ExprSchemable, LogicalPlan, ScalarUDF, SortExpr, cast, ident, lit, when,
};
use shoal_optimizer::{with_columns, without_alias};

use crate::relations::columns::union_by_name;

/// The aggregates that give the same over their own results as over the rows.
const SELF_MERGING: [&str; 8] = ["sum", "min", "max", "bool_and", "bool_or", "bit_and", "bit_or", "bit_xor"];

/// The aggregates that can have DISTINCT. All of them skip NULL.
pub(super) const OF_DISTINCT: [&str; 5] = ["count", "sum", "avg", "min", "max"];

/// The session's functions that merging calls.
pub(super) struct MergeFunctions {
    pub sum: Arc<AggregateUDF>,
    count: Arc<AggregateUDF>,
    pub quotient: Arc<ScalarUDF>,
    pub abs: Arc<ScalarUDF>,
    pub floor: Arc<ScalarUDF>,
    pub log2: Arc<ScalarUDF>,
    pub power: Arc<ScalarUDF>,
}

impl MergeFunctions {
    pub(super) fn of(session: &SessionState) -> DfResult<Self> {
        Ok(Self {
            sum: session.udaf("sum")?,
            count: session.udaf("count")?,
            quotient: session.udf("quotient")?,
            abs: session.udf("abs")?,
            floor: session.udf("floor")?,
            log2: session.udf("log2")?,
            power: session.udf("power")?,
        })
    }
}

/// How the groups of one aggregation are kept.
#[derive(Default, PartialEq)]
pub(super) struct KeptGroups {
    keys: Vec<Expr>,
    /// The first so many keys are those of the query. The others tell sessions apart.
    shown: usize,
    /// Each call over rows, with the call that merges its results.
    partials: Vec<(Expr, Expr)>,
    /// The arguments of the calls with DISTINCT.
    distincts: Vec<Expr>,
    /// Those calls, over the state.
    finals: Vec<Expr>,
    /// The value of each aggregate of the query, from merged partials and finals.
    results: Vec<Expr>,
}

impl KeptGroups {
    /// `None` if one of the calls cannot be merged.
    pub(super) fn new(
        keys: Vec<Expr>,
        shown: usize,
        calls: &[Expr],
        rows: &LogicalPlan,
        with: &MergeFunctions,
    ) -> Option<Self> {
        let mut groups = Self { keys, shown, ..Self::default() };
        for call in calls {
            let result = groups.add(call, rows, with)?;
            groups.results.push(result);
        }
        Some(groups)
    }

    pub(super) fn can_merge(call: &Expr, rows: &LogicalPlan, with: &MergeFunctions) -> bool {
        Self::default().add(call, rows, with).is_some()
    }

    pub(super) fn keep(&self, rows: LogicalPlan) -> DfResult<LogicalPlan> {
        let rows =
            with_columns(rows, named(&self.keys, key_name).chain(named(&self.distincts, distinct_name)).collect())?;
        let keys = || (0..self.keys.len()).map(key_name);
        let mut branches = Vec::new();
        if !self.partials.is_empty() || self.distincts.is_empty() {
            let calls = named(self.partials.iter().map(|(keep, _)| keep), partial_name);
            branches.push(aggregate(rows.clone(), keys(), calls)?);
        }
        for at in 0..self.distincts.len() {
            branches.push(aggregate(rows.clone(), keys().chain([distinct_name(at)]), std::iter::empty())?);
        }
        union_by_name(branches)
    }

    pub(super) fn merge(&self, state: LogicalPlan) -> DfResult<LogicalPlan> {
        let keys = (0..self.keys.len()).map(key_name).chain((0..self.distincts.len()).map(distinct_name));
        aggregate(state, keys, self.merges())
    }

    /// Returns the merged groups, and the query's keys and aggregates over them.
    pub(super) fn finish(&self, state: LogicalPlan) -> DfResult<(LogicalPlan, Vec<Expr>)> {
        let keys = || (0..self.shown).map(key_name);
        let groups = aggregate(state, keys(), self.merges().chain(named(&self.finals, final_name)))?;
        Ok((groups, keys().map(ident).chain(self.results.iter().cloned()).collect()))
    }

    pub(super) fn key_count(&self) -> usize {
        self.shown
    }

    fn merges(&self) -> impl Iterator<Item = Expr> {
        named(self.partials.iter().map(|(_, merge)| merge), partial_name)
    }

    /// Adds what a call needs to the state, and returns its value.
    fn add(&mut self, call: &Expr, rows: &LogicalPlan, with: &MergeFunctions) -> Option<Expr> {
        let Expr::AggregateFunction(AggregateFunction { func, params }) = without_alias(call) else { return None };
        let of = |function: &Arc<AggregateUDF>, args: &[Expr]| {
            let params = AggregateFunctionParams { args: args.to_vec(), order_by: Vec::new(), ..params.clone() };
            Expr::AggregateFunction(AggregateFunction { func: Arc::clone(function), params })
        };
        match (func.name(), &params.args[..], params.distinct) {
            (name, [value], true) if OF_DISTINCT.contains(&name) => self.distinct(func, value, params),
            ("approx_distinct", [value], false) => self.distinct(func, value, params),
            (_, _, true) => None,
            ("count", args, _) => {
                let count = self.partial(of(func, args), &with.sum);
                when(count.clone().is_null(), lit(0_i64)).otherwise(count).ok()
            }
            (name, args @ [_], _) if SELF_MERGING.contains(&name) => Some(self.partial(of(func, args), func)),
            ("avg", args @ [value], _) => {
                let sum = self.partial(of(&with.sum, args), &with.sum);
                let count = self.partial(of(&with.count, args), &with.sum);
                match value.get_type(rows.schema().as_ref()).ok()? {
                    DataType::Float64 => Some(sum / cast(count, DataType::Float64)),
                    DataType::Decimal128(..) => Some(with.quotient.call(vec![sum, count])),
                    _ => None,
                }
            }
            ("first_value" | "last_value", [value], _)
                if !params.order_by.is_empty() && params.null_treatment != Some(NullTreatment::IgnoreNulls) =>
            {
                let count = self.partial(of(&with.count, &[lit(1_i64)]), &with.sum);
                Some(self.first_in_order(func, value, params, count))
            }
            _ => None,
        }
    }

    /// Adds a call to the state, unless it is there. Returns its column.
    fn partial(&mut self, keep: Expr, merged_by: &Arc<AggregateUDF>) -> Expr {
        let at = self.place(keep);
        self.partials[at].1 = merged_by.call(vec![ident(partial_name(at))]);
        ident(partial_name(at))
    }

    fn place(&mut self, keep: Expr) -> usize {
        self.partials.iter().position(|(known, _)| *known == keep).unwrap_or_else(|| {
            self.partials.push((keep, Expr::default()));
            self.partials.len() - 1
        })
    }

    /// Keeps the value and the sort keys of the first row. `count` tells a row of NULLs from no row.
    fn first_in_order(
        &mut self,
        function: &Arc<AggregateUDF>,
        value: &Expr,
        params: &AggregateFunctionParams,
        count: Expr,
    ) -> Expr {
        let call = |params| Expr::AggregateFunction(AggregateFunction { func: Arc::clone(function), params });
        let values = params.order_by.iter().map(|key| &key.expr).chain([value]);
        let keep = |value: &Expr| call(AggregateFunctionParams { args: vec![value.clone()], ..params.clone() });
        let places: Vec<usize> = values.map(|value| self.place(keep(value))).collect();
        let kept_key = |(key, at): (&SortExpr, &usize)| key.with_expr(ident(partial_name(*at)));
        let order_by: Vec<SortExpr> = params.order_by.iter().zip(&places).map(kept_key).collect();
        for at in &places {
            let (args, filter) = (vec![ident(partial_name(*at))], Some(Box::new(count.clone().gt(lit(0_i64)))));
            self.partials[*at].1 =
                call(AggregateFunctionParams { args, filter, order_by: order_by.clone(), ..params.clone() });
        }
        ident(partial_name(places[places.len() - 1]))
    }

    fn distinct(
        &mut self,
        function: &Arc<AggregateUDF>,
        value: &Expr,
        params: &AggregateFunctionParams,
    ) -> Option<Expr> {
        let value = match &params.filter {
            Some(condition) => when(Expr::clone(condition), value.clone()).end().ok()?,
            None => value.clone(),
        };
        let at = self.distincts.iter().position(|known| *known == value).unwrap_or_else(|| {
            self.distincts.push(value);
            self.distincts.len() - 1
        });
        let args = vec![ident(distinct_name(at))];
        let call = AggregateFunction::new_udf(Arc::clone(function), args, params.distinct, None, Vec::new(), None);
        self.finals.push(Expr::AggregateFunction(call));
        Some(ident(final_name(self.finals.len() - 1)))
    }
}

pub(super) fn aggregate(
    rows: LogicalPlan,
    keys: impl Iterator<Item = String>,
    calls: impl Iterator<Item = Expr>,
) -> DfResult<LogicalPlan> {
    Aggregate::try_new(Arc::new(rows), keys.map(ident).collect(), calls.collect()).map(LogicalPlan::Aggregate)
}

/// DataFusion's own names would not tell `sum(x)` from `sum(CAST(x …))`.
pub(super) fn named<'e>(
    exprs: impl IntoIterator<Item = &'e Expr>,
    name: fn(usize) -> String,
) -> impl Iterator<Item = Expr> {
    exprs.into_iter().enumerate().map(move |(at, expr)| expr.clone().alias(name(at)))
}

pub(super) fn key_name(at: usize) -> String {
    format!("__key_{at}")
}

pub(super) fn partial_name(at: usize) -> String {
    format!("__partial_{at}")
}

pub(super) fn distinct_name(at: usize) -> String {
    format!("__distinct_{at}")
}

pub(super) fn final_name(at: usize) -> String {
    format!("__final_{at}")
}
