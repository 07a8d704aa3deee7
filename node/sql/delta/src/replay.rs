//! Replays a log from its last checkpoint, and writes checkpoints.

use std::collections::BTreeMap;

use delta_kernel::actions::get_commit_schema;
use delta_kernel::engine::to_json_bytes;
use delta_kernel::{FilteredEngineData, KernelResult, SnapshotRef};
use serde::Deserialize;
use shoal_types::Result;

use crate::actions::{Actions, CommitInfo, FileAction};
use crate::kernel::{Kernel, ROOT, kernel_error};
use crate::log::{LogAnchor, LogListing};
use crate::protocol::Protocol;
use crate::undecided::NewName;
use crate::{DeltaLog, Snapshot, TableMetadata};

/// A row of the kernel's list of files.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct ScanRow {
    #[serde(flatten)]
    file: FileAction,
    file_constant_values: Option<FileConstants>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct FileConstants {
    partition_values: Option<BTreeMap<String, Option<String>>>,
}

impl DeltaLog {
    /// Builds the snapshot of a version. Returns `None` if that version dropped the table.
    pub(crate) async fn replay(&self, listing: &LogListing, version: u64) -> Result<Option<Snapshot>> {
        let (file, timestamp_ms, local_hash, info) = match listing.entries().rfind(|(at, _)| *at == version) {
            Some((_, file)) => match self.read_entry(version, file.clone()).await? {
                entry if entry.actions.drops_table() => return Ok(None),
                entry => (file, entry.timestamp_ms(), entry.local_hash, entry.actions.info),
            },
            None => match listing.checkpoints().rfind(|(at, _)| *at == version) {
                Some((_, file)) => (file, file.modified_ms as i64, None, CommitInfo::default()),
                None => return Err(self.damaged(format!("version {version} is missing"))),
            },
        };
        let (protocol, metadata, added) =
            self.with_kernel(listing.files.clone(), move |kernel| read_state(kernel, version)).await?;
        let files = added.into_iter().map(|add| self.data_file(add)).collect::<Result<_>>()?;
        let protocol = info.fenced_protocol().unwrap_or(protocol);
        let mut snapshot =
            Snapshot::new(self.folder(), (version, LogAnchor::of(file), timestamp_ms), protocol, metadata, files);
        (snapshot.local_hash, snapshot.open_entries) = (local_hash, info.open_entries());
        snapshot.new_name = NewName::of(&info);
        Ok(Some(snapshot))
    }

    /// The adds and removes in the last checkpoint up to `version`, and in the entries after it.
    pub(crate) async fn file_actions(&self, listing: &LogListing, version: u64) -> Result<Actions> {
        self.with_kernel(listing.files.clone(), move |kernel| {
            let (snapshot, schema) = (open(kernel, version)?, get_commit_schema().project(&["add", "remove"])?);
            let batches = snapshot.log_segment().read_actions(kernel, schema)?;
            let rows = batches.map(|batch| Ok(FilteredEngineData::with_all_rows_selected(batch?.actions)));
            Ok(Actions::parse(&to_json_bytes(rows)?)?)
        })
        .await
    }

    pub(crate) async fn remove_named(&self, name: &str) -> Result<()> {
        match self.store.find(name).await? {
            Some(file) => self.store.remove(&file).await,
            None => Ok(()),
        }
    }
}

pub(crate) fn open(kernel: &Kernel, version: u64) -> KernelResult<SnapshotRef> {
    delta_kernel::Snapshot::builder_for(ROOT).at_version(version).build(kernel).map_err(kernel_error)
}

fn read_state(kernel: &Kernel, version: u64) -> KernelResult<(Protocol, TableMetadata, Vec<FileAction>)> {
    let snapshot = open(kernel, version)?;
    let table = snapshot.table_configuration();
    let protocol = serde_json::from_value(serde_json::to_value(table.protocol())?)?;
    let metadata = TableMetadata::from_action(serde_json::to_value(table.metadata())?)?;
    let scan = snapshot.scan_builder().without_row_transforms().build().map_err(kernel_error)?;
    let mut files = Vec::new();
    for batch in scan.scan_metadata(kernel).map_err(kernel_error)? {
        let json = to_json_bytes(std::iter::once(Ok(batch.map_err(kernel_error)?.scan_files)))?;
        for row in serde_json::Deserializer::from_slice(&json).into_iter() {
            let ScanRow { file, file_constant_values } = row?;
            let partition_values = file_constant_values.and_then(|constants| constants.partition_values);
            files.push(FileAction { partition_values, ..file });
        }
    }
    Ok((protocol, metadata, files))
}
