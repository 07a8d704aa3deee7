//! Holds a planner to the rights of its caller.
//!
//! A plan names every file that its tasks read and the folder that they write, so rights are checked while it is
//! made. The planner learns of files only through here, whatever view, pattern or log has named them.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};

use bytes::Bytes;
use futures::{FutureExt, TryFutureExt};
use shoal_messages::ScanDetail;
use shoal_ports::{BoxFuture, FilePage, StoredFile, TableFile, TableSource, TableStore};
use shoal_types::{Caller, Error, JobId, Manifest, ObjectEntry, Result};

use crate::jobs::tables::PlannedJob;
use crate::jobs::tables::output::JobFiles;
use crate::keys::scratch::{caller_at, is_own_scratch};

impl JobFiles {
    /// Like [`Jobs::list`], within the caller's buckets.
    pub(crate) async fn list_for(
        &self,
        caller: &Caller,
        detail: ScanDetail,
        prefix: &str,
        after: Option<&str>,
        limit: u32,
    ) -> Result<(Vec<ObjectEntry>, bool)> {
        let mut entries = Vec::new();
        for prefix in caller.prefixes_to_list(prefix)? {
            let room = limit.max(1).saturating_sub(entries.len() as u32);
            if room == 0 {
                return Ok((entries, true));
            }
            let (page, more) = self.list(detail, &prefix, after, room).await?;
            entries.extend(page);
            if more {
                return Ok((entries, true));
            }
        }
        Ok((entries, false))
    }
}

/// Checks the buckets that a name or pattern spells out. A wildcard for the bucket matches only the caller's.
pub(crate) fn check_pattern(caller: &Caller, pattern: &str) -> Result<()> {
    // Each of `{a,b}/x` and `{a/x,b/y}` is asked for by name: leaving one out would be a wrong answer.
    let choice = pattern.split_once('{').filter(|(before, _)| !before.contains('/'));
    let spellings = match choice.and_then(|(before, rest)| Some((before, rest.split_once('}')?))) {
        Some((before, (choices, after))) => choices.split(',').map(|it| format!("{before}{it}{after}")).collect(),
        None => vec![pattern.to_owned()],
    };
    let is_spelt = |place: &&String| place.split_once('/').is_some_and(|it| !it.0.contains(['*', '?', '[', '{', '}']));
    spellings.iter().filter(is_spelt).try_for_each(|place| check_read(caller, place))
}

/// Like [`Caller::check_read`], which would take the beginning of a machine's path for a bucket.
fn check_read(caller: &Caller, place: &str) -> Result<()> {
    caller.check_read(place).map_err(|refusal| match place.split_once('/') {
        Some(("" | "." | ".." | "~" | "file:", _)) => Error::forbidden(
            "a key may not read files of a peer's machine, nor does a peer see yours",
            "name an object, as BUCKET/NAME; bring a local file in with: shoal put FILE BUCKET/",
        ),
        Some(_) | None => refusal,
    })
}

impl PlannedJob {
    /// Refuses a place that the caller may not read, or that lies beyond the job's reach.
    pub(crate) fn check_read(&self, place: &str) -> Result<()> {
        check_read(&caller_at(&self.caller, place), place).and_then(|()| self.reach.check(place))
    }

    /// Also refuses a live name that a log gives as a file: its rows may come from other buckets.
    pub(crate) fn check_file(&self, file: &TableFile) -> Result<()> {
        self.check_read(place_of(file))?;
        file.manifest().map_or(Ok(()), |manifest| manifest.require_object(place_of(file)))
    }
}

fn place_of(file: &TableFile) -> &str {
    match &file.source {
        TableSource::Object(name, _) => name.as_str(),
        TableSource::Remote(file) => &file.url,
        TableSource::Local { path, .. } => path,
    }
}

/// The store of tables as one caller may use it.
pub(crate) struct GuardedStore {
    pub(crate) store: Arc<dyn TableStore>,
    pub(crate) job: PlannedJob,
    pub(crate) has_written: Arc<AtomicBool>,
}

impl GuardedStore {
    fn begin_write(&self, name: &str) -> Result<()> {
        caller_at(&self.job.caller, name).check_write(name)?;
        self.job.reach.check(name).map(|()| self.has_written.store(true, SeqCst))
    }
}

impl TableStore for GuardedStore {
    fn list(&self, folder: &str, after: Option<&str>) -> BoxFuture<'static, Result<Vec<StoredFile>>> {
        when(self.job.check_read(folder), || self.store.list(folder, after))
    }

    fn list_page(&self, folder: &str, after: Option<&str>, limit: u32) -> BoxFuture<'static, Result<Option<FilePage>>> {
        when(self.job.check_read(folder), || self.store.list_page(folder, after, limit))
    }

    fn survey(&self, folder: &str, after: Option<&str>) -> BoxFuture<'static, Result<Option<Vec<String>>>> {
        when(self.job.check_read(folder), || self.store.survey(folder, after))
    }

    fn folders(&self, folder: &str) -> BoxFuture<'static, Result<Vec<String>>> {
        if !folder.is_empty() {
            return when(self.job.check_read(folder), || self.store.folders(folder));
        }
        let caller = self.job.caller.clone();
        let readable = move |buckets: Vec<String>| buckets.into_iter().filter(|it| caller.may_read(it)).collect();
        self.store.folders(folder).map_ok(readable).boxed()
    }

    fn find(&self, name: &str) -> BoxFuture<'static, Result<Option<StoredFile>>> {
        when(self.job.check_read(name), || self.store.find(name))
    }

    fn read(&self, file: &StoredFile) -> BoxFuture<'static, Result<Bytes>> {
        when(self.job.check_file(&file.file), || self.store.read(file))
    }

    fn create(&self, name: &str, content: Bytes) -> BoxFuture<'static, Result<bool>> {
        when(self.begin_write(name), || self.store.create(name, content))
    }

    fn check_create(&self, name: &str) -> BoxFuture<'static, Result<()>> {
        when(caller_at(&self.job.caller, name).check_write(name), || self.store.check_create(name))
    }

    fn replace(&self, name: &str, content: Bytes) -> BoxFuture<'static, Result<()>> {
        when(self.begin_write(name), || self.store.replace(name, content))
    }

    fn copy(&self, file: &StoredFile, name: &str) -> BoxFuture<'static, Result<()>> {
        let allowed = self.job.check_file(&file.file).and_then(|()| self.begin_write(name));
        when(allowed, || self.store.copy(file, name))
    }

    fn remove(&self, file: &StoredFile) -> BoxFuture<'static, Result<()>> {
        // A read-only key removes the files of its caches too.
        let place = place_of(&file.file);
        let is_own = is_own_scratch(&self.job.caller, place);
        when(
            self.begin_write(place).or_else(|refusal| if is_own { self.job.reach.check(place) } else { Err(refusal) }),
            || self.store.remove(file),
        )
    }

    fn purge(&self, folder: &str, is_wanted: fn(&str) -> bool) -> BoxFuture<'static, Result<()>> {
        when(self.begin_write(folder), || self.store.purge(folder, is_wanted))
    }

    fn publish(&self, job: JobId, folder: &str, name: &str, content: Manifest) -> BoxFuture<'static, Result<()>> {
        when(self.begin_write(folder), || self.store.publish(job, folder, name, content))
    }
}

fn when<T: Send + 'static>(
    allowed: Result<()>,
    request: impl FnOnce() -> BoxFuture<'static, Result<T>>,
) -> BoxFuture<'static, Result<T>> {
    match allowed {
        Ok(()) => request(),
        Err(error) => futures::future::err(error).boxed(),
    }
}
