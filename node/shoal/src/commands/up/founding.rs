//! Says that a start has founded a mesh, since its operator may have meant to join one.

use std::time::Duration;

use shoal_cli::home::Home;
use shoal_cli::interrupt::say;
use shoal_runtime::Peer;

const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Waits for the first layout of a peer that has started without one, and prints the notice if it is the founder.
pub(super) async fn announce(peer: Peer, home: Home) {
    while peer.layout().is_none() {
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    if peer.layout().is_some_and(|layout| layout.since(peer.id()) == Some(1)) {
        say(notice(&home));
    }
}

pub(super) fn notice(home: &Home) -> String {
    let dir = home.dir_option();
    format!(
        "this peer has founded a new mesh; to join an existing one instead, before you store anything:\n  \
         shoal down{dir}; shoal up -d{dir} --invite"
    )
}
