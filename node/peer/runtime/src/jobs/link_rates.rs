//! Measures the rates of the links to other peers, when a large query first needs them.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::{StreamExt, TryStreamExt, future, stream};
use parking_lot::Mutex;
use shoal_cluster::common::node::Node;
use shoal_messages::FlowHeader;
use shoal_ports::Flow;
use shoal_types::{Error, PeerId, Result};

/// A measurement sends so many echoes at once, until it has sent all or has lasted so long.
const ECHO_BYTES: usize = 256 << 10;
const ECHOES_AT_ONCE: usize = 4;
const ECHOES_MAX: usize = 32;
const SENDING_TIME: Duration = Duration::from_millis(40);

/// A link that needs longer counts as one that has just made it.
const TIME_MAX: Duration = Duration::from_millis(500);

/// A link is measured again after this time. Other traffic only lowers a result, so the better of the last two counts.
const FRESH_FOR: Duration = Duration::from_secs(120);

#[derive(Default)]
pub(super) struct LinkRates(Mutex<BTreeMap<PeerId, Link>>);

#[derive(Default)]
struct Link {
    /// The last two results, in bytes per second.
    rates: [Option<f64>; 2],
    stale_at: Duration,
}

impl LinkRates {
    /// The rate of the slowest link to these peers, in bytes per second. It is `None` unless all are known.
    pub(super) fn slowest(&self, peers: &[PeerId]) -> Option<f64> {
        let links = self.0.lock();
        let rate = |peer| links.get(peer)?.rates.into_iter().flatten().reduce(f64::max);
        peers.iter().map(rate).reduce(|one, other| Some(one?.min(other?)))?
    }

    /// Measures the links that are due, one after the other, and forgets those to other peers that are gone.
    pub(super) async fn refresh(&self, node: &Node, peers: &[PeerId]) {
        self.0.lock().retain(|peer, _| node.is_live(*peer));
        for peer in peers {
            let now = node.ports.clock.now();
            let is_due =
                |link: &mut Link| link.stale_at <= now && std::mem::replace(&mut link.stale_at, now + FRESH_FOR) <= now;
            if is_due(self.0.lock().entry(*peer).or_default())
                && let Ok(rate) = measure(node, *peer).await
            {
                self.0.lock().entry(*peer).and_modify(|link| link.rates = [link.rates[1], Some(rate)]);
            }
        }
    }
}

async fn measure(node: &Node, peer: PeerId) -> Result<f64> {
    let header = FlowHeader::Echo { padding: vec![0; ECHO_BYTES].into() }.encode()?;
    let echo = |_| async {
        let Flow { writer, mut reader } = node.ports.transport.open(peer, header.clone()).await?;
        writer.finish().await?;
        while reader.next().await?.is_some() {}
        Ok(())
    };
    let began = node.ports.clock.now();
    let elapsed = || node.ports.clock.now().saturating_sub(began);
    let due = stream::iter(0..ECHOES_MAX).take_while(|_| future::ready(elapsed() < SENDING_TIME));
    let echoes = due.map(echo).buffer_unordered(ECHOES_AT_ONCE).try_collect::<Vec<()>>();
    let count = match node.timeout("measuring a link", TIME_MAX, echoes).await {
        Err(Error::Timeout { .. }) => ECHOES_AT_ONCE,
        echoes => echoes?.len(),
    };
    // The last echo returns while nothing is sent.
    Ok(((count + 1) * ECHO_BYTES) as f64 / elapsed().as_secs_f64().max(1e-6))
}
