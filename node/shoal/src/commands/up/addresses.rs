//! Follows a change of the machine's addresses, as after a new DHCP lease.

use std::convert::Infallible;
use std::time::Duration;

use shoal_cli::failure::Failure;
use shoal_cli::home::{Home, PeerFile};
use shoal_host::RunningPeer;

use super::faces::ServedFaces;

/// The interval between looks at the peer's addresses.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Keeps the clients' URLs, the certificate and `peer.json` with the addresses at which the peer listens.
pub(super) async fn follow(running: &RunningPeer, faces: &ServedFaces, home: &Home, mut file: PeerFile) -> Infallible {
    loop {
        tokio::time::sleep(POLL_INTERVAL).await;
        let addresses = running.current_addresses();
        if addresses == file.listen {
            continue;
        }
        tracing::info!(?addresses, "the addresses of this peer have changed");
        (file.faces, file.listen) = (faces.publish(&running.peer, &addresses), addresses);
        if let Err(Failure::Message { message, .. }) = home.write_peer_file(&file) {
            tracing::warn!(message, "'shoal invite' still gives the old addresses");
        }
    }
}
