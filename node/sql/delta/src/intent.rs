//! Intents: log entries that hold a table for a commit to several. A reader ends one that stays open.
//!
//! ```text
//!   first table:   intent ─────────▶ decision ─────────▶ entry        or   intent ─▶ release
//!   each other:           intent ─▶          ─▶ entry
//! ```
//!
//! `docs/design/transactions.md` has the protocol.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::FutureExt;
use futures::future::BoxFuture;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use shoal_types::{Error, Result};

use crate::actions::CommitInfo;
use crate::commit::now_ms;
use crate::log::{LogAnchor, VersionEntry};
use crate::protocol::Protocol;
use crate::relative_path::follow;
use crate::transaction::json_lines;
use crate::{DeltaLog, JointVersion, Snapshot, SnapshotCache};

/// Keys of a `commitInfo`.
const INTENT: &str = "shoalIntent";
const DECISION: &str = "shoalDecision";
const PROTOCOL: &str = "shoalProtocol";
const REFUSAL: &str = "shoalRefusal";
pub(crate) const JOINT_VERSIONS: &str = "shoalJointVersions";
/// Marks an entry whose `protocol` only puts up the fence or takes it down.
pub(crate) const KEEPS_PROTOCOL: &str = "shoalKeepsProtocol";

/// How long others leave an intent to its commit.
const GRACE_MS: u64 = if cfg!(test) { 0 } else { 5_000 };

/// Nobody waits for an intent of this age, whatever the clocks say.
const ABANDONED_MS: i64 = 600_000;

/// The longest pause between two looks at an intent.
const POLL_MS_MAX: u64 = 100;

/// All that a peer needs to end an intent.
#[derive(Serialize, Deserialize)]
pub(crate) struct Intent {
    /// Tells the attempts at one commit apart.
    pub attempt: String,
    /// The intent of the first table; `None` in that one.
    pub first: Option<IntentPlace>,
    /// The `commitInfo` and the other lines of the entry that it stands for.
    pub info: Value,
    pub actions: String,
}

/// An intent in another log.
#[derive(Serialize, Deserialize)]
pub(crate) struct IntentPlace {
    /// Leads there from the folder whose log says this.
    pub path: String,
    pub version: u64,
}

/// Says that a commit has all of its intents, and is made.
#[derive(Serialize, Deserialize)]
pub(crate) struct Decision {
    /// The time of all its entries.
    pub timestamp_ms: i64,
    pub others: Vec<IntentPlace>,
    pub versions: Vec<JointVersion>,
}

impl CommitInfo {
    /// The entries of an open intent that end with this one: 1 for the intent, 2 for its decision, and else none.
    pub(crate) fn open_entries(&self) -> u64 {
        [INTENT, DECISION].iter().position(|key| self.0.get(key).is_some()).map_or(0, |at| at as u64 + 1)
    }

    /// Whether the entry is a release after which no attempt may make its commit.
    pub(crate) fn is_refusal(&self) -> bool {
        self.0.get(REFUSAL).is_some()
    }

    /// The protocol of a table that is behind the fence of an intent.
    pub(crate) fn fenced_protocol(&self) -> Option<Protocol> {
        self.part(PROTOCOL)
    }

    pub(crate) fn intent(&self) -> Option<Intent> {
        self.part(INTENT)
    }

    pub(crate) fn part<T: for<'a> Deserialize<'a>>(&self, key: &str) -> Option<T> {
        T::deserialize(self.0.get(key)?).ok()
    }
}

/// Writes the entries of one commit that change no rows.
pub(crate) struct IntentEntries<'a> {
    pub id: &'a str,
    pub protocol: &'a Protocol,
    pub has_in_commit_timestamps: bool,
}

