//! Deletes all that a table's folder holds of its earlier versions. See "Purging" in `docs/design/upkeep.md`.

use std::collections::HashSet;
use std::io::Cursor;
use std::sync::Arc;

use arrow::json::ReaderBuilder;
use bytes::Bytes;
use delta_kernel::actions::get_commit_schema;
use delta_kernel::engine::arrow_utils::json_arrow_schema;
use delta_kernel::engine::{to_json_bytes, writer_options};
use delta_kernel::{FilteredEngineData, KernelResult};
use parquet::arrow::ArrowWriter;
use parquet::basic::Compression;
use parquet::file::properties::WriterProperties;
use serde_json::{Value, json};
use shoal_types::{Error, Result};

use crate::contents::{is_change_data, is_in_log, is_named_like_data, is_staged};
use crate::kernel::Kernel;
use crate::log::LOG_FOLDER;
use crate::replay::open;
use crate::transaction::json_lines;
use crate::{DeltaLog, Snapshot};

/// The kinds of actions that a checkpoint has.
const CHECKPOINT_ACTIONS: [&str; 6] = ["add", "remove", "metaData", "protocol", "txn", "domainMetadata"];

/// With these features a log holds files that a purge would miss, or must not delete.
const UNPURGEABLE_FEATURES: [&str; 2] = ["checkpointProtection", "v2Checkpoint"];

impl DeltaLog {
    /// Fails if a purge would leave deleted rows of the table behind.
    pub fn check_purgeable(&self, snapshot: &Snapshot) -> Result<()> {
        let features = snapshot.protocol.features();
        let why = match UNPURGEABLE_FEATURES.iter().find(|feature| features.contains(*feature)) {
            Some(feature) => format!("it has the feature {feature}"),
            None if snapshot.files.iter().all(|file| file.deletion_vector.is_none()) => return Ok(()),
            None => "its files still hold the rows that deletion vectors hide".into(),
        };
        Err(Error::not_supported(
            format!("the Delta table '{}' cannot be purged: {why}", self.folder()),
            "copy it by CREATE TABLE … AS FROM, and drop the original by DROP TABLE … PURGE",
        ))
    }

    /// Makes `version` the first of the log, and has the store forget the files that the table has deleted.
    pub async fn purge_before(&self, version: u64) -> Result<()> {
        let overtaken = || Error::conflict(self.folder(), "the table was dropped or purged during VACUUM");
        let listing = self.list().await?;
        if listing.entries().all(|(at, _)| at != version) {
            return Err(overtaken());
        }
        let table = self.replay(&listing, version).await?.ok_or_else(overtaken)?;
        let checkpoint = self.with_kernel(listing.files.clone(), move |kernel| encode_state(kernel, version)).await?;
        if checkpoint.files != table.files.len() {
            return Err(Error::bug(format!("a checkpoint of '{}' would not have its files", self.folder())));
        }
        let hint = json!({ "version": version, "size": checkpoint.actions }).to_string();
        let name = self.name_of(&format!("{LOG_FOLDER}/{version:020}.checkpoint.parquet"));
        self.store.replace(&name, checkpoint.content).await?;
        // After a drop, the next table in this folder must not inherit it.
        if !self.exists(&table.anchor).await? {
            return self.remove_named(&name).await.and(Err(overtaken()));
        }
        self.store.replace(&self.name_of(&format!("{LOG_FOLDER}/_last_checkpoint")), hint.into()).await?;
        self.keep_origin(&table).await?;
        // One by one and oldest first, as `LogAnchor` requires.
        for (_, file) in listing.versioned(|_| true).filter(|(at, _)| *at < version) {
            self.store.remove(file).await?;
        }
        let is_own =
            |path: &str| is_in_log(path) || is_change_data(path) || is_staged(path) || is_named_like_data(path, "");
        self.store.purge(self.folder(), is_own).await
    }
}

/// A checkpoint without `remove` actions, which name partitions and may have statistics.
struct Checkpoint {
    content: Bytes,
    actions: usize,
    files: usize,
}

/// Encodes the state of a version. The kernel's own writer keeps removals, and refuses tables with constraints.
fn encode_state(kernel: &Kernel, version: u64) -> KernelResult<Checkpoint> {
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
            if seen.insert(subject.to_string()) && kind != "remove" && action["removed"] != true {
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
    Ok(Checkpoint { content: writer.into_inner()?.into(), actions, files })
}
