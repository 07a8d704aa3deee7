//! Gives the values that meet a column of a declared type the meaning that they would have in it.
//!
//! ```text
//! before:  id = '7F3C9A1E…',  id = other.code,                  assign(a / b, rate)
//! after:   id = '7f3c9a1e…',  id = as_stored_uuid(other.code),  assign(all_digits_or_fail(a / b), rate)
//! ```
//!
//! It applies in every dialect, since the declaration belongs to the table.

use datafusion::common::tree_node::{Transformed, TransformedResult, TreeNodeRecursion};
use datafusion::common::{Column, Result as DfResult};
use datafusion::datasource::source_as_provider;
use datafusion::logical_expr::expr_rewriter::NamePreserver;
use datafusion::logical_expr::{Distinct, Expr, ExprSchemable, LogicalPlan, Operator, TableScan, lit};
use shoal_arrow::walk::{Walk, WalkPlan};
use shoal_optimizer::without_alias;
use shoal_sql::RowAction;
use shoal_sql::postgres::DeclaredType;
use shoal_tables::table::MeshTable;

use super::declared_values::{UUID_TEXT, invalid_input, parse_uuid};
use super::lost_digits::with_all_digits;

pub(crate) fn apply_declared_types(plan: LogicalPlan) -> DfResult<LogicalPlan> {
    let mut has_declared = false;
    plan.dyn_apply_with_subqueries(|node| {
        if let LogicalPlan::TableScan(scan) = node {
            let mut fields = scan.projected_schema.fields().iter();
            has_declared |= fields.any(|field| declared_in(scan, field.name()).is_some());
        }
        Ok(TreeNodeRecursion::Continue)
    })?;
    if has_declared { plan.dyn_transform_up_with_subqueries(rewrite_node).data() } else { Ok(plan) }
}

fn rewrite_node(node: LogicalPlan) -> DfResult<Transformed<LogicalPlan>> {
    let (inputs, names) = (Inputs(node.inputs().into_iter().cloned().collect()), NamePreserver::new(&node));
    let named = |expr: Expr| {
        let name = names.save(&expr);
        Ok(expr.transform_up(|expr| inputs.rewrite(expr))?.update_data(|expr| name.restore(expr)))
    };
    node.dyn_map_expressions(
        |expr| if matches!(expr, Expr::GroupingSet(_)) { expr.map_children(named) } else { named(expr) },
    )
}

/// The plans whose columns an expression reads.
struct Inputs(Vec<LogicalPlan>);

impl Inputs {
    fn rewrite(&self, mut expr: Expr) -> DfResult<Transformed<Expr>> {
        if let Expr::ScalarFunction(call) = &mut expr
            && call.name() == RowAction::ASSIGN
            && let [value, target, Expr::Literal(name, _)] = &mut call.args[..]
            && self.declared_type(target) == Some(DeclaredType::Numeric)
            && let Some(to) = self.0.iter().find_map(|input| target.get_type(input.schema()).ok())
            && !matches!(value, Expr::Placeholder(_))
        {
            *value = with_all_digits(std::mem::take(value), &to, Some(name.to_string()));
            return Ok(Transformed::yes(expr));
        }
        let (uuids, others): (Vec<_>, Vec<_>) = compared(&mut expr)
            .into_iter()
            .partition(|operand| self.declared_type(operand) == Some(DeclaredType::Uuid));
        if uuids.is_empty() {
            return Ok(Transformed::no(expr));
        }
        others.into_iter().try_for_each(|operand| self.read_as_uuid(operand))?;
        Ok(Transformed::yes(expr))
    }

    fn read_as_uuid(&self, operand: &mut Expr) -> DfResult<()> {
        let is_string = |input: &LogicalPlan| operand.get_type(input.schema()).is_ok_and(|of| of.is_string());
        if let Some(text) = operand.as_literal().and_then(|value| value.try_as_str()?) {
            *operand = lit(parse_uuid(text).ok_or_else(|| invalid_input(text, "UUID", None))?.to_string());
        } else if self.0.iter().any(is_string) {
            *operand = UUID_TEXT.call([std::mem::take(operand)]);
        }
        Ok(())
    }

    fn declared_type(&self, operand: &Expr) -> Option<DeclaredType> {
        let Expr::Column(column) = operand else { return None };
        declared_among(&self.0, column)
    }
}

fn compared(expr: &mut Expr) -> Vec<&mut Expr> {
    use Operator::{Eq, Gt, GtEq, IsDistinctFrom, IsNotDistinctFrom, Lt, LtEq, NotEq};
    match expr {
        Expr::BinaryExpr(both) => match both.op {
            Eq | NotEq | Lt | LtEq | Gt | GtEq | IsDistinctFrom | IsNotDistinctFrom => {
                vec![&mut both.left, &mut both.right]
            }
            _ => Vec::new(),
        },
        Expr::Between(range) => vec![&mut range.expr, &mut range.low, &mut range.high],
        Expr::InList(within) => within.list.iter_mut().chain([within.expr.as_mut()]).collect(),
        Expr::Case(case) => match case.expr.as_deref_mut() {
            Some(value) => case.when_then_expr.iter_mut().map(|(when, _)| when.as_mut()).chain([value]).collect(),
            None => Vec::new(),
        },
        _ => Vec::new(),
    }
}

fn declared_among<'a>(inputs: impl IntoIterator<Item = &'a LogicalPlan>, column: &Column) -> Option<DeclaredType> {
    inputs.into_iter().find_map(|input| declared_at(input, input.schema().maybe_index_of_column(column)?))
}

/// Follows a plan's column down to the table's column that it passes on unchanged.
fn declared_at(plan: &LogicalPlan, at: usize) -> Option<DeclaredType> {
    let passed = |exprs: &[Expr]| match without_alias(exprs.get(at)?) {
        Expr::Column(column) => declared_among(plan.inputs(), column),
        _ => None,
    };
    match plan {
        LogicalPlan::TableScan(scan) => declared_in(scan, scan.projected_schema.field(at).name()),
        LogicalPlan::Projection(projection) => passed(&projection.expr),
        LogicalPlan::Aggregate(groups) => passed(&groups.group_expr),
        LogicalPlan::Distinct(Distinct::On(distinct)) => passed(&distinct.select_expr),
        LogicalPlan::SubqueryAlias(_) | LogicalPlan::Union(_) => {
            let mut types = plan.inputs().into_iter().map(|input| declared_at(input, at));
            let first = types.next()?;
            first.filter(|_| types.all(|other| other == first))
        }
        _ => declared_among(plan.inputs(), &plan.schema().qualified_field(at).into()),
    }
}

fn declared_in(scan: &TableScan, column: &str) -> Option<DeclaredType> {
    let provider = source_as_provider(&scan.source).ok()?;
    if let Some(view) = provider.get_logical_plan() {
        return declared_at(&view, view.schema().index_of_column_by_name(None, column)?);
    }
    DeclaredType::of_field(provider.downcast_ref::<MeshTable>()?.logged_schema()?.field_with_name(column).ok()?)
}
