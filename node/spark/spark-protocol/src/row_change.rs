//! Decodes `df.mergeInto`, and `delete`, `update` and `merge` of a `DeltaTable`.

use bytes::Bytes;
use shoal_spark_plan::{
    ChangeClause, ChangeTarget, ClauseEffect, ClauseRows, Command, Expression, MergeSource, RowChange, TableAddress,
};
use shoal_spark_sql::parse_name;
use shoal_types::Result;

use crate::decoder::{PlanDecoder, decode, invalid, missing};
use crate::delta::{address, relation_kind};
use crate::messages::commands::MergeIntoTableCommand;
use crate::messages::expressions::{self, ExpressionKind, MergeAction};
use crate::messages::extensions::delta::{self, ActionKind};
use crate::messages::relations::{Relation, RelationCommon, RelationKind};

impl PlanDecoder<'_> {
    pub(crate) fn delete_or_update(&mut self, it: delta::UpdateTable, updates: bool) -> Result<Command> {
        let target = self.change_target(it.target)?;
        let effect = if updates { self.assignments(it.assignments)? } else { ClauseEffect::Delete };
        let clause = self.change_clause(ClauseRows::Matched, it.condition, effect)?;
        RowChange::command(target, None, vec![clause], self.plan)
    }

    pub(crate) fn delta_merge(&mut self, it: delta::MergeIntoTable) -> Result<Command> {
        let (target, mut clauses) = (self.change_target(it.target)?, Vec::new());
        let (input, on) = (self.relation(it.source)?, self.expression(it.condition)?);
        for (rows, action) in with_rows([it.matched_actions, it.not_matched_actions, it.not_matched_by_source_actions])
        {
            let delta::Action { condition, kind } = decode(action)?;
            let effect = match kind.ok_or_else(|| missing("action of a merge"))? {
                ActionKind::DeleteAction(_) => ClauseEffect::Delete,
                ActionKind::UpdateAction(it) | ActionKind::InsertAction(it) => self.assignments(it.assignments)?,
                ActionKind::UpdateStarAction(_) | ActionKind::InsertStarAction(_) => ClauseEffect::AssignAll,
            };
            clauses.push(self.change_clause(rows, condition, effect)?);
        }
        let source = MergeSource { input, on, evolves_schema: it.with_schema_evolution };
        RowChange::command(target, Some(source), clauses, self.plan)
    }

    pub(crate) fn merge_into(&mut self, bytes: Bytes) -> Result<Command> {
        let it: MergeIntoTableCommand = decode(bytes)?;
        let (table, mut clauses) = (TableAddress::of(parse_name(&it.target_table_name)?), Vec::new());
        let (input, on) = (self.relation(it.source_table_plan)?, self.expression(it.merge_condition)?);
        for (rows, action) in with_rows([it.match_actions, it.not_matched_actions, it.not_matched_by_source_actions]) {
            let Some(ExpressionKind::MergeAction(action)) = decode::<expressions::Expression>(action)?.kind else {
                return Err(missing("action of a merge"));
            };
            let MergeAction { action_type, condition, assignments } = decode(action)?;
            let effect = match action_type {
                1 => ClauseEffect::Delete,
                2 | 4 => self.assignments(assignments)?,
                3 | 5 => ClauseEffect::AssignAll,
                _ => return Err(missing("action of a merge")),
            };
            clauses.push(self.change_clause(rows, condition, effect)?);
        }
        let source = MergeSource { input, on, evolves_schema: it.with_schema_evolution };
        RowChange::command(ChangeTarget { table, alias: None, plan_ids: Vec::new() }, Some(source), clauses, self.plan)
    }

    /// Decodes a scan below aliases. It is not added to the plan, where it would count as a read of all rows.
    fn change_target(&mut self, mut bytes: Bytes) -> Result<ChangeTarget> {
        let (mut alias, mut plan_ids) = (None, Vec::new());
        loop {
            let Relation { common, kind } = decode(bytes)?;
            plan_ids.extend(self.renumber(decode::<RelationCommon>(common)?.plan_id));
            match kind {
                Some(RelationKind::SubqueryAlias(it)) => (alias, bytes) = (alias.or(Some(it.alias)), it.input),
                Some(RelationKind::Extension(it)) if let delta::RelationKind::Scan(it) = relation_kind(it.clone())? => {
                    plan_ids.reverse();
                    return Ok(ChangeTarget { table: address(it.table)?, alias, plan_ids });
                }
                _ => return Err(invalid("only a table can be changed")),
            }
        }
    }

    fn change_clause(
        &mut self,
        rows: ClauseRows,
        condition: Option<Bytes>,
        effect: ClauseEffect,
    ) -> Result<ChangeClause> {
        if let (ClauseRows::OnlyInSource, ClauseEffect::Delete) | (ClauseRows::OnlyInTarget, ClauseEffect::AssignAll) =
            (rows, &effect)
        {
            return Err(invalid("a clause about rows without a match needs the other side"));
        }
        Ok(ChangeClause { rows, condition: condition.map(|bytes| self.expression(bytes)).transpose()?, effect })
    }

    fn assignments(&mut self, all: Vec<Bytes>) -> Result<ClauseEffect> {
        let assignment = |decoder: &mut Self, bytes| {
            let delta::Assignment { field, value } = decode(bytes)?;
            match decoder.expression(field)? {
                Expression::Attribute { name, .. } => Ok((name, decoder.expression(value)?)),
                _ => Err(invalid("only a column or a field can be set")),
            }
        };
        self.each(all, assignment).map(ClauseEffect::Assign)
    }
}

fn with_rows(actions: [Vec<Bytes>; 3]) -> impl Iterator<Item = (ClauseRows, Bytes)> {
    let kinds = [ClauseRows::Matched, ClauseRows::OnlyInSource, ClauseRows::OnlyInTarget].into_iter().zip(actions);
    kinds.flat_map(|(rows, actions)| actions.into_iter().map(move |action| (rows, action)))
}
