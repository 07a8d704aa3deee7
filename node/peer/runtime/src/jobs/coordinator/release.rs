use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use shoal_messages::Request;
use shoal_types::{ErrorClass, InputPin, JobId, OutputId, PeerId};

use crate::jobs::Jobs;

/// Tries to tell a peer that a job is over, until it confirms. A peer that is
/// unreachable for longer asks by itself, or has died. 1–20.
const TRIES: u32 = 8;

/// The pause between two tries. 0.1–1 s: outputs are kept for so much longer.
const PAUSE: Duration = Duration::from_millis(500);

impl Jobs {
    /// Tells the holders of outputs to drop them. One that does not hear it does so when the job ends.
    pub(super) fn drop_outputs(self: &Arc<Self>, pins: &[InputPin]) {
        let mut held: BTreeMap<PeerId, Vec<OutputId>> = BTreeMap::new();
        pins.iter().for_each(|pin| held.entry(pin.holder).or_default().push(pin.output));
        self.runner.drop_outputs_here(held.remove(&self.me).unwrap_or_default());
        for (peer, outputs) in held {
            let jobs = self.clone();
            self.spawn("drop outputs", async move {
                if let Err(error) = jobs.call(peer, Request::DropOutputs { outputs }).await {
                    tracing::debug!(%error, peer = %peer.short(), "a peer keeps outputs that were read");
                }
            });
        }
    }

    /// Tells another peer that a job is over. It is repeated, since a call may be lost,
    /// or a link may be down at that moment.
    pub(super) async fn release_at(&self, peer: PeerId, job: JobId) {
        for n in 1..=TRIES {
            let Err(error) = self.call(peer, Request::JobRelease { job }).await else {
                return;
            };
            tracing::debug!(%error, n, peer = %peer.short(), %job, "could not release a job on a peer");
            if error.class() != ErrorClass::Retry {
                return;
            }
            if n < TRIES {
                self.ports.clock.sleep(PAUSE).await;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use shoal_mocks::{Hurry, Network, ports};
    use shoal_ports::{Clock, Ports};
    use tokio::sync::mpsc;

    use super::*;
    use crate::services::Services;
    use crate::tests::config;

    /// How many times a peer hears that a job is over, if so many calls to it
    /// fail before, and when.
    async fn heard(unanswered: u32) -> (u32, Duration) {
        let config = config();
        let network = Arc::new(Network::new(config.info.id, mpsc::channel(1).0));
        network.answers_after(unanswered);
        let clock = Arc::new(Hurry::default());
        let services = Services::new(config, Ports { clock: clock.clone(), ..ports(network.clone()) });
        services.jobs.release_at(PeerId::from_bytes([9; 32]), JobId::from_bytes([1; 10])).await;
        (network.answered(), clock.now())
    }

    // It was sent once. A peer behind a partition at that moment kept the job's outputs
    // until it asked by itself, long after all had healed.
    #[tokio::test]
    async fn a_peer_that_cannot_be_told_is_told_again_for_a_while() {
        assert_eq!(heard(0).await, (1, Duration::ZERO));
        assert_eq!(heard(2).await, (1, 2 * PAUSE));
        assert_eq!(heard(TRIES).await, (0, (TRIES - 1) * PAUSE));
    }
}
