//! Rewrites `IN`, `EXISTS` and scalar subqueries into forms that DataFusion decorrelates correctly.
//!
//! ```text
//! before:  SELECT EXISTS (SELECT * FROM t WHERE t.id = o.id) FROM o
//! after:   SELECT (SELECT count(*) FROM t WHERE t.id = o.id) > 0 FROM o
//! ```
//!
//! DataFusion turns each subquery into a join that only knows whether rows match. That is wrong or unsupported:
//!
//! - where NULL matters: `NOT IN` of a constant, under OR, or correlated; `(x IN (…)) IS NULL`
//!   (apache/datafusion#25340, #8241);
//! - where the subquery returns a row although nothing matches, as an ungrouped aggregate does
//!   (apache/datafusion#24960);
//! - outside WHERE and HAVING;
//! - for a correlated lookup: `(SELECT name FROM t WHERE t.id = o.id)`.
//!
//! So `IN` becomes `EXISTS` tests, `EXISTS` outside a filter becomes a count, and a lookup becomes an aggregate.

use std::sync::Arc;

use datafusion::common::tree_node::{Transformed, TransformedResult, TreeNode, TreeNodeRecursion};
use datafusion::common::{Column, DFSchema, Result as DfResult, ScalarValue, Spans};
use datafusion::functions::core::expr_fn::named_struct;
use datafusion::functions_aggregate::count::count_all;
use datafusion::functions_aggregate::first_last::first_value;
use datafusion::logical_expr::expr::{Exists, InSubquery, ScalarFunction, SetQuantifier, Sort as SortExpr};
use datafusion::logical_expr::expr_rewriter::NamePreserver;
use datafusion::logical_expr::utils::{conjunction, split_conjunction_owned};
use datafusion::logical_expr::{
    Aggregate, BinaryExpr, Expr, FetchType, Filter, Limit, LogicalPlan, LogicalPlanBuilder, Operator, SkipType, Sort,
    Subquery, lit, when,
};

use crate::functions::only_value;

/// The alias of a subquery's only column, chosen not to collide with a table's.
const MEMBER: &str = "__member";

pub(super) fn analyze(plan: LogicalPlan) -> DfResult<LogicalPlan> {
    plan.transform_down_with_subqueries(node).data()
}

fn node(node: LogicalPlan) -> DfResult<Transformed<LogicalPlan>> {
    let mut found = false;
    node.apply_expressions(|expr| {
        found |= expr.exists(|expr| Ok(is_subquery(expr)))?;
        Ok(TreeNodeRecursion::Continue)
    })?;
    if !found {
        return Ok(Transformed::no(node));
    }
    let mut around = DFSchema::empty();
    node.inputs().into_iter().for_each(|input| around.merge(input.schema()));
    match node {
        LogicalPlan::Filter(filter) => {
            let place = SubqueryContext { around, joins: true };
            let terms = split_conjunction_owned(filter.predicate);
            let terms = terms.into_iter().map(|term| place.condition(term)).collect::<DfResult<Vec<_>>>()?;
            let predicate = conjunction(terms).unwrap_or_else(|| lit(true));
            Ok(Transformed::yes(LogicalPlan::Filter(Filter::try_new(predicate, filter.input)?)))
        }
        LogicalPlan::Aggregate(aggregate) => project_below_aggregate(aggregate),
        LogicalPlan::Sort(sort) if !sort.expr.iter().all(|term| is_joinless(&term.expr)) => project_below_sort(sort),
        node => {
            let place = SubqueryContext { around, joins: false };
            let names = NamePreserver::new(&node);
            node.map_expressions(|expr| {
                let name = names.save(&expr);
                Ok(place.value(expr)?.update_data(|expr| name.restore(expr)))
            })?
            .map_data(LogicalPlan::recompute_schema)
        }
    }
}

fn is_subquery(expr: &Expr) -> bool {
    matches!(expr, Expr::InSubquery(_) | Expr::Exists(_) | Expr::ScalarSubquery(_) | Expr::SetComparison(_))
}

