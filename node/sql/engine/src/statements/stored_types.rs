//! Reads a column of CSV or JSON in the type of the table's column that stores it.
//!
//! ```text
//! statement:  INSERT INTO shop.t SELECT id, code FROM 'a.csv'          -- shop.t.code is VARCHAR; the file has 1.50
//! reads:      read_csv('a.csv', types => {'code': 'VARCHAR'})          -- as an inferred DOUBLE it would become 1.5
//! ```
//!
//! That holds for a column that the query only passes on. One that it compares or computes with keeps its inferred type.

use std::collections::HashMap;
use std::sync::Arc;

use arrow::datatypes::DataType;
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::common::{Column, DFSchema, Result as DfResult, TableReference};
use datafusion::logical_expr::{Distinct, Expr, ExprSchemable, LogicalPlan};
use shoal_arrow::error::planning_error;
use shoal_arrow::walk::{Walk, WalkPlan};
use shoal_sql::RowAction;
use shoal_tables::intake::can_take;
use shoal_tables::snapshot::ByteSource;
use shoal_tables::table::TableSnapshot;
use shoal_types::Result;

use super::request::StatementRequest;
use crate::planner::PreparedQuery;
use crate::session::values::load::LOAD;

/// A DOUBLE holds every decimal of so many digits.
const DOUBLE_DIGITS: u8 = 15;

impl StatementRequest<'_> {
    /// Gives types to the columns of the query's files. `stored` has the type that each of its columns is stored as,
    /// unless the query assigns them itself.
    pub(super) async fn read_as_stored(&self, query: &mut PreparedQuery, stored: &[Option<DataType>]) -> Result<()> {
        if !query.tables.iter().any(|table| table.infers_types()) {
            return Ok(());
        }
        let source = ByteSource::Planning(Arc::clone(self.catalog.planning));
        let (_, _, plan) = Box::pin(self.catalog.planner.logical_plan(query, source, None)).await?;
        let outputs: Vec<_> = stored.iter().map(|to| to.clone().map_or(ColumnUse::Unused, ColumnUse::Stored)).collect();
        let mut scanned = ScannedColumns::default();
        scanned.follow(&plan, &outputs).map_err(planning_error)?;
        let mut given: Vec<_> = scanned.0.into_iter().filter_map(|(key, it)| Some((key, exact_type(it)?))).collect();
        given.sort();
        query
            .tables
            .iter_mut()
            .filter(|table| table.infers_types())
            .for_each(|it| it.reference.options.is_read_as_stored = true);
        for ((name, column), sql_type) in given {
            let is_it = |table: &&mut TableSnapshot| table.reference.table_reference() == name;
            query.tables.iter_mut().filter(is_it).for_each(|table| table.read_column_as(&column, &sql_type));
        }
        Ok(())
    }
}

/// Returns the SQL type to read a column in, if the inferred one may change the values that are stored.
fn exact_type((inferred, used): (DataType, ColumnUse)) -> Option<String> {
    match (inferred, used) {
        (inferred, ColumnUse::Stored(to)) if to.is_string() && !inferred.is_string() => Some("VARCHAR".into()),
        // The writer parses it: a map would be inferred as a struct, and a member may have lost its text.
        (inferred, ColumnUse::Stored(to))
            if inferred.is_nested()
                && to.is_nested()
                && (has_map(&to) || needs_text(&inferred, &to))
                && can_take(&to) =>
        {
            Some("VARCHAR".into())
        }
        (DataType::Float64, ColumnUse::Stored(DataType::Decimal128(digits, 1..))) if digits > DOUBLE_DIGITS => {
            // It has room for the places that the column lacks, so that their loss is noticed.
            Some("DECIMAL(76, 37)".into())
        }
        _ => None,
    }
}

/// Whether a member is stored as text, and was inferred as something else.
fn needs_text(inferred: &DataType, to: &DataType) -> bool {
    match (inferred, to) {
        // It is stored as its standard text, which sorts as the times do.
        (DataType::Time64(_), _) => false,
        (DataType::List(item), DataType::List(stored)) => needs_text(item.data_type(), stored.data_type()),
        (DataType::Struct(members), DataType::Struct(stored)) => members.iter().any(|member| {
            stored.find(member.name()).is_some_and(|(_, stored)| needs_text(member.data_type(), stored.data_type()))
        }),
        _ => to.is_string() && !inferred.is_string(),
    }
}

fn has_map(of: &DataType) -> bool {
    match of {
        DataType::List(item) => has_map(item.data_type()),
        DataType::Struct(fields) => fields.iter().any(|field| has_map(field.data_type())),
        other => matches!(other, DataType::Map(..)),
    }
}

/// What a plan does with the values of a column.
#[derive(Clone, PartialEq)]
enum ColumnUse {
    Unused,
    Stored(DataType),
    Computed,
}

impl ColumnUse {
    fn add(&mut self, other: &Self) {
        if *self == Self::Unused {
            *self = other.clone();
        } else if *other != Self::Unused && *self != *other {
            *self = Self::Computed;
        }
    }
}

