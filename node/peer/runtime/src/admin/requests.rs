//! Sends and serves the requests that one peer makes of another on behalf of an operator.
//!
//! See `docs/design/delegation.md`.

use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use futures::future::{Either, select};
use shoal_messages::{AdminReply, AdminRequest, FlowHeader};
use shoal_ports::{Flow, FlowReader, FlowWriter};
use shoal_types::{Error, MeshId, PeerId, Result, wire};

use crate::admin::disaster::{RecoveryCommand, RecoveryUpdate};
use crate::services::Services;

/// The leader of a recovery reports its progress at least this often.
const HEARTBEAT: Duration = Duration::from_secs(1);

/// A peer that sends no frame for this long has failed to answer.
const SILENCE_MAX: Duration = Duration::from_secs(10);

/// The answer of one peer, frame by frame.
pub(super) struct AdminAnswer {
    pub(super) peer: PeerId,
    reader: Box<dyn FlowReader>,
}

impl Services {
    /// Sends a request, and returns the first frame with the rest of the answer.
    pub(super) async fn send_admin_request(
        &self,
        peer: PeerId,
        request: AdminRequest,
    ) -> Result<(AdminReply, AdminAnswer)> {
        let open = async {
            let Flow { writer, reader } = self.ports.transport.open(peer, FlowHeader::Admin(request).encode()?).await?;
            writer.finish().await?;
            Ok(AdminAnswer { peer, reader })
        };
        let mut answer = self.timeout("sending an operator's request", self.config.timing.call, open).await?;
        Ok((self.next_admin_reply(&mut answer).await?, answer))
    }

    pub(super) async fn next_admin_reply(&self, answer: &mut AdminAnswer) -> Result<AdminReply> {
        let peer = answer.peer;
        let frame =
            self.timeout(&format!("the answer of peer {}", peer.short()), SILENCE_MAX, answer.reader.next()).await?;
        let frame =
            frame.ok_or_else(|| Error::Unreachable { peer, why: "it ended a flow without an answer".into() })?;
        wire::named::decode(&frame)?
    }

    /// Runs a request with the same checks as one that arrives at this peer's own gateway.
    pub(crate) async fn serve_admin_request(
        self: &Arc<Self>,
        from: PeerId,
        request: AdminRequest,
        mut writer: Box<dyn FlowWriter>,
    ) -> Result<()> {
        let outcome = match request {
            AdminRequest::RemoveLost { mesh, .. }
            | AdminRequest::PreviewRecovery { mesh, .. }
            | AdminRequest::Recover { mesh, .. }
                if !self.is_member_of(mesh) =>
            {
                Ok(AdminReply::NotMember)
            }
            AdminRequest::RemoveLost { member, .. } => {
                tracing::info!(guest = %from.short(), member = %member.short(), "a guest asks to remove a lost member");
                self.layouts.remove_lost(member).map(|()| AdminReply::Accepted)
            }
            AdminRequest::PreviewRecovery { lost, .. } => {
                self.report_recovery(RecoveryCommand::Preview { lost }, &mut writer).await
            }
            AdminRequest::Recover { lost, .. } => {
                tracing::info!(guest = %from.short(), "a guest asks for a recovery");
                self.report_recovery(RecoveryCommand::Confirm { lost }, &mut writer).await
            }
            AdminRequest::Metrics => {
                self.metrics().await.map(|metrics| AdminReply::Metrics { metrics: metrics.into() })
            }
            AdminRequest::Unknown => Ok(AdminReply::Unknown),
        };
        writer.send(wire::named::encode(&outcome)?).await?;
        writer.finish().await
    }

    fn is_member_of(&self, mesh: MeshId) -> bool {
        !self.is_guest() && self.layout().is_some_and(|layout| layout.mesh == mesh && layout.involves(self.me))
    }

    /// Leads a recovery and sends its progress. If the guest disconnects, a preview ends and a recovery continues.
    async fn report_recovery(
        self: &Arc<Self>,
        command: RecoveryCommand,
        writer: &mut Box<dyn FlowWriter>,
    ) -> Result<AdminReply> {
        let mut updates = self.recover(command);
        let mut objects = 0;
        loop {
            writer.send(wire::named::encode(&Ok::<_, Error>(AdminReply::Progress { objects }))?).await?;
            let Either::Left((update, _)) = select(updates.next(), self.ports.clock.sleep(HEARTBEAT)).await else {
                continue;
            };
            match update.ok_or_else(|| self.not_ready("it is stopping"))?? {
                RecoveryUpdate::Progress { objects: scanned } => objects = scanned,
                RecoveryUpdate::Report(report) => {
                    return Ok(AdminReply::Recovery { summary: Box::new(report.into_summary()) });
                }
            }
        }
    }
}
