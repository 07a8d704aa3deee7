//! The hidden folders of transactions and temporary tables. The name of each begins with the time when it expires.

use std::sync::Arc;

use futures::{StreamExt, TryStreamExt, stream};
use shoal_arrow::wall_clock;
use shoal_ports::TableStore;
use shoal_sql::scratch::{SCRATCH_FOLDER, scratch_id};
pub(crate) use shoal_sql::scratch::{SCRATCH_LIFETIME_MS, temporary_root};
use shoal_types::{Caller, Result};
use uuid::Uuid;

use super::LOOKUPS_AT_ONCE;

/// A folder is no longer used this long before it expires, since clocks differ and statements take time.
const EXPIRY_MARGIN_MS: u64 = 86_400_000;

/// The file that says whether a transaction commits or rolls back.
pub(crate) const FATE_FILE: &str = "fate";

/// Returns the last part of the name of a new folder.
pub(crate) fn new_scratch_id() -> String {
    scratch_id(now_ms(), Uuid::new_v4().as_u128())
}

/// Whether a folder with this last part may be used.
pub(crate) fn is_usable(id: &str) -> bool {
    expires_ms(id).is_some_and(|ms| now_ms() + EXPIRY_MARGIN_MS < ms)
}

pub(crate) fn is_in_scratch(folder: &str) -> bool {
    folder.split('/').any(|part| part == SCRATCH_FOLDER)
}

/// Returns the folder that holds the hidden folders for a table: in the same store, and under the same rights.
pub(crate) fn scratch_root(table: &str, caller: &Caller) -> String {
    if is_in_scratch(table) {
        let above = table.split('/').take_while(|part| *part != SCRATCH_FOLDER);
        return above.chain([SCRATCH_FOLDER]).collect::<Vec<_>>().join("/");
    }
    match table.rsplit_once('/') {
        Some((parent, _)) if !parent.ends_with(":/") => format!("{parent}/{SCRATCH_FOLDER}"),
        None if caller.has_all_buckets() => SCRATCH_FOLDER.to_owned(),
        _ => format!("{table}/{SCRATCH_FOLDER}"),
    }
}

/// Deletes a hidden folder, its fate last. Does nothing to any other folder.
pub(crate) async fn delete_scratch(store: &Arc<dyn TableStore>, folder: &str) -> Result<()> {
    let mut parts = folder.rsplit('/');
    if parts.next().and_then(expires_ms).is_none() || parts.next() != Some(SCRATCH_FOLDER) {
        return Ok(());
    }
    let fate = format!("{folder}/{FATE_FILE}");
    let (last, first): (Vec<_>, _) = store.list(folder, None).await?.into_iter().partition(|it| it.file.name == fate);
    for files in [first, last] {
        let removals: Vec<_> = files.iter().map(|file| store.remove(file)).collect();
        stream::iter(removals).buffered(LOOKUPS_AT_ONCE).try_collect::<()>().await?;
    }
    Ok(())
}

/// Deletes the folders in a [`scratch_root`] that have expired.
pub(crate) async fn delete_expired_scratch(store: &Arc<dyn TableStore>, root: &str) -> Result<()> {
    for id in store.folders(root).await? {
        if expires_ms(&id).is_some_and(|ms| ms <= wall_clock::expiry_ms()) {
            delete_scratch(store, &format!("{root}/{id}")).await?;
        }
    }
    Ok(())
}

fn expires_ms(id: &str) -> Option<u64> {
    id.split_once('-').filter(|(_, rest)| rest.bytes().all(|byte| byte.is_ascii_hexdigit()))?.0.parse().ok()
}

fn now_ms() -> u64 {
    wall_clock::now_ms().unsigned_abs()
}
