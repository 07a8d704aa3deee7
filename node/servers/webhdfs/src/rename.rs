//! Renames files and folders. No data moves, but a folder is renamed name by name.

use futures::{FutureExt, StreamExt, TryStreamExt, stream};
use shoal_runtime::PutCondition;
use shoal_table_guard::Tables;
use shoal_types::{Error, ObjectName};

use crate::exception::{Exception, ExceptionClass};
use crate::file_system::{FileSystem, NAMES_AT_ONCE, PathEntry};
use crate::path::Path;

impl FileSystem {
    /// The rename of Hadoop's `FileSystem`. It moves into a folder that exists, and returns `false`
    /// if the source or the target's parent is missing, or the target is taken.
    pub(crate) async fn rename_or_decline(&self, from: &Path, to: &Path) -> Result<bool, Exception> {
        let to = match self.find(to).await? {
            Some(PathEntry::Folder) if from != to => to.join(from.file_name())?,
            Some(_) | None => to.clone(),
        };
        if *from == to {
            return Ok(self.find(from).await?.is_some());
        }
        if to.is_below(from) {
            return Ok(false);
        }
        let Err(refusal) = self.rename(from, &to, false).await else { return Ok(true) };
        match refusal.class {
            ExceptionClass::FileNotFound | ExceptionClass::FileAlreadyExists | ExceptionClass::ParentNotDirectory => {
                Ok(false)
            }
            _ => Err(refusal),
        }
    }

    /// The rename of Hadoop's `FileContext`. If it `overwrites`, a file may replace a file, and a
    /// folder an empty folder.
    pub(crate) async fn rename(&self, from: &Path, to: &Path, overwrites: bool) -> Result<(), Exception> {
        let source = self.require(from).await?;
        if source.is_file() || from == to || from.in_bucket().is_none() || to.in_bucket().is_none() {
            return self.rename_entry(source, from, to, overwrites).await;
        }
        // Both folders are locked, so that one is not split and two are not merged. The order prevents a deadlock.
        let mut folders = [from.place(), to.place()];
        folders.sort_unstable();
        let rename = async { self.rename_entry(self.require(from).await?, from, to, overwrites).await };
        let inner = self.peer.lock_folder(folders[1], rename.map(Ok).boxed());
        self.peer.lock_folder(folders[0], inner.boxed()).await?
    }

    async fn rename_entry(&self, source: PathEntry, from: &Path, to: &Path, overwrites: bool) -> Result<(), Exception> {
        let Some(parent) = to.parent().filter(|_| from != to) else { return Err(Exception::exists(to)) };
        if to.is_below(from) {
            return Err(ExceptionClass::IllegalArgument.saying(format!("{from} cannot be moved into itself")));
        }
        if self.require(&parent).await?.is_file() {
            return Err(ExceptionClass::ParentNotDirectory.saying(format!("{parent} is a file, not a directory")));
        }
        match (self.find(to).await?, &source) {
            (None, _) => {}
            (Some(PathEntry::File(_)), PathEntry::File(_)) if overwrites => {}
            (Some(PathEntry::Folder), PathEntry::Folder) if overwrites => self.check_empty(to).await?,
            (Some(PathEntry::Folder), PathEntry::File(_)) if overwrites => {
                let why = format!("{to} is a folder, which a file cannot replace: name the file's new path in it");
                return Err(ExceptionClass::FileAlreadyExists.saying(why));
            }
            (Some(PathEntry::File(_)), PathEntry::Folder) if overwrites => {
                let why = format!("{to} is a file, which a folder cannot replace: delete it first");
                return Err(ExceptionClass::FileAlreadyExists.saying(why));
            }
            (Some(_), _) => return Err(Exception::exists(to)),
        }
        match source {
            PathEntry::File(file) => {
                let condition = if overwrites { PutCondition::Always } else { PutCondition::IfAbsent };
                let renamed = self.peer.rename(&file.name, to.object()?, condition).await;
                renamed.map_err(|error| Exception::of_creating(to, error))?;
            }
            // Not retriable: a second rename would move the rest into the new folder.
            PathEntry::Folder => self.move_folder(from, to).await.map_err(|cause| {
                ExceptionClass::Io
                    .saying(format!("{from} may be moved to {to} in part; each file is in one: {}", cause.message))
            })?,
        }
        Ok(self.keep_parent(from).await?)
    }

    async fn move_folder(&self, from: &Path, to: &Path) -> Result<(), Exception> {
        let (Some((bucket, prefix)), Some((new_bucket, new_prefix))) = (from.in_bucket(), to.in_bucket()) else {
            return Err(Error::bug("the root is being renamed").into());
        };
        self.mark_folder(to).await?;
        let (mut pages, mut logs, mut is_last) = (self.walk(bucket.clone(), prefix.clone()), Vec::new(), false);
        while !is_last {
            let page = pages.try_next().await?;
            is_last = page.is_none();
            let mut moves = if is_last { std::mem::take(&mut logs) } else { Vec::new() };
            for object in page.iter().flatten() {
                let Some(below) = object.key.strip_prefix(&prefix).filter(|below| !below.is_empty()) else { continue };
                let new = ObjectName::of_key(&new_bucket, &format!("{new_prefix}{below}"))?;
                moves.push((ObjectName::of_key(&bucket, &object.key)?, new));
            }
            if !is_last {
                logs.extend(take_newest_log_entries(&mut moves));
            }
            let rename = |(old, new): (ObjectName, ObjectName)| async move {
                match self.peer.rename(&old, new, PutCondition::IfAbsent).await {
                    // Another client has renamed or deleted it since the listing.
                    Ok(_) | Err(Error::NotFound { .. }) => Ok(()),
                    Err(error) => Err(error),
                }
            };
            stream::iter(moves).map(rename).buffer_unordered(NAMES_AT_ONCE).try_collect::<()>().await?;
        }
        self.unmark_folder(from).await
    }
}

/// Takes out the moves of the tables' newest log entries. They go last: without a log, the other files could expire.
fn take_newest_log_entries(moves: &mut Vec<(ObjectName, ObjectName)>) -> Vec<(ObjectName, ObjectName)> {
    let newest = Tables::newest_entries(moves.iter().map(|(old, _)| old.as_str()));
    let newest: Vec<String> = newest.into_iter().map(str::to_owned).collect();
    moves.extract_if(.., |(old, _)| newest.iter().any(|entry| entry == old.as_str())).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_table_keeps_a_log_entry_until_its_other_files_have_moved() {
        let pair = |name: &str| (name.parse::<ObjectName>().unwrap(), "b/new".parse().unwrap());
        let mut moves = ["b/t/_delta_log/0.json", "b/t/_delta_log/1.json", "b/t/part-0.parquet"].map(pair).to_vec();
        assert_eq!(take_newest_log_entries(&mut moves), [pair("b/t/_delta_log/1.json")]);
        assert_eq!(moves.len(), 2);
    }
}
