//! Keeps the cost of nested expressions from doubling with each level.
//!
//! ```text
//! before:  coalesce(<nested copies>, b)
//! after:   __with_value(<nested copies>, v -> coalesce(v, b))
//! ```
//!
//! DataFusion's simplifier copies the operands of `BETWEEN`, `coalesce`, `nvl`, a regular expression with
//! alternatives, and a comparison of `floor` or `date_part`. An operand that is full of such copies itself is computed
//! once instead. Nested `CASE`s and casts get [typing barriers](shoal_arrow::typing_cost). Shallow expressions stay as
//! they are.

use datafusion::common::tree_node::{Transformed, TreeNodeRecursion};
use datafusion::common::{DFSchema, Result as DfResult, ScalarValue};
use datafusion::logical_expr::expr::ScalarFunction;
use datafusion::logical_expr::expr_rewriter::NamePreserver;
use datafusion::logical_expr::utils::merge_schema;
use datafusion::logical_expr::{BinaryExpr, Case, Expr, ExprSchemable, LogicalPlan, Operator, lit};
use datafusion::optimizer::{ApplyOrder, OptimizerConfig, OptimizerRule};
use shoal_arrow::typing_cost::TypingCost;
use shoal_arrow::walk::{Walk, WalkPlan};
use shoal_functions::{shared_value, with_value};

/// An operand is not copied if it has this many copies of one of its parts.
const COPIES_MAX: u32 = 8;

/// A physical cast asks its operand twice whether it can be NULL. More nested casts than this get a barrier.
const CASTS_MAX: u32 = 5;

/// An expression with fewer nodes that multiply is not looked at.
const MULTIPLIERS_MIN: usize = 3;

/// Shares operands and adds typing barriers. It must run before the simplifier.
#[derive(Debug)]
pub struct BoundNestedExpressions;

impl OptimizerRule for BoundNestedExpressions {
    fn name(&self) -> &'static str {
        "bound_nested_expressions"
    }

    fn apply_order(&self) -> Option<ApplyOrder> {
        Some(ApplyOrder::BottomUp)
    }

    fn rewrite(&self, node: LogicalPlan, _: &dyn OptimizerConfig) -> DfResult<Transformed<LogicalPlan>> {
        let search =
            |expr: &Expr| Ok(if may_nest(expr) { TreeNodeRecursion::Stop } else { TreeNodeRecursion::Continue });
        // The filters of a scan have passed this rule above it.
        if matches!(node, LogicalPlan::TableScan(_)) || node.dyn_apply_expressions(search)? != TreeNodeRecursion::Stop {
            return Ok(Transformed::no(node));
        }
        let (inputs, names) = (merge_schema(&node.inputs()), NamePreserver::new(&node));
        let named = |expr: Expr| {
            if !may_nest(&expr) {
                return Ok(Transformed::no(expr));
            }
            let name = names.save(&expr);
            Ok(bound_nesting(expr, &inputs)?.update_data(|expr| name.restore(expr)))
        };
        node.dyn_map_expressions(|expr| {
            if matches!(expr, Expr::GroupingSet(_)) { expr.map_children(named) } else { named(expr) }
        })
    }
}

/// Adds the typing barriers of an expression whose types are coerced, for a front end that asks for its type while
/// it builds the plan. Call it for each new node.
pub fn with_typing_barriers(expr: Expr, inputs: &DFSchema) -> DfResult<Expr> {
    if matches!(expr, Expr::Case(_) | Expr::HigherOrderFunction(_)) && may_nest(&expr) {
        return Ok(bound_nesting(expr, inputs)?.data);
    }
    Ok(expr)
}

fn bound_nesting(expr: Expr, inputs: &DFSchema) -> DfResult<Transformed<Expr>> {
    // The costs of the visited expressions whose parent is still to come.
    let mut costs: Vec<Cost> = Vec::new();
    expr.transform_up(|expr| {
        let mut children = 0;
        expr.apply_children(|_| {
            children += 1;
            Ok(TreeNodeRecursion::Continue)
        })?;
        let (bounded, cost) = bound_node(expr, &costs.split_off(costs.len() - children), inputs)?;
        costs.push(cost);
        Ok(bounded)
    })
}

