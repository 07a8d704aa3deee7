//! Plans samples. Each row draws a number from 0 to 1, and the sample has the rows with the least.
//!
//! ```text
//! before                                             after
//! Filter: __sample('rows', 5, random()) AND x > 1    Filter: x > 1
//!   TableScan: t                                       Sort: __draw, fetch=5
//!                                                        Projection: t.*, random() AS __draw
//! ```
//!
//! With a seed, a row draws the hash of its values and of its number among equal rows. So the sample depends on no
//! file, order or plan.

use arrow::datatypes::DataType;
use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::common::{Result as DfResult, ScalarValue};
use datafusion::functions_window::expr_fn::{cume_dist, row_number};
use datafusion::logical_expr::utils::{conjunction, split_conjunction};
use datafusion::logical_expr::{Expr, ExprFunctionExt, LogicalPlan, LogicalPlanBuilder, ident, lit};
use shoal_arrow::error::external;
use shoal_arrow::walk::{Walk, WalkPlan};
use shoal_functions::{row_hash, sample_mark};
use shoal_types::Error;

const DRAW: &str = "__draw";
const RANK: &str = "__draw_rank";

/// Replaces the marks of samples. Call [`hash_sampled_rows`] on the finished plan.
pub fn expand_samples(plan: LogicalPlan) -> DfResult<LogicalPlan> {
    let mark = sample_mark();
    plan.dyn_transform_up_with_subqueries(|node| {
        let LogicalPlan::Filter(filter) = &node else { return Ok(Transformed::no(node)) };
        let (mut rows, mut others) = (None, Vec::new());
        for term in split_conjunction(&filter.predicate) {
            match term {
                Expr::ScalarFunction(call) if call.name() == mark.name() => {
                    rows = Some(sample(rows.unwrap_or_else(|| filter.input.clone().into()), &call.args)?);
                }
                other => others.push(other.clone()),
            }
        }
        match (rows, conjunction(others)) {
            (None, _) => Ok(Transformed::no(node)),
            (Some(rows), None) => rows.build().map(Transformed::yes),
            (Some(rows), Some(condition)) => rows.filter(condition)?.build().map(Transformed::yes),
        }
    })
    .data()
}

/// Gives each hash of a row its columns. Earlier they would count as uses of the columns, which decide their types.
pub fn hash_sampled_rows(plan: LogicalPlan) -> DfResult<LogicalPlan> {
    let hash = row_hash();
    plan.dyn_transform_up_with_subqueries(|node| {
        let LogicalPlan::Projection(projection) = &node else { return Ok(Transformed::no(node)) };
        // The rules since then have put their own columns behind the draw.
        let is_draw = |expr: &Expr| matches!(expr, Expr::Alias(alias) if alias.name == DRAW);
        let Some(count) = projection.expr.iter().position(is_draw) else { return Ok(Transformed::no(node)) };
        let columns = projection.expr[..count].to_vec();
        let fill = |expr| match expr {
            Expr::ScalarFunction(mut call) if call.name() == hash.name() && call.args.len() == 1 => {
                call.args.extend(columns.iter().cloned().map(Expr::unalias));
                Ok(Transformed::yes(Expr::ScalarFunction(call)))
            }
            other => Ok(Transformed::no(other)),
        };
        node.dyn_map_expressions(|expr| expr.transform_up(fill))
    })
    .data()
}

fn sample(rows: LogicalPlanBuilder, arguments: &[Expr]) -> DfResult<LogicalPlanBuilder> {
    let refused = |what: &str| external(Error::invalid(what, "for example: TABLESAMPLE (10 PERCENT) REPEATABLE (42)"));
    let constant = |expr| number(expr).ok_or_else(|| refused("the size and the seed of a sample are constant numbers"));
    let [Expr::Literal(kind, _), size, seed] = arguments else { return Err(refused("a sample has a size")) };
    let columns: Vec<Expr> = rows.schema().columns().into_iter().map(Expr::Column).collect();
    let with_draw = |draw: Expr| columns.iter().cloned().chain([draw.alias(DRAW)]);
    let drawn = match seed.is_volatile() {
        true => rows.project(with_draw(seed.clone()))?,
        false => rows
            .project(with_draw(row_hash().call(vec![lit(constant(seed)?)])))?
            .window([row_number().partition_by(vec![ident(DRAW)]).build()?.alias(RANK)])?
            .project(with_draw(row_hash().call(vec![ident(DRAW), ident(RANK)])))?,
    };
    let (size, order) = (constant(size)?, vec![ident(DRAW).sort(true, false)]);
    let chosen = match kind.try_as_str().flatten() {
        Some("rows") if size >= 0.0 && size.fract() == 0.0 => {
            drawn.sort(order)?.limit(0, Some((size as i64).unsigned_abs() as usize))?
        }
        Some("rows") => return Err(refused(&format!("a sample cannot have {size} rows"))),
        _ if !(0.0..=100.0).contains(&size) => return Err(refused(&format!("a sample cannot have {size} percent"))),
        Some("share") => {
            let ranked = drawn.window([cume_dist().order_by(order).build()?.alias(RANK)])?;
            ranked.filter(ident(RANK).lt_eq(lit(size / 100.0)))?
        }
        _ => drawn.filter(ident(DRAW).lt(lit(size / 100.0)))?,
    };
    chosen.project(columns)
}

/// Returns the value of a literal, a parameter or a variable.
fn number(expr: &Expr) -> Option<f64> {
    match expr {
        Expr::Literal(value, _) => match value.cast_to(&DataType::Float64) {
            Ok(ScalarValue::Float64(number)) => number,
            _ => None,
        },
        Expr::Negative(inner) => number(inner).map(|number| -number),
        Expr::Cast(cast) => number(&cast.expr),
        Expr::ScalarFunction(call) if call.name() == "arrow_cast" => number(call.args.first()?),
        // The statement is only described.
        Expr::Placeholder(_) => Some(0.0),
        _ => None,
    }
}
