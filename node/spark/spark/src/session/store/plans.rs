//! Plans as a session stores them: with the client's ids and the owners of kept rows, which their encoding lacks.

use std::sync::Arc;
use std::vec::IntoIter;

use serde::{Deserialize, Serialize};
use shoal_spark_plan::{KeptRelation, Plan, RelationId, RelationKind};
use shoal_types::Result;

use crate::cache::{AdoptedRows, RowsClaim};
use crate::session::TemporaryView;

#[derive(Serialize, Deserialize)]
pub(crate) struct StoredView {
    plan: Arc<Plan>,
    root: RelationId,
    is_late: bool,
    /// For the plan and those of its views, depth first.
    client_ids: Vec<Vec<i64>>,
    /// For their relations, in the same order.
    claims: Vec<Option<RowsClaim>>,
}

/// The rows of a cache or a checkpoint.
#[derive(Serialize, Deserialize)]
pub(crate) struct StoredRows(Box<StoredView>);

impl StoredView {
    pub(super) fn of(view: &TemporaryView) -> Self {
        let TemporaryView { plan, root, is_late } = view.clone();
        let mut stored = Self { plan, root, is_late, client_ids: Vec::new(), claims: Vec::new() };
        stored.note(&view.plan);
        stored
    }

    pub(super) fn restore(self, rows: &mut AdoptedRows) -> Result<TemporaryView> {
        let Self { mut plan, root, is_late, client_ids, claims } = self;
        complete(Arc::make_mut(&mut plan), &mut client_ids.into_iter(), &mut claims.into_iter(), rows)?;
        Ok(TemporaryView { plan, root, is_late })
    }

    fn note(&mut self, plan: &Plan) {
        self.client_ids.push(plan.client_ids.clone());
        for (_, relation) in plan.relations() {
            match &relation.kind {
                RelationKind::View { plan, .. } => self.note(plan),
                RelationKind::Kept(kept) => self.claims.push(RowsClaim::of(kept)),
                _ => {}
            }
        }
    }
}

fn complete(
    plan: &mut Plan,
    client_ids: &mut IntoIter<Vec<i64>>,
    claims: &mut IntoIter<Option<RowsClaim>>,
    rows: &mut AdoptedRows,
) -> Result<()> {
    plan.client_ids = client_ids.next().unwrap_or_default();
    plan.relations_mut().try_for_each(|(_, relation)| match &mut relation.kind {
        RelationKind::View { plan, .. } => complete(Arc::make_mut(plan), client_ids, claims, rows),
        RelationKind::Kept(kept) => claims.next().flatten().map_or(Ok(()), |claim| rows.adopt(kept, claim)),
        _ => Ok(()),
    })
}

impl StoredRows {
    pub(crate) fn of(kind: RelationKind) -> Result<Self> {
        let mut plan = Plan::default();
        let root = plan.add(kind)?;
        Ok(Self(Box::new(StoredView::of(&TemporaryView { plan: Arc::new(plan), root, is_late: false }))))
    }

    pub(super) fn restore(self, rows: &mut AdoptedRows) -> Result<RelationKind> {
        self.0.restore(rows).map(|view| view.plan[view.root].kind.clone())
    }

    pub(super) fn restore_kept(self, rows: &mut AdoptedRows) -> Result<KeptRelation> {
        if let RelationKind::Kept(kept) = self.restore(rows)? { Ok(kept) } else { Err(super::takeover::unreadable()) }
    }
}

/// Encoding and decoding recurse through views and expressions.
pub(super) fn with_deep_stack<T>(work: impl FnOnce() -> T) -> T {
    stacker::grow(256 << 20, work)
}
