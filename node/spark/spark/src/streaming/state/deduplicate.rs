//! `dropDuplicates`: the state has the keys so far, and a batch is anti-joined with it.

use shoal_spark_plan::{Expression, Join, JoinType, Plan, RelationId, RelationKind, SparkType, spark_error};
use shoal_types::Result;

use super::{Expiry, Operator, state_column};
use crate::streaming::context::StreamContext;
use crate::streaming::plan_edits::{boolean, call, kind_mut, union};
use crate::streaming::watermark::{delay_ms_of, is_after};

pub(super) struct StreamDeduplicate {
    input: RelationId,
    keys: Vec<String>,
    /// The keys, and for `dropDuplicatesWithinWatermark` the event time.
    kept: Vec<String>,
    event_time: Option<String>,
    pub expiry: Option<Expiry>,
    pub meaning: String,
}

impl StreamDeduplicate {
    /// Also returns the types of the state.
    pub(super) async fn analyze(
        context: &StreamContext,
        plan: &Plan,
        input: RelationId,
        names: Option<Vec<String>>,
        is_within_watermark: bool,
    ) -> Result<(Operator, Vec<SparkType>)> {
        context.fields_of(plan, RelationKind::Deduplicate { input, columns: names.clone() }).await?;
        let fields = context.fields(plan, input).await?;
        let is_key =
            |name: &str| names.as_ref().is_none_or(|all| all.iter().any(|it| context.settings.same_name(it, name)));
        let mut kept: Vec<_> = fields.iter().filter(|field| is_key(&field.name)).collect();
        let keys: Vec<_> = kept.iter().map(|field| field.name.clone()).collect();
        let event_time = fields.iter().find_map(|field| Some((field, delay_ms_of(field)?)));
        let expiry = if is_within_watermark {
            let missing =
                || spark_error("_LEGACY_ERROR_TEMP_3102", "dropDuplicatesWithinWatermark needs withWatermark.");
            let (field, delay_ms) = event_time.ok_or_else(missing)?;
            kept.push(field);
            Some(Expiry { time: state_column(keys.len()), delay_ms })
        } else {
            kept.iter()
                .position(|it| delay_ms_of(it).is_some())
                .map(|at| Expiry { time: state_column(at), delay_ms: 0 })
        };
        let (kept, types) = kept.into_iter().map(|field| (field.name.clone(), field.data_type.clone())).unzip();
        let (meaning, event_time) =
            (format!("distinct {}", keys.join(", ")), event_time.map(|(it, _)| it.name.clone()));
        Ok((Operator::Deduplicate(Box::new(Self { input, keys, kept, event_time, expiry, meaning })), types))
    }

    /// Makes the step `id` give only rows with new keys, and returns the next state.
    pub(super) fn filter(&self, plan: &mut Plan, id: RelationId, old: RelationId, late_ms: i64) -> Result<RelationId> {
        let condition =
            self.event_time.as_ref().map_or(boolean(true), |name| is_after(Expression::column(name), late_ms));
        let left = plan.add(RelationKind::Filter { input: self.input, condition })?;
        let pairs =
            self.keys.iter().enumerate().map(|(at, name)| call("<=>", [Expression::column(name), state_column(at)]));
        let condition = pairs.reduce(|all, pair| call("and", [all, pair]));
        let (join_type, using) = (JoinType::Anti, Vec::new());
        let join = Join { left, right: old, join_type, condition, using, is_natural: false, is_lateral: false };
        let input = plan.add(RelationKind::Join(join.into()))?;
        *kind_mut(plan, id)? = RelationKind::Deduplicate { input, columns: Some(self.keys.clone()) };
        let expressions = self.kept.iter().map(Expression::column).chain([boolean(true)]).collect();
        let new = plan.add(RelationKind::Project { input: id, expressions })?;
        plan.add(union(old, new))
    }
}
