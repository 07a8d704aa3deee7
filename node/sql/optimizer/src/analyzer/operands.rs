//! Finds the operands that an expression or a plan node compares, merges, or sorts and groups by.

use std::sync::Arc;

use arrow::datatypes::DataType;
use datafusion::common::{DFSchema, Result as DfResult};
use datafusion::logical_expr::expr::Sort;
use datafusion::logical_expr::{Distinct, Expr, ExprSchemable, LogicalPlan, Projection, Union};
use shoal_functions::compared_operands;

/// An expression that a rule may replace, with its type.
pub(super) struct Operand<'a> {
    pub expr: &'a mut Expr,
    pub of: DataType,
}

impl<'a> Operand<'a> {
    /// An operand of unknown type counts as NULL, which no rule changes.
    pub(super) fn new(expr: &'a mut Expr, inputs: &DFSchema) -> Self {
        Self { of: expr.get_type(inputs).unwrap_or(DataType::Null), expr }
    }

    pub(super) fn wrap(&mut self, wrap: impl FnOnce(Expr) -> Expr) {
        *self.expr = wrap(std::mem::take(self.expr));
    }

    /// Returns the text, if the operand is a string constant.
    pub(super) fn text(&self) -> Option<&str> {
        self.expr.as_literal()?.try_as_str()?
    }
}

fn typed<'a>(exprs: impl IntoIterator<Item = &'a mut Expr>, inputs: &DFSchema) -> Vec<Operand<'a>> {
    exprs.into_iter().map(|expr| Operand::new(expr, inputs)).collect()
}

/// Returns the operands that an expression compares with each other.
pub(super) fn compared<'a>(expr: &'a mut Expr, inputs: &DFSchema) -> Vec<Operand<'a>> {
    typed(compared_operands(expr), inputs)
}

/// Returns the operands whose common type is the type of an expression, or of its elements.
pub(super) fn merged<'a>(expr: &'a mut Expr, inputs: &DFSchema) -> Vec<Operand<'a>> {
    match expr {
        Expr::Case(case) => {
            let thens = case.when_then_expr.iter_mut().map(|(_, then)| then.as_mut());
            typed(thens.chain(case.else_expr.as_deref_mut()), inputs)
        }
        Expr::ScalarFunction(call) => match call.name() {
            "coalesce" | "nvl" | "nullif" | "greatest" | "least" | "make_array" => typed(&mut call.args, inputs),
            _ => Vec::new(),
        },
        _ => Vec::new(),
    }
}

/// Returns the operands by which a window or an aggregate partitions, sorts, or tells values apart.
pub(super) fn keys<'a>(expr: &'a mut Expr, inputs: &DFSchema) -> Vec<Operand<'a>> {
    let is_holistic = |name: &str| matches!(name, "median" | "mode" | "percentile_cont" | "percentile_disc");
    let mut keys = Vec::new();
    match expr {
        Expr::WindowFunction(window) => {
            let values = usize::from(window.params.distinct || is_holistic(window.fun.name()));
            let params = &mut window.params;
            keys.extend(params.args.iter_mut().take(values).chain(&mut params.partition_by));
            keys.extend(sort_keys(&mut params.order_by));
        }
        Expr::AggregateFunction(call) => {
            let values = usize::from(call.params.distinct || is_holistic(call.func.name()));
            keys.extend(call.params.args.iter_mut().take(values).chain(sort_keys(&mut call.params.order_by)));
        }
        _ => {}
    }
    typed(keys, inputs)
}

/// Returns the operands by which a node sorts rows or picks distinct ones.
pub(super) fn node_keys(node: &mut LogicalPlan) -> Vec<Operand<'_>> {
    match node {
        LogicalPlan::Sort(sort) => typed(sort_keys(&mut sort.expr), sort.input.schema()),
        LogicalPlan::Distinct(Distinct::On(on)) => {
            let sorts = on.sort_expr.iter_mut().flat_map(|sorts| sort_keys(sorts));
            typed(on.on_expr.iter_mut().chain(sorts), on.input.schema())
        }
        _ => Vec::new(),
    }
}

/// Returns the pairs of keys of a join.
pub(super) fn join_keys(node: &mut LogicalPlan) -> Vec<[Operand<'_>; 2]> {
    let LogicalPlan::Join(join) = node else { return Vec::new() };
    let (left, right) = (Arc::clone(join.left.schema()), Arc::clone(join.right.schema()));
    join.on.iter_mut().map(|(one, other)| [Operand::new(one, &left), Operand::new(other, &right)]).collect()
}

/// Applies `rewrite` to the value and the column that `IN`, `ANY` or `ALL` compares. Returns whether it changed them.
pub(super) fn rewrite_in_subquery(
    expr: &mut Expr,
    inputs: &DFSchema,
    rewrite: fn(&mut [Operand]) -> DfResult<bool>,
) -> DfResult<bool> {
    let (value, subquery) = match expr {
        Expr::InSubquery(test) => (&mut test.expr, &mut test.subquery.subquery),
        Expr::SetComparison(test) => (&mut test.expr, &mut test.subquery.subquery),
        _ => return Ok(false),
    };
    let rows = Arc::clone(subquery);
    let [field] = &rows.schema().fields()[..] else { return Ok(false) };
    let (name, plain) = (field.name().clone(), Expr::from(rows.schema().qualified_field(0)));
    let mut column = plain.clone();
    let is_changed = rewrite(&mut [Operand::new(value, inputs), Operand::new(&mut column, rows.schema())])?;
    if column != plain {
        *subquery = Arc::new(LogicalPlan::Projection(Projection::try_new(vec![column.alias(name)], rows)?));
    }
    Ok(is_changed)
}

/// Applies `rewrite` to each column of a union whose inputs differ in its type. Returns whether it changed any.
pub(super) fn rewrite_union(union: &mut Union, rewrite: fn(&mut [Operand]) -> DfResult<bool>) -> DfResult<bool> {
    let type_at = |input: &LogicalPlan, at: usize| input.schema().fields().get(at).map(|it| it.data_type().clone());
    let differs = |at: &usize| union.inputs.windows(2).any(|pair| type_at(&pair[0], *at) != type_at(&pair[1], *at));
    let mixed: Vec<usize> = (0..union.schema.fields().len()).filter(differs).collect();
    if mixed.is_empty() {
        return Ok(false);
    }
    let inputs = union.inputs.clone();
    let mut columns: Vec<Vec<Expr>> = inputs.iter().map(|it| it.schema().iter().map(Expr::from).collect()).collect();
    let mut is_changed = false;
    for at in mixed {
        let each = columns.iter_mut().zip(&inputs);
        let operands = each.filter_map(|(columns, input)| Some(Operand::new(columns.get_mut(at)?, input.schema())));
        is_changed |= rewrite(&mut operands.collect::<Vec<_>>())?;
    }
    for (input, columns) in union.inputs.iter_mut().zip(columns) {
        if columns.iter().any(|column| !matches!(column, Expr::Column(_))) {
            let names = input.schema().iter();
            let named = columns
                .into_iter()
                .zip(names)
                .map(|(it, (table, field))| it.alias_qualified(table.cloned(), field.name()));
            *input = Arc::new(LogicalPlan::Projection(Projection::try_new(named.collect(), Arc::clone(input))?));
        }
    }
    Ok(is_changed)
}

fn sort_keys(sorts: &mut [Sort]) -> impl Iterator<Item = &mut Expr> {
    sorts.iter_mut().map(|sort| &mut sort.expr)
}
