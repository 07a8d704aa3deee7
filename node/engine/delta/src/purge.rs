//! Deletes all that a table's folder holds of its earlier versions. See "Purging" in `docs/design/upkeep.md`.

use arrow::compute::{filter_record_batch, is_null};
use bytes::Bytes;
use delta_kernel::engine::{reader_options, writer_options};
use parquet::arrow::ArrowWriter;
use parquet::arrow::arrow_reader::ParquetRecordBatchReaderBuilder;
use parquet::basic::Compression;
use parquet::file::properties::WriterProperties;
use serde_json::json;
use shoal_types::{Error, Result};

use crate::contents::{is_change_data, is_in_log, is_named_like_data, is_staged};
use crate::log::{LOG_FOLDER, LogAnchor};
use crate::{DeltaLog, Snapshot};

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
        let anchor = LogAnchor::of(&self.find_entry(version).await?.ok_or_else(overtaken)?.file);
        self.write_checkpoint(version, &anchor).await?;
        let name = self.name_of(&format!("{LOG_FOLDER}/{version:020}.checkpoint.parquet"));
        let checkpoint = self.store.read(&self.store.find(&name).await?.ok_or_else(overtaken)?).await?;
        let rewritten = tokio::task::spawn_blocking(move || without_removals(checkpoint)).await;
        let (checkpoint, actions) = rewritten.map_err(|_| Error::Cancelled)?.map_err(|error| self.damaged(error))?;

        let listing = self.list().await?;
        // After a drop the listed files may be those of another table.
        if !self.exists(&anchor).await? {
            return Err(overtaken());
        }
        self.store.replace(&name, checkpoint).await?;
        let hint = json!({ "version": version, "size": actions }).to_string();
        self.store.replace(&self.name_of(&format!("{LOG_FOLDER}/_last_checkpoint")), hint.into()).await?;
        self.keep_origin(&self.replay(&listing, version).await?.ok_or_else(overtaken)?).await?;
        // One by one and oldest first, as `LogAnchor` requires.
        for (_, file) in listing.versioned(|_| true).filter(|(at, _)| *at < version) {
            self.store.remove(file).await?;
        }
        let is_own =
            |path: &str| is_in_log(path) || is_change_data(path) || is_staged(path) || is_named_like_data(path, "");
        self.store.purge(self.folder(), is_own).await
    }
}

/// Returns a checkpoint without its `remove` actions, which name partitions and may have statistics, and the number of
/// actions that are left.
fn without_removals(checkpoint: Bytes) -> parquet::errors::Result<(Bytes, usize)> {
    let reader = ParquetRecordBatchReaderBuilder::try_new_with_options(checkpoint, reader_options())?;
    let properties = WriterProperties::builder().set_compression(Compression::ZSTD(Default::default()));
    let options = writer_options().with_properties(properties.build());
    let (mut writer, mut actions) =
        (ArrowWriter::try_new_with_options(Vec::new(), reader.schema().clone(), options)?, 0);
    for batch in reader.build()? {
        let mut batch = batch?;
        if let Some(removals) = batch.column_by_name("remove") {
            batch = filter_record_batch(&batch, &is_null(removals)?)?;
        }
        actions += batch.num_rows();
        writer.write(&batch)?;
    }
    Ok((writer.into_inner()?.into(), actions))
}
