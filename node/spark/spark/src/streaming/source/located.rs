//! Turns `readStream.table` of a table with a `LOCATION` into a stream from that path.

use shoal_spark_plan::{Plan, Query, RelationKind, StreamStep};
use shoal_types::Result;

use super::SourceSpec;
use crate::runner::PlanRunner;
use crate::streaming::plan_edits::{for_each_plan, kind_mut};

pub(in crate::streaming) async fn with_located_tables(runner: &PlanRunner, query: &Query) -> Result<Plan> {
    let mut whole = query.plan.clone();
    for source in query.plan.all_relations()? {
        let RelationKind::Stream(StreamStep::Source(reader)) = &source.kind else { continue };
        if !matches!(&**reader, RelationKind::Table { name, .. } if !runner.session.is_view(name)) {
            continue;
        }
        SourceSpec::of(reader, &query.settings)?;
        let mut alone = Plan::default();
        let table = alone.add((**reader).clone())?;
        runner.expand_stored(&mut alone).await?;
        let RelationKind::View { plan, root, .. } = kind_mut(&mut alone, table)? else { continue };
        let read @ RelationKind::Read(_) = kind_mut(std::sync::Arc::make_mut(plan), *root)? else { continue };
        *read = RelationKind::Stream(StreamStep::Source(read.clone().into()));
        for_each_plan(&mut whole, &mut |plan| {
            for (_, relation) in plan.relations_mut().filter(|(_, it)| it.kind == source.kind) {
                relation.kind = alone[table].kind.clone();
            }
            Ok(())
        })?;
    }
    Ok(whole)
}