/// Whether all subqueries in an expression are uncorrelated scalars, which run beforehand.
fn is_joinless(expr: &Expr) -> bool {
    let joined = expr.exists(|expr| Ok(is_subquery(expr) && !is_independent(expr)));
    joined.is_ok_and(|joined| !joined)
}

fn is_independent(expr: &Expr) -> bool {
    matches!(expr, Expr::ScalarSubquery(query) if !is_correlated(&query.subquery))
}

/// A projection below a node that computes its subqueries, where DataFusion can join them.
struct SubqueryProjection {
    all: Vec<Expr>,
    before: usize,
}

impl SubqueryProjection {
    fn of(input: &LogicalPlan) -> Self {
        let all: Vec<Expr> = input.schema().columns().into_iter().map(Expr::Column).collect();
        Self { before: all.len(), all }
    }

    /// Moves each subquery into the projection and leaves a column reference.
    fn take(&mut self, expr: Expr) -> DfResult<Transformed<Expr>> {
        expr.transform_down(|expr| {
            if !is_subquery(&expr) || is_independent(&expr) {
                return Ok(Transformed::no(expr));
            }
            let name = format!("__subquery_{}", self.all.len() - self.before);
            self.all.push(expr.alias(&name));
            Ok(Transformed::new(Expr::Column(Column::new_unqualified(name)), true, TreeNodeRecursion::Jump))
        })
    }
}

fn project_below_aggregate(aggregate: Aggregate) -> DfResult<Transformed<LogicalPlan>> {
    let mut columns = SubqueryProjection::of(&aggregate.input);
    let node = LogicalPlan::Aggregate(aggregate);
    let names = NamePreserver::new(&node);
    let node = node.map_expressions(|expr| {
        let name = names.save(&expr);
        Ok(columns.take(expr)?.update_data(|expr| name.restore(expr)))
    })?;
    if !node.transformed {
        return Ok(node);
    }
    let LogicalPlan::Aggregate(aggregate) = node.data else { return Ok(node) };
    let input = LogicalPlanBuilder::from(Arc::unwrap_or_clone(aggregate.input)).project(columns.all)?.build()?;
    let aggregate = Aggregate::try_new(Arc::new(input), aggregate.group_expr, aggregate.aggr_expr)?;
    Ok(Transformed::yes(LogicalPlan::Aggregate(aggregate)))
}

fn project_below_sort(sort: Sort) -> DfResult<Transformed<LogicalPlan>> {
    let mut columns = SubqueryProjection::of(&sort.input);
    let mut terms = Vec::with_capacity(sort.expr.len());
    for term in sort.expr {
        terms.push(SortExpr { expr: columns.take(term.expr)?.data, ..term });
    }
    let shown = columns.all[..columns.before].to_vec();
    let sorted = LogicalPlanBuilder::from(Arc::unwrap_or_clone(sort.input)).project(columns.all)?;
    let sorted = sorted.sort_with_limit(terms, sort.fetch)?.project(shown)?.build()?;
    Ok(Transformed::yes(sorted))
}

/// The context of an expression that contains subqueries.
struct SubqueryContext {
    /// The columns of the outer row.
    around: DFSchema,
    /// Whether DataFusion joins IN and EXISTS here, as it does in filters.
    joins: bool,
}

impl SubqueryContext {
    /// Rewrites one conjunct of a filter.
    fn condition(&self, expr: Expr) -> DfResult<Expr> {
        match as_membership(expr) {
            // DataFusion's null-aware anti join handles this case.
            Expr::InSubquery(of) if of.negated && of.expr.any_column_refs() && is_plain(&of) => {
                Ok(Expr::InSubquery(of))
            }
            Expr::Not(inner) => match *inner {
                Expr::InSubquery(of) => self.condition(Expr::InSubquery(InSubquery { negated: !of.negated, ..of })),
                inner => self.truth(Expr::Not(Box::new(inner))),
            },
            other => self.truth(other),
        }
    }

