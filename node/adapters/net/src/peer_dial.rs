//! One attempt to link a peer. Each of its addresses is dialled by itself, so that none can spoil another.
//!
//! An address starts when those before it have failed, or after a short head start for each of them, as in RFC 8305.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::Duration;

use shoal_types::PeerId;
use tokio::sync::watch;
use tokio::time::timeout;

use crate::admission::{Refusal, RefusalReport};
use crate::shared::FailedDial;

const HEAD_START: Duration = Duration::from_millis(100);

/// An error names the failures of at most so many addresses.
const TOLD_MAX: usize = 3;

#[derive(Debug)]
pub(crate) struct PeerDial {
    pub(crate) peer: PeerId,
    progress: watch::Sender<Progress>,
}

#[derive(Debug, Default)]
struct Progress {
    /// Dials and lookups that have not ended.
    left: usize,
    failed: usize,
    is_over: bool,
    tried: BTreeSet<SocketAddr>,
    causes: Vec<String>,
    refusal: Option<String>,
}

/// Why no address of a peer gave a link.
pub(crate) struct PeerDialFailure {
    pub(crate) why: String,
    /// Whether the peer itself has answered.
    pub(crate) is_refused: bool,
}

impl PeerDial {
    pub(crate) fn new(peer: PeerId, addresses: usize) -> Self {
        Self { peer, progress: watch::Sender::new(Progress { left: addresses, ..Progress::default() }) }
    }

    /// Waits for the turn of the address at this place. Returns whether it is still wanted.
    pub(crate) async fn await_turn(&self, place: usize) -> bool {
        let mut progress = self.progress.subscribe();
        let is_due = progress.wait_for(|progress| progress.is_over || progress.failed >= place);
        let _ = timeout(HEAD_START * place as u32, is_due).await;
        !self.progress.borrow().is_over
    }

    /// Counts one more dial, unless this socket was tried.
    pub(crate) fn begin(&self, socket: SocketAddr) -> bool {
        self.progress.send_if_modified(|progress| {
            let is_new = !progress.is_over && progress.tried.insert(socket);
            progress.left += usize::from(is_new);
            is_new
        })
    }

    /// Returns whether this success is the first.
    pub(crate) fn succeed(&self) -> bool {
        self.progress.send_if_modified(|progress| !std::mem::replace(&mut progress.is_over, true))
    }

    /// Ends a dial or a lookup. Returns the outcome if it was the last, and all have failed.
    pub(crate) fn end(&self, failure: Option<&FailedDial>) -> Option<PeerDialFailure> {
        let mut outcome = None;
        self.progress.send_modify(|progress| {
            progress.left = progress.left.saturating_sub(1);
            progress.failed += usize::from(failure.is_some());
            match failure {
                Some(FailedDial::Refused(RefusalReport::Silent | RefusalReport::Lost(_)))
                | Some(FailedDial::Refused(RefusalReport::There(Refusal::Stopping)))
                | Some(FailedDial::NoConnection(_) | FailedDial::SomebodyElse) => {
                    progress.causes.extend(failure.map(ToString::to_string));
                }
                Some(FailedDial::Refused(refusal)) => progress.refusal = Some(refusal.to_string()),
                Some(FailedDial::Myself) | None => {}
            }
            if progress.left == 0 && !std::mem::replace(&mut progress.is_over, true) {
                progress.causes.dedup();
                progress.causes.truncate(TOLD_MAX);
                let causes = Some(progress.causes.join("; ")).filter(|causes| !causes.is_empty());
                let why = progress.refusal.clone().or(causes).unwrap_or_else(|| FailedDial::Myself.to_string());
                outcome = Some(PeerDialFailure { why, is_refused: progress.refusal.is_some() });
            }
        });
        outcome
    }
}
