//! An inner join of two streams. Each side keeps its rows as a state, and a batch gives the pairs with a new row.
//!
//! A row is dropped once only late rows could match it. So the bounds found here change no result.

use shoal_spark_plan::{Expression, Join, Plan, RelationId, RelationKind, SparkType, StructField};
use shoal_types::{Error, Result};

use super::{Expiry, IS_CHANGED, Operator, state_column, state_name};
use crate::streaming::context::StreamContext;
use crate::streaming::plan_edits::{boolean, call, has_part, kind_mut, long, union};
use crate::streaming::watermark::{delay_ms_of, is_after};

/// The columns that mark the new rows of the left and of the right side.
const IS_NEW: [&str; 2] = ["_left_is_new", "_right_is_new"];

pub(super) struct JoinSide {
    input: RelationId,
    is_right: bool,
    event_time: Option<usize>,
    /// The latest event time of the other side that a row can match. The state has it after the input's columns.
    deadline: Option<Expression>,
    pub names: Vec<String>,
}

impl JoinSide {
    /// Also returns the types of the state.
    pub(super) async fn analyze(
        context: &StreamContext,
        plan: &Plan,
        join: &Join,
        is_right: bool,
    ) -> Result<(Operator, Vec<SparkType>)> {
        let (input, other) = if is_right { (join.right, join.left) } else { (join.left, join.right) };
        let fields = context.fields(plan, input).await?;
        let event_time = fields.iter().position(|field| delay_ms_of(field).is_some() && is_time(field));
        let deadline = find_deadline(context, plan, join, input, other).await;
        let (names, mut types): (_, Vec<_>) = fields.into_iter().map(|field| (field.name, field.data_type)).unzip();
        types.extend(deadline.as_ref().map(|_| SparkType::Timestamp));
        Ok((Operator::Join(Box::new(Self { input, is_right, event_time, deadline, names })), types))
    }

    pub(super) fn expiry(&self) -> Option<Expiry> {
        self.deadline.as_ref().map(|_| Expiry { time: state_column(self.names.len()), delay_ms: 0 })
    }

    /// Returns the next state.
    pub(super) fn extend(&self, plan: &mut Plan, old: RelationId, late_ms: i64) -> Result<RelationId> {
        let added = Vec::from_iter(self.deadline.iter().cloned().chain([boolean(true)]));
        let names = Vec::from_iter((0..self.names.len() + added.len()).map(state_name));
        let aliases = added.into_iter().zip(&names[self.names.len()..]).map(|(it, name)| it.alias(name)).collect();
        let input = plan.add(RelationKind::WithColumns { input: self.input, aliases })?;
        let input = plan.add(RelationKind::ToDf { input, names })?;
        let condition = self.event_time.map_or(boolean(true), |at| is_after(state_column(at), late_ms));
        let new = plan.add(RelationKind::Filter { input, condition })?;
        plan.add(union(old, new))
    }

    /// Makes the join `id` read this side from its state. The right side comes last, and leaves out the old pairs.
    pub(super) fn emit(&self, plan: &mut Plan, id: RelationId, state: RelationId) -> Result<()> {
        let RelationKind::Join(mut join) = plan[id].kind.clone() else {
            return Err(Error::bug("a stream's plan has lost a join"));
        };
        // The input gives no row, only the names by which the condition knows the columns.
        let aliases = vec![boolean(true).alias(IS_NEW[usize::from(self.is_right)])];
        let input = plan.add(RelationKind::WithColumns { input: self.input, aliases })?;
        let names = plan.add(RelationKind::Limit { input, rows: 0 })?;
        let expressions = (0..self.names.len()).map(state_column).chain([Expression::column(IS_CHANGED)]).collect();
        let rows = plan.add(RelationKind::Project { input: state, expressions })?;
        *(if self.is_right { &mut join.right } else { &mut join.left }) = plan.add(union(names, rows))?;
        let mut step = RelationKind::Join(join);
        if self.is_right {
            let (input, condition) = (plan.add(step)?, call("or", IS_NEW.map(Expression::column)));
            let input = plan.add(RelationKind::Filter { input, condition })?;
            step = RelationKind::Drop { input, columns: Vec::new(), names: IS_NEW.map(Into::into).into() };
        }
        kind_mut(plan, id).map(|kind| *kind = step)
    }
}

/// Looks for `own time >= other event time ± intervals` among the terms of the condition, and solves it for that time.
async fn find_deadline(
    context: &StreamContext,
    plan: &Plan,
    join: &Join,
    own: RelationId,
    other: RelationId,
) -> Option<Expression> {
    let field = |input, expression: Expression| async move {
        context.fields_of(plan, RelationKind::Project { input, expressions: vec![expression] }).await.ok()?.pop()
    };
    for name in &join.using {
        let column = Expression::column(name);
        if field(other, column.clone()).await.is_some_and(|it| delay_ms_of(&it).is_some() && is_time(&it))
            && field(own, column.clone()).await.is_some_and(|it| is_time(&it))
        {
            return Some(or_at_once(column));
        }
    }
    for (greater, mut lesser) in comparisons(join.condition.as_ref()?) {
        let mut deadline = greater.clone();
        while let Expression::Function { name, arguments, .. } = lesser
            && let ("+" | "-", [time, span]) = (name.as_str(), &arguments[..])
            && !has_part(span, |part| matches!(part, Expression::Attribute { .. }))
            && field(own, span.clone()).await?.data_type == SparkType::DayTimeInterval
        {
            (deadline, lesser) = (call(if name == "+" { "-" } else { "+" }, [deadline, span.clone()]), time);
        }
        // In a self-join, a name may fit either side.
        if field(other, lesser.clone()).await.is_some_and(|it| delay_ms_of(&it).is_some() && is_time(&it))
            && field(own, lesser.clone()).await.is_none()
            && field(other, greater.clone()).await.is_none()
            && field(own, deadline.clone()).await.is_some_and(|it| is_time(&it))
        {
            return Some(or_at_once(deadline));
        }
    }
    None
}

/// Returns pairs of which the first is at least the second wherever the condition holds.
fn comparisons(condition: &Expression) -> Vec<(&Expression, &Expression)> {
    let (mut terms, mut pairs) = (vec![condition], Vec::new());
    while let Some(term) = terms.pop() {
        let Expression::Function { name, arguments, .. } = term else { continue };
        match (name.as_str(), &arguments[..]) {
            ("and", all) => terms.extend(all),
            (">" | ">=", [greater, lesser]) | ("<" | "<=", [lesser, greater]) => pairs.push((greater, lesser)),
            ("=" | "==", [one, other]) => pairs.extend([(one, other), (other, one)]),
            ("between", [value, low, high]) => pairs.extend([(value, low), (high, value)]),
            _ => {}
        }
    }
    pairs
}

/// A row whose deadline is NULL matches nothing.
fn or_at_once(deadline: Expression) -> Expression {
    call("coalesce", [deadline, call("timestamp_millis", [long(0)])])
}

fn is_time(field: &StructField) -> bool {
    field.data_type == SparkType::Timestamp
}
