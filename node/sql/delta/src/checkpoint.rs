//! Writes checkpoints.
//!
//! The kernel writes them where it can. It refuses a table whose writer version allows constraints, although a
//! checkpoint changes no rows. For such a table, and for a purge, [`encode_state`] builds the file.

use std::collections::HashSet;
use std::io::Cursor;
use std::sync::Arc;

use arrow::json::ReaderBuilder;
use bytes::Bytes;
use delta_kernel::actions::get_commit_schema;
use delta_kernel::engine::arrow_utils::json_arrow_schema;
use delta_kernel::engine::{to_json_bytes, writer_options};
use delta_kernel::{FilteredEngineData, KernelError, KernelResult};
use parquet::arrow::ArrowWriter;
use parquet::basic::Compression;
use parquet::file::properties::WriterProperties;
use serde_json::{Value, json};
use shoal_types::Result;

use crate::commit::now_ms;
use crate::kernel::{Kernel, kernel_error};
use crate::log::{LOG_FOLDER, LogAnchor};
use crate::replay::open;
use crate::transaction::json_lines;
use crate::{DeltaLog, TableMetadata};

/// The kinds of actions that a checkpoint has.
const CHECKPOINT_ACTIONS: [&str; 6] = ["add", "remove", "metaData", "protocol", "txn", "domainMetadata"];

impl DeltaLog {
    /// Writes the checkpoint of a version that follows `anchor`, and `_last_checkpoint`.
    pub(crate) async fn write_checkpoint(&self, version: u64, anchor: &LogAnchor) -> Result<()> {
        let listing = self.list_for(version).await?;
        let own_entry = listing.entries().rfind(|(at, _)| *at == version).map(|(_, file)| LogAnchor::of(file));
        let written = match self.with_kernel(listing.files, move |kernel| write_or_encode(kernel, version)).await {
            Ok(Some(checkpoint)) => self.store_checkpoint(version, checkpoint).await,
            other => other.map(drop),
        };
        // A cleanup that relies on this checkpoint deletes the anchor, and leaves the version's own entry.
        self.keep_checkpoint(version, own_entry.as_ref().unwrap_or(anchor)).await?;
        written
    }

    pub(crate) async fn store_checkpoint(&self, version: u64, checkpoint: EncodedCheckpoint) -> Result<()> {
        let [name, hint_name] = self.checkpoint_names(version);
        let hint = json!({ "version": version, "size": checkpoint.actions }).to_string();
        self.store.replace(&name, checkpoint.content).await?;
        self.store.replace(&hint_name, hint.into()).await
    }

    /// Returns whether the table of a new checkpoint still exists. If not, it removes the checkpoint, which the next
    /// table in this folder must not inherit.
    pub(crate) async fn keep_checkpoint(&self, version: u64, anchor: &LogAnchor) -> Result<bool> {
        if self.exists(anchor).await? {
            return Ok(true);
        }
        for name in self.checkpoint_names(version) {
            self.remove_named(&name).await?;
        }
        Ok(false)
    }

    fn checkpoint_names(&self, version: u64) -> [String; 2] {
        [&format!("{version:020}.checkpoint.parquet"), "_last_checkpoint"]
            .map(|name| self.name_of(&format!("{LOG_FOLDER}/{name}")))
    }
}

/// Has the kernel write the checkpoint. If it refuses the table, returns the checkpoint for the caller to store.
fn write_or_encode(kernel: &Kernel, version: u64) -> KernelResult<Option<EncodedCheckpoint>> {
    let snapshot = open(kernel, version)?;
    let metadata = TableMetadata::from_action(serde_json::to_value(snapshot.table_configuration().metadata())?)?;
    match snapshot.checkpoint(kernel, None).map_err(kernel_error) {
        Err(error) if is_unsupported(&error) => {
            // A retention that cannot be read keeps all removals.
            let since_ms = metadata.file_retention_ms().map_or(0, |ms| now_ms().saturating_sub_unsigned(ms));
            encode_state(kernel, version, since_ms).map(Some)
        }
        written => written.map(|_| None),
    }
}

fn is_unsupported(error: &KernelError) -> bool {
    match error {
        KernelError::Backtraced { source, .. } => is_unsupported(source),
        other => matches!(other, KernelError::Unsupported(_)),
    }
}

/// The Parquet file of a checkpoint, with its counts.
pub(crate) struct EncodedCheckpoint {
    content: Bytes,
    actions: usize,
    pub files: usize,
}

/// Encodes the state of a version, with the removals from `removed_since_ms` on.
pub(crate) fn encode_state(kernel: &Kernel, version: u64, removed_since_ms: i64) -> KernelResult<EncodedCheckpoint> {
    let (snapshot, schema) = (open(kernel, version)?, get_commit_schema().project(&CHECKPOINT_ACTIONS)?);
    let (mut seen, mut lines, mut actions, mut files) = (HashSet::new(), Vec::new(), 0, 0);
    // The newest actions come first, and each overrides all earlier ones on its subject.
    for batch in snapshot.log_segment().read_actions(kernel, schema.clone())? {
        let json = to_json_bytes(std::iter::once(Ok(FilteredEngineData::with_all_rows_selected(batch?.actions))))?;
        for row in serde_json::Deserializer::from_slice(&json).into_iter::<Value>() {
            let row = row?;
            let Some(kind) = CHECKPOINT_ACTIONS.into_iter().find(|kind| row[*kind].is_object()) else { continue };
            let (action, vector) = (&row[kind], &row[kind]["deletionVector"]);
            let subject = match kind {
                "add" | "remove" => json!([action["path"], vector["pathOrInlineDv"], vector["offset"]]),
                _ => json!({ kind: [action["appId"], action["domain"]] }),
            };
            let has_expired = kind == "remove" && action["deletionTimestamp"].as_i64().unwrap_or(0) < removed_since_ms;
            if seen.insert(subject.to_string()) && !has_expired && action["removed"] != true {
                (actions, files) = (actions + 1, files + usize::from(kind == "add"));
                lines.extend_from_slice(&json_lines([row]));
            }
        }
    }
    let schema = Arc::new(json_arrow_schema(&schema)?);
    let properties = WriterProperties::builder().set_compression(Compression::ZSTD(Default::default()));
    let options = writer_options().with_properties(properties.build());
    let mut writer = ArrowWriter::try_new_with_options(Vec::new(), schema.clone(), options)?;
    for batch in ReaderBuilder::new(schema).build(Cursor::new(lines))? {
        writer.write(&batch?)?;
    }
    Ok(EncodedCheckpoint { content: writer.into_inner()?.into(), actions, files })
}
