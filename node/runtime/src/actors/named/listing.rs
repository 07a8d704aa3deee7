//! Lists named actors from their stored heads, whether they are awake or asleep.

use std::collections::BTreeSet;

use futures::{StreamExt, TryStreamExt, stream};
use serde::{Deserialize, Serialize};
use shoal_objects::objects::quota::ACTORS;
use shoal_types::{BucketName, Caller, ObjectEntry, Result};

use super::NamedActors;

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
}

impl NamedActors {
    /// The actors whose names begin so, within the caller's buckets.
    pub(crate) async fn list_named_actors(
        &self,
        caller: &Caller,
        prefix: &str,
        after: Option<&str>,
    ) -> Result<NamedActorPage> {
        let after = after.map(|after| format!("{}/{ACTORS}{after}", BucketName::SYSTEM));
        let mut page = NamedActorPage::default();
        for prefix in caller.prefixes_to_list(prefix)?.into_iter().filter(|_| self.jobs.keeps_records()) {
            let (entries, more) =
                self.metadata.list_system(&format!("{ACTORS}{prefix}"), after.as_deref(), PAGE).await?;
            let summaries: Vec<_> = entries.into_iter().map(|entry| self.summarize_named(entry)).collect();
            page.actors.extend(stream::iter(summaries).buffered(READ_AT_ONCE).try_collect::<Vec<_>>().await?);
            page.more = more || page.actors.len() >= PAGE as usize;
            if page.more {
                break;
            }
        }
        Ok(page)
    }

    async fn summarize_named(&self, ObjectEntry { name, manifest, .. }: ObjectEntry) -> Result<NamedActorSummary> {
        let (changed_ms, head) = (manifest.modified_ms, self.decode_head(manifest).await?.head);
        let mut seen = BTreeSet::new();
        let receivers = head.outbox.iter().map(|queued| &queued.letter.to).filter(|to| seen.insert(*to));
        let unsent_to = receivers.take(LISTED_RECEIVERS_MAX).map(ToString::to_string).collect();
        Ok(NamedActorSummary {
            name: name.key().strip_prefix(ACTORS).unwrap_or_default().to_owned(),
            is_rust: head.class.code.is_rust(),
            build: head.class.code.shipped().map(|code| code.build.clone()),
            class: head.class.name,
            state_bytes: head.state.len() as u64,
            changed_ms,
            alarm_ms: head.alarm.map(|alarm| alarm.at_ms),
            unsent: head.outbox.len() as u64,
            unsent_to,
            failure: head.failure,
        })
    }
}
