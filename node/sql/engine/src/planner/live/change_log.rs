//! Plans over a log of changes. Each looks at the rows of a key in the order of their appends.

use std::sync::Arc;

use arrow::datatypes::{DataType, Field, Fields};
use datafusion::common::{Result as DfResult, ScalarValue};
use datafusion::execution::registry::FunctionRegistry;
use datafusion::execution::session_state::SessionState;
use datafusion::logical_expr::expr::WindowFunction;
use datafusion::logical_expr::{Expr, ExprFunctionExt, LogicalPlan, Operator, Window, binary_expr, ident, lit, when};
use shoal_optimizer::{BARRIER_COLUMN, with_columns};
use shoal_sql::APPEND_COLUMN;
use shoal_types::LiveDefinition;

use crate::relations::columns::{conform, filter, project, union_all};
use crate::relations::live_rows::WEIGHT;

const DELETED: &str = LiveDefinition::DELETED_COLUMN;

/// The append of the next row with the same key.
const NEXT: &str = BARRIER_COLUMN;

/// The append of rows that are not logged yet.
const NEW: i64 = i64::MAX;

/// The names of the columns of a primary key.
pub(crate) fn key_columns(definition: &LiveDefinition) -> Vec<String> {
    let places = definition.primary_key().unwrap_or_default();
    places.into_iter().filter_map(|at| Some(definition.columns.get(at)?.0.clone())).collect()
}

pub(crate) struct ChangeLog<'a> {
    pub session: &'a SessionState,
    pub definition: &'a LiveDefinition,
    /// With `_deleted` and `_append`. No append has two of one key.
    pub rows: LogicalPlan,
}

impl ChangeLog<'_> {
    pub(crate) fn last_changes(self) -> DfResult<LogicalPlan> {
        filter(self.with_neighbours(&Fields::empty())?, ident(NEXT).is_null())
    }

    pub(crate) fn present_rows(self) -> DfResult<LogicalPlan> {
        filter(self.with_neighbours(&Fields::empty())?, ident(NEXT).is_null().and(ident(DELETED).is_not_true()))
    }

    /// The present rows, and the deletes after an append that are the last of their keys.
    pub(crate) fn cleaned(self, deletes_after: u64) -> DfResult<LogicalPlan> {
        let is_recent = ident(APPEND_COLUMN).gt(lit(i64::try_from(deletes_after).unwrap_or(i64::MAX)));
        filter(self.last_changes()?, ident(DELETED).is_not_true().or(is_recent))
    }

    pub(crate) fn unchanged_keys(self, since: u64) -> DfResult<LogicalPlan> {
        let key = key_columns(self.definition).into_iter().map(ident).collect();
        project(filter(self.present_rows()?, ident(APPEND_COLUMN).lt_eq(lit(since.cast_signed())))?, key)
    }

    /// The rows that have gone since an append, with a [`WEIGHT`] of -1, and those that have come, with 1.
    pub(crate) fn signed_rows(self, since: u64) -> DfResult<LogicalPlan> {
        let is_new = |column: &str| ident(column).gt(lit(since.cast_signed()));
        let weight = when(is_new(APPEND_COLUMN).and(ident(NEXT).is_null()), lit(1_i64))
            .when((!is_new(APPEND_COLUMN)).and(is_new(NEXT)), lit(-1_i64))
            .end()?;
        let counts = ident(DELETED).is_not_true().and(weight.clone().is_not_null());
        with_columns(filter(self.with_neighbours(&Fields::empty())?, counts)?, vec![weight.alias(WEIGHT)])
    }

    /// The changes after which the log stands for these rows. `_deleted` is NULL where two of them have one key.
    pub(crate) fn changes_to(self, rows: LogicalPlan, logged: &Fields) -> DfResult<LogicalPlan> {
        let append = Arc::new(Field::new(APPEND_COLUMN, DataType::Int64, true));
        let fields: Fields = logged.iter().cloned().chain([append]).collect();
        let rows = with_columns(rows, vec![lit(false).alias(DELETED), lit(NEW).alias(APPEND_COLUMN)])?;
        let both = Self { rows: union_all(vec![conform(self.rows, &fields)?, conform(rows, &fields)?])?, ..self };
        let key = key_columns(self.definition);
        let compared: Fields = logged.iter().filter(|field| !key.contains(field.name())).cloned().collect();
        let differs = (compared.iter().enumerate()).fold(lit(false), |any, (at, field)| {
            any.or(binary_expr(ident(field.name()), Operator::IsDistinctFrom, ident(earlier_name(at))))
        });
        let (is_new, is_last) = (ident(APPEND_COLUMN).eq(lit(NEW)), ident(NEXT).is_null());
        let is_change = when(is_new.clone(), differs.or(!is_last.clone()))
            .otherwise(is_last.clone().and(ident(DELETED).is_not_true()))?;
        let deleted = when(is_last, !is_new).otherwise(lit(ScalarValue::Boolean(None)))?;
        let values = logged.iter().skip(1).map(|field| ident(field.name()));
        let exprs = [deleted.alias(DELETED)].into_iter().chain(values).collect();
        project(filter(both.with_neighbours(&compared)?, is_change)?, exprs)
    }

    /// Adds [`NEXT`], and the values that some columns have in the row before.
    fn with_neighbours(self, earlier: &Fields) -> DfResult<LogicalPlan> {
        let key: Vec<Expr> = key_columns(self.definition).into_iter().map(ident).collect();
        let neighbour = |function: &str, column: &str| {
            let call = Expr::from(WindowFunction::new(self.session.udwf(function)?, vec![ident(column)]));
            call.partition_by(key.clone()).order_by(vec![ident(APPEND_COLUMN).sort(true, false)]).build()
        };
        let mut calls = vec![neighbour("lead", APPEND_COLUMN)?.alias(NEXT)];
        for (at, field) in earlier.iter().enumerate() {
            calls.push(neighbour("lag", field.name())?.alias(earlier_name(at)));
        }
        // Without their table, the columns are those that the calls name, and filters on the key get past them.
        let fields = self.rows.schema().fields().clone();
        Window::try_new(calls, Arc::new(conform(self.rows, &fields)?)).map(LogicalPlan::Window)
    }
}

fn earlier_name(at: usize) -> String {
    format!("__earlier_{at}")
}
