//! Infers the types of parameters from what they meet: a column to store in, an operand, a function's signature.

use std::collections::BTreeMap;
use std::sync::Arc;

use arrow::datatypes::{DataType, Field, Schema};
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::logical_expr::utils::merge_schema;
use datafusion::logical_expr::{BinaryExpr, Expr, ExprSchemable, LogicalPlan};
use datafusion::sql::parser::Statement;
use datafusion::sql::sqlparser::ast::{self, SelectItem, SetExpr};
use shoal_arrow::error::planning_error;
use shoal_arrow::walk::{Walk, WalkPlan};
use shoal_sql::{InsertColumns, Parameters, QueryPart, RowAction, TableAction, TableStatement, parse_table_statement};
use shoal_tables::snapshot::ByteSource;
use shoal_types::{ErrorClass, QuerySource, Result};

use crate::catalog::{Catalog, CatalogEntry};
use crate::front_end::QueryDerivation;
use crate::planner::FileSelection;
use crate::planner::live::columns_of;
use crate::session::pool::settle_types;

/// Returns a field for each untyped parameter whose type can be told, under its name.
///
/// A statement that does not plan without its values tells fewer. Its errors show when it runs.
pub(super) async fn infer(
    catalog: &Catalog<'_>,
    source: &QuerySource,
    text: &str,
    parameters: &Parameters,
) -> Result<Schema> {
    let mut types = ParameterTypes::default();
    match types.read_statement(catalog, source, text, parameters).await {
        Err(error) if error.class() == ErrorClass::Retry => return Err(error),
        Err(error) => tracing::debug!(%error, "the types of some parameters are not inferred"),
        Ok(()) => {}
    }
    Ok(Schema::new(types.0.into_iter().map(|(name, of)| Field::new(name, of, true)).collect::<Vec<_>>()))
}

#[derive(Default)]
struct ParameterTypes(BTreeMap<String, DataType>);

impl ParameterTypes {
    async fn read_statement(
        &mut self,
        catalog: &Catalog<'_>,
        source: &QuerySource,
        text: &str,
        parameters: &Parameters,
    ) -> Result<()> {
        let (mut part, mut table) = (None, None);
        if let Some(statement) = parse_table_statement(text, parameters)? {
            part = Some(QueryPart::Rows);
            if let TableAction::Insert(insert) = &statement.action {
                let stored = match catalog.entry(&statement.name.folder).await? {
                    Some(CatalogEntry::Live(live)) => columns_of(&live.definition)?,
                    _ => catalog.table(&statement.name).await?.snapshot.metadata.schema()?,
                };
                self.read_inserted(&statement, &insert.columns, &stored)?;
            } else if let TableAction::ChangeRows(_) = &statement.action {
                let stored = table.insert(catalog.table(&statement.name).await?).snapshot.metadata.schema()?;
                part = Some(QueryPart::ChangedRows(stored.fields().iter().map(|it| it.name().clone()).collect()));
            }
        }
        if self.0.len() == parameters.count_untyped() {
            return Ok(());
        }
        let target = table.as_ref().map(|table| (table, FileSelection { only: Some(&[]), ..FileSelection::default() }));
        let derivation = part.map(QueryDerivation::of).unwrap_or_default();
        let (query, _) = Box::pin(catalog.prepare_sql(source, derivation, target)).await?;
        let bytes = ByteSource::Planning(Arc::clone(catalog.planning));
        let (state, _, plan) = catalog.planner.logical_plan(&query, bytes, None).await?;
        self.read_plan(&plan)?;
        // Coercion casts the rest to what functions take.
        self.read_plan(&settle_types(&state, plan)?)
    }

    /// A parameter that is a whole value of an INSERT has the type of its column.
    fn read_inserted(&mut self, statement: &TableStatement, columns: &InsertColumns, stored: &Schema) -> Result<()> {
        let named = |name: &String| stored.fields().iter().find(|it| it.name().to_lowercase() == name.to_lowercase());
        let targets: Vec<_> = match columns {
            InsertColumns::ByPosition => stored.fields().iter().collect(),
            InsertColumns::Listed(names) => names.iter().map_while(named).collect(),
            InsertColumns::ByName => return Ok(()),
        };
        let Statement::Statement(rows) = statement.query(&QueryPart::Rows)? else { return Ok(()) };
        let ast::Statement::Query(query) = &*rows else { return Ok(()) };
        let rows: Vec<Vec<&ast::Expr>> = match &*query.body {
            SetExpr::Values(values) => values.rows.iter().map(|row| row.iter().collect()).collect(),
            SetExpr::Select(select) => vec![select.projection.iter().map_while(selected).collect()],
            _ => Vec::new(),
        };
        for (value, target) in rows.into_iter().flat_map(|row| row.into_iter().zip(&targets)) {
            if let Some(placeholder) = placeholder(value) {
                self.note(placeholder, target.data_type());
            }
        }
        Ok(())
    }

    fn read_plan(&mut self, plan: &LogicalPlan) -> Result<()> {
        let read = plan.dyn_apply_with_subqueries(|node| {
            let input = merge_schema(&node.inputs());
            node.dyn_apply_expressions(|expr| {
                expr.apply(|expr| {
                    self.read_expression(expr, &|expr| expr.get_type(&input).unwrap_or(DataType::Null));
                    Ok(TreeNodeRecursion::Continue)
                })
            })
        });
        read.map(drop).map_err(planning_error)
    }

    fn read_expression(&mut self, expr: &Expr, type_of: &dyn Fn(&Expr) -> DataType) {
        let mut meet = |operand: &Expr, other: &Expr| {
            let Expr::Placeholder(placeholder) = operand else { return };
            self.note(&placeholder.id, &type_of(other));
        };
        match expr {
            Expr::Placeholder(_) => meet(expr, expr),
            Expr::Cast(cast) => meet(&cast.expr, expr),
            Expr::BinaryExpr(BinaryExpr { left, right, .. }) => {
                meet(left, right);
                meet(right, left);
            }
            Expr::ScalarFunction(call) if call.name() == RowAction::ASSIGN => {
                if let [value, column, ..] = &call.args[..] {
                    meet(value, column);
                }
            }
            _ => {}
        }
    }

    /// The first type counts. `$1[]` stands for an item of `$1`.
    fn note(&mut self, placeholder: &str, of: &DataType) {
        if !of.is_null() {
            let of = if placeholder.ends_with("[]") { DataType::new_list(of.clone(), true) } else { of.clone() };
            self.0.entry(placeholder.trim_matches(['$', '[', ']']).to_owned()).or_insert(of);
        }
    }
}

fn selected(item: &SelectItem) -> Option<&ast::Expr> {
    match item {
        SelectItem::UnnamedExpr(expr) | SelectItem::ExprWithAlias { expr, .. } => Some(expr),
        _ => None,
    }
}

/// The parser casts a value to text if another row has a literal there.
fn placeholder(value: &ast::Expr) -> Option<&str> {
    match value {
        ast::Expr::Value(ast::ValueWithSpan { value: ast::Value::Placeholder(name), .. }) => Some(name),
        ast::Expr::Nested(expr) | ast::Expr::Cast { expr, data_type: ast::DataType::Varchar(None), .. } => {
            placeholder(expr)
        }
        _ => None,
    }
}
