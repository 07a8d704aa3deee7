//! Runs the pipes of all sources that share a replication slot in one peer: that which works for the first of them.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use futures::future::select;
use shoal_types::{Live, LiveRef, ObjectName, Result};

use super::lifecycle::source_endpoint;
use super::owner::ConnectorOwner;
use super::{Pipe, PipeStop, REFRESH_EVERY};
use crate::streams::Streams;
use crate::streams::registry::TaskGuard;
use crate::streams::restore::RestoredStream;

/// How often the peer that works looks for new sources.
const LOOK_EVERY: Duration = Duration::from_millis(250);

impl Pipe {
    /// What each keeper of such a source does in the place of [`Pipe::run`].
    pub(super) async fn share_slot(mut self, slot: String) {
        let (streams, definition) = (self.streams.clone(), self.live.definition.clone());
        let own = LiveRef { name: self.name.clone(), id: self.live.id };
        loop {
            let owner = match self.is_first_member(&slot, &own).await {
                Ok(true) => streams.connector_owner(&own.name, &definition).await,
                Ok(false) => ConnectorOwner::OtherPeer,
                Err(error) => ConnectorOwner::Nobody(error),
            };
            self.read_at = self.now();
            match owner {
                ConnectorOwner::ThisPeer => {
                    let passed = streams.until_owner_changes(&own.name, &definition).boxed();
                    select(streams.run_members(&slot, &own).boxed(), passed).await;
                }
                ConnectorOwner::OtherPeer => {
                    self.failures = 0;
                    streams.until_ranks_may_change().await;
                }
                ConnectorOwner::Nobody(error) => {
                    self.fail(&error).await;
                    streams.ports.clock.sleep(self.retry_pause()).await;
                }
            }
        }
    }

    /// Enters the source among the members, and removes a first one that is gone.
    async fn is_first_member(&self, slot: &str, own: &LiveRef) -> Result<bool> {
        let mut members = self.streams.slot_members(slot).await?;
        if !members.contains(own) {
            let Some(live) = self.read().await? else { return Ok(false) };
            if RestoredStream::is_paused(&live) {
                self.streams.check_owner(&live).await?;
            }
            let enter = |all: &mut Vec<LiveRef>| all.extend((!all.contains(own)).then(|| own.clone()));
            members = self.streams.change_members(slot, enter).await?;
        }
        while let Some(first) = members.first().filter(|first| *first != own).cloned() {
            if self.streams.read(&first.name).await?.is_some_and(|found| found.id == first.id) {
                break;
            }
            members = self.streams.change_members(slot, |all| all.retain(|other| *other != first)).await?;
        }
        Ok(members.first() == Some(own))
    }

    async fn run_as_member(mut self) {
        loop {
            if let Err(PipeStop::Failed(error)) = self.attempt().await {
                self.fail(&error).await;
            }
            self.streams.ports.clock.sleep(self.retry_pause()).await;
        }
    }
}

impl Streams {
    /// Ends when another source is the first.
    async fn run_members(self: &Arc<Self>, slot: &str, first: &LiveRef) {
        let (mut pipes, mut told_at) = (BTreeMap::new(), self.ports.clock.now());
        loop {
            if let Ok(members) = self.slot_members(slot).await {
                if members.first() != Some(first) {
                    return;
                }
                let is_known = members.len() == pipes.len() && members.iter().all(|it| pipes.contains_key(&it.id));
                if !is_known || self.ports.clock.now() >= told_at + REFRESH_EVERY {
                    if let Err(error) = self.update_pipes(slot, &members, &mut pipes).await {
                        tracing::debug!(%error, "the sources of a replication slot could not be read");
                    }
                    told_at = self.ports.clock.now();
                }
            }
            self.ports.clock.sleep(LOOK_EVERY).await;
        }
    }

    async fn update_pipes(
        self: &Arc<Self>,
        slot: &str,
        members: &[LiveRef],
        pipes: &mut BTreeMap<u64, TaskGuard>,
    ) -> Result<()> {
        let sources = self.existing_members(slot, members).await?;
        let position = |live: &Arc<Live>| Some((source_endpoint(live)?, live.position.offsets.clone()));
        self.connector()?.keep_log_for(&Vec::from_iter(sources.values().filter_map(position)));
        pipes.retain(|id, _| sources.values().any(|live| live.id == *id));
        for (name, live) in &sources {
            let start = || super::spawn(self, name, live, |pipe| Box::pin(pipe.run_as_member()));
            pipes.entry(live.id).or_insert_with(start);
        }
        Ok(())
    }

    /// Reads the members, and removes those from the list that are gone.
    pub(super) async fn existing_members(
        &self,
        slot: &str,
        members: &[LiveRef],
    ) -> Result<BTreeMap<ObjectName, Arc<Live>>> {
        let mut found = self.read_all(members.iter().map(|member| member.name.clone()).collect()).await?;
        found.retain(|name, live| members.iter().any(|member| member.name == *name && member.id == live.id));
        let is_gone = |it: &LiveRef| members.contains(it) && found.get(&it.name).is_none_or(|live| live.id != it.id);
        if members.iter().any(is_gone) {
            self.change_members(slot, |all| all.retain(|member| !is_gone(member))).await?;
        }
        Ok(found)
    }
}
