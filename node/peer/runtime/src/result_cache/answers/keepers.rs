//! Chooses the keeper of an answer, and talks to it: one request and one reply on a flow.

use std::time::Duration;

use shoal_cluster::common::rpc::read_end;
use shoal_messages::FlowHeader;
use shoal_placement::roles;
use shoal_ports::Flow;
use shoal_types::{PeerId, Result, ResultKey};

use super::KeptAnswers;
use super::cache::{KeeperReply, KeeperRequest};
use crate::flow_messages;

/// How long a query waits for a keeper's reply.
const FIND_TIME_MAX: Duration = Duration::from_millis(250);

/// How long a peer is not asked after it has failed to reply, or has said that it keeps nothing.
const SKIP_TIME: Duration = Duration::from_secs(10);

impl KeptAnswers {
    /// Serves [`FlowHeader::KeptAnswer`].
    pub(crate) async fn serve_kept_answer(&self, key: ResultKey, mut flow: Flow) -> Result<()> {
        let serving = async move {
            let Some(request) = flow_messages::receive(&mut flow.reader).await? else { return Ok(()) };
            let mut writer = read_end(flow).await?;
            flow_messages::send(&mut writer, &self.reply_as_keeper(key, request)).await?;
            writer.finish().await
        };
        self.timeout("serving a kept answer", self.config.timing.call, serving).await
    }

    /// The first in the key's rank among the live members of this build and site, or else this peer.
    pub(super) fn answer_keeper(&self, key: ResultKey) -> PeerId {
        let now = self.ports.clock.now();
        let mut peers = self.capabilities.same_build();
        peers.retain(|peer, executor| !executor.is_guest && !self.is_far(*peer));
        let mut skipped = self.skipped.lock();
        skipped.retain(|_, until| now < *until);
        peers.retain(|peer, _| !skipped.contains_key(peer));
        peers.into_keys().min_by_key(|peer| roles::answer_keeper_rank(key, *peer)).unwrap_or(self.me)
    }

    pub(super) fn skip_keeper(&self, peer: PeerId) {
        self.skipped.lock().insert(peer, self.ports.clock.now() + SKIP_TIME);
    }

    pub(super) async fn ask_keeper(
        &self,
        keeper: PeerId,
        key: ResultKey,
        request: KeeperRequest,
    ) -> Result<KeeperReply> {
        if keeper == self.me {
            return Ok(self.reply_as_keeper(key, request));
        }
        let limit = if matches!(request, KeeperRequest::Find) { FIND_TIME_MAX } else { self.config.timing.call };
        let asking = async {
            let header = FlowHeader::KeptAnswer(key).encode()?;
            let Flow { mut writer, mut reader } = self.ports.transport.open(keeper, header).await?;
            flow_messages::send(&mut writer, &request).await?;
            writer.finish().await?;
            let reply = flow_messages::receive(&mut reader).await?;
            reader.next().await?;
            reply.ok_or_else(|| self.unexpected("a request for a kept answer"))
        };
        self.timeout("asking for a kept answer", limit, asking).await
    }

    fn reply_as_keeper(&self, key: ResultKey, request: KeeperRequest) -> KeeperReply {
        let now = self.ports.clock.now();
        self.cache.lock().as_mut().map_or(KeeperReply::Off, |cache| cache.handle(key, request, now))
    }
}
