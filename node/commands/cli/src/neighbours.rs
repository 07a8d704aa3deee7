//! The file `neighbours.json`, by which a command finds other peers when the one in its directory hangs.
//!
//! The Python package reads it too.

use std::path::PathBuf;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use shoal_gateway::view::StatusView;
use shoal_runtime::Peer;
use shoal_types::Health;

use crate::home::{Home, read_bounded, write_private};

/// The interval between looks at who is alive.
const LOOK_EVERY: Duration = Duration::from_millis(500);

/// A status costs more. It is taken at so many looks after a change, and then once in so many.
const LOOKS_AFTER_CHANGE: u32 = 2;
const LOOKS_PER_STATUS: u32 = 120;

/// The most gateways that are listed.
const GATEWAYS_MAX: usize = 16;

/// The living peers of one mesh on this machine. It is empty if there is only one.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Neighbours {
    pub(crate) mesh: Option<String>,
    pub(crate) gateways: Vec<String>,
}

impl Neighbours {
    pub(crate) fn read(home: &Home) -> Self {
        let bytes = read_bounded(&file(home)).ok().flatten();
        bytes.and_then(|bytes| serde_json::from_slice(&bytes).ok()).unwrap_or_default()
    }

    fn of(status: StatusView) -> Self {
        let mut here = status.members;
        here.retain(|member| member.pid.is_some() && member.state != Health::Dead);
        here.sort_by_key(|member| !member.is_self);
        let gateways: Vec<_> = here.into_iter().filter_map(|member| member.gateway).take(GATEWAYS_MAX).collect();
        if status.mesh.is_some() && gateways.len() > 1 { Self { mesh: status.mesh, gateways } } else { Self::default() }
    }
}

/// Keeps the file of a running peer current.
pub async fn keep_neighbours(peer: Peer, home: Home) {
    let mut stored = Neighbours::read(&home);
    let (mut seen, mut looks) = (None, 0);
    loop {
        let now = Some((peer.live(), peer.layout().map(|layout| layout.version)));
        looks = if now == seen { (looks + 1) % LOOKS_PER_STATUS } else { 0 };
        seen = now;
        if looks < LOOKS_AFTER_CHANGE
            && let Ok(status) = peer.status().await
        {
            let neighbours = Neighbours::of(StatusView::of(&status, None));
            // Without the file, a command only gives a peer that hangs up for no other.
            if neighbours != stored && store(&neighbours, file(&home)).await {
                stored = neighbours;
            }
        }
        tokio::time::sleep(LOOK_EVERY).await;
    }
}

/// Returns whether the file was written. A disk that hangs must not block a thread of the reactor.
async fn store(neighbours: &Neighbours, path: PathBuf) -> bool {
    let Ok(text) = serde_json::to_vec(neighbours) else { return false };
    let is_stored = tokio::task::spawn_blocking(move || write_private(&path, &text).is_ok()).await.unwrap_or(false);
    shoal_runtime::record_round(is_stored.then_some(()).ok_or("cannot write to the data directory")).is_ok()
}

fn file(home: &Home) -> PathBuf {
    home.dir().join("neighbours.json")
}
