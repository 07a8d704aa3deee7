//! An aggregation of a stream: the state has a row of partial results for each group.
//!
//! ```text
//! state  = merge(old state ∪ partials(batch)), without the groups that the last watermark has closed
//! output = results(state): all groups, the changed ones, or those that this watermark closes
//! ```

use shoal_spark_plan::{
    Aggregate, Expression, Grouping, Plan, RelationId, RelationKind, Settings, SparkType, StructField,
};
use shoal_types::Result;

use super::partials::{Partials, is_aggregate_call};
use super::select_list::SelectList;
use super::{Expiry, IS_CHANGED, Operator, state_column};
use crate::streaming::analysis::{OutputMode, refusal};
use crate::streaming::context::StreamContext;
use crate::streaming::plan_edits::{boolean, call, field_of, kind_mut, long, replace_parts, union, without_alias};
use crate::streaming::watermark::delay_ms_of;

pub(super) struct StreamAggregate {
    input: RelationId,
    keys: Vec<Expression>,
    partials: Partials,
    /// The step's columns, from those of the state.
    results: Vec<Expression>,
    clauses: Vec<(RelationId, RelationKind)>,
    pub mode: OutputMode,
    pub expiry: Option<Expiry>,
    pub meaning: String,
    pub names: Vec<String>,
}

impl StreamAggregate {
    /// Also returns the types of the state.
    pub(super) async fn analyze(
        context: &StreamContext,
        plan: &Plan,
        id: RelationId,
        mode: OutputMode,
    ) -> Result<(Operator, Vec<SparkType>)> {
        let (settings, fields) = (&context.settings, context.fields(plan, id).await?);
        let list = SelectList::of(context, plan, id).await?;
        let clauses = list.clauses(plan, id, &fields, settings)?;
        let SelectList { input, keys, outputs: mut results } = list;

        let mut calls = Vec::new();
        for result in &mut results {
            replace_parts(result, |part| {
                is_aggregate_call(part, settings).then(|| part.clone()).inspect(|it| calls.push(it.clone()))
            });
        }
        let typed = context.fields_of(plan, grouped(input, keys.clone(), calls.clone())).await?;
        let (key_fields, call_fields) = typed.split_at(keys.len());
        let (mut partials, mut finished) = (Partials { key_count: keys.len(), ..Partials::default() }, Vec::new());
        for (whole, field) in calls.iter().zip(call_fields) {
            finished.push(
                partials.add_call(whole, &field.data_type)?.cast(shoal_spark_functions::nullable(&field.data_type)),
            );
        }
        for result in &mut results {
            replace_parts(result, |part| match calls.iter().position(|whole| whole == part) {
                Some(at) => Some(finished[at].clone()),
                None => key_in_state(part, &keys, key_fields, settings),
            });
        }

        let expiry = match mode {
            OutputMode::Complete => None,
            _ => closing_time(context, plan, input, &keys, key_fields).await?.map(|time| Expiry { time, delay_ms: 0 }),
        };
        if mode == OutputMode::Append && expiry.is_none() {
            return Err(mode.refusal("OPERATION", "streaming aggregations without a watermark on one of their keys"));
        }
        let state = context.fields_of(plan, grouped(input, keys.clone(), partials.computed.clone())).await?;
        let meaning = format!("{} by {} keys", partials.functions.join(", "), keys.len());
        let names = typed.into_iter().map(|field| field.name).collect();
        let aggregate = Self { input, keys, partials, results, clauses, mode, expiry, meaning, names };
        Ok((Operator::Aggregate(aggregate.into()), state.into_iter().map(|field| field.data_type).collect()))
    }

    /// Returns the next state.
    pub(super) fn merge(&self, plan: &mut Plan, old: RelationId, is_open: Expression) -> Result<RelationId> {
        // Without keys there is a row even for an empty batch, which Spark counts as a change too.
        let computed = [&self.partials.computed[..], &[call(">=", [call("count", [long(1)]), long(0)])]].concat();
        let new = plan.add(grouped(self.input, self.keys.clone(), computed))?;
        let input = plan.add(union(old, new))?;
        let input = plan.add(RelationKind::Filter { input, condition: is_open })?;
        let merged = [&self.partials.merged[..], &[call("bool_or", [Expression::column(IS_CHANGED)])]].concat();
        plan.add(grouped(input, (0..self.keys.len()).map(state_column).collect(), merged))
    }

    /// Makes the step `id` give its rows from the state.
    pub(super) fn emit(
        &self,
        plan: &mut Plan,
        id: RelationId,
        state: RelationId,
        stays_open: Expression,
    ) -> Result<()> {
        let condition = match self.mode {
            OutputMode::Complete => boolean(true),
            OutputMode::Update => Expression::column(IS_CHANGED),
            OutputMode::Append => call("not", [stays_open]),
        };
        let input = plan.add(RelationKind::Filter { input: state, condition })?;
        let rows = plan.add(RelationKind::Project { input, expressions: self.results.clone() })?;
        // The original gives no row, only the names by which later steps know the columns.
        let input = plan.add(plan[id].kind.clone())?;
        let names = plan.add(RelationKind::Limit { input, rows: 0 })?;
        *kind_mut(plan, id)? = union(names, rows);
        self.clauses.iter().try_for_each(|(above, clause)| kind_mut(plan, *above).map(|kind| *kind = clause.clone()))
    }
}

fn grouped(input: RelationId, keys: Vec<Expression>, outputs: Vec<Expression>) -> RelationKind {
    RelationKind::Aggregate(Aggregate { input, keys, grouping: Grouping::Keys, outputs, is_select_list: false }.into())
}

/// Returns what a part of a select list is in the state, if it is a key or a field of one.
fn key_in_state(
    part: &Expression,
    keys: &[Expression],
    fields: &[StructField],
    settings: &Settings,
) -> Option<Expression> {
    if let Some(at) = keys.iter().position(|key| without_alias(key) == part) {
        return Some(state_column(at));
    }
    let Expression::Attribute { name, .. } = part else { return None };
    name.iter().enumerate().find_map(|(depth, word)| {
        let at = fields.iter().position(|field| settings.same_name(&field.name, word))?;
        Some(name[depth + 1..].iter().fold(state_column(at), |child, name| field_of(child, name)))
    })
}

/// Returns the time of a group that the watermark must reach, if a key is the event time or a window of it.
async fn closing_time(
    context: &StreamContext,
    plan: &Plan,
    input: RelationId,
    keys: &[Expression],
    fields: &[StructField],
) -> Result<Option<Expression>> {
    for (at, (key, field)) in keys.iter().zip(fields).enumerate() {
        let (time, closing) = match (without_alias(key), &field.data_type) {
            (Expression::Function { name, arguments, .. }, _) if name == "window" && !arguments.is_empty() => {
                (&arguments[0], field_of(state_column(at), "end"))
            }
            (_, SparkType::Struct(parts)) if parts.iter().map(|part| &part.name).eq(["start", "end"]) => {
                return Err(refusal("a window of time that is computed before its groupBy"));
            }
            (key, _) => (key, state_column(at)),
        };
        let time = context.fields_of(plan, RelationKind::Project { input, expressions: vec![time.clone()] }).await?;
        if time.iter().any(|field| field.data_type == SparkType::Timestamp && delay_ms_of(field).is_some()) {
            return Ok(Some(closing));
        }
    }
    Ok(None)
}
