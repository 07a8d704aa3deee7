//! A peer's part in a recovery: it stores the record, freezes its registers, takes values for them, and passes the
//! record on. See `docs/design/recovery.md`.

use std::sync::Arc;

use ractor::call;
use shoal_messages::Request;
use shoal_types::{Layout, LayoutId, PeerId, RecoveryRecord, RegisterEntry, Result, Survivor};

use crate::common::given_up;
use crate::common::shutdown::StopReason;
use crate::consensus::restore::keep_newer;
use crate::layout::manager::{LayoutMsg, LayoutState};
use crate::layout::{Layouts, persistence};
use crate::membership::members::MembersMsg;
use crate::membership::role::member_of;

/// How often the record is sent to a peer that does not answer.
const SEND_TRIES: u32 = 5;

impl LayoutState {
    /// Puts a record into force, unless it is of another mesh or not the latest: on disk, then at the fence.
    pub(super) async fn take_record(&self, record: RecoveryRecord) -> Result<()> {
        let (layouts, next) = (&self.layouts, record.layout.id());
        let known = layouts.recovery_record().map(|known| known.layout.id());
        let is_known = known.is_some_and(|known| known.mesh == next.mesh && known.version >= next.version);
        if is_known || self.layout.as_ref().is_some_and(|ours| ours.mesh != next.mesh) {
            return Ok(());
        }
        let (store, record) = (layouts.ports.store.clone(), Arc::new(record));
        let kept = record.clone();
        let me = layouts.me;
        layouts.blocking(move || persistence::write_recovery(&*store, me, &kept)).await?;
        tracing::warn!(version = next.version, given_up = ?record.given_up, "a recovery gives members up");
        layouts.publish_record(record.clone());
        if let Some(ours) = &self.layout {
            self.open_fence(ours.id()).await?;
        }
        let linked: Vec<PeerId> = layouts.members.look(|table| table.live().map(|(peer, _)| peer).collect());
        for peer in linked {
            layouts.send_record(peer);
            if record.given_up.contains(&peer) {
                layouts.membership.actor.cast(MembersMsg::Down { peer });
            }
        }
        layouts.stop_if_given_up();
        Ok(())
    }

    /// Keeps the newer values. It runs in the actor, so the fence stays closed meanwhile.
    pub(super) async fn restore(&self, next: LayoutId, entries: Vec<RegisterEntry>) -> Result<()> {
        let layouts = &self.layouts;
        let is_frozen = self.layout.as_ref().is_some_and(|ours| layouts.is_frozen(ours.id()));
        if !is_frozen || layouts.recovery_record().is_none_or(|record| record.layout.id() != next) {
            return Err(layouts.not_ready("another recovery has overtaken this one"));
        }
        let store = layouts.ports.store.clone();
        layouts.blocking(move || keep_newer(&*store, entries)).await
    }
}

impl Layouts {
    /// What this peer knows that a recovery depends on.
    pub fn survey(&self) -> Survivor {
        Survivor {
            member: member_of(&self.info()),
            layout: self.layout().map(|layout| Layout::clone(layout.layout())),
            record: self.recovery_record().as_deref().cloned(),
            alive: self.members.look(|table| {
                table.entries.iter().filter(|(_, entry)| !entry.is_gone()).map(|(peer, _)| *peer).collect()
            }),
        }
    }

    /// Takes up the record of a recovery that another peer sends.
    ///
    /// # Errors
    /// Those of the disk.
    pub async fn learn_record(&self, record: Box<RecoveryRecord>) -> Result<()> {
        let actor = self.actor.require(self)?;
        call!(actor, |reply| LayoutMsg::Recovery(record, reply)).map_err(|_| self.not_ready("it is stopping"))?
    }

    /// Keeps those of the values that are newer than the ones here.
    ///
    /// # Errors
    /// Those of the disk, and `NotReady` unless this peer is frozen and waits for the layout `next`.
    pub async fn restore_registers(&self, next: LayoutId, entries: Vec<RegisterEntry>) -> Result<()> {
        let actor = self.actor.require(self)?;
        call!(actor, |reply| LayoutMsg::Restore(next, entries, reply)).map_err(|_| self.not_ready("it is stopping"))?
    }

    /// Sends the record, if there is one, to a peer that had no part in the recovery. A newcomer learns whom to keep
    /// out, and a peer that was given up stops.
    pub fn send_record(self: &Arc<Self>, to: PeerId) {
        let Some(record) = self.recovery_record().filter(|record| !record.layout.involves(to)) else { return };
        let request = Request::RecoveryLearn(Box::new(RecoveryRecord::clone(&record)));
        let (layouts, Ok(frame)) = (self.clone(), request.encode()) else { return };
        self.spawn("recovery record", async move {
            for _ in 0..SEND_TRIES {
                // Not by `call`, which reaches no peer that was given up.
                let limit = layouts.config.timing.call;
                if layouts.ports.transport.call(to, frame.clone(), limit).await.is_ok() {
                    return;
                }
                layouts.ports.clock.sleep(limit).await;
            }
        });
    }

    pub(super) fn publish_record(&self, record: Arc<RecoveryRecord>) {
        self.recovery_record.change(|current| {
            *current = Some(record);
            true
        });
    }

    pub(super) fn stop_if_given_up(&self) {
        if self.is_given_up(self.me) {
            self.shutdown.notify(StopReason::Refused(given_up::refusal(self.me)));
        }
    }

    /// Whether a layout is as late as the recovered one, and a peer that was given up has stayed its member. Then the
    /// lost members have recovered too, and it is theirs. One that a peer without the record has added again has joined
    /// later: that layout is this mesh's, and to refuse it would stop the mesh.
    pub(super) fn is_of_given_up(&self, layout: &Layout) -> bool {
        self.recovery_record().is_some_and(|record| {
            let LayoutId { mesh, version } = record.layout.id();
            let has_stayed = |peer: &PeerId| layout.since(*peer).is_some_and(|since| since < version);
            layout.mesh == mesh && layout.version >= version && record.given_up.iter().any(has_stayed)
        })
    }
}
