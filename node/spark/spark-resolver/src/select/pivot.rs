//! Pivots: one column for each aggregate and each value of the pivot column.

use std::collections::BTreeSet;

use datafusion::common::Result;
use datafusion::functions_aggregate::expr_fn::max;
use datafusion::logical_expr::Expr;
use shoal_spark_functions::{CastMode, ExprContext, TypedExpr, cast, error, refusal};
use shoal_spark_plan::{Aggregate, Expression, Pivot, SparkType};

use super::items::used_ids;
use crate::column::{OutputColumn, SparkColumn};
use crate::expression::{filter_aggregates, has_aggregate};
use crate::resolved::ResolvedRelation;
use crate::resolver::Resolver;
use crate::scope::NameScope;
use crate::syntax::without_alias;

/// Planning takes time in proportion to the square of the columns.
const COLUMNS_MAX: usize = 10_000;

impl Resolver<'_> {
    pub(super) fn pivot(
        &mut self,
        mut input: ResolvedRelation,
        aggregate: &Aggregate,
        pivot: &Pivot,
    ) -> Result<ResolvedRelation> {
        let Some(values) = &pivot.values else { return Err(refusal("a pivot without values here", "list them")) };
        let mut scope = NameScope::new(&[&input])?;
        let mut column = self.expression(&pivot.column, &mut scope)?;
        let (mut keys, mut calls) = (Vec::new(), Vec::new());
        for key in &aggregate.keys {
            keys.extend(
                self.columns_for(key, &mut scope)?
                    .into_iter()
                    .map(|(column, it)| OutputColumn { column, expr: it.expr }),
            );
        }
        for call in &aggregate.outputs {
            calls.extend(self.columns_for(call, &mut scope)?);
        }
        check(values.len(), &calls)?;
        if pivot.groups_by_others {
            let used: BTreeSet<String> = used_ids(calls.iter().map(|(_, call)| &call.expr).chain([&column.expr]));
            keys = input.visible().filter(|column| !used.contains(&column.id)).map(SparkColumn::keep).collect();
        }
        let values = values.iter().map(|value| self.pivot_value(value, &column.data_type, &mut scope));
        let values = values.collect::<Result<Vec<_>>>()?;
        if let Some(time_window) = scope.time_window {
            input = self.add_time_window(input, time_window)?;
        }

        // For numbers, Spark aggregates by the keys and the pivot column first. So a cell without rows is NULL, also
        // for `count`.
        if calls.iter().all(|(_, call)| call.data_type.is_numeric() || call.data_type == SparkType::Boolean) {
            let mut outputs = vec![self.output(column.clone())];
            column.expr = outputs[0].column.expr();
            outputs.extend(keys.iter().cloned());
            let by = outputs.iter().map(|key| key.expr.clone()).collect();
            keys.iter_mut().for_each(|key| key.expr = key.column.expr());
            for (cell, call) in &mut calls {
                outputs.push(OutputColumn {
                    column: cell.clone(),
                    expr: std::mem::replace(&mut call.expr, max(cell.expr())),
                });
            }
            input = self.aggregate(input, by, outputs)?;
        }

        let by: Vec<Expr> = keys.iter().map(|key| key.expr.clone()).collect();
        let (mut outputs, context) = (keys, self.context(input.plan.schema()));
        for value in values {
            let condition = context.call("<=>", vec![column.clone(), value.clone()])?.expr;
            for (cell, call) in &calls {
                let name = if calls.len() == 1 { value.name.clone() } else { format!("{}_{}", value.name, cell.name) };
                outputs.push(OutputColumn {
                    column: self.new_column(name),
                    expr: filter_aggregates(call.expr.clone(), &condition)?,
                });
            }
        }
        self.aggregate(input, by, outputs)
    }

    /// Resolves a value of the pivot column, under the name of its columns.
    fn pivot_value(
        &mut self,
        written: &Expression,
        data_type: &SparkType,
        scope: &mut NameScope<'_>,
    ) -> Result<TypedExpr> {
        let value = self.expression(without_alias(written), scope)?;
        let context = self.context(&scope.schema);
        let name = match written {
            Expression::Alias { names, .. } => Some(names.concat()),
            _ => text_of(&value, context)?,
        };
        let Some(name) = name.filter(|_| !value.expr.any_column_refs()) else {
            let what = format!("Literal expressions required for pivot values, found \"{}\".", value.name);
            return Err(error("NON_LITERAL_PIVOT_VALUES", what));
        };
        Ok(TypedExpr { name, ..cast(value, data_type, context.cast_mode(), context)? })
    }
}

fn text_of(constant: &TypedExpr, context: ExprContext<'_>) -> Result<Option<String>> {
    let text = match constant.constant() {
        Some(value) if value.is_null() => return Ok(Some("null".into())),
        _ => cast(constant.clone(), &SparkType::String, CastMode::Ansi, context)?,
    };
    Ok(text.constant().and_then(|text| text.try_as_str()?).map(Into::into))
}

fn check(values: usize, calls: &[(SparkColumn, TypedExpr)]) -> Result<()> {
    if let Some((_, call)) = calls.iter().find(|(_, call)| !has_aggregate(&call.expr) && call.expr.any_column_refs()) {
        let what = format!("Aggregate expression required for pivot, but \"{}\" is none.", call.name);
        return Err(error("_LEGACY_ERROR_TEMP_1006", what));
    }
    if values.saturating_mul(calls.len()) > COLUMNS_MAX {
        return Err(refusal(
            format!("a pivot with more than {COLUMNS_MAX} columns"),
            "group by the pivot column instead",
        ));
    }
    Ok(())
}
