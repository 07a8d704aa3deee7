//! Finds the keeper that runs a connector: the first in rank that answers and may dial.
//!
//! It is no lock. If two run it, one of them finds that the position has moved.

use std::pin::pin;
use std::time::Duration;

use futures::future::{join_all, select};
use shoal_messages::Request;
use shoal_types::{Error, LiveDefinition, ObjectName, PeerId, Result};

use crate::streams::Streams;

/// How often a keeper asks those before it.
const ASK_EVERY: Duration = Duration::from_secs(2);

pub(super) enum ConnectorOwner {
    ThisPeer,
    OtherPeer,
    /// No keeper may run it, and this one is to say so.
    Nobody(Error),
}

impl Streams {
    pub(super) async fn connector_owner(&self, name: &ObjectName, definition: &LiveDefinition) -> ConnectorOwner {
        let keepers = self.keepers(name);
        let Some(rank) = keepers.iter().position(|peer| *peer == self.me) else { return ConnectorOwner::OtherPeer };
        let (asked, owner) = match self.may_connect(definition.kind, &definition.options) {
            Ok(()) => (&keepers[..rank], ConnectorOwner::ThisPeer),
            Err(error) if rank == 0 => (&keepers[1..], ConnectorOwner::Nobody(error)),
            Err(_) => return ConnectorOwner::OtherPeer,
        };
        if self.is_any_willing(asked, definition).await { ConnectorOwner::OtherPeer } else { owner }
    }

    pub(super) async fn until_owner_changes(&self, name: &ObjectName, definition: &LiveDefinition) {
        loop {
            self.until_ranks_may_change().await;
            if !matches!(self.connector_owner(name, definition).await, ConnectorOwner::ThisPeer) {
                return;
            }
        }
    }

    pub(super) async fn until_ranks_may_change(&self) {
        select(pin!(self.members.after(self.members.version())), self.ports.clock.sleep(ASK_EVERY)).await;
    }

    pub(super) async fn require_willing_keeper(&self, name: &ObjectName, definition: &LiveDefinition) -> Result<()> {
        self.require_layout()?;
        let keepers = self.keepers(name);
        let own = self.may_connect(definition.kind, &definition.options);
        if (own.is_ok() && keepers.contains(&self.me)) || self.is_any_willing(&keepers, definition).await {
            return Ok(());
        }
        own?;
        let keepers: Vec<String> = keepers.iter().map(|peer| peer.short().to_string()).collect();
        Err(Error::invalid(
            format!("none of the peers that would keep '{name}' answers and may run its connector"),
            format!("start one of them with --allow-remote: {}", keepers.join(", ")),
        ))
    }

    async fn is_any_willing(&self, peers: &[PeerId], definition: &LiveDefinition) -> bool {
        let request = Request::MayConnect { kind: definition.kind, options: definition.options.clone() };
        let asked: Vec<_> = peers.iter().map(|peer| self.call(*peer, request.clone())).collect();
        join_all(asked).await.iter().any(Result::is_ok)
    }
}
