//! Resolves subqueries. The analyzer turns them into joins, as it does for Shoal's SQL.

use std::sync::Arc;

use datafusion::common::tree_node::{Transformed, TransformedResult, TreeNodeRecursion};
use datafusion::common::{Result, Spans};
use datafusion::functions::core::expr_fn::r#struct;
use datafusion::logical_expr::expr::{Exists, InSubquery};
use datafusion::logical_expr::{Expr, Subquery};
use shoal_arrow::walk::Walk;
use shoal_spark_functions::{TypedExpr, coerce_all, error};
use shoal_spark_plan::{RelationId, SubqueryKind};

use crate::resolved::ResolvedRelation;
use crate::resolver::Resolver;
use crate::scope::NameScope;

impl Resolver<'_> {
    pub(super) fn subquery(
        &mut self,
        relation: RelationId,
        kind: &SubqueryKind,
        scope: &mut NameScope<'_>,
    ) -> Result<TypedExpr> {
        let rows = self.inside(scope.to_outer(), |resolver| resolver.relation(relation))?;
        let (expr, name) = match kind {
            SubqueryKind::Scalar => {
                let width = rows.visible().count();
                if width != 1 {
                    let class = "INVALID_SUBQUERY_EXPRESSION.SCALAR_SUBQUERY_RETURN_MORE_THAN_ONE_OUTPUT_COLUMN";
                    return Err(error(class, format!("Scalar subquery must return only one column, but got {width}.")));
                }
                let subquery = subquery(rows)?;
                let name = format!("scalarsubquery({})", outer_names(&subquery, scope));
                (Expr::ScalarSubquery(subquery), name)
            }
            SubqueryKind::Exists => {
                let subquery = subquery(rows)?;
                let name = format!("exists({})", outer_names(&subquery, scope));
                (Expr::Exists(Exists { subquery, negated: false }), name)
            }
            SubqueryKind::Table { .. } => {
                let what = "Only a table function of Python takes a table as an argument.";
                return Err(error("UNSUPPORTED_SUBQUERY_EXPRESSION_CATEGORY.UNSUPPORTED_TABLE_ARGUMENT", what));
            }
            SubqueryKind::In(values) => {
                let values = values.iter().map(|value| self.expression(value, scope)).collect::<Result<_>>()?;
                self.in_subquery(values, rows, scope)?
            }
        };
        self.context(&scope.schema).value(expr, name)
    }

    fn in_subquery(
        &mut self,
        values: Vec<TypedExpr>,
        rows: ResolvedRelation,
        scope: &NameScope<'_>,
    ) -> Result<(Expr, String)> {
        let columns = rows.values()?;
        if columns.len() != values.len() {
            let (left, right) = (values.len(), columns.len());
            let what = format!("The left side of IN has {left} values, but its subquery has {right} columns.");
            return Err(error("DATATYPE_MISMATCH.IN_SUBQUERY_LENGTH_MISMATCH", what));
        }
        let shown = match &values[..] {
            [value] => value.name.clone(),
            _ => {
                let fields: Vec<String> = values.iter().map(|value| format!("'{0}', {0}", value.name)).collect();
                format!("named_struct({})", fields.join(", "))
            }
        };
        let both = scope.schema.join(rows.plan.schema())?;
        let (mut exprs, mut outputs) = (Vec::new(), Vec::new());
        for (value, column) in values.into_iter().zip(columns) {
            let mut pair =
                coerce_all(vec![value, column], &format!("({shown} IN (listquery()))"), self.context(&both))?;
            outputs.extend(pair.pop().map(|column| self.output(column)));
            exprs.extend(pair.pop().map(|value| value.expr));
        }
        let subquery = subquery(self.project(rows, outputs)?)?;
        let name = format!("({shown} IN (listquery({})))", outer_names(&subquery, scope));
        let expr = if exprs.len() == 1 { exprs.remove(0) } else { r#struct(exprs) };
        Ok((Expr::InSubquery(InSubquery::new(Box::new(expr), subquery, false)), name))
    }
}

/// Makes `IN` and `NOT IN` over a subquery false where standard SQL has NULL, as Spark does in a select list.
pub(crate) fn never_unknown(expr: Expr) -> Result<Expr> {
    let decide = |part: Expr| {
        let test = if let Expr::Not(negated) = &part { negated } else { &part };
        Ok(match test {
            Expr::InSubquery(_) => Transformed::new(part.is_true(), true, TreeNodeRecursion::Jump),
            // Spark first moves the NOT inward, which changes the answer for NULL.
            Expr::BinaryExpr(_) if matches!(part, Expr::Not(_)) && has_in_subquery(test)? => {
                let what = "NOT around a condition with IN (subquery) in a select list";
                return Err(shoal_spark_functions::refusal(what, "negate each term, and write NOT IN"));
            }
            _ => Transformed::no(part),
        })
    };
    expr.transform_down(decide).data()
}

fn has_in_subquery(expr: &Expr) -> Result<bool> {
    expr.exists(|part| Ok(matches!(part, Expr::InSubquery(_))))
}

fn subquery(rows: ResolvedRelation) -> Result<Subquery> {
    let plan = rows.only_visible()?.plan;
    Ok(Subquery { outer_ref_columns: plan.all_out_ref_exprs(), subquery: Arc::new(plan), spans: Spans::new() })
}

/// Lists the columns of the scope that a subquery uses, as its name does.
fn outer_names(subquery: &Subquery, scope: &NameScope<'_>) -> String {
    let name = |expr: &Expr| {
        let Expr::OuterReferenceColumn(_, used) = expr else { return None };
        scope.columns.iter().find(|column| column.id == used.name).map(|column| column.name.as_str())
    };
    subquery.outer_ref_columns.iter().filter_map(name).collect::<Vec<_>>().join(", ")
}