    /// Rewrites an expression where false and NULL are equivalent.
    fn truth(&self, expr: Expr) -> DfResult<Expr> {
        match as_membership(expr) {
            Expr::BinaryExpr(BinaryExpr { left, op: op @ (Operator::And | Operator::Or), right }) => {
                let (left, right) = (self.truth(*left)?, self.truth(*right)?);
                Ok(Expr::BinaryExpr(BinaryExpr::new(Box::new(left), op, Box::new(right))))
            }
            Expr::InSubquery(of) if !of.negated && !gives_one_row(&of.subquery.subquery) => Ok(Expr::InSubquery(of)),
            Expr::InSubquery(of) if of.negated && is_correlated(&of.subquery.subquery) && can_look_in(&of) => {
                if gives_one_row(&of.subquery.subquery) {
                    return self.membership(of);
                }
                let member = Expr::Column(Column::new_unqualified(MEMBER));
                let wanted = self.to_outer_references(*of.expr)?;
                let may_match = member.clone().eq(wanted.clone()).or(member.is_null()).or(wanted.is_null());
                Ok(!self.any(&of.subquery, Some(may_match))?)
            }
            other => Ok(self.value(other)?.data),
        }
    }

    /// Rewrites an expression where NULL must be preserved.
    fn value(&self, expr: Expr) -> DfResult<Transformed<Expr>> {
        expr.transform_down(|expr| {
            let replaced = match as_membership(expr) {
                Expr::InSubquery(of) if can_look_in(&of) => self.membership(of)?,
                Expr::Exists(Exists { subquery, negated }) => self.existence(subquery, negated)?,
                Expr::ScalarSubquery(subquery) if is_correlated(&subquery.subquery) => aggregate_lookup(subquery)?,
                other => return Ok(Transformed::no(other)),
            };
            Ok(Transformed::new(replaced, true, TreeNodeRecursion::Jump))
        })
    }

    fn membership(&self, of: InSubquery) -> DfResult<Expr> {
        let InSubquery { expr, subquery, negated } = of;
        if gives_one_row(&subquery.subquery) {
            let only = Expr::ScalarSubquery(subquery);
            return Ok(if negated { (*expr).not_eq(only) } else { (*expr).eq(only) });
        }
        let member = Expr::Column(Column::new_unqualified(MEMBER));
        let is_there = if self.joins && expr.any_column_refs() {
            Expr::InSubquery(InSubquery::new(expr.clone(), subquery.clone(), false))
        } else {
            self.any(&subquery, Some(member.clone().eq(self.to_outer_references(expr.as_ref().clone())?)))?
        };
        let has_null = self.any(&subquery, Some(member.is_null()))?;
        let has_rows = self.any(&subquery, None)?;
        let unknown = has_null.or(expr.is_null().and(has_rows));
        when(is_there, lit(!negated)).when(unknown, lit(ScalarValue::Boolean(None))).otherwise(lit(negated))
    }

    fn existence(&self, subquery: Subquery, negated: bool) -> DfResult<Expr> {
        let plan = match simplify_for_exists(Arc::unwrap_or_clone(subquery.subquery))? {
            ExistenceTest::Nothing => return Ok(lit(negated)),
            ExistenceTest::Rows(plan) => plan,
            ExistenceTest::After(skipped, plan) => {
                let enough = count(plan)?.gt(lit(i64::try_from(skipped).unwrap_or(i64::MAX)));
                return Ok(if negated { !enough } else { enough });
            }
        };
        if gives_one_row(&plan) {
            return Ok(lit(!negated));
        }
        if let LogicalPlan::Filter(having) = &plan
            && gives_one_row(&having.input)
            && is_correlated(&plan)
        {
            let input = LogicalPlanBuilder::from(LogicalPlan::clone(&having.input));
            let holds = scalar(input.project([having.predicate.clone()])?.build()?);
            return Ok(if negated { holds.is_not_true() } else { holds.is_true() });
        }
        if self.joins {
            return Ok(Expr::Exists(Exists::new(as_subquery(plan), negated)));
        }
        let any = count_is_positive(plan)?;
        Ok(if negated { !any } else { any })
    }