#[derive(Clone, Copy)]
struct Cost {
    /// The copies of the part that has the most, once the expression is simplified.
    copies: u32,
    /// The most nested casts with no barrier between them, and no call: a physical call stores its type.
    casts: u32,
    typing: TypingCost,
}

fn may_nest(expr: &Expr) -> bool {
    let mut multipliers = 0;
    let count = |part: &Expr| {
        let multiplies = matches!(part, Expr::Case(_) | Expr::Cast(_) | Expr::Lambda(_))
            || is_coalesce(part)
            || is_nvl2(part)
            || copied(part).is_some();
        multipliers += usize::from(multiplies);
        Ok(multipliers >= MULTIPLIERS_MIN)
    };
    expr.exists(count).unwrap_or(false)
}

fn bound_node(expr: Expr, children: &[Cost], inputs: &DFSchema) -> DfResult<(Transformed<Expr>, Cost)> {
    let typings = || children.iter().map(|child| child.typing);
    let copies = children.iter().map(|child| child.copies).max().unwrap_or(1);
    let is_coalesce = is_coalesce(&expr);
    let stays_call = matches!(expr, Expr::ScalarFunction(_)) && !is_coalesce && !is_nvl2(&expr);
    let casts = if stays_call { 0 } else { children.iter().map(|child| child.casts).max().unwrap_or(0) };
    let mut cost = Cost { copies, casts, typing: TypingCost::of_operator(typings()) };
    let bounded = match expr {
        Expr::Case(ref case) => {
            cost.typing = TypingCost::of_case_parts(&Vec::from_iter(typings()), case.expr.is_some());
            if is_barrier(case) {
                cost.casts = 0;
                Transformed::yes(barrier(expr, inputs)?)
            } else {
                barrier_if_needed(Transformed::no(expr), cost, inputs)?
            }
        }
        Expr::Cast(_) if casts < CASTS_MAX => {
            cost.casts += 1;
            Transformed::no(expr)
        }
        Expr::Cast(_) => {
            cost.casts = 0;
            Transformed::yes(barrier(expr, inputs)?)
        }
        Expr::Lambda(_) => {
            cost.typing = TypingCost::of_case([], typings());
            expr.map_children(|body| barrier_if_needed(Transformed::no(body), cost, inputs))?
        }
        Expr::ScalarFunction(call) if is_coalesce => {
            let tested = &children[..children.len().saturating_sub(1)];
            let doubled = tested.iter().filter(|it| it.copies < COPIES_MAX).map(|it| 2 * it.copies);
            cost.copies = doubled.fold(copies, u32::max);
            cost.typing = TypingCost::of_case(tested.iter().map(|it| TypingCost::of_operator([it.typing])), typings());
            barrier_if_needed(share_alternatives(call, tested, inputs)?, cost, inputs)?
        }
        _ if is_nvl2(&expr) => {
            cost.typing = TypingCost::of_case(typings().take(1), typings().skip(1));
            barrier_if_needed(Transformed::no(expr), cost, inputs)?
        }
        _ => match copied(&expr) {
            Some((at, _)) if children[at].copies >= COPIES_MAX => Transformed::yes(share_operand(expr, at, inputs)?),
            Some((at, times)) => {
                cost.copies = copies.max(times * children[at].copies);
                Transformed::no(expr)
            }
            None => Transformed::no(expr),
        },
    };
    Ok((bounded, cost))
}

fn is_coalesce(expr: &Expr) -> bool {
    matches!(expr, Expr::ScalarFunction(call) if matches!(call.name(), "coalesce" | "nvl"))
}

/// The simplifier makes a `CASE` of it.
fn is_nvl2(expr: &Expr) -> bool {
    matches!(expr, Expr::ScalarFunction(call) if call.name() == "nvl2")
}

