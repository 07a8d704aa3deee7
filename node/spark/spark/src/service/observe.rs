//! Computes the metrics of `observe`. Each observation is a job of its own, before the action that may change its input.

use std::sync::Arc;

use shoal_spark_functions::literal_at;
use shoal_spark_plan::{
    Aggregate, Command, DRAWS, Expression, Grouping, Plan, Query, RelationKind, Statement, unsupported,
};
use shoal_spark_protocol::encode_literal;
use shoal_types::{Error, Result};

use crate::cache::Fingerprint;
use crate::messages::execute::ObservedMetrics;
use crate::runner::PlanRunner;
use crate::session::Session;

/// Caches that last for one action, so that it reads the very rows that were observed.
pub(super) struct ObservedRows {
    session: Arc<Session>,
    caches: Vec<Fingerprint>,
}

impl ObservedRows {
    pub(super) fn new(runner: &PlanRunner) -> Self {
        Self { session: Arc::clone(&runner.session), caches: Vec::new() }
    }
}

impl Drop for ObservedRows {
    fn drop(&mut self) {
        for key in &self.caches {
            self.session.state().caches.remove(key);
        }
    }
}

impl PlanRunner {
    pub(super) async fn observe(
        &self,
        plan: &Plan,
        statement: &Statement,
        kept: &mut ObservedRows,
    ) -> Result<Vec<ObservedMetrics>> {
        let mut observed = Vec::new();
        if matches!(statement, Statement::Command(Command::CreateView(_))) {
            return Ok(observed);
        }
        for (input, relation) in plan.relations() {
            let RelationKind::Observed { name, metrics, .. } = &relation.kind else { continue };
            if plan.relations().any(|(_, other)| matches!(other.kind, RelationKind::Stream(_))) {
                return Err(unsupported("observe in a stream", "observe the DataFrame of foreachBatch"));
            }
            let plan_id = relation.plan_id.and_then(|id| plan.client_ids.get(id as usize)).copied().unwrap_or(-1);
            let (mut plan, outputs) = (plan.clone(), metrics.clone());
            plan.relations_mut().filter(|(id, _)| *id > input).for_each(|(_, later)| later.kind = RelationKind::OneRow);
            let source = self.query(plan.clone(), input, None).await?;
            if may_vary(&source)? && self.cache_key(&source).await?.is_none() {
                self.persist(&source, None).await?;
                kept.caches.extend(self.cache_key(&source).await?);
            }
            let totals =
                Aggregate { input, keys: Vec::new(), grouping: Grouping::Keys, outputs, is_select_list: false };
            let root = plan.add(RelationKind::Aggregate(Box::new(totals)))?;
            let mut rows = self.run(&self.query(plan, root, None).await?, None).await?;
            let row = rows.collect().await?.into_iter().find(|batch| batch.num_rows() > 0);
            let row = row.ok_or_else(|| Error::bug("an aggregate without keys has no row"))?;
            let values = row.columns().iter().map(|column| literal_at(column, 0).map(|value| encode_literal(&value)));
            let values = values.collect::<Result<_, _>>().map_err(|error| Error::bug(error.to_string()))?;
            let keys = rows.fields()?.into_iter().map(|field| field.name).collect();
            observed.push(ObservedMetrics { name: name.clone(), values, keys, plan_id });
        }
        Ok(observed)
    }
}

/// Whether a second run may give other rows, or repeat the effects of a user's function.
fn may_vary(query: &Query) -> Result<bool> {
    let draws = |part: &Expression| matches!(part, Expression::Function { name, arguments, .. } if DRAWS.contains(&(name.as_str(), arguments.len())));
    Ok(query.calls_python()? || query.plan.all_expressions()?.any(draws))
}