    /// Builds a test for a subquery row that satisfies `condition`.
    fn any(&self, subquery: &Subquery, condition: Option<Expr>) -> DfResult<Expr> {
        let plan = LogicalPlan::clone(&subquery.subquery);
        let plan = match condition {
            None => plan,
            Some(condition) => {
                let member =
                    plan.schema().columns().into_iter().next().map(|column| Expr::Column(column).alias(MEMBER));
                LogicalPlanBuilder::from(plan).project(member)?.filter(condition)?.build()?
            }
        };
        if self.joins && is_correlated(&plan) {
            return Ok(Expr::Exists(Exists::new(as_subquery(plan), false)));
        }
        count_is_positive(plan)
    }

    /// Turns the columns of an expression into outer references.
    fn to_outer_references(&self, expr: Expr) -> DfResult<Expr> {
        expr.transform_up(|expr| match expr {
            Expr::Column(column) => {
                let (qualifier, field) = self.around.qualified_field_from_column(&column)?;
                let column = Column::from((qualifier, field));
                Ok(Transformed::yes(Expr::OuterReferenceColumn(Arc::clone(field), column)))
            }
            other => Ok(Transformed::no(other)),
        })
        .data()
    }
}

/// Rewrites `= ANY` as IN, and `<> ALL` as NOT IN.
fn as_membership(expr: Expr) -> Expr {
    match expr {
        Expr::SetComparison(of) => match (of.op, &of.quantifier) {
            (Operator::Eq, SetQuantifier::Any) => Expr::InSubquery(InSubquery::new(of.expr, of.subquery, false)),
            (Operator::NotEq, SetQuantifier::All) => Expr::InSubquery(InSubquery::new(of.expr, of.subquery, true)),
            _ => Expr::SetComparison(of),
        },
        other => other,
    }
}

/// Whether the null-aware join applies: the subquery is uncorrelated and may have several rows.
fn is_plain(of: &InSubquery) -> bool {
    !is_correlated(&of.subquery.subquery) && !gives_one_row(&of.subquery.subquery)
}

/// Whether the left operand of IN can move into the subquery.
fn can_look_in(of: &InSubquery) -> bool {
    !of.expr.contains_outer() && !of.expr.exists(|expr| Ok(is_subquery(expr))).unwrap_or(true)
}

fn is_correlated(plan: &LogicalPlan) -> bool {
    plan.contains_outer_reference() || plan.inputs().into_iter().any(is_correlated)
}

fn as_subquery(plan: LogicalPlan) -> Subquery {
    let outer_ref_columns = plan.all_out_ref_exprs();
    Subquery { subquery: Arc::new(plan), outer_ref_columns, spans: Spans::new() }
}

fn scalar(plan: LogicalPlan) -> Expr {
    Expr::ScalarSubquery(as_subquery(plan))
}

fn count(plan: LogicalPlan) -> DfResult<Expr> {
    let counted = LogicalPlanBuilder::from(plan).aggregate(Vec::<Expr>::new(), vec![count_all()])?;
    Ok(scalar(counted.build()?))
}

/// Builds `count(*) > 0` over a plan.
fn count_is_positive(plan: LogicalPlan) -> DfResult<Expr> {
    let plan = match is_correlated(&plan) {
        true => plan,
        false => LogicalPlanBuilder::from(plan).limit(0, Some(1))?.build()?,
    };
    Ok(count(plan)?.gt(lit(0_i64)))
}

/// Whether a plan returns exactly one row for any input.
fn gives_one_row(plan: &LogicalPlan) -> bool {
    match plan {
        LogicalPlan::Aggregate(aggregate) => aggregate.group_expr.is_empty(),
        LogicalPlan::EmptyRelation(empty) => empty.produce_one_row,
        LogicalPlan::Projection(projection) => gives_one_row(&projection.input),
        LogicalPlan::SubqueryAlias(alias) => gives_one_row(&alias.input),
        LogicalPlan::Sort(sort) => gives_one_row(&sort.input),
        LogicalPlan::Limit(limit) => {
            matches!(limits(limit), Some((0, fetch)) if fetch != Some(0)) && gives_one_row(&limit.input)
        }
        _ => false,
    }
}

/// Returns OFFSET and LIMIT, if they are constants.
fn limits(limit: &Limit) -> Option<(usize, Option<usize>)> {
    match (limit.get_skip_type().ok()?, limit.get_fetch_type().ok()?) {
        (SkipType::Literal(skip), FetchType::Literal(fetch)) => Some((skip, fetch)),
        _ => None,
    }
}