/// Returns which child the simplifier may copy, and how many times it then occurs at most.
fn copied(expr: &Expr) -> Option<(usize, u32)> {
    use Operator::{RegexIMatch, RegexMatch, RegexNotIMatch, RegexNotMatch};
    // A pattern that is computed from constants is not yet a literal.
    let may_have_alternatives = |pattern: &Expr| match pattern.as_literal() {
        Some(pattern) => pattern.try_as_str().flatten().is_some_and(|text| text.contains('|')),
        None => !pattern.any_column_refs(),
    };
    let becomes_range =
        |side: &Expr| matches!(side, Expr::ScalarFunction(it) if matches!(it.name(), "floor" | "date_part"));
    match expr {
        Expr::Between(_) => Some((0, 2)),
        Expr::InList(list) if becomes_range(&list.expr) => Some((0, 6)),
        Expr::BinaryExpr(BinaryExpr {
            op: RegexMatch | RegexIMatch | RegexNotMatch | RegexNotIMatch, right, ..
        }) => may_have_alternatives(right).then_some((0, 4)),
        Expr::BinaryExpr(BinaryExpr { left, op, right }) if !op.is_numerical_operators() => {
            [left, right].into_iter().position(|side| becomes_range(side)).map(|at| (at, 2))
        }
        Expr::ScalarFunction(call) if call.name() == "regexp_like" => {
            call.args.get(1).is_some_and(may_have_alternatives).then_some((0, 4))
        }
        _ => None,
    }
}

/// Computes the child at this position once.
fn share_operand(expr: Expr, at: usize, inputs: &DFSchema) -> DfResult<Expr> {
    let (mut operand, mut positions) = (Expr::default(), 0..);
    let body = expr.map_children(|child| {
        if positions.next() != Some(at) {
            return Ok(Transformed::no(child));
        }
        operand = child;
        Ok(Transformed::yes(shared_value(operand.get_type(inputs)?)))
    })?;
    Ok(with_value(operand, barrier(body.data, inputs)?))
}

/// Shares those arguments of a `coalesce` that must not be copied. Each is still computed only for the rows that need it.
fn share_alternatives(call: ScalarFunction, tested: &[Cost], inputs: &DFSchema) -> DfResult<Transformed<Expr>> {
    let ScalarFunction { func, mut args } = call;
    let shared: Vec<usize> = (0..tested.len()).filter(|at| tested[*at].copies >= COPIES_MAX).collect();
    for &at in shared.iter().rev() {
        let rest = share_operand(func.call(args.split_off(at)), 0, inputs)?;
        if at == 0 {
            return Ok(Transformed::yes(rest));
        }
        args.push(rest);
    }
    Ok(Transformed::new_transformed(func.call(args), !shared.is_empty()))
}

fn barrier_if_needed(expr: Transformed<Expr>, cost: Cost, inputs: &DFSchema) -> DfResult<Transformed<Expr>> {
    match expr.data {
        // A call of `__with_value` has its barrier inside.
        Expr::HigherOrderFunction(_) if expr.transformed => Ok(expr),
        _ if cost.typing.needs_barrier() => barrier(expr.data, inputs).map(Transformed::yes),
        _ => Ok(expr),
    }
}

fn is_barrier(Case { expr: operand, when_then_expr, .. }: &Case) -> bool {
    let is_number = |expr: &Expr, number| expr.as_literal() == Some(&ScalarValue::Int64(Some(number)));
    operand.as_ref().is_some_and(|operand| is_number(operand, 0))
        && matches!(&when_then_expr[..], [(when, _)] if is_number(when, 1))
}

/// Puts exactly one typing barrier around an expression.
fn barrier(mut expr: Expr, inputs: &DFSchema) -> DfResult<Expr> {
    while let Expr::Case(case) = &mut expr
        && is_barrier(case)
        && let Some(inner) = &mut case.else_expr
    {
        expr = std::mem::take(inner.as_mut());
    }
    let null = lit(ScalarValue::try_new_null(&expr.get_type(inputs)?)?);
    let never = (Box::new(lit(1_i64)), Box::new(null));
    Ok(Expr::Case(Case::new(Some(Box::new(lit(0_i64))), vec![never], Some(Box::new(expr)))))
}
