//! The rows as a change leaves them: their columns, their action, and for a change data feed their old values.

use datafusion::common::{JoinType, Result};
use datafusion::execution::FunctionRegistry;
use datafusion::functions_window::expr_fn::row_number;
use datafusion::logical_expr::{Expr, ExprFunctionExt, LogicalPlan, lit};
use shoal_engine::{RowAction, TARGET_TABLE, partition_columns};
use shoal_spark_functions::{CastMode, cast, nullable};
use shoal_spark_plan::{ChangePart, ClauseEffect, ClauseRows};

use super::{ChangeSides, case, change_shape, numbered};
use crate::column::{SparkColumn, reference};
use crate::resolver::Resolver;
use crate::write::table::partition_value;

/// Each is true on its side of the join, and NULL where that side has no row.
const IN_TARGET: &str = "in_target";
const IN_SOURCE: &str = "in_source";
/// The position of the clause that applies.
const CLAUSE: &str = "clause";
const ACTION: &str = "action";
const FINAL_ACTION: &str = "final_action";

impl Resolver<'_> {
    pub(super) fn changed_rows(&mut self, mut sides: ChangeSides<'_>) -> Result<LogicalPlan> {
        let (change, shape) = (sides.change, change_shape(sides.change));
        if shape.has_source {
            sides.target = self.extend(sides.target, vec![(IN_TARGET.into(), lit(true))])?;
            sides.source = self.extend(sides.source, vec![(IN_SOURCE.into(), lit(true))])?;
        }
        let (kind, unchanged) = match (shape.removes_rows, shape.inserts) {
            (true, true) => {
                let is_new = is_among(ClauseRows::OnlyInSource);
                (JoinType::Full, case(vec![(is_new, code(RowAction::Skip))], code(RowAction::Keep)))
            }
            (true, false) => (JoinType::Left, code(RowAction::Keep)),
            (false, _) => (JoinType::Right, code(RowAction::Skip)),
        };
        self.join_sides(&mut sides, kind)?;
        let (mut choices, mut actions) = (Vec::new(), Vec::new());
        for (at, clause) in (0_i64..).zip(&change.clauses) {
            let mut condition = self.clause_condition(&sides, clause)?;
            if shape.has_source {
                // A nested CASE, so that the condition sees only the rows that it is about.
                condition = case(vec![(is_among(clause.rows), condition)], lit(false));
            }
            let action = match (&clause.effect, clause.rows) {
                (ClauseEffect::Delete, _) => RowAction::Delete,
                (_, ClauseRows::OnlyInSource) => RowAction::Insert,
                _ => RowAction::Update,
            };
            choices.push((condition, lit(at)));
            actions.push((applies(at), code(action)));
        }
        let (mut fields, action) = (self.new_columns(&sides)?, self.final_action(&sides)?);
        let mut outputs: Vec<_> = fields.iter().map(|(id, _)| reference(id)).chain([reference(FINAL_ACTION)]).collect();
        outputs.extend(sides.target.visible().filter(|_| change.shows_old_values).map(SparkColumn::expr));
        fields.push((ACTION.into(), case(actions, unchanged)));
        let rows = self.extend(sides.target, vec![(CLAUSE.into(), case(choices, lit(-1_i64)))])?;
        let rows = self.extend(rows, fields)?;
        numbered(self.extend(rows, vec![(FINAL_ACTION.into(), action)])?.plan, outputs)
    }

    fn new_columns(&mut self, sides: &ChangeSides<'_>) -> Result<Vec<(String, Expr)>> {
        let (columns, partitions) = (sides.target.values()?, partition_columns(self.session, TARGET_TABLE));
        let mut arms = vec![Vec::new(); columns.len()];
        for (at, clause) in (0_i64..).zip(&sides.change.clauses) {
            for (column, value) in self.assigned_values(sides, clause)? {
                let value = if partitions.contains(&column) { partition_value(value) } else { value.expr };
                arms[column].push((applies(at), value));
            }
        }
        let (context, mut fields) = (self.context(sides.target.plan.schema()), Vec::new());
        for (old, arms) in columns.into_iter().zip(arms) {
            let (id, to) = (self.new_id(&old.name), nullable(&old.data_type));
            let old = if arms.is_empty() { old } else { cast(old, &to, CastMode::Ansi, context)? };
            fields.push((id, case(arms, old.expr)));
        }
        Ok(fields)
    }

    /// Keeps one of a row's several matches, and skips the rows of files that are only searched.
    fn final_action(&self, sides: &ChangeSides<'_>) -> Result<Expr> {
        let mut action = reference(ACTION);
        let ChangePart::MergedRows { rewritten_files, ranks_matches } = sides.change.part else { return Ok(action) };
        if ranks_matches {
            let rank = row_number().partition_by(sides.ids.clone()).order_by(vec![action.clone().sort(false, false)]);
            action = self.session.udf(RowAction::SINGLE_MATCH)?.call(vec![action, rank.build()?]);
        }
        Ok(case(vec![(sides.file()?.gt_eq(lit(rewritten_files as i64)), code(RowAction::Skip))], action))
    }
}

fn is_among(rows: ClauseRows) -> Expr {
    match rows {
        ClauseRows::Matched => reference(IN_TARGET).is_not_null().and(reference(IN_SOURCE).is_not_null()),
        ClauseRows::OnlyInSource => reference(IN_TARGET).is_null(),
        ClauseRows::OnlyInTarget => reference(IN_SOURCE).is_null(),
    }
}

fn applies(clause: i64) -> Expr {
    reference(CLAUSE).eq(lit(clause))
}

fn code(action: RowAction) -> Expr {
    lit(action as i64)
}
