//! Lists named actors from their stored heads, whether they are awake or asleep.

use std::collections::BTreeSet;

use futures::{StreamExt, TryStreamExt, stream};
use serde::{Deserialize, Serialize};
use shoal_actor::{Activity, Holds};
use shoal_objects::metadata::system_record::SystemRecord;
use shoal_types::{Caller, ObjectEntry, ObjectName, Result};

use super::NamedActors;
use super::records::actor_of;

const PAGE: u32 = 200;
const READ_AT_ONCE: usize = 4;
const LISTED_RECEIVERS_MAX: usize = 10;

/// Named actors in the order of their names.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct NamedActorPage {
    pub actors: Vec<NamedActorSummary>,
    pub more: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct NamedActorSummary {
    pub name: String,
    pub class: String,
    pub is_rust: bool,
    /// The build that runs it, if its code is shipped.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub build: Option<String>,
    pub state_bytes: u64,
    /// When it was last written.
    pub changed_ms: u64,
    pub alarm_ms: Option<u64>,
    /// Its calls to other actors that have not arrived yet.
    pub unsent: u64,
    /// The receivers of the oldest of those calls, at most ten.
    #[serde(default)]
    pub unsent_to: Vec<String>,
    /// The last failure of an alarm, or of a call between actors.
    pub failure: Option<String>,
    /// The interval or the cron expression of a repeating alarm.
    #[serde(default)]
    pub schedule: Option<String>,
    /// The jobs whose outcome it has not received yet.
    #[serde(default)]
    pub jobs: u64,
    #[serde(default)]
    pub dead_letters: u64,
    /// Whether an operator or a restore has paused its alarm, its messages and its jobs.
    #[serde(default)]
    pub is_paused: bool,
    /// The names of the keys under which those run. Only an admin sees them.
    #[serde(default)]
    pub keys: Vec<String>,
}

impl NamedActors {
    /// The actors whose names begin so, within the caller's buckets.
    pub(crate) async fn list_named_actors(
        &self,
        caller: &Caller,
        prefix: &str,
        after: Option<&str>,
    ) -> Result<NamedActorPage> {
        let mut page = NamedActorPage::default();
        for prefix in caller.prefixes_to_list(prefix)?.into_iter().filter(|_| self.jobs.records.keeps_records()) {
            let prefix = format!("{}{prefix}", SystemRecord::ActorHead.prefix());
            let mut after = after.map(|after| format!("{}{after}", SystemRecord::ActorHead.path()));
            loop {
                let (entries, more) = self.metadata.list_system(&prefix, after.as_deref(), PAGE).await?;
                after = entries.last().map(|entry| entry.name.to_string());
                let holds = if entries.is_empty() { Default::default() } else { self.current_holds().await? };
                let summaries: Vec<_> =
                    entries.into_iter().map(|it| self.summarize_named(it, caller, &holds)).collect();
                let summaries: Vec<_> = stream::iter(summaries).buffered(READ_AT_ONCE).try_collect().await?;
                page.actors.extend(summaries.into_iter().flatten());
                page.more = more || page.actors.len() >= PAGE as usize;
                // Removed actors take no room in a page.
                if !more || page.actors.len() >= PAGE as usize || after.is_none() {
                    break;
                }
            }
            if page.more {
                break;
            }
        }
        Ok(page)
    }

    /// Returns `None` for an actor that has removed itself, and has nothing left to send.
    async fn summarize_named(
        &self,
        entry: ObjectEntry,
        caller: &Caller,
        holds: &Holds,
    ) -> Result<Option<NamedActorSummary>> {
        let name = ObjectName::new(actor_of(&entry.name))?;
        let (changed_ms, head) = (entry.manifest.modified_ms, self.decode_head(entry.manifest).await?.head);
        if head.deletion_ms().is_some() {
            return Ok(None);
        }
        let mut seen = BTreeSet::new();
        let receivers = head.outbox.iter().map(|queued| &queued.letter.to).filter(|to| seen.insert(*to));
        let unsent_to = receivers.take(LISTED_RECEIVERS_MAX).map(ToString::to_string).collect();
        let keys = head.work_owners().filter_map(Caller::key).filter(|_| caller.is_admin());
        let keys: BTreeSet<String> = keys.map(|key| key.name.to_string()).collect();
        Ok(Some(NamedActorSummary {
            name: name.to_string(),
            is_rust: head.class.code.is_rust(),
            build: head.class.code.shipped().map(|code| code.build.clone()),
            class: head.class.name,
            state_bytes: head.state.len() as u64,
            changed_ms,
            alarm_ms: head.alarm.map(|alarm| alarm.at_ms),
            unsent: head.outbox.len() as u64,
            unsent_to,
            failure: head.failure,
            schedule: head.schedule.map(|schedule| schedule.to_string()),
            jobs: head.jobs.len() as u64,
            dead_letters: head.dead_letters.entries.len() as u64,
            is_paused: holds.blocks(&name, Activity::BackgroundWork),
            keys: keys.into_iter().collect(),
        }))
    }
}
