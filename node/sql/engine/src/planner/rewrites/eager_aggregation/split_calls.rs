//! Splits aggregate calls into a part before a join and a part after it.
//!
//! | call | of a column of the grouped table | of a column of the other table |
//! |---|---|---|
//! | `count(x)` | `sum(count(x))` | `sum(rows)` where `x` is not NULL |
//! | `sum(x)` | `sum(sum(x))` | `sum(x * rows)` |
//! | `min(x)`, `max(x)` | `min(min(x))` | unchanged |

use arrow::datatypes::DataType;
use datafusion::common::{DFSchema, ScalarValue};
use datafusion::functions::core::expr_fn::coalesce;
use datafusion::functions_aggregate::count::{count, count_udaf};
use datafusion::logical_expr::{Aggregate, Expr, ExprSchemable, cast, ident, lit, when};
use shoal_optimizer::{aggregate_function, narrow_sum};

/// The column with the number of rows in a group.
const ROWS: &str = "__rows";

/// The prefixes of the numbered columns before and after the join.
const PARTIAL: &str = "__partial_";
const MERGED: &str = "__merged_";

/// Sums are computed as decimals of up to so many digits, times row counts of so many. Neither overflows before the end.
const VALUE_DIGITS_MAX: u8 = 20;
const ROWS_DIGITS: u8 = 17;

/// The calls of one aggregate.
pub(super) struct SplitCalls {
    partials: Vec<Expr>,
    merges: Vec<Expr>,
    results: Vec<Expr>,
}

impl SplitCalls {
    /// Returns `None` if a call cannot be split. `grouped` has the columns of the table that is aggregated first.
    pub(super) fn of(aggregate: &Aggregate, grouped: &DFSchema) -> Option<Self> {
        let partials = vec![count(lit(1_i64)).alias(ROWS)];
        let mut calls = Self { partials, merges: Vec::new(), results: Vec::new() };
        for call in &aggregate.aggr_expr {
            calls.add(call.clone().unalias_nested().data, aggregate.input.schema(), grouped)?;
        }
        Some(calls)
    }

    /// The calls before the join.
    pub(super) fn partials(&self) -> Vec<Expr> {
        self.partials.clone()
    }

    /// The calls after the join.
    pub(super) fn merges(&self) -> Vec<Expr> {
        self.merges.clone()
    }

    /// The values of the original calls, computed from the merges.
    pub(super) fn results(&self) -> Vec<Expr> {
        self.results.clone()
    }

    fn add(&mut self, call: Expr, input: &DFSchema, grouped: &DFSchema) -> Option<()> {
        let result_type = call.get_type(input).ok()?;
        let Expr::AggregateFunction(call) = call else { return None };
        let (function, parameters, sum) = (call.func, call.params, aggregate_function("sum")?);
        let [value] = &parameters.args[..] else { return None };
        if parameters.distinct || parameters.filter.is_some() || !is_plain_value(value, input) {
            return None;
        }
        let is_grouped = value.column_refs().iter().any(|column| grouped.has_column(column));
        let merged = ident(format!("{MERGED}{}", self.merges.len()));
        let is_own = |name| aggregate_function(name).is_some_and(|own| own == function);
        let (merge, result) = if function == count_udaf() {
            let rows = match value {
                _ if is_grouped => self.partial(count(value.clone())),
                Expr::Literal(value, _) if !value.is_null() => ident(ROWS),
                _ => when(value.clone().is_not_null(), ident(ROWS)).otherwise(lit(0_i64)).ok()?,
            };
            (sum.call(vec![rows]), coalesce(vec![merged, lit(0_i64)]))
        } else if is_own("sum") {
            let value = as_decimal(value, input)?;
            let rows = cast(ident(ROWS), DataType::Decimal128(ROWS_DIGITS, 0));
            let part = if is_grouped { self.partial(sum.call(vec![value])) } else { value * rows };
            (sum.call(vec![part]), narrow_sum().call(vec![merged, lit(ScalarValue::try_from(&result_type).ok()?)]))
        } else if is_own("min") || is_own("max") {
            let value = if is_grouped { self.partial(function.call(vec![value.clone()])) } else { value.clone() };
            (function.call(vec![value]), merged)
        } else {
            return None;
        };
        self.merges.push(merge.alias(format!("{MERGED}{}", self.merges.len())));
        self.results.push(result);
        Some(())
    }

    /// Adds a call before the join, and returns its column.
    fn partial(&mut self, call: Expr) -> Expr {
        let name = format!("{PARTIAL}{}", self.partials.len());
        self.partials.push(call.alias(&name));
        ident(name)
    }
}

/// Whether the split calls may add a column of this name.
pub(super) fn is_reserved(name: &str) -> bool {
    name == ROWS || name.starts_with(PARTIAL) || name.starts_with(MERGED)
}

/// Whether a value is a constant, a column, or a signed integer column that is widened. None of these can fail.
fn is_plain_value(value: &Expr, input: &DFSchema) -> bool {
    match value {
        Expr::Literal(..) | Expr::Column(_) => true,
        Expr::Cast(widening) => {
            matches!(*widening.expr, Expr::Column(_))
                && widening.expr.get_type(input).is_ok_and(|from| from.is_signed_integer())
                && matches!(value.get_type(input), Ok(DataType::Int64))
        }
        _ => false,
    }
}

fn as_decimal(value: &Expr, input: &DFSchema) -> Option<Expr> {
    match value.get_type(input).ok()? {
        DataType::Decimal128(digits, _) if digits <= VALUE_DIGITS_MAX => Some(value.clone()),
        integer if integer.is_integer() => Some(cast(value.clone(), DataType::Decimal128(VALUE_DIGITS_MAX, 0))),
        _ => None,
    }
}
