//! The metrics of this peer, and of peers that have no gateway to export their own.

use std::collections::BTreeMap;

use shoal_cluster::common::background::LoopStatus;
use shoal_cluster::common::gauge::Gauge;
use shoal_messages::{AdminReply, AdminRequest, LoopReport, PeerMetrics};
use shoal_types::{Caller, PeerId, Result};

use crate::services::Services;

impl Services {
    /// Returns the metrics of a peer, which may be this one.
    pub(crate) async fn metrics_of(&self, peer: PeerId) -> Result<PeerMetrics> {
        if peer == self.me {
            return self.metrics().await;
        }
        match self.send_admin_request(peer, AdminRequest::Metrics).await? {
            (AdminReply::Metrics { metrics }, _) => Ok(*metrics),
            _ => Err(self.unexpected("a request for metrics")),
        }
    }

    pub(super) async fn metrics(&self) -> Result<PeerMetrics> {
        let status = self.status(&Caller::Owner).await?;
        let mut members = BTreeMap::new();
        for member in &status.members {
            *members.entry(member.health.as_str().to_owned()).or_default() += 1;
        }
        let condition = self.condition().await?;
        let entry = |gauge: Gauge| (gauge.name.to_owned(), (gauge.now as u64, gauge.bound as u64));
        Ok(PeerMetrics {
            version: self.info().version.clone(),
            members,
            layout_version: status.layout.as_ref().map_or(0, |layout| layout.version),
            is_layout_joint: status.layout.as_ref().is_some_and(|layout| layout.is_joint()),
            condition,
            process: self.process_usage(),
            gauges: self.gauges().into_iter().map(entry).collect(),
            meters: self.meters.snapshot(),
            loops: self.loops.statuses().into_iter().map(loop_report).collect(),
        })
    }

    /// All queues and caches of this peer, with their bounds.
    pub(crate) fn gauges(&self) -> Vec<Gauge> {
        let services = [
            self.jobs.gauges(),
            self.consensus.gauges(),
            self.chunks.gauges(),
            self.layouts.gauges(),
            self.membership.gauges(),
            self.relays.gauges(),
        ];
        services.concat()
    }
}

fn loop_report(status: LoopStatus) -> LoopReport {
    let LoopStatus { name, last_success_ms, last_error_ms, last_error, failures_in_a_row, panics, .. } = status;
    LoopReport { name: name.into(), last_success_ms, last_error_ms, last_error, failures_in_a_row, panics }
}
