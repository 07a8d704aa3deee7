//! Has a member run the commands that a guest cannot run itself, because it has no vote.
//!
//! See `docs/design/delegation.md`.

use futures::future::{join_all, try_join_all};
use shoal_messages::{AdminReply, AdminRequest, RecoverySummary, Request, Response};
use shoal_types::{Error, Layout, PeerId, Result};

use crate::admin::disaster::{RecoveryCommand, RecoveryReport, RecoveryUpdate, Updates};
use crate::admin::requests::AdminAnswer;
use crate::services::Services;

/// Further members that learn of a removal, so that it happens even if the first one fails.
const SPARE_PROPOSERS: usize = 2;

impl Services {
    /// Has this peer, or members on behalf of this guest, propose a layout without a dead member.
    pub(crate) async fn remove_lost_member(&self, member: PeerId) -> Result<()> {
        if !self.is_guest() {
            return self.layouts.remove_lost(member);
        }
        self.await_links_as_guest().await;
        let layout = self.require_layout()?;
        self.refuse_if_answering(&layout, member, "to remove a running member, use shoal leave without --lost").await?;
        let request = AdminRequest::RemoveLost { mesh: layout.mesh, member };
        let (AdminReply::Accepted, answer) = self.delegate(&layout, &request).await? else {
            return Err(self.unexpected("the removal of a member"));
        };
        let spares = self.delegates(&layout).into_iter().filter(|peer| *peer != answer.peer).take(SPARE_PROPOSERS);
        // One acceptance is enough, so the other answers do not matter.
        join_all(spares.map(|peer| self.send_admin_request(peer, request.clone()))).await;
        Ok(())
    }

    /// Has a surviving member lead a recovery or its preview, and passes its progress on.
    pub(super) async fn delegate_recovery(
        &self,
        command: RecoveryCommand,
        updates: &Updates,
    ) -> Result<RecoveryReport> {
        self.await_links_as_guest().await;
        let layout = self.require_layout()?;
        let mesh = layout.mesh;
        let request = match command {
            RecoveryCommand::Preview { lost } => AdminRequest::PreviewRecovery { mesh, lost },
            RecoveryCommand::Confirm { lost } => {
                self.refuse_if_any_answers(&layout, &lost).await?;
                AdminRequest::Recover { mesh, lost }
            }
        };
        let (mut reply, mut answer) = self.delegate(&layout, &request).await?;
        while let AdminReply::Progress { objects } = reply {
            if updates.is_closed() {
                return Err(Error::Cancelled);
            }
            // A client that lags misses some progress.
            let _ = updates.try_send(Ok(RecoveryUpdate::Progress { objects }));
            reply = self.next_admin_reply(&mut answer).await.map_err(|error| match (&request, error) {
                (AdminRequest::Recover { .. }, error @ (Error::Unreachable { .. } | Error::Timeout { .. })) => {
                    self.not_ready(&format!("the recovery may not have finished, so run it again: {error}"))
                }
                (_, error) => error,
            })?;
        }
        let AdminReply::Recovery { summary } = reply else { return Err(self.unexpected("a recovery")) };
        if summary.is_done {
            self.learn_layout_from(answer.peer).await;
        } else {
            let lost: Vec<PeerId> = summary.lost.iter().map(|member| member.id).collect();
            self.refuse_if_any_answers(&layout, &lost).await?;
        }
        Ok(RecoveryReport::from_summary(*summary))
    }

    /// Sends a request to the first member that can run it. A member's refusal is final.
    async fn delegate(&self, layout: &Layout, request: &AdminRequest) -> Result<(AdminReply, AdminAnswer)> {
        self.await_any_as_guest(&layout.everyone()).await;
        let mut failure = None;
        for peer in self.delegates(layout) {
            match self.send_admin_request(peer, request.clone()).await {
                Ok((AdminReply::NotMember, _)) => {}
                Ok(answer) => return Ok(answer),
                Err(error @ (Error::Unreachable { .. } | Error::Timeout { .. })) => failure = Some(error),
                Err(error) => return Err(error),
            }
        }
        let why = "it is a guest and reaches no member that could run this command; start a member";
        Err(failure.unwrap_or_else(|| self.not_ready(why)))
    }

    /// Returns the live members. Those that are leaving the layout or have a failing disk come last.
    fn delegates(&self, layout: &Layout) -> Vec<PeerId> {
        let sick = self.disks.sick();
        let mut members = layout.everyone();
        members.retain(|peer| *peer != self.me && self.is_live(*peer));
        members.sort_by_key(|peer| layout.member(*peer).is_none() || sick.contains_key(peer));
        members
    }

    async fn refuse_if_any_answers(&self, layout: &Layout, lost: &[PeerId]) -> Result<()> {
        let hint = "give up only members that are lost for good; if the others cannot reach it, see: shoal doctor";
        try_join_all(lost.iter().map(|member| self.refuse_if_answering(layout, *member, hint))).await.map(drop)
    }

    /// Fails if a member answers this guest, which may reach a member that the others cannot.
    async fn refuse_if_answering(&self, layout: &Layout, member: PeerId, hint: &str) -> Result<()> {
        if self.is_live(member) && self.call(member, Request::Neighbours).await.is_ok() {
            return Err(Error::invalid(format!("{} is alive, and is not given up", name_in(layout, member)), hint));
        }
        Ok(())
    }

    /// Fetches the recovered layout, so that the operator's next command uses it. Gossip delivers it otherwise.
    async fn learn_layout_from(&self, member: PeerId) {
        if let Ok(Response::Layout(Some(layout))) = self.call(member, Request::LayoutGet).await
            && let Err(error) = self.layouts.learn(layout).await
        {
            tracing::debug!(%error, "could not adopt the recovered layout");
        }
    }
}

fn name_in(layout: &Layout, peer: PeerId) -> String {
    let member = layout.groups().flatten().find(|member| member.id == peer);
    member.map_or_else(|| format!("peer {}", peer.short()), |member| member.name.clone())
}

impl RecoveryReport {
    pub(super) fn into_summary(self) -> RecoverySummary {
        RecoverySummary {
            is_done: self.is_done,
            lost: self.lost,
            survivors: self.survivors,
            names_lost_ppm: self.names_lost_ppm,
            names_outdated_ppm: self.names_outdated_ppm,
            objects: self.objects,
            damaged: self.damaged,
            damaged_names: self.damaged_names,
        }
    }

    fn from_summary(summary: RecoverySummary) -> Self {
        Self {
            is_done: summary.is_done,
            lost: summary.lost,
            survivors: summary.survivors,
            names_lost_ppm: summary.names_lost_ppm,
            names_outdated_ppm: summary.names_outdated_ppm,
            objects: summary.objects,
            damaged: summary.damaged,
            damaged_names: summary.damaged_names,
        }
    }
}
