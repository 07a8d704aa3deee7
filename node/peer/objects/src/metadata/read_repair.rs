//! Reads and repairs a register at all of its acceptors, where a majority is not
//! enough.

use bytes::Bytes;
use futures::future::join_all;
use shoal_cluster::common::cluster_map::ClusterMap;
use shoal_cluster::consensus::proposer::ProposalStart;
use shoal_messages::{Request, Response};
use shoal_register::Decision;
use shoal_types::{AcceptReply, Ballot, PeerId, RegisterKey, RegisterOp, RegisterReply, Result};

use crate::metadata::Metadata;

/// The last value that an acceptor has accepted.
pub(super) struct AcceptedValue {
    pub(super) by: PeerId,
    pub(super) ballot: Ballot,
    pub(super) value: Option<Bytes>,
}

impl Metadata {
    /// What all acceptors have accepted last. An error unless each of them answers
    /// under that layout.
    pub(super) async fn read_all_acceptors(
        &self,
        layout: &ClusterMap,
        key: &RegisterKey,
    ) -> Result<Vec<AcceptedValue>> {
        let mut all = Vec::new();
        for (by, answer) in self.ask_acceptors(layout, key, &RegisterOp::Read).await {
            match answer? {
                RegisterReply::Read { accepted, value } => all.push(AcceptedValue { by, ballot: accepted, value }),
                _ => return Err(self.unexpected("what it has accepted")),
            }
        }
        Ok(all)
    }

    /// Brings all acceptors to the newest value. Returns whether any had an older one.
    /// Acceptors that do not answer are skipped.
    ///
    /// A value that a majority has accepted is committed. The others then accept it
    /// at the same ballot, as its proposer would have. If there is no majority, or
    /// an acceptor has promised a higher ballot, a new round writes the committed value
    /// again.
    ///
    /// Cost: a call to each acceptor, and one more with a sync for those that are
    /// behind.
    pub(super) async fn read_repair(&self, layout: &ClusterMap, key: &RegisterKey) -> Result<bool> {
        let answers = self.ask_acceptors(layout, key, &RegisterOp::Read).await;
        let majority = answers.len() / 2 + 1;
        let mut heard = Vec::with_capacity(answers.len());
        for (by, answer) in answers {
            match answer {
                Ok(RegisterReply::Read { accepted, value }) => {
                    heard.push(AcceptedValue { by, ballot: accepted, value })
                }
                Ok(_) => return Err(self.unexpected("what it has accepted")),
                Err(error) => tracing::debug!(%error, peer = %by.short(), "passed over"),
            }
        }
        let Some(newest) = heard.iter().max_by_key(|accepted| accepted.ballot) else { return Ok(false) };
        let holds_it = |accepted: &&AcceptedValue| accepted.ballot == newest.ballot;
        let stale: Vec<PeerId> = heard.iter().filter(|other| !holds_it(other)).map(|other| other.by).collect();
        if stale.is_empty() {
            return Ok(false);
        }
        if heard.iter().filter(holds_it).count() >= majority {
            let op = RegisterOp::Accept { ballot: newest.ballot, value: newest.value.clone() };
            let told = self.ask_peers(layout, key, &op, stale).await;
            if told.into_iter().all(|(_, answer)| answer == Ok(RegisterReply::Accept(AcceptReply::Accepted))) {
                return Ok(true);
            }
        }
        self.propose(key, ProposalStart::Preparing, |found| Decision::Write(found.cloned())).await?;
        Ok(true)
    }

    /// Sends an operation to all acceptors under that layout.
    pub(super) async fn ask_acceptors(
        &self,
        layout: &ClusterMap,
        key: &RegisterKey,
        op: &RegisterOp,
    ) -> Vec<(PeerId, Result<RegisterReply>)> {
        let acceptors = key.placed_by().map(|name| layout.acceptors(name).current).unwrap_or_default();
        self.ask_peers(layout, key, op, acceptors).await
    }

    async fn ask_peers(
        &self,
        layout: &ClusterMap,
        key: &RegisterKey,
        op: &RegisterOp,
        acceptors: Vec<PeerId>,
    ) -> Vec<(PeerId, Result<RegisterReply>)> {
        let told = acceptors.into_iter().map(|peer| async move {
            let request = Request::Register { layout: layout.id(), key: key.clone(), op: op.clone() };
            let reply = match self.call(peer, request).await {
                Ok(Response::Register(reply)) => Ok(reply),
                Ok(_) => Err(self.unexpected("an operation on a register")),
                Err(error) => Err(error),
            };
            (peer, reply)
        });
        join_all(told).await
    }
}
