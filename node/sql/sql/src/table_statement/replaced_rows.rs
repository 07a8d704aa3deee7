//! Builds the queries of an INSERT whose REPLACE WHERE names more than partition columns.
//!
//! ```text
//! statement:  INSERT INTO shop.t REPLACE WHERE a > 5 SELECT x FROM u
//!
//! rows:       SELECT CASE action WHEN <insert> THEN __shoal_assign(new, old, 'a') ELSE old END, action
//!             FROM (SELECT a AS old, NULL AS new, CASE WHEN a > 5 THEN <delete> ELSE <keep> END AS action FROM target
//!                   UNION ALL SELECT NULL, x, <insert> FROM u)
//! ```
//!
//! Old and new values have columns of their own, so that the union converts none.

use datafusion::sql::sqlparser::ast::{Expr, Ident, Query, SetExpr, SetOperator, SetQuantifier};

use super::altered_rows::{from_target, qualifier};
use super::new_values::{assigned_name, assigned_rows};
use super::row_change::{ChangeClause, ClauseEffect, ClauseRows};
use super::tree::{alias, alone, call, case, column, derived_table, named, number, select, text};
use super::{AssignedColumn, Insert, RowAction, RowChange};
use crate::table_name::TableName;
use crate::tree;

impl Insert {
    /// The search of a DELETE with the same condition.
    pub(super) fn touched_files(&self, table: &TableName) -> Box<Query> {
        let condition = self.partitions.condition.clone();
        let delete = RowChange {
            operation: "DELETE",
            adds_columns: false,
            restarts_identity: false,
            with: None,
            target: qualifier(table),
            source: None,
            using: Vec::new(),
            clauses: vec![ChangeClause { rows: ClauseRows::Matched, condition, effect: ClauseEffect::Delete }],
            shows_old_values: false,
        };
        delete.touched_files(true)
    }

    pub(super) fn replaced_rows(
        &self,
        table: &TableName,
        columns: &[(String, Option<usize>)],
        targets: &[Option<AssignedColumn>],
    ) -> Option<Box<Query>> {
        let (inserted, both) = (Ident::new("inserted"), Ident::new("old_and_new"));
        let code = |action: RowAction| number(action as usize);
        let nulls = |count: usize| vec![text(None); count];
        let items = |parts: [Vec<Expr>; 3]| {
            parts.into_iter().flatten().enumerate().map(|(at, value)| named(value, part_name(at))).collect()
        };
        let stored = columns.iter().map(|(name, _)| column(&qualifier(table), name)).collect();
        let fate =
            case(None, vec![(self.partitions.condition.clone()?, code(RowAction::Delete))], code(RowAction::Keep));
        let old = from_target(table, items([stored, nulls(targets.len()), vec![fate]]));

        let given = (0..targets.len()).map(|at| column(&inserted, &assigned_name(at))).collect();
        let rows = alone(derived_table(assigned_rows(self.query.clone(), targets), alias(inserted)));
        let new = select(items([nulls(columns.len()), given, vec![code(RowAction::Insert)]]), vec![rows], None, vec![]);

        let (op, set_quantifier) = (SetOperator::Union, SetQuantifier::All);
        let union = tree::query(SetExpr::SetOperation { left: old.body, op, set_quantifier, right: new.body });
        let part = |at: usize| column(&both, &part_name(at));
        let action = part(columns.len() + targets.len());
        let value = |(at, (name, source)): (usize, &(String, Option<usize>))| {
            let assigned = |from| call(RowAction::ASSIGN, vec![part(columns.len() + from), part(at), text(Some(name))]);
            let arm = source.map(|from: usize| (code(RowAction::Insert), assigned(from)));
            case(Some(action.clone()), Vec::from_iter(arm), part(at))
        };
        let values = columns.iter().enumerate().map(value).chain([action.clone()]).enumerate();
        let values = values.map(|(at, value)| named(value, format!("__shoal_value_{at}"))).collect();
        Some(select(values, vec![alone(derived_table(union.into(), alias(both.clone())))], None, Vec::new()))
    }
}

fn part_name(at: usize) -> String {
    format!("__shoal_part_{at}")
}
