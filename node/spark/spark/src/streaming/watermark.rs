//! Event time: which column has it, and how far it has come.

use serde::{Deserialize, Serialize};
use shoal_spark_plan::{
    DRAWS, EVENT_TIME_KEY, Expression, Plan, RelationId, RelationKind, SparkType, StreamStep, StructField, spark_error,
};
use shoal_spark_sql::parse_name;
use shoal_types::{Error, Result};

use super::analysis::refusal;
use super::context::StreamContext;
use super::options::parse_duration_ms;
use super::plan_edits::{Place, boolean, call, has_part, kind_mut, long};

/// In ms since 1970.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct Watermarks {
    /// That of the batch before. Rows up to it are late, and their state is gone.
    pub late: i64,
    /// That of the next batch, which closes the windows up to it.
    pub closing: i64,
    /// By `withWatermark`.
    pub each: Vec<i64>,
}

/// One `withWatermark`.
pub(super) struct EventTime {
    place: Place,
    column: String,
    pub delay_ms: i64,
}

impl EventTime {
    /// Checks the step, and makes it mark its column in `sample`.
    pub(super) async fn mark(context: &StreamContext, sample: &mut Plan, place: Place) -> Result<Self> {
        let plan = place.plan_in(sample)?;
        let RelationKind::Stream(StreamStep::Watermark { input, column, delay }) = plan[place.id].kind.clone() else {
            return Err(Error::bug("a stream's plan has lost a watermark"));
        };
        let name = parse_name(&column).unwrap_or_else(|_| vec![column]);
        let Ok([column]) = <[String; 1]>::try_from(name) else { return Err(refusal("a watermark on a nested field")) };
        let time = RelationKind::Project { input, expressions: vec![Expression::column(&column)] };
        if context.fields_of(plan, time).await?.iter().any(|field| field.data_type != SparkType::Timestamp) {
            let what = format!("The event time `{column}` must have the type \"TIMESTAMP\".");
            return Err(spark_error("EVENT_TIME_IS_NOT_ON_TIMESTAMP_TYPE", what));
        }
        let delay_ms = parse_duration_ms(&delay)?;
        *kind_mut(plan, place.id)? =
            RelationKind::Stream(StreamStep::EventTime { input, column: column.clone(), delay_ms });
        Ok(Self { place, column, delay_ms })
    }

    /// Returns the least, the average and the greatest time of a batch, if it has any.
    pub(super) async fn measure(&self, context: &StreamContext, batch: &mut Plan) -> Result<Option<[i64; 3]>> {
        let total = |name| call(name, [call("unix_millis", [Expression::column(&self.column)])]).cast(SparkType::Long);
        let totals = ["min", "avg", "max"].map(total);
        let mut plan = self.place.plan_in(batch)?.clone();
        let counted = self.counted_rows(&mut plan)?;
        Ok(match context.totals(&plan, counted, totals).await? {
            [Some(least), Some(average), Some(greatest)] => Some([least, average, greatest]),
            _ => None,
        })
    }

    /// Adds the relation whose rows move the watermark. Spark applies the filters that follow it first, as far as they
    /// do not read the event time.
    fn counted_rows(&self, plan: &mut Plan) -> Result<RelationId> {
        let (mut conditions, mut last) = (Vec::new(), self.place.id);
        loop {
            let mut readers = plan.relations_mut().filter_map(|(id, relation)| {
                relation.kind.inputs_mut().iter().any(|input| **input == last).then_some((id, &relation.kind))
            });
            match (readers.next(), readers.next()) {
                (Some((id, RelationKind::Filter { condition, .. })), None) if !is_drawn(condition) => {
                    conditions.push(condition.clone());
                    last = id;
                }
                _ => break,
            }
        }
        let reads_time = |part: &Expression| match part {
            Expression::Attribute { name, .. } => name.iter().any(|it| it.eq_ignore_ascii_case(&self.column)),
            Expression::Star { .. } | Expression::Regex { .. } | Expression::Subquery { .. } => true,
            _ => false,
        };
        let mut input = self.place.id;
        while let Some(condition) = conditions.pop() {
            match &condition {
                Expression::Function { name, arguments, .. } if name.eq_ignore_ascii_case("and") => {
                    conditions.extend(arguments.iter().cloned());
                }
                _ if has_part(&condition, reads_time) => {}
                _ => input = plan.add(RelationKind::Filter { input, condition })?,
            }
        }
        Ok(input)
    }
}

fn is_drawn(condition: &Expression) -> bool {
    has_part(
        condition,
        |part| matches!(part, Expression::Function { name, .. } if DRAWS.iter().any(|(draw, _)| name.eq_ignore_ascii_case(draw))),
    )
}

/// Returns the watermark's delay, if a column is marked as the event time.
pub(super) fn delay_ms_of(field: &StructField) -> Option<i64> {
    serde_json::from_str::<serde_json::Value>(field.metadata.as_deref()?).ok()?[EVENT_TIME_KEY].as_i64()
}

/// Builds the test that a time is NULL or after a watermark.
pub(super) fn is_after(time: Expression, watermark_ms: i64) -> Expression {
    call("coalesce", [call(">", [call("unix_micros", [time]), long(watermark_ms.saturating_mul(1000))]), boolean(true)])
}
