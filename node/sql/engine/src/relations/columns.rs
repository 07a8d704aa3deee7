//! Builds the plans that only choose, rename and unite columns.

use std::sync::Arc;

use arrow::datatypes::{Field, FieldRef, Fields, Schema};
use datafusion::common::{DFSchema, Result as DfResult, ScalarValue, internal_err};
use datafusion::logical_expr::{Expr, ExprSchemable, Filter, LogicalPlan, Projection, Union, lit};

pub(crate) fn column_at(plan: &LogicalPlan, at: usize) -> Expr {
    Expr::from(plan.schema().qualified_field(at))
}

/// Finds a column whatever its table.
pub(crate) fn column_named(plan: &LogicalPlan, name: &str) -> DfResult<Expr> {
    plan.schema().qualified_field_with_unqualified_name(name).map(Expr::from)
}

pub(crate) fn all_columns(plan: &LogicalPlan) -> Vec<Expr> {
    plan.schema().iter().map(Expr::from).collect()
}

/// Returns the place of the column that an expression merely passes on.
pub(crate) fn place_of(expr: &Expr, input: &LogicalPlan) -> Option<usize> {
    input.schema().maybe_index_of_column(shoal_optimizer::without_alias(expr).try_as_col()?)
}

pub(crate) fn project(plan: LogicalPlan, exprs: Vec<Expr>) -> DfResult<LogicalPlan> {
    Projection::try_new(exprs, Arc::new(plan)).map(LogicalPlan::Projection)
}

pub(crate) fn filter(plan: LogicalPlan, condition: Expr) -> DfResult<LogicalPlan> {
    Filter::try_new(condition, Arc::new(plan)).map(LogicalPlan::Filter)
}

/// Names the first columns of a plan, and leaves out the others.
pub(crate) fn rename(plan: LogicalPlan, names: impl IntoIterator<Item = String>) -> DfResult<LogicalPlan> {
    let exprs = all_columns(&plan).into_iter().zip(names).map(|(column, name)| column.alias(name)).collect();
    project(plan, exprs)
}

/// Computes `exprs` as columns with the tables, names and types of `schema`.
pub(crate) fn project_as(plan: LogicalPlan, exprs: Vec<Expr>, schema: &DFSchema) -> DfResult<LogicalPlan> {
    let mut named = Vec::with_capacity(exprs.len());
    for (expr, (table, field)) in exprs.into_iter().zip(schema.iter()) {
        named.push(
            expr.cast_to(field.data_type(), plan.schema().as_ref())?.alias_qualified(table.cloned(), field.name()),
        );
    }
    project(plan, named)
}

/// Chooses columns by their names, and casts them to these types.
pub(crate) fn conform(plan: LogicalPlan, fields: &Fields) -> DfResult<LogicalPlan> {
    let exprs = fields.iter().map(|field| column_named(&plan, field.name())).collect::<DfResult<_>>()?;
    project_as(plan, exprs, &DFSchema::try_from(Schema::new(fields.clone()))?)
}

/// The same columns as they are stored: any may be NULL.
pub(crate) fn stored_fields(fields: &Fields) -> Fields {
    fields.iter().map(|field| Field::new(field.name(), field.data_type().clone(), true)).collect()
}

/// Unites plans whose columns meet by position.
pub(crate) fn union_all(mut plans: Vec<LogicalPlan>) -> DfResult<LogicalPlan> {
    match plans.len() {
        0 => internal_err!("a union of no plans"),
        1 => Ok(plans.remove(0)),
        _ => Union::try_new_with_loose_types(plans.into_iter().map(Arc::new).collect()).map(LogicalPlan::Union),
    }
}

/// Unites plans whose columns meet by name. One that a plan lacks is NULL in its rows.
pub(crate) fn union_by_name(plans: Vec<LogicalPlan>) -> DfResult<LogicalPlan> {
    let mut fields: Vec<FieldRef> = Vec::new();
    for field in plans.iter().flat_map(|plan| plan.schema().fields()) {
        if fields.iter().all(|known| known.name() != field.name()) {
            fields.push(Arc::clone(field));
        }
    }
    let pad = |plan: LogicalPlan| {
        let column = |field: &FieldRef| -> DfResult<Expr> {
            let value = match plan.schema().has_column_with_unqualified_name(field.name()) {
                true => column_named(&plan, field.name())?,
                false => lit(ScalarValue::try_new_null(field.data_type())?),
            };
            Ok(value.alias(field.name()))
        };
        let exprs = fields.iter().map(column).collect::<DfResult<_>>()?;
        project(plan, exprs)
    };
    union_all(plans.into_iter().map(pad).collect::<DfResult<_>>()?)
}
