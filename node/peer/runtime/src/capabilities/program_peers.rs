//! Which peers run programs. The owner of each decides when it starts, so that an
//! answer holds for the incarnation that gave it.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::{StreamExt, stream};
use parking_lot::Mutex;
use shoal_messages::{Request, Response};
use shoal_types::{ErrorClass, JobId, PeerId, Result};

use super::KnownCapabilities;

/// Peers asked at once.
const ASKED_AT_ONCE: usize = 64;

/// How long all of them together have to answer a listing.
const ASKED_FOR: Duration = Duration::from_secs(1);

/// The answers of peers, each with the incarnation that gave it.
#[derive(Debug, Default)]
pub(crate) struct ProgramPeers(Mutex<BTreeMap<PeerId, (u64, bool)>>);

impl ProgramPeers {
    /// What this incarnation of a peer has answered.
    pub(crate) fn known(&self, peer: PeerId, incarnation: u64) -> Option<bool> {
        self.0.lock().get(&peer).filter(|(known, _)| *known == incarnation).map(|(_, runs)| *runs)
    }

    /// Those that run programs, beginning at another one for each job: many small jobs
    /// spread over them.
    pub(crate) fn in_turn(&self, job: JobId) -> Vec<PeerId> {
        let mut peers: Vec<PeerId> =
            self.0.lock().iter().filter(|(_, (_, runs))| *runs).map(|(peer, _)| *peer).collect();
        // Its id is random.
        let turn: usize = job.as_bytes().iter().copied().map(usize::from).sum();
        let first = turn % peers.len().max(1);
        peers.rotate_left(first);
        peers
    }
}

impl KnownCapabilities {
    /// Whether this incarnation of a peer runs programs.
    ///
    /// # Errors
    /// It could not be asked: another time it may.
    pub(crate) async fn runs_programs(&self, peer: PeerId, incarnation: u64) -> Result<bool> {
        if let Some(runs) = self.program_peers.known(peer, incarnation) {
            return Ok(runs);
        }
        let runs = match self.call(peer, Request::RunsPrograms).await {
            Ok(Response::Runs(runs)) => runs,
            Err(error) if error.class() == ErrorClass::Retry => return Err(error),
            Ok(_) | Err(_) => false,
        };
        self.program_peers.0.lock().insert(peer, (incarnation, runs));
        Ok(runs)
    }

    /// The live peers that run programs, this one included. One that does not answer
    /// within a second is left out.
    pub(crate) async fn program_peers(&self) -> Vec<PeerId> {
        let mut peers: Vec<(PeerId, u64)> = self.members.look(|table| {
            self.program_peers
                .0
                .lock()
                .retain(|peer, _| *peer == self.me || table.live().any(|(live, _)| live == *peer));
            table.live().filter_map(|(peer, entry)| Some((peer, entry.info.as_ref()?.incarnation))).collect()
        });
        peers.push((self.me, self.info().incarnation));
        let ask = |(peer, incarnation)| async move {
            matches!(self.runs_programs(peer, incarnation).await, Ok(true)).then_some(peer)
        };
        let in_time = self.ports.clock.sleep(ASKED_FOR);
        let answers = stream::iter(peers).map(ask).buffer_unordered(ASKED_AT_ONCE).take_until(in_time);
        answers.filter_map(std::future::ready).collect().await
    }
}