impl IntentEntries<'_> {
    pub(crate) fn intent(&self, intent: &Intent, timestamp_ms: i64) -> Bytes {
        let mut info = self.info("PREPARE TRANSACTION", timestamp_ms);
        (info[INTENT], info[PROTOCOL]) = (json!(intent), json!(self.protocol));
        json_lines([json!({ "commitInfo": info }), json!({ "protocol": self.protocol.fenced().to_action() })])
    }

    pub(crate) fn decision(&self, decision: &Decision) -> Bytes {
        let mut info = self.info("COMMIT PREPARED", decision.timestamp_ms - 1);
        (info[DECISION], info[PROTOCOL]) = (json!(decision), json!(self.protocol));
        json_lines([json!({ "commitInfo": info })])
    }

    /// Frees the table of `intent`. Unless the commit `is_refused`, it may put a new intent.
    pub(crate) fn release(&self, intent: &VersionEntry, is_refused: bool) -> Bytes {
        let mut info = self.info("ROLLBACK PREPARED", now_ms().max(intent.timestamp_ms().saturating_add(1)));
        if is_refused {
            info[REFUSAL] = json!(true);
        }
        json_lines([json!({ "commitInfo": info }), json!({ "protocol": self.protocol.to_action() })])
    }

    fn info(&self, operation: &str, timestamp_ms: i64) -> Value {
        let mut info = json!({
            "timestamp": timestamp_ms,
            "operation": operation,
            "operationParameters": {},
            "isBlindAppend": false,
            "engineInfo": concat!("Shoal/", env!("CARGO_PKG_VERSION")),
            "txnId": self.id,
            KEEPS_PROTOCOL: true,
        });
        if self.has_in_commit_timestamps {
            info["inCommitTimestamp"] = json!(timestamp_ms);
        }
        info
    }
}

impl DeltaLog {
    /// Like [`DeltaLog::find_entry`]. An intent has ended when it is returned, so a writer may go past it.
    pub(crate) async fn find_settled_entry(&self, version: u64) -> Result<Option<VersionEntry>> {
        let entry = self.find_entry(version).await?;
        if let Some(entry) = &entry {
            self.settle(entry).await?;
        }
        Ok(entry)
    }

    /// Like [`DeltaLog::latest`], after a commit to several tables that is decided has ended. It does not wait for an
    /// undecided one, so the caller may hold other tables.
    pub async fn latest_decided(&self, cache: &SnapshotCache) -> Result<Option<Arc<Snapshot>>> {
        let latest = self.latest(cache).await?;
        let Some(held) = latest.as_ref().filter(|it| it.open_entries > 0) else { return Ok(latest) };
        let Some(intent) = self.find_entry(held.settled_version() + 1).await? else { return Ok(latest) };
        let is_decided = match intent.actions.info.intent().and_then(|it| it.first) {
            None => held.open_entries == 2,
            Some(first) => {
                let log = Self::new(self.store.clone(), &follow(self.folder(), &first.path));
                match log.find_entry(first.version + 1).await {
                    Err(Error::Forbidden { .. }) => true,
                    next => next?.is_some_and(|next| next.actions.info.open_entries() == 2),
                }
            }
        };
        if !is_decided {
            return Ok(latest);
        }
        self.settle(&intent).await?;
        self.latest(cache).await
    }

    /// Waits for the end of an intent, and ends it if its own commit does not. Other entries cost nothing.
    pub(crate) async fn settle(&self, entry: &VersionEntry) -> Result<()> {
        if entry.actions.info.open_entries() != 1 {
            return Ok(());
        }
        let is_abandoned =
            now_ms().saturating_sub(entry.timestamp_ms()) > ABANDONED_MS || self.is_rolled_back(entry).await?;
        let (mut left_ms, mut pause_ms) = (if is_abandoned { 0 } else { GRACE_MS }, 2);
        while self.is_open(entry).await? {
            if left_ms == 0 {
                return self.end_intent(entry).await.map(drop);
            }
            tokio::time::sleep(Duration::from_millis(pause_ms)).await;
            (left_ms, pause_ms) = (left_ms.saturating_sub(pause_ms), (pause_ms * 2).min(POLL_MS_MAX));
        }
        Ok(())
    }

    /// Whether the first table of an intent's commit is another one, and is released.
    async fn is_rolled_back(&self, intent: &VersionEntry) -> Result<bool> {
        let Some(first) = intent.actions.info.intent().and_then(|it| it.first) else { return Ok(false) };
        let log = Self::new(self.store.clone(), &follow(self.folder(), &first.path));
        match log.find_entry(first.version + 1).await {
            Err(Error::Forbidden { .. }) => Ok(false),
            next => Ok(next?.is_some_and(|next| next.actions.info.open_entries() == 0)),
        }
    }

    async fn is_open(&self, intent: &VersionEntry) -> Result<bool> {
        let is_last = match self.find_entry(intent.version + 1).await? {
            Some(next) if next.actions.info.open_entries() == 2 => {
                self.store.find(&self.entry_name(next.version + 1)).await?.is_none()
            }
            next => next.is_none(),
        };
        Ok(is_last && self.exists(&LogAnchor::of(&intent.file)).await?)
    }

