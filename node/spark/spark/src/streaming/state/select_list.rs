//! Brings the forms of an aggregation into one: its keys, and all its columns.

use shoal_spark_plan::{Expression, Grouping, Literal, Plan, RelationId, RelationKind, Settings, StructField};
use shoal_types::Result;

use super::is_aggregate_call;
use crate::streaming::analysis::refusal;
use crate::streaming::context::StreamContext;
use crate::streaming::plan_edits::{has_part, replace_parts, without_alias};

pub(super) struct SelectList {
    pub input: RelationId,
    pub keys: Vec<Expression>,
    /// Without aliases.
    pub outputs: Vec<Expression>,
}

impl SelectList {
    pub(super) async fn of(context: &StreamContext, plan: &Plan, id: RelationId) -> Result<Self> {
        let settings = &context.settings;
        let (input, keys, outputs) = match &plan[id].kind {
            RelationKind::Project { input, expressions } => (*input, Vec::new(), expressions.clone()),
            RelationKind::Aggregate(it) if it.grouping == Grouping::All => {
                let is_key = |output: &&Expression| {
                    has_part(output, |part| matches!(part, Expression::Attribute { .. }))
                        && !has_part(output, |part| is_aggregate_call(part, settings))
                };
                (it.input, it.outputs.iter().filter(is_key).cloned().collect(), it.outputs.clone())
            }
            RelationKind::Aggregate(it) if it.grouping == Grouping::Keys && it.is_select_list => {
                let columns = context.fields(plan, it.input).await?;
                let keys = it.keys.iter().map(|key| named_output(key, &it.outputs, &columns, settings).unwrap_or(key));
                (it.input, keys.cloned().collect(), it.outputs.clone())
            }
            RelationKind::Aggregate(it) if it.grouping == Grouping::Keys => {
                (it.input, it.keys.clone(), [&it.keys[..], &it.outputs].concat())
            }
            _ => return Err(refusal("pivot, rollup, cube and grouping sets")),
        };
        if outputs.iter().any(|output| matches!(output, Expression::Star { .. } | Expression::Regex { .. })) {
            return Err(refusal("a star among the columns of an aggregation"));
        }
        let is_session =
            |part: &Expression| matches!(part, Expression::Function { name, .. } if name == "session_window");
        if keys.iter().any(|key| has_part(key, is_session)) {
            return Err(refusal("session_window"));
        }
        Ok(Self { input, keys, outputs: outputs.iter().map(without_alias).cloned().collect() })
    }

    /// Returns the filters and sorts above the step `id`, with its aggregates replaced by their columns.
    pub(super) fn clauses(
        &self,
        plan: &Plan,
        id: RelationId,
        fields: &[StructField],
        settings: &Settings,
    ) -> Result<Vec<(RelationId, RelationKind)>> {
        use RelationKind::{Filter, Having, Sort};
        let (mut inputs, mut clauses) = (vec![id], Vec::new());
        for (above, relation) in plan.relations() {
            let (Filter { input, .. } | Having { input, .. } | Sort { input, .. }) = &relation.kind else { continue };
            if !inputs.contains(input) {
                continue;
            }
            let by_name = |expression: &Expression| {
                let mut expression = expression.clone();
                replace_parts(&mut expression, |part| {
                    let (_, field) = self.outputs.iter().zip(fields).find(|(output, _)| *output == part)?;
                    matches!(part, Expression::Function { .. }).then(|| Expression::column(&field.name))
                });
                match has_part(&expression, |part| is_aggregate_call(part, settings)) {
                    true => Err(refusal("HAVING or ORDER BY with an aggregate that is not selected")),
                    false => Ok(expression),
                }
            };
            let mut clause = relation.kind.clone();
            match &mut clause {
                Sort { order, .. } => {
                    order.iter_mut().try_for_each(|key| by_name(&key.child).map(|it| key.child = it))?
                }
                Filter { condition, .. } | Having { condition, .. } => {
                    clause = Filter { input: *input, condition: by_name(condition)? }
                }
                _ => {}
            }
            inputs.push(above);
            clauses.push((above, clause));
        }
        Ok(clauses)
    }
}

/// Returns the output that a key of SQL names by its position or its alias. A column of the input hides an alias.
fn named_output<'a>(
    key: &Expression,
    outputs: &'a [Expression],
    columns: &[StructField],
    settings: &Settings,
) -> Option<&'a Expression> {
    match key {
        Expression::Literal(Literal::Integer(position)) => {
            outputs.get(usize::try_from(*position).ok()?.checked_sub(1)?)
        }
        Expression::Attribute { name, .. } if name.len() == 1 => {
            let is_meant = |other: &String| settings.same_name(other, &name[0]);
            let aliased =
                outputs.iter().find(|it| matches!(it, Expression::Alias { names, .. } if names.iter().any(is_meant)));
            aliased.filter(|_| !columns.iter().any(|column| is_meant(&column.name)))
        }
        _ => None,
    }
}
