//! Erases replaced and removed values from the disks of all members, for `shoal gc`. See `docs/design/gc.md`.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::future::join_all;
use shoal_cluster::common::{ServiceFuture, rpc};
use shoal_messages::FlowHeader;
use shoal_ports::{Flow, FlowWriter};
use shoal_types::{Error, Garbage, PeerId, Result, wire};

use crate::services::Services;

/// How long a member may take for a step.
const STEP_TIME_MAX: Duration = Duration::from_secs(3_600);

/// All members finish one step before any begins the next.
#[derive(Debug, Clone, Copy)]
pub(super) enum ErasureStep {
    /// Deletes the registers that have moved to other members, and prepares the others for a comparison.
    Sum,
    /// Replaces the values that an acceptor holds because it has missed a write.
    Repair,
    /// Rewrites the files of the registers.
    Rewrite,
}

impl Services {
    /// Collects garbage on all members, and erases old values of registers. Space is freed even if the latter fails.
    pub(super) async fn collect_and_erase(&self) -> Result<BTreeMap<PeerId, Garbage>> {
        // First, because an outdated value also keeps its chunks.
        let mut repaired = self.erase_everywhere(ErasureStep::Sum).await;
        if repaired.is_ok() {
            repaired = self.erase_everywhere(ErasureStep::Repair).await;
        }
        let freed = self.gc.collect_everywhere(false).await?;
        self.erase_everywhere(ErasureStep::Rewrite).await?;
        repaired.map(|()| freed)
    }

    /// Performs a step on behalf of another peer.
    pub(super) async fn serve_erasure(&self, step: ErasureStep, mut writer: Box<dyn FlowWriter>) -> Result<()> {
        writer.send(wire::named::encode(&self.erase_here(step).await)?).await?;
        writer.finish().await
    }

    async fn erase_everywhere(&self, step: ErasureStep) -> Result<()> {
        let members = self.gc.require_all_members()?.everyone();
        join_all(members.into_iter().map(|member| self.erase_at(member, step))).await.into_iter().collect()
    }

    async fn erase_at(&self, member: PeerId, step: ErasureStep) -> Result<()> {
        if member == self.me {
            return self.erase_here(step).await;
        }
        let header = match step {
            ErasureStep::Sum => FlowHeader::SumRegisters,
            ErasureStep::Repair => FlowHeader::RepairRegisters,
            ErasureStep::Rewrite => FlowHeader::RewriteRegisters,
        };
        let open = self.ports.transport.open(member, header.encode()?);
        let Flow { writer, mut reader } = self.timeout("asking for an erasure", self.config.timing.call, open).await?;
        writer.finish().await?;
        self.timeout("an erasure", STEP_TIME_MAX, rpc::first_frame(&mut reader, member)).await
    }

    fn erase_here(&self, step: ErasureStep) -> ServiceFuture<'_, Result<()>> {
        Box::pin(async move {
            let layout = self.require_layout()?;
            match step {
                // Registers are on their way to other acceptors, so they differ anyway.
                ErasureStep::Sum | ErasureStep::Repair if !self.layouts.is_settled(&layout) => Ok(()),
                ErasureStep::Sum => {
                    self.metadata.forget_moved_registers(&layout).await?;
                    self.consensus.build_register_sums(&layout).await.map(drop)
                }
                ErasureStep::Repair => self.metadata.repair_all_registers(&layout).await,
                ErasureStep::Rewrite => {
                    let store = self.ports.store.clone();
                    self.blocking(move || store.register_erase()).await.map_err(|error| self.explain_full_disk(error))
                }
            }
        })
    }

    /// The usual hint for a full disk is to collect garbage.
    fn explain_full_disk(&self, error: Error) -> Error {
        let Error::DiskFull { .. } = error else { return error };
        Error::invalid(
            format!(
                "garbage was freed, but removed small objects are not yet erased from the disk of {}: \
                 it has no room for a copy of its file registers.redb",
                self.info().name
            ),
            "to erase them, make that much room there and run 'shoal gc' again",
        )
    }
}
