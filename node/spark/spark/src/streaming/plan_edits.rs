//! Finds and replaces the steps of a plan, also inside its views, and builds small expressions.

use std::sync::Arc;

use shoal_spark_plan::{
    Expression, Literal, PinnedValues, Plan, Query, RelationId, RelationKind, SetOperation, SetOperator, StreamStep,
};
use shoal_types::{Error, Result};

use super::source::SourceSpec;

/// A relation, and the views through which the whole plan reaches it.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Place {
    pub views: Vec<RelationId>,
    pub id: RelationId,
}

impl Place {
    /// Returns the plan that has the relation.
    pub(super) fn plan_in<'a>(&self, whole: &'a mut Plan) -> Result<&'a mut Plan> {
        self.views.iter().try_fold(whole, |plan, view| match kind_mut(plan, *view)? {
            RelationKind::View { plan, .. } => Ok(Arc::make_mut(plan)),
            _ => Err(Error::bug("a stream's plan has lost a view")),
        })
    }
}

pub(super) fn kind_mut(plan: &mut Plan, id: RelationId) -> Result<&mut RelationKind> {
    let found = plan.relations_mut().find(|(other, _)| *other == id);
    found.map(|(_, relation)| &mut relation.kind).ok_or_else(|| Error::bug("a stream's plan has lost a step"))
}

/// Whether a bound plan reads a stream.
pub(crate) fn is_streaming(plan: &Plan) -> Result<bool> {
    Ok(plan.all_relations()?.iter().any(|it| matches!(it.kind, RelationKind::Stream(StreamStep::Source(_)))))
}

/// Returns a query that has the columns of a streaming one, and can be planned. `None` for any other.
pub(crate) fn as_batch_query(query: &Query) -> Result<Option<Query>> {
    if !is_streaming(&query.plan)? {
        return Ok(None);
    }
    let mut batch = query.clone();
    for_each_plan(&mut batch.plan, &mut |plan| {
        for (_, relation) in plan.relations_mut() {
            relation.kind = match &relation.kind {
                RelationKind::Stream(StreamStep::Source(read)) => SourceSpec::of(read, &query.settings)?.as_batch(),
                RelationKind::Stream(StreamStep::DeduplicateWithinWatermark { input, columns }) => {
                    RelationKind::Deduplicate { input: *input, columns: columns.clone() }
                }
                _ => continue,
            };
        }
        Ok(())
    })?;
    Ok(Some(batch))
}

/// Gives all jobs of a micro-batch, and its repetition, one clock and the same draws.
pub(super) fn pin_to_batch(plan: &mut Plan, time_ms: i64, seed: i64, is_own: impl Fn(&str) -> bool) -> Result<()> {
    let mut calls = 0_i64;
    for_each_plan(plan, &mut |plan| {
        plan.pin(|_, name| {
            calls += 1;
            (!is_own(name)).then_some(PinnedValues { time: time_ms * 1000, seed: seed ^ (calls << 32) })
        });
        Ok(())
    })
}

pub(super) fn for_each_plan(plan: &mut Plan, edit: &mut dyn FnMut(&mut Plan) -> Result<()>) -> Result<()> {
    for (_, relation) in plan.relations_mut() {
        if let RelationKind::View { plan, .. } = &mut relation.kind {
            for_each_plan(Arc::make_mut(plan), edit)?;
        }
    }
    edit(plan)
}

pub(super) fn union(left: RelationId, right: RelationId) -> RelationKind {
    let (operator, by_name) = (SetOperator::Union, false);
    RelationKind::SetOperation(SetOperation {
        left,
        right,
        operator,
        is_all: true,
        by_name,
        allows_missing_columns: false,
    })
}

pub(super) fn call<const N: usize>(name: &str, arguments: [Expression; N]) -> Expression {
    Expression::call(name, arguments.into())
}

pub(super) fn long(number: i64) -> Expression {
    Literal::Long(number).into()
}

pub(super) fn boolean(value: bool) -> Expression {
    Literal::Boolean(value).into()
}

pub(super) fn field_of(child: Expression, name: &str) -> Expression {
    Expression::Extract { child: child.into(), key: Box::new(Literal::String(name.into()).into()) }
}

pub(super) fn without_alias(mut expression: &Expression) -> &Expression {
    while let Expression::Alias { child, .. } = expression {
        expression = child;
    }
    expression
}

/// Whether an expression or any part of it passes a test.
pub(super) fn has_part(expression: &Expression, test: impl Fn(&Expression) -> bool) -> bool {
    let mut pending = vec![expression];
    std::iter::from_fn(|| pending.pop().inspect(|part| part.push_children(&mut pending))).any(test)
}

/// Replaces the outermost parts for which `replacement` gives something.
pub(super) fn replace_parts(
    expression: &mut Expression,
    mut replacement: impl FnMut(&Expression) -> Option<Expression>,
) {
    use Expression::*;
    let mut pending = vec![expression];
    while let Some(part) = pending.pop() {
        if let Some(other) = replacement(part) {
            *part = other;
            continue;
        }
        match part {
            Function { arguments, .. } | Python { arguments, .. } => pending.extend(arguments.iter_mut().rev()),
            Alias { child, .. } | Cast { child, .. } => pending.push(child),
            Extract { child, key } => pending.extend([&mut **key, &mut **child]),
            _ => {}
        }
    }
}
