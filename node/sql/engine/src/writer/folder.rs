//! Publishes plain files as Hadoop's committers do: in Hive's partition folders, with `_SUCCESS` beside them.

use std::collections::BTreeSet;
use std::sync::Arc;

use futures::{StreamExt, TryStreamExt, stream};
use serde::{Deserialize, Serialize};
use shoal_exec::programs::ProgramRunner;
use shoal_ports::TableStore;
use shoal_types::{Error, JobId, Manifest, ProgramOutput, Result};

use super::FileLayout;
use super::commit::{FILES_AT_ONCE, publish};
use super::files::WrittenFile;

const SUCCESS: &str = "_SUCCESS";

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum FolderMode {
    /// The folder must be empty.
    Fill,
    Overwrite,
    /// The files appear one by one.
    Append,
    /// Like `Append`. Then the other files of their folders are removed.
    OverwritePartitions,
}

/// Gives the files their names. It may run more than once.
pub(super) async fn publish_in_folder(
    layout: &FileLayout,
    mode: FolderMode,
    (runner, store): (&ProgramRunner, &Arc<dyn TableStore>),
    files: &[WrittenFile],
) -> Result<()> {
    let (job, folder) = (runner.output.task.job, &layout.folder);
    let marker = runner.io.store(job, folder.clone(), SUCCESS.into(), stream::empty().boxed()).await?;
    if let FolderMode::Fill | FolderMode::Overwrite = mode {
        let (overwrites, ending) = (mode == FolderMode::Overwrite, layout.format.ending());
        let named = files.iter().map(|it| (it.file.path.clone(), it.content.clone()));
        let output = ProgramOutput { folder: folder.clone(), overwrites, ending };
        return runner.io.publish(job, output, named.chain([(SUCCESS.into(), marker)]).collect()).await;
    }
    // Readers see each file once it has its name.
    publish_one_by_one((job, store), folder, mode, files, marker).await.map_err(Error::after_write)
}

async fn publish_one_by_one(
    (job, store): (JobId, &Arc<dyn TableStore>),
    folder: &str,
    mode: FolderMode,
    files: &[WrittenFile],
    marker: Manifest,
) -> Result<()> {
    publish(store, job, folder, files).await?;
    if mode == FolderMode::OverwritePartitions {
        let ours: BTreeSet<&str> = files.iter().map(|it| it.file.path.as_str()).collect();
        let partitions: BTreeSet<&str> = ours.iter().filter_map(|path| Some(path.rsplit_once('/')?.0)).collect();
        let is_replaced = |name: &str| {
            let path = name.strip_prefix(folder).unwrap_or_default().trim_start_matches('/');
            !ours.contains(path) && path.rsplit_once('/').is_some_and(|(partition, _)| partitions.contains(partition))
        };
        let there = store.list(folder, None).await?;
        let removals: Vec<_> =
            there.iter().filter(|it| is_replaced(&it.file.name)).map(|it| store.remove(it)).collect();
        stream::iter(removals).buffer_unordered(FILES_AT_ONCE).try_collect::<()>().await?;
    }
    store.publish(job, folder, SUCCESS, marker).await
}
