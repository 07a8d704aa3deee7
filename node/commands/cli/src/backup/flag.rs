//! The flag files that keep a backup and a pruning from running at the same time.
//!
//! A running backup relies on chunks that no snapshot lists yet. Each command therefore writes its flag first, and then
//! looks for flags of the other activity, so at least one of the two sees the other and gives way.
//!
//! A command removes a flag that seems abandoned before it proceeds. That judgement can be wrong, for example because
//! of a wrong clock, so the owner of a flag [verifies](RaisedFlag::verify) that it is still there.
//!
//! Keys that may not delete cannot remove a flag. A second file then marks it as finished.

use std::fs::File;

use super::folder::{BackupFolder, WriteError};
use crate::failure::Failure;
use crate::timestamps;

const FLAGS: &str = "running";

/// Ends the name of a flag whose owner holds a lock on it. The flags of release 0.5.0 have no lock.
const LOCKED_SUFFIX: &str = "-locked";

/// Ends the name of the file that marks a flag as finished.
const FINISHED_SUFFIX: &str = "-finished";

/// What a command is doing to the chunks of a backup.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Activity {
    Saving,
    Pruning,
}

/// The file that tells other commands of an activity.
pub(crate) struct Flag {
    folder: BackupFolder,
    file: String,
}

/// A flag whose file has been written.
pub(crate) struct RaisedFlag<'a> {
    flag: &'a Flag,
    /// False for a store whose listing did not show the new file. Its absence later proves nothing.
    is_listed: bool,
    _lock: Option<File>,
}

/// The flags of one activity in a folder.
#[derive(Debug, Default)]
pub(crate) struct FoundFlags {
    /// The path of a flag whose command is running.
    pub(crate) running: Option<String>,
    abandoned: Vec<String>,
    /// The flags that are marked as finished, even if only the mark is left.
    finished: Vec<String>,
}

impl Activity {
    /// Removes abandoned flags, and returns the path of a running command's flag if there is one.
    pub(crate) async fn clear_abandoned_flags(self, folder: &BackupFolder) -> Result<Option<String>, Failure> {
        let found = self.find_flags(folder).await?;
        for file in &found.abandoned {
            withdraw(folder, file).await?;
        }
        for file in &found.finished {
            // The mark must outlast its flag. Keys that may not delete leave both.
            if folder.remove(file).await.is_err() || folder.remove(&format!("{file}{FINISHED_SUFFIX}")).await.is_err() {
                break;
            }
        }
        Ok(found.running)
    }

    /// Looks for flags without changing the folder.
    pub(crate) async fn find_flags(self, folder: &BackupFolder) -> Result<FoundFlags, Failure> {
        let mut found = FoundFlags::default();
        let names = folder.list(FLAGS).await?;
        for name in names.keys().filter(|name| !names.contains_key(&format!("{name}{FINISHED_SUFFIX}"))) {
            let mut parts = name.split('-');
            let since_ms = parts.next().filter(|word| *word == self.word()).and(parts.next());
            let Some(since_ms) = since_ms.and_then(|ms| ms.parse::<u64>().ok()) else { continue };
            let file = format!("{FLAGS}/{name}");
            if let Some(flag) = file.strip_suffix(FINISHED_SUFFIX) {
                found.finished.push(flag.to_owned());
                continue;
            }
            let is_locked = if name.ends_with(LOCKED_SUFFIX) { folder.is_locked(&file) } else { None };
            let is_recent = timestamps::now_ms().saturating_sub(since_ms) < self.lifetime_ms();
            let is_running = match (self, is_locked) {
                (Self::Saving, Some(is_locked)) => is_locked,
                // A share may not show the locks of other machines, and a pruning cannot undo what it has removed.
                (Self::Pruning, Some(is_locked)) => is_locked || is_recent,
                (_, None) => is_recent,
            };
            if is_running {
                found.running = Some(format!("{folder}/{file}"));
            } else {
                found.abandoned.push(file);
            }
        }
        Ok(found)
    }

    const fn word(self) -> &'static str {
        match self {
            Self::Saving => "saving",
            Self::Pruning => "pruning",
        }
    }

    /// An older flag without a lock is that of a command which was killed.
    const fn lifetime_ms(self) -> u64 {
        match self {
            Self::Saving => 7 * 86_400_000,
            Self::Pruning => 6 * 3_600_000,
        }
    }
}

impl Flag {
    pub(crate) fn new(folder: &BackupFolder, activity: Activity) -> Self {
        let suffix = if matches!(folder, BackupFolder::Local(_)) { LOCKED_SUFFIX } else { "" };
        let (word, now_ms, nonce) = (activity.word(), timestamps::now_ms(), rand::random::<u32>());
        Self { folder: folder.clone(), file: format!("{FLAGS}/{word}-{now_ms}-{nonce:08x}{suffix}") }
    }

    /// Writes the file. The caller must [lower](Self::lower) the flag, also after an error.
    pub(crate) async fn raise(&self) -> Result<RaisedFlag<'_>, WriteError> {
        let lock = self.folder.create_flag(&self.file).await?;
        let is_listed = lock.is_some() || self.exists().await?;
        Ok(RaisedFlag { flag: self, is_listed, _lock: lock })
    }

    /// Removes the file, or marks it as finished. If neither works, the flag expires.
    pub(crate) async fn lower(&self) {
        let _ = withdraw(&self.folder, &self.file).await;
    }

    async fn exists(&self) -> Result<bool, Failure> {
        let names = self.folder.list(FLAGS).await?;
        let name = &self.file[FLAGS.len() + 1..];
        Ok(names.contains_key(name) && !names.contains_key(&format!("{name}{FINISHED_SUFFIX}")))
    }
}

impl RaisedFlag<'_> {
    /// Fails if the flag has been removed, in which case a command of the other activity may have run.
    pub(crate) async fn verify(&self) -> Result<(), Failure> {
        if !self.is_listed || self.flag.exists().await? {
            return Ok(());
        }
        let Flag { folder, file } = self.flag;
        Err(Failure::request(
            format!(
                "'{folder}/{file}' was removed while this command ran, so a backup and a pruning may have overlapped"
            ),
            "check the clocks of the machines that use this folder, and run the command again",
        ))
    }
}

/// Removes a flag, or else marks it as finished.
async fn withdraw(folder: &BackupFolder, file: &str) -> Result<(), Failure> {
    let Err(refusal) = folder.remove(file).await else { return Ok(()) };
    folder.create_flag(&format!("{file}{FINISHED_SUFFIX}")).await.map(drop).map_err(|_| refusal)
}
