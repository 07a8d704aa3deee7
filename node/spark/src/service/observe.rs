//! Computes the metrics of `observe`. Each observation is a job of its own, before the action that may change its input.

use shoal_spark_functions::literal_at;
use shoal_spark_plan::{Aggregate, Command, Grouping, Plan, RelationKind, Statement, unsupported};
use shoal_spark_protocol::encode_literal;
use shoal_types::{Error, Result};

use crate::messages::execute::ObservedMetrics;
use crate::runner::PlanRunner;

impl PlanRunner {
    pub(super) async fn observe(&self, plan: &Plan, statement: &Statement) -> Result<Vec<ObservedMetrics>> {
        let mut observed = Vec::new();
        if matches!(statement, Statement::Command(Command::CreateView(_))) {
            return Ok(observed);
        }
        for (_, relation) in plan.relations() {
            let RelationKind::Observed { input, name, metrics } = &relation.kind else { continue };
            if plan.relations().any(|(_, other)| matches!(other.kind, RelationKind::Stream(_))) {
                return Err(unsupported("observe in a stream", "observe the DataFrame of foreachBatch"));
            }
            let plan_id = relation.plan_id.and_then(|id| plan.client_ids.get(id as usize)).copied().unwrap_or(-1);
            let (mut plan, input, outputs) = (plan.clone(), *input, metrics.clone());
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
