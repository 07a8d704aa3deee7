//! Commits to several tables, all or none, and tells readers which versions belong together.

use serde::{Deserialize, Serialize};
use serde_json::json;
use shoal_types::{Error, ErrorClass, Result};

use crate::actions::Actions;
use crate::commit::now_ms;
use crate::intent::{Decision, Intent, IntentEntries, IntentPlace, JOINT_VERSIONS, KEEPS_PROTOCOL};
use crate::log::{LogAnchor, VersionEntry};
use crate::relative_path::path_between;
use crate::transaction::{ReadVersion, json_lines};
use crate::{CommitCheck, DeltaLog, PartitionTest, PreparedCommit};

/// What a joint commit does to one table.
pub struct JointPart<'a> {
    pub log: DeltaLog,
    pub commit: PreparedCommit,
    pub was_read: Box<PartitionTest<'a>>,
}

/// The version that one commit has given one of its tables.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct JointVersion {
    table_id: String,
    /// The last part of its folder: a copy of a folder has the same id.
    name: String,
    pub version: u64,
}

impl JointVersion {
    pub fn new(log: &DeltaLog, table_id: &str, version: u64) -> Self {
        let name = log.folder().rsplit('/').next().unwrap_or_default().to_owned();
        Self { table_id: table_id.to_owned(), name, version }
    }

    pub fn is_of_same_table(&self, other: &Self) -> bool {
        (&self.table_id, &self.name) == (&other.table_id, &other.name)
    }
}

/// A commit fails once its intents in one table were released this often. All attempts count the same entries.
const RELEASES_MAX: u32 = 8;

/// How one round of intents has ended.
#[derive(PartialEq, Eq)]
enum RoundEnd {
    Committed,
    /// Another writer would wait no longer for it.
    Released,
}

/// Commits all parts or none. `attempt` is new for each call, and `created` names the tables that come with them.
/// `check` runs while all tables are held. If another writer releases the intents, they are put again.
///
/// # Errors
/// [`Error::Conflict`] if another commit rules this one out, or it was released [`RELEASES_MAX`] times. After an
/// [unknown outcome](Error::unknown_outcome) it may be made.
pub async fn commit_jointly(
    (id, attempt): (&str, &str),
    mut parts: Vec<JointPart<'_>>,
    created: Vec<JointVersion>,
    check: Option<&CommitCheck<'_>>,
) -> Result<()> {
    parts.iter().try_for_each(|part| part.commit.transaction.require_verdict(&[]))?;
    // In one order, no two commits wait for each other.
    parts.sort_by(|one, other| one.log.folder().cmp(other.log.folder()));
    let mut round = 0;
    while run_round((id, &format!("{attempt}-{round}")), &parts, &created, check).await? == RoundEnd::Released {
        round += 1;
    }
    Ok(())
}