/// The type and the use of each column of each table.
#[derive(Default)]
struct ScannedColumns(HashMap<(TableReference, String), (DataType, ColumnUse)>);

impl ScannedColumns {
    /// Follows the uses of a plan's first columns down to its scans.
    fn follow(&mut self, plan: &LogicalPlan, outputs: &[ColumnUse]) -> DfResult<()> {
        let mut waiting = vec![(plan.clone(), outputs.to_vec())];
        while let Some((node, mut outputs)) = waiting.pop() {
            outputs.resize(node.schema().fields().len(), ColumnUse::Unused);
            if let LogicalPlan::TableScan(scan) = &node {
                for (field, used) in scan.projected_schema.fields().iter().zip(&outputs) {
                    let known = self.0.entry((scan.table_name.clone(), field.name().clone()));
                    known.or_insert_with(|| (field.data_type().clone(), ColumnUse::Unused)).1.add(used);
                }
            }
            node.dyn_apply_subqueries(|subquery| {
                waiting.push((subquery.clone(), vec![ColumnUse::Computed; subquery.schema().fields().len()]));
                Ok(TreeNodeRecursion::Continue)
            })?;
            let named = named_uses(&node, &outputs)?;
            for input in node.inputs() {
                let mut uses = passed_uses(&node, &outputs, input.schema());
                for (column, used) in &named {
                    input.schema().maybe_index_of_column(column).into_iter().for_each(|at| uses[at].add(used));
                }
                waiting.push((input.clone(), uses));
            }
        }
        Ok(())
    }
}

/// Returns the uses of the columns of a node's input that the node passes on without naming them.
fn passed_uses(node: &LogicalPlan, outputs: &[ColumnUse], input: &DFSchema) -> Vec<ColumnUse> {
    let by_name = |column: &Column| node.schema().maybe_index_of_column(column).map(|at| outputs[at].clone());
    match node {
        // A lateral subquery names columns of the other side.
        LogicalPlan::Join(join) if matches!(*join.right, LogicalPlan::Subquery(_)) => {
            vec![ColumnUse::Computed; input.fields().len()]
        }
        LogicalPlan::Projection(_) | LogicalPlan::Aggregate(_) => vec![ColumnUse::Unused; input.fields().len()],
        LogicalPlan::SubqueryAlias(_) | LogicalPlan::Union(_) if outputs.len() == input.fields().len() => {
            outputs.to_vec()
        }
        LogicalPlan::Filter(_)
        | LogicalPlan::Sort(_)
        | LogicalPlan::Limit(_)
        | LogicalPlan::Join(_)
        | LogicalPlan::Window(_)
        | LogicalPlan::Distinct(Distinct::All(_)) => {
            input.columns().iter().map(|column| by_name(column).unwrap_or(ColumnUse::Unused)).collect()
        }
        _ => vec![ColumnUse::Computed; input.fields().len()],
    }
}

/// Returns the uses of the columns that a node's expressions name.
fn named_uses(node: &LogicalPlan, outputs: &[ColumnUse]) -> DfResult<Vec<(Column, ColumnUse)>> {
    let mut uses = Vec::new();
    let type_of = |column: &Expr| node.inputs().into_iter().find_map(|input| column.get_type(input.schema()).ok());
    for (at, expr) in node.expressions().into_iter().enumerate() {
        let expr = expr.unalias_nested().data;
        if let (LogicalPlan::Projection(_), Expr::Column(column)) = (node, &expr) {
            uses.push((column.clone(), outputs[at].clone()));
            continue;
        }
        expr.apply(|part| {
            let outer = match part {
                Expr::IsNull(operand) | Expr::IsNotNull(operand) if matches!(**operand, Expr::Column(_)) => {
                    return Ok(TreeNodeRecursion::Jump);
                }
                Expr::ScalarFunction(call) if call.name() == RowAction::ASSIGN => {
                    let [value, target, _] = &call.args[..] else { return Ok(TreeNodeRecursion::Continue) };
                    let value = match value {
                        Expr::ScalarFunction(load) if load.name() == LOAD => &load.args[0],
                        value => value,
                    };
                    let Expr::Column(value) = value else { return Ok(TreeNodeRecursion::Continue) };
                    uses.push((value.clone(), type_of(target).map_or(ColumnUse::Computed, ColumnUse::Stored)));
                    return Ok(TreeNodeRecursion::Jump);
                }
                Expr::Column(column) => {
                    uses.push((column.clone(), ColumnUse::Computed));
                    return Ok(TreeNodeRecursion::Continue);
                }
                Expr::ScalarSubquery(subquery) => &subquery.outer_ref_columns,
                Expr::Exists(exists) => &exists.subquery.outer_ref_columns,
                Expr::InSubquery(within) => &within.subquery.outer_ref_columns,
                Expr::SetComparison(comparison) => &comparison.subquery.outer_ref_columns,
                _ => return Ok(TreeNodeRecursion::Continue),
            };
            for reference in outer {
                if let Expr::OuterReferenceColumn(_, column) = reference {
                    uses.push((column.clone(), ColumnUse::Computed));
                }
            }
            Ok(TreeNodeRecursion::Continue)
        })?;
    }
    Ok(uses)
}
