//! Runs a plan and keeps its rows, until no cache, checkpoint, view or job uses them.

use std::sync::Arc;

use shoal_engine::{KeptId, KeptRows};
use shoal_runtime::{DescriptionDetail, Peer};
use shoal_spark_plan::{KeptRelation, Query, RelationKind};
use shoal_spark_resolver::kept_columns;
use shoal_types::{Result, wire};

use super::CacheUse;
use crate::runner::{JobRows, PlanRunner, described_fields};
use crate::session::{ChargedValue, DeletionFence};

/// Deletes the files of kept rows when it is dropped.
pub(super) struct RowsOwner {
    pub peer: Peer,
    pub fence: DeletionFence,
    pub id: KeptId,
    /// A job that has failed may have left some.
    pub may_have_files: bool,
    pub memory: Option<ChargedValue<()>>,
}

impl PlanRunner {
    pub(crate) async fn keep(&self, mut query: Query, caching: CacheUse) -> Result<KeptRelation> {
        let input = query.root;
        query.root = query.plan.add(RelationKind::Keep { input, id: None })?;
        let mut query = self.with_kept_inputs(&query, caching).await?.into_owned();
        let columns =
            kept_columns(described_fields(self.describe_as_it_is(&query, DescriptionDetail::Columns).await?)?)?;

        let id = KeptId::unique();
        let mut owner = RowsOwner {
            peer: self.peer.clone(),
            fence: self.session.deletion_fence(),
            id: id.clone(),
            may_have_files: true,
            memory: None,
        };
        query.root = query.plan.add(RelationKind::Keep { input, id: Some(wire::encode(&id)?) })?;
        let rows = KeptRows::of_answer(id, &self.run_as_it_is(&query, None).await?.collect().await?)?;
        owner.may_have_files = rows.has_files();
        if rows.has_files() {
            self.submit(owner.id.reminder()?, "Spark: let cached rows expire", None).await?.collect().await?;
        }
        let rows = wire::encode(&rows)?;
        let name_bytes: usize = columns.iter().map(|column| size_of_val(&column.places[..])).sum();
        owner.memory = Some(self.session.hold((), rows.len() + name_bytes)?);
        Ok(KeptRelation { rows, columns, owner: Some(Arc::new(owner)) })
    }
}

pub(super) fn has_expired(kept: &KeptRelation) -> bool {
    let owner = kept.owner.as_ref().and_then(|owner| owner.downcast_ref::<RowsOwner>());
    owner.is_some_and(|owner| owner.may_have_files && owner.id.has_expired())
}

impl Drop for RowsOwner {
    fn drop(&mut self) {
        let (true, Ok(runtime)) = (self.may_have_files, tokio::runtime::Handle::try_current()) else { return };
        let (peer, id) = (self.peer.clone(), self.id.clone());
        let fence = self.fence.clone();
        runtime.spawn(async move {
            if !fence.pass().await {
                return;
            }
            let deleted =
                async { JobRows::start(&peer, id.deletion()?, "Spark: drop cached rows", None).await?.collect().await };
            if let Err(error) = deleted.await {
                tracing::debug!(%error, ?id, "cached rows stay until they expire");
            }
        });
    }
}