async fn run_round(
    (id, attempt): (&str, &str),
    parts: &[JointPart<'_>],
    created: &[JointVersion],
    check: Option<&CommitCheck<'_>>,
) -> Result<RoundEnd> {
    let mut intents: Vec<VersionEntry> = Vec::new();
    for part in parts {
        let path = path_between(part.log.folder(), parts[0].log.folder());
        let first = intents.first().map(|first| IntentPlace { path, version: first.version });
        match part.put_intent((id, attempt), first).await {
            Ok(Some(intent)) => intents.push(intent),
            Ok(None) => return roll_back(parts, &intents, Ok(RoundEnd::Committed)).await,
            Err(error) => return roll_back(parts, &intents, Err(error)).await,
        }
    }
    let checked = match check {
        Some(check) => check().await,
        None => Ok(()),
    };
    let (Some(first), Some(first_intent)) = (parts.first(), intents.first()) else {
        return checked.map(|()| RoundEnd::Committed);
    };
    if let Err(error) = checked {
        let end = first.refuse(id, first_intent, error).await;
        return roll_back(parts, &intents, end).await;
    }
    let mut decision = Decision { timestamp_ms: now_ms() + 1, others: Vec::new(), versions: created.to_vec() };
    for (at, (part, intent)) in parts.iter().zip(&intents).enumerate() {
        let (path, version) = (path_between(first.log.folder(), part.log.folder()), intent.version);
        decision.timestamp_ms = decision.timestamp_ms.max(intent.timestamp_ms().saturating_add(2));
        decision.others.extend((at > 0).then_some(IntentPlace { path, version }));
        decision.versions.push(JointVersion::new(&part.log, &part.read()?.table_id, version + 1 + u64::from(at == 0)));
    }
    let is_made = async {
        first.log.put_after(first_intent, 1, first.entries(id)?.decision(&decision)).await?;
        first.log.end_intent(first_intent).await
    };
    if !is_made.await.map_err(Error::after_write)? {
        if !first.log.exists(&LogAnchor::of(&first_intent.file)).await.map_err(Error::after_write)? {
            return Err(Error::unknown_outcome(format!("'{}' was dropped during the commit", first.log.folder()), ""));
        }
        return roll_back(parts, &intents, Ok(RoundEnd::Released)).await;
    }
    for (at, (part, intent)) in parts.iter().zip(&intents).enumerate() {
        match part.commit.transaction.drops_table {
            true => _ = part.log.finish_drop().await.map_err(Error::after_write)?,
            false => {
                let versions = intent.version..=intent.version + 1 + u64::from(at == 0);
                part.log.checkpoint_if_due(&part.commit.transaction, versions).await;
            }
        }
    }
    Ok(RoundEnd::Committed)
}

/// Releases the intents of a round, and returns its `end`. The next reader releases any that is left.
async fn roll_back(parts: &[JointPart<'_>], intents: &[VersionEntry], end: Result<RoundEnd>) -> Result<RoundEnd> {
    for (part, intent) in parts.iter().zip(intents) {
        if let Err(error) = part.log.end_intent(intent).await {
            tracing::debug!(%error, table = part.log.folder(), "an intent stays until the next use of its table");
        }
    }
    end
}

impl JointPart<'_> {
    /// Records that the check has failed, so that no other attempt commits what this one reports as failed.
    async fn refuse(&self, id: &str, intent: &VersionEntry, error: Error) -> Result<RoundEnd> {
        if error.class() != ErrorClass::User || error == Error::Cancelled {
            return Err(error);
        }
        self.log.put_after(intent, 1, self.entries(id)?.release(intent, true)).await?;
        match self.log.find_entry(intent.version + 1).await? {
            Some(release) if !release.actions.info.is_refusal() => Ok(RoundEnd::Released),
            Some(_) | None => Err(error),
        }
    }

    /// Puts the intent behind all commits so far. Returns `None` if another attempt has made the whole commit.
    async fn put_intent(
        &self,
        (id, attempt): (&str, &str),
        first: Option<IntentPlace>,
    ) -> Result<Option<VersionEntry>> {
        let (log, transaction, read) = (&self.log, &self.commit.transaction, self.read()?);
        let (mut version, mut latest_ms) = (transaction.first_version(), read.latest_ms);
        let mut intent = Intent { attempt: attempt.to_owned(), first, info: json!({}), actions: String::new() };
        let mut releases = 0;
        log.check_store().await?;
        loop {
            let Some(found) = log.find_entry(version).await? else {
                if !log.exists(&read.anchor).await? {
                    return Err(log.conflict("dropped the table, or cleaned up its log", None));
                }
                let timestamp_ms = now_ms().max(latest_ms.saturating_add(1));
                self.describe(&mut intent, timestamp_ms)?;
                log.store.create(&log.entry_name(version), self.entries(id)?.intent(&intent, timestamp_ms)).await?;
                continue;
            };
            let info = &found.actions.info;
            if info.intent().is_some_and(|it| it.attempt == attempt) {
                if log.exists(&read.anchor).await? {
                    return Ok(Some(found));
                }
                log.retract(id, version).await?;
                return Err(log.conflict("dropped the table, or cleaned up its log", None));
            }
            log.settle(&found).await?;
            match info.transaction_id() {
                Some(found) if found == transaction.id => return Ok(None),
                Some(found) if found == id && info.is_refusal() => {
                    return Err(log.conflict("made the check of its keys fail", None));
                }
                Some(found) if found == id && info.open_entries() == 0 => releases += 1,
                _ => {}
            }
            if releases >= RELEASES_MAX {
                return Err(log.conflict(&format!("had waited too long for this commit, {releases} times"), None));
            }
            if let Some(what) = transaction.conflict_with(log, &found.actions, &*self.was_read) {
                return Err(log.conflict(what, Some(&found)));
            }
            (version, latest_ms) = (version + 1, latest_ms.max(found.timestamp_ms()));
        }
    }

    /// Gives an intent the entry that it stands for. That also takes the fence down.
    fn describe(&self, intent: &mut Intent, timestamp_ms: i64) -> Result<()> {
        let PreparedCommit { transaction, metrics, .. } = &self.commit;
        let metrics: Vec<_> = metrics.iter().map(|(key, count)| (key.as_str(), *count)).collect();
        let entry = transaction.entry(&[], &metrics, timestamp_ms)?;
        let actions = Actions::parse(&entry).map_err(|error| Error::bug(format!("an entry of our own: {error}")))?;
        // The first line is its `commitInfo`.
        (intent.info, intent.actions) =
            (actions.info.0, String::from_utf8_lossy(&entry).split_inclusive('\n').skip(1).collect());
        if actions.protocol.is_none() {
            intent.info[KEEPS_PROTOCOL] = json!(true);
            let protocol = json_lines([json!({ "protocol": self.read()?.protocol.to_action() })]);
            intent.actions.push_str(&String::from_utf8_lossy(&protocol));
        }
        Ok(())
    }

    fn entries<'a>(&'a self, id: &'a str) -> Result<IntentEntries<'a>> {
        let read = self.read()?;
        Ok(IntentEntries { id, protocol: &read.protocol, has_in_commit_timestamps: read.has_in_commit_timestamps })
    }

    fn read(&self) -> Result<&ReadVersion> {
        self.commit.transaction.read.as_ref().ok_or_else(|| Error::bug("a new table is part of a joint commit"))
    }
}

impl DeltaLog {
    /// Whether a version is that of the commit with these versions. A copy of a table goes its own way under its id.
    pub async fn has_joint_commit(&self, version: u64, versions: &[JointVersion]) -> Result<bool> {
        let own = self
            .find_entry(version)
            .await?
            .and_then(|entry| entry.actions.info.part::<Vec<JointVersion>>(JOINT_VERSIONS));
        Ok(own.is_some_and(|own| own == versions))
    }

    /// The commits after a version that have also changed other tables: the version of each here, and those there.
    pub async fn joint_commits_after(&self, mut version: u64) -> Result<Vec<(u64, Vec<JointVersion>)>> {
        let mut commits = Vec::new();
        while let Some(entry) = self.find_settled_entry(version + 1).await? {
            version = entry.version;
            commits.extend(entry.actions.info.part(JOINT_VERSIONS).map(|versions| (version, versions)));
        }
        Ok(commits)
    }
}
