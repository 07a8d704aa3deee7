//! Reads and changes the holds on actors. See "Backups" in `docs/design/actors.md`.

use std::sync::Arc;
use std::time::Duration;

use bytes::BytesMut;
use futures::TryStreamExt;
use serde::{Deserialize, Serialize};
use shoal_actor::{Activity, HoldChange, Holds};
use shoal_cluster::common::fault_injection::InjectedMemberBug;
use shoal_cluster::common::timestamp::Timestamp;
use shoal_objects::metadata::conditional_write::PutCondition;
use shoal_objects::metadata::system_record::SystemRecord;
use shoal_types::{Error, Etag, ObjectName, Result};

use super::NamedActors;

/// How long a peer uses its copy of the holds.
const FRESH: Duration = Duration::from_secs(1);

/// After this time every peer obeys a change, even if its clock is a little slow.
const OBEYED: Duration = Duration::from_millis(1_200);

/// The pause between two looks at a hold.
const POLL: Duration = Duration::from_millis(250);

/// The attempts at a change while other peers make theirs.
const CHANGE_TRIES: u32 = 20;

/// This peer's copy of the holds, and when the read of it began. Those who wait for the lock share one read.
#[derive(Default)]
pub(super) struct KnownHolds(tokio::sync::Mutex<Option<(Result<Arc<Holds>>, Timestamp)>>);

/// The result of a [`HoldChange`].
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct HoldReport {
    /// False if the hold to renew, release or resume did not exist.
    pub is_changed: bool,
    /// The prefixes of the actors that are paused now.
    pub paused: Vec<String>,
}

impl NamedActors {
    pub(super) async fn is_held(&self, name: &ObjectName, activity: Activity) -> Result<bool> {
        Ok(self.current_holds().await?.blocks(name, activity)
            && !self.has_member_bug(InjectedMemberBug::IgnoresActorHolds))
    }

    /// Returns at a moment without such a hold. Whatever happened before the call thus precedes the next hold.
    pub(super) async fn await_release(&self, name: &ObjectName, activity: Activity) {
        while self.is_held(name, activity).await != Ok(false) {
            self.ports.clock.sleep(POLL).await;
        }
    }

    pub(super) async fn current_holds(&self) -> Result<Arc<Holds>> {
        let asked = self.ports.clock.now();
        let mut known = self.holds.0.lock().await;
        if let Some((holds, _)) = known.as_ref().filter(|(_, began)| began.at > asked || began.age(self) < FRESH) {
            return holds.clone();
        }
        let began = Timestamp::now(self);
        let holds = Box::pin(self.update_holds(None)).await.map(|(holds, _)| Arc::new(holds));
        known.insert((holds, began)).0.clone()
    }

    pub(crate) async fn change_holds(self: &Arc<Self>, change: &HoldChange) -> Result<HoldReport> {
        self.require_mesh()?;
        let (holds, is_changed) = self.update_holds(Some(change)).await?;
        match change {
            HoldChange::Place { .. } => self.ports.clock.sleep(OBEYED).await,
            HoldChange::Resume { .. } | HoldChange::EndRestore { .. } => self.wake_resumed(),
            HoldChange::Release { .. } | HoldChange::Renew { .. } => {}
        }
        let paused = holds.paused().map(str::to_owned).collect();
        Ok(HoldReport { is_changed, paused })
    }

    /// Saves resumed actors the wait for the waker's next scan.
    fn wake_resumed(self: &Arc<Self>) {
        let actors = self.clone();
        self.spawn("wake resumed actors", async move {
            actors.ports.clock.sleep(OBEYED).await;
            if let Err(error) = actors.wake_due().await {
                tracing::debug!(%error, "resumed actors wake at the next scan");
            }
        });
    }

    /// Reads the holds, applies a change, and removes those that have expired. Returns whether the change had an effect.
    async fn update_holds(&self, change: Option<&HoldChange>) -> Result<(Holds, bool)> {
        let name = SystemRecord::ActorHolds.name("")?;
        for _ in 0..CHANGE_TRIES {
            let (mut holds, etag) = self.read_holds(&name).await?;
            let now_ms = self.ports.clock.wall_ms();
            let is_changed = change.map(|change| holds.apply(change, now_ms)).transpose()? == Some(true);
            if !holds.remove_expired(now_ms) && !is_changed {
                return Ok((holds, false));
            }
            let unchanged = etag.map_or(PutCondition::IfAbsent, PutCondition::IfMatch);
            match self.objects.put_record(name.clone(), shoal_stored::encode(&holds)?, unchanged).await {
                Err(Error::Conflict { .. }) => {}
                stored => return stored.map(|()| (holds, is_changed)),
            }
        }
        Err(self.not_ready("too many peers change the holds on actors at once"))
    }

    async fn read_holds(&self, name: &ObjectName) -> Result<(Holds, Option<Etag>)> {
        let Some(manifest) = self.metadata.read(name).await? else { return Ok(Default::default()) };
        let bytes: BytesMut = self.objects.read(&manifest, None).try_collect().await?;
        Ok((shoal_stored::decode(&bytes)?, Some(manifest.etag)))
    }
}
