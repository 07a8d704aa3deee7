//! Adds the request ids of writes to a snapshot. See "Request ids" in `docs/design/backups.md`.

use std::collections::BTreeMap;

use shoal_runtime::{BackupRecord, SystemRecord};
use shoal_types::RegisterKey;

use super::{Registers, list_names};
use crate::failure::Failure;

/// Lists the requests before and after `data` is read, and adds them to its records.
///
/// A write that had ended before is in the data, and is saved as a tombstone. A later one is saved as a job.
pub(in crate::backup) async fn with_requests(
    mesh: &impl Registers,
    data: impl Future<Output = Result<Vec<BackupRecord>, Failure>>,
) -> Result<Vec<BackupRecord>, Failure> {
    let list = async |kind: SystemRecord| {
        let (path, mut values) = (kind.path(), BTreeMap::new());
        for (name, value) in list_names(mesh, &path).await? {
            values.extend(name.strip_prefix(&path).map(|key| (key.to_owned(), value)));
        }
        Ok::<_, Failure>(values)
    };
    // A job's tombstone is written before its record is deleted, so the records are listed first.
    let jobs = list(SystemRecord::Job).await?;
    let mut earlier = list(SystemRecord::JobTombstone).await?;
    earlier.extend(jobs);
    let mut records = data.await?;
    let mut later = list(SystemRecord::Job).await?;
    later.retain(|key, _| !earlier.contains_key(key));
    for (kind, requests) in [(SystemRecord::JobTombstone, earlier), (SystemRecord::Job, later)] {
        for (key, value) in requests {
            records.push(BackupRecord { key: RegisterKey::Object(kind.name(key)?), value });
        }
    }
    Ok(records)
}
