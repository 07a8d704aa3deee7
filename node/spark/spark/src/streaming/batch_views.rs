//! Keeps the functions of two queries from reading each other's batch through a temporary view of the same name.
//!
//! Spark gives each query a session of its own. Here they share one, so a batch holds the names of its views.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicU64, Ordering};

use shoal_spark_plan::{Plan, RelationKind};
use shoal_types::{Error, Result};
use tokio::sync::watch;

use crate::session::ViewName;

/// The batches that functions are working on, by their labels.
type OpenBatches = BTreeMap<String, ViewClaims>;

#[derive(Default)]
pub(crate) struct BatchViews {
    count: AtomicU64,
    open: watch::Sender<OpenBatches>,
}

#[derive(Default)]
struct ViewClaims {
    held: BTreeSet<ViewName>,
    awaited: Option<ViewName>,
}

impl BatchViews {
    /// Returns the label that plans give a new batch, as the name of a view.
    pub(super) fn open(&self) -> String {
        let label = format!("micro-batch {}", self.count.fetch_add(1, Ordering::Relaxed));
        self.open.send_modify(|open| drop(open.insert(label.clone(), ViewClaims::default())));
        label
    }

    pub(super) fn close(&self, label: &str) {
        self.open.send_modify(|open| drop(open.remove(label)));
    }

    /// If the bound plan of a new view reads a batch, waits until no other batch holds the view's name.
    pub(crate) async fn claim(&self, name: &ViewName, plan: &Plan) -> Result<()> {
        let label = plan.all_relations()?.into_iter().find_map(|relation| match &relation.kind {
            RelationKind::View { name, .. } => name.first().filter(|it| self.open.borrow().contains_key(*it)),
            _ => None,
        });
        let Some(label) = label else { return Ok(()) };
        loop {
            let mut outcome = Ok(true);
            self.open.send_modify(|open| outcome = try_claim(open, label, name));
            if outcome? {
                return Ok(());
            }
            let is_free = |open: &OpenBatches| holder(open, name).is_none_or(|holder| holder == label);
            self.open.subscribe().wait_for(is_free).await.map_err(|_| Error::Cancelled)?;
        }
    }
}

/// Returns whether the batch has the name now. Fails if it would wait for itself, or has ended.
fn try_claim(open: &mut OpenBatches, label: &str, name: &ViewName) -> Result<bool> {
    let rival = holder(open, name).filter(|holder| *holder != label);
    let awaited = std::iter::successors(rival, |batch| holder(open, open[*batch].awaited.as_ref()?));
    if awaited.take(open.len()).any(|batch| batch == label) {
        let what = "the functions of two streaming queries wait for each other's temporary views";
        return Err(Error::invalid(what, "give the views of each query names of their own"));
    }
    let is_free = rival.is_none();
    let claims = open.get_mut(label).ok_or(Error::Cancelled)?;
    claims.held.extend(is_free.then(|| name.clone()));
    claims.awaited = (!is_free).then(|| name.clone());
    Ok(is_free)
}

fn holder<'a>(open: &'a OpenBatches, name: &ViewName) -> Option<&'a str> {
    open.iter().find(|(_, claims)| claims.held.contains(name)).map(|(label, _)| label.as_str())
}