/// The part of a subquery that decides whether it has rows.
enum ExistenceTest {
    Rows(LogicalPlan),
    /// The subquery has rows if the plan has more than this many.
    After(usize, LogicalPlan),
    Nothing,
}

fn simplify_for_exists(plan: LogicalPlan) -> DfResult<ExistenceTest> {
    match plan {
        LogicalPlan::Projection(projection) => simplify_for_exists(Arc::unwrap_or_clone(projection.input)),
        LogicalPlan::Sort(sort) if sort.fetch.is_none() => simplify_for_exists(Arc::unwrap_or_clone(sort.input)),
        LogicalPlan::Limit(limit) if is_correlated(&limit.input) => match limits(&limit) {
            Some((_, Some(0))) => Ok(ExistenceTest::Nothing),
            Some((0, _)) => simplify_for_exists(Arc::unwrap_or_clone(limit.input)),
            Some((skip, _)) => Ok(ExistenceTest::After(skip, Arc::unwrap_or_clone(limit.input))),
            None => Ok(ExistenceTest::Rows(LogicalPlan::Limit(limit))),
        },
        other => Ok(ExistenceTest::Rows(other)),
    }
}

/// Rewrites a correlated scalar subquery as an aggregate that DataFusion can join. With LIMIT 1 it
/// takes the first row in order; otherwise it requires a single row.
fn aggregate_lookup(subquery: Subquery) -> DfResult<Expr> {
    let plan = subquery.subquery.as_ref();
    if plan.schema().fields().len() != 1 || is_aggregated(plan) {
        return Ok(Expr::ScalarSubquery(subquery));
    }
    let (plan, first) = match plan {
        LogicalPlan::Limit(limit) if limits(limit) == Some((0, Some(1))) => (limit.input.as_ref(), true),
        LogicalPlan::Limit(_) => return Ok(Expr::ScalarSubquery(subquery)),
        plan => (plan, false),
    };
    let (value, order, input) = split_sort(plan);
    let input = LogicalPlanBuilder::from(input.clone());
    let nothing = Vec::<Expr>::new();
    if first {
        return Ok(scalar(input.aggregate(nothing, vec![first_value(value, order)])?.build()?));
    }
    let columns = [first_value(value, vec![]).alias("value"), count_all().alias("rows")];
    let pair = named_struct(vec![
        lit("value"),
        Expr::Column(Column::new_unqualified("value")),
        lit("rows"),
        Expr::Column(Column::new_unqualified("rows")),
    ]);
    let counted = input.aggregate(nothing, columns)?.project([pair.alias(MEMBER)])?.build()?;
    Ok(Expr::ScalarFunction(ScalarFunction::new_udf(only_value(), vec![scalar(counted)])))
}

fn is_aggregated(plan: &LogicalPlan) -> bool {
    match plan {
        LogicalPlan::Aggregate(_) => true,
        LogicalPlan::Projection(projection) => is_aggregated(&projection.input),
        LogicalPlan::SubqueryAlias(alias) => is_aggregated(&alias.input),
        LogicalPlan::Filter(having) => matches!(having.input.as_ref(), LogicalPlan::Aggregate(_)),
        _ => false,
    }
}

/// Splits a plan into its only column, its sort keys and the input of both.
fn split_sort(plan: &LogicalPlan) -> (Expr, Vec<SortExpr>, &LogicalPlan) {
    let column = |plan: &LogicalPlan| {
        let column = plan.schema().columns().into_iter().next();
        column.map_or_else(|| lit(ScalarValue::Null), Expr::Column)
    };
    match plan {
        LogicalPlan::Sort(sort) => (column(&sort.input), sort.expr.clone(), &sort.input),
        LogicalPlan::Projection(projection) => match (projection.input.as_ref(), &projection.expr[..]) {
            (LogicalPlan::Sort(sort), [value]) => (value.clone().unalias(), sort.expr.clone(), &sort.input),
            _ => (column(plan), Vec::new(), plan),
        },
        _ => (column(plan), Vec::new(), plan),
    }
}