    /// Writes the entry of an intent whose commit is decided, and else rolls that commit back. Returns whether it is
    /// made. Several peers may do this at once.
    pub(crate) fn end_intent<'a>(&'a self, entry: &'a VersionEntry) -> BoxFuture<'a, Result<bool>> {
        async move {
            let unreadable =
                || self.damaged(format!("version {} holds it for a commit that is not known", entry.version));
            let Intent { first, mut info, actions, .. } = entry.actions.info.intent().ok_or_else(unreadable)?;
            let decision = match &first {
                Some(first) => match self.find_intent(first, entry).await? {
                    Some((log, first)) => log.decide_against(&first).await?,
                    // The first table is free only when all others are, so this intent came too late.
                    None => None,
                },
                None => self.decide_against(entry).await?,
            };
            let Some(Decision { timestamp_ms, others, versions }) = decision else {
                return self.release(entry).await.map(|()| false);
            };
            // Other tables may have their entries, so this one cannot be read without its own.
            let unfinished = |error| match error {
                Error::Forbidden { .. } => Error::invalid(
                    format!(
                        "a commit to '{}' and other tables was interrupted, and this key may not finish it",
                        self.folder()
                    ),
                    "try again in a moment, or read the table once with a key that may write all of them",
                ),
                other => other,
            };
            for place in others.iter().filter(|_| first.is_none()) {
                if let Some((log, other)) = self.find_intent(place, entry).await.map_err(unfinished)?
                    && other.actions.info.intent().is_some_and(|it| it.first.is_some())
                {
                    log.end_intent(&other).await.map_err(unfinished)?;
                }
            }
            let fields = info.as_object_mut().ok_or_else(unreadable)?;
            for key in ["timestamp", "inCommitTimestamp"] {
                fields.entry(key).and_modify(|time| *time = json!(timestamp_ms));
            }
            fields.insert(JOINT_VERSIONS.into(), json!(versions));
            let content = [json_lines([json!({ "commitInfo": info })]), actions.into()].concat();
            self.put_after(entry, 1 + u64::from(first.is_none()), content.into())
                .await
                .map(|()| true)
                .map_err(unfinished)
        }
        .boxed()
    }

    /// The intent at a place, if it is of the same commit as `own`.
    async fn find_intent(&self, place: &IntentPlace, own: &VersionEntry) -> Result<Option<(Self, VersionEntry)>> {
        let log = Self::new(self.store.clone(), &follow(self.folder(), &place.path));
        let found = log.find_entry(place.version).await?;
        let is_ours = |it: &VersionEntry| it.actions.info.transaction_id() == own.actions.info.transaction_id();
        Ok(found.filter(|it| it.actions.info.open_entries() == 1 && is_ours(it)).map(|found| (log, found)))
    }

    /// Releases the first table of a commit unless that is decided. The version after its intent has one or the other.
    async fn decide_against(&self, first: &VersionEntry) -> Result<Option<Decision>> {
        self.release(first).await?;
        let next = self.find_entry(first.version + 1).await?;
        let is_ours = |it: &VersionEntry| it.actions.info.transaction_id() == first.actions.info.transaction_id();
        Ok(next.filter(is_ours).and_then(|next| next.actions.info.part(DECISION)))
    }

    async fn release(&self, intent: &VersionEntry) -> Result<()> {
        let info = &intent.actions.info;
        let (Some(id), Some(protocol)) = (info.transaction_id(), &info.fenced_protocol()) else {
            return Err(self.damaged(format!("version {} does not say its protocol", intent.version)));
        };
        let entries =
            IntentEntries { id, protocol, has_in_commit_timestamps: info.0.get("inCommitTimestamp").is_some() };
        self.put_after(intent, 1, entries.release(intent, false)).await
    }

    /// Puts the entry so many versions after an intent, unless there is one or the table has gone.
    pub(crate) async fn put_after(&self, intent: &VersionEntry, versions: u64, content: Bytes) -> Result<()> {
        let (anchor, name) = (LogAnchor::of(&intent.file), self.entry_name(intent.version + versions));
        if self.store.find(&name).await?.is_none()
            && self.exists(&anchor).await?
            && self.store.create(&name, content.clone()).await?
            && !self.exists(&anchor).await?
            && let Some(file) = self.store.find(&name).await?
            && self.store.read(&file).await? == content
        {
            // The name was free only because a drop had deleted the log.
            self.store.remove(&file).await?;
        }
        Ok(())
    }
}
