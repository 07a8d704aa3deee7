//! Writes the changes of a session: new parts first, then the head by compare-and-set.
//!
//! Each entry lies in one place. The newest are in the head, until they fill a part. A part that loses an entry is
//! written anew, so a change costs its own size and a few parts' at most.

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use shoal_types::{Error, Etag, Result, Secrets, wire};
use tokio::time::Instant;
use uuid::Uuid;

use super::plans::with_deep_stack;
use super::sealing::seal;
use super::{EntryKey, SessionStore, Standing, may_pass, moved, patiently};
use crate::session::Session;

/// Entries of this size together become a part, and so does a single one.
const PART_BYTES_MIN: usize = 16 << 10;

/// A head outlasts the idle time of its session by that time again, within these bounds. It is renewed halfway.
const SLACK_MIN: Duration = Duration::from_secs(60);
const SLACK_MAX: Duration = Duration::from_secs(20 * 60);

/// How often a session is tried again whose parts have found no room.
const RETRY_EVERY: Duration = Duration::from_secs(30);

/// Encoded entries.
pub(super) type Entries = Vec<(EntryKey, Bytes)>;

#[derive(Default, Serialize, Deserialize)]
pub(super) struct Head {
    pub server_id: String,
    /// That of the secret which has sealed it and its parts.
    pub generation: u64,
    pub parts: Vec<u128>,
    pub newest: Entries,
    /// Why entries are missing. No peer takes such a session over.
    pub failure: Option<String>,
}

/// What the mesh has of a session.
#[derive(Default)]
pub(super) struct Written {
    pub version: Option<Etag>,
    pub generation: u64,
    pub parts: Vec<Part>,
    pub newest: Vec<EntryKey>,
    /// `None` if the next save must write, as after a write of unknown outcome.
    expires: Option<Instant>,
    /// When a head with a failure was written.
    failed_at: Option<Instant>,
}

#[derive(Clone)]
pub(super) struct Part {
    pub id: u128,
    pub keys: Vec<EntryKey>,
}

impl Session {
    pub(super) async fn write_changes(&self) -> Result<()> {
        let Some(store) = &self.store else { return Ok(()) };
        let mut written = store.written.lock().await;
        match *store.standing.lock() {
            Standing::Held => {}
            Standing::Ended => return Ok(()),
            Standing::Opening | Standing::Moved(_) => return Err(moved()),
        }
        if written.failed_at.is_some_and(|at| at.elapsed() < RETRY_EVERY) {
            return Ok(());
        }
        let (secrets, idle_time, now) = (store.peer.secrets().1, self.idle_time(), Instant::now());
        let idle_time_max = self.state().config.idle_time_max();
        let (left, slack) = (idle_time_max.saturating_sub(idle_time), idle_time_max.clamp(SLACK_MIN, SLACK_MAX));
        let is_due = written.failed_at.is_some() || written.expires.is_none_or(|at| at < now + left + slack / 2);
        let Some((mut parts, entries)) = self.changes(&written, &secrets, is_due)? else { return Ok(()) };

        let mut head = Head { server_id: self.server_id.clone(), generation: secrets.generation, ..Head::default() };
        match store.fill_parts(entries, &mut parts, &secrets).await {
            Ok(rest) => head.newest = rest,
            Err(error) if may_pass(&error) => return Err(error),
            // The program must be able to go on, and to free space.
            Err(error) => {
                tracing::warn!(%error, "a session of Spark cannot be stored, and would end with this peer");
                head.failure = Some(error.to_string());
            }
        }
        head.parts = parts.iter().map(|part| part.id).collect();
        (written.expires, written.failed_at) = (None, None);
        let Some(version) = store.replace_head(written.version.clone(), seal(&head, &secrets)?, left + slack).await?
        else {
            self.stand_down(store);
            return Err(moved());
        };
        let kept = BTreeSet::from_iter(head.parts);
        store.remove_parts(written.parts.iter().filter(|part| !kept.contains(&part.id)));
        *written = Written {
            version: Some(version),
            generation: head.generation,
            parts,
            newest: keys_of(&head.newest),
            expires: Some(now + left + slack),
            failed_at: head.failure.map(|_| now),
        };
        Ok(())
    }

    /// Returns the parts that stay and the entries that they lack, if a write is needed.
    fn changes(&self, written: &Written, secrets: &Secrets, is_due: bool) -> Result<Option<(Vec<Part>, Entries)>> {
        self.with_snapshot(|mut snapshot| {
            let stored = || {
                written.parts.iter().flat_map(|part| &part.keys).chain(&written.newest).filter(|key| key.0.is_urgent())
            };
            let is_same = stored().all(|key| snapshot.0.contains_key(key) || key.0.may_linger())
                && stored().filter(|key| snapshot.0.contains_key(key)).count()
                    == snapshot.0.keys().filter(|key| key.0.is_urgent()).count();
            let has_same_secret = written.generation == secrets.generation;
            if is_same && has_same_secret && !is_due {
                return Ok(None);
            }
            let stays = |part: &&Part| has_same_secret && part.keys.iter().all(|key| snapshot.0.contains_key(key));
            let parts: Vec<_> = written.parts.iter().filter(stays).cloned().collect();
            for key in parts.iter().flat_map(|part| &part.keys) {
                snapshot.0.remove(key);
            }
            let encoded = snapshot.0.into_iter().map(|(key, entry)| Ok((key, wire::encode(&entry()?)?)));
            Ok(Some((parts, with_deep_stack(|| encoded.collect::<Result<_>>())?)))
        })
    }
}

impl SessionStore {
    /// Returns the new version, or `None` if the head is another's.
    pub(super) async fn replace_head(
        &self,
        mut old: Option<Etag>,
        head: Bytes,
        keep: Duration,
    ) -> Result<Option<Etag>> {
        for _ in 0..4 {
            let new = patiently(|| self.record.replace(old.clone(), &self.holder, head.clone(), keep)).await?;
            if new.is_some() {
                return Ok(new);
            }
            // An earlier write of unknown outcome may have been made.
            old = self.own_version().await?;
            if old.is_none() {
                return Ok(None);
            }
        }
        Err(Error::bug("the head of a session changes under its holder"))
    }

    pub(super) async fn remove(&self) -> Result<()> {
        let written = self.written.lock().await;
        if let Some(version) = self.own_version().await? {
            self.record.remove(version).await?;
            *self.standing.lock() = Standing::Ended;
            self.remove_parts(written.parts.iter());
        }
        Ok(())
    }

    /// Returns the entries that fill no part.
    async fn fill_parts(&self, mut entries: Entries, parts: &mut Vec<Part>, secrets: &Secrets) -> Result<Entries> {
        // The large ones come first, so that each is alone.
        entries.sort_by_key(|(_, bytes)| bytes.len() < PART_BYTES_MIN);
        let (mut waiting, mut bytes) = (Entries::new(), 0);
        for entry in entries {
            bytes += size_of::<EntryKey>() + entry.1.len();
            waiting.push(entry);
            if bytes >= PART_BYTES_MIN {
                let part = Part { id: Uuid::new_v4().as_u128(), keys: keys_of(&waiting) };
                let sealed = seal(&std::mem::take(&mut waiting), secrets)?;
                patiently(|| self.record.put_part(part.id, sealed.clone())).await?;
                parts.push(part);
                bytes = 0;
            }
        }
        Ok(waiting)
    }

    fn remove_parts<'a>(&self, parts: impl Iterator<Item = &'a Part>) {
        let (record, ids) = (self.record.clone(), Vec::from_iter(parts.map(|part| part.id)));
        tokio::spawn(async move {
            for id in ids {
                // What is left goes with the first sweep after the session.
                let _ = record.remove_part(id).await;
            }
        });
    }
}

pub(super) fn keys_of(entries: &Entries) -> Vec<EntryKey> {
    entries.iter().map(|(key, _)| *key).collect()
}
