//! Puts a snapshot together from its manifests, and refuses what Shoal does not read.

use std::ops::Range;
use std::sync::Arc;

use arrow::datatypes::Schema;
use futures::{StreamExt, TryStreamExt, stream};
use shoal_types::{Error, Result};

use crate::deletes::{DeletedRows, parse_positions};
use crate::literal::IdentityValue;
use crate::manifest::{FileContent, Manifest, ManifestEntry, ManifestParser, parse_manifest_list};
use crate::metadata::{AsOf, Snapshot};
use crate::schema::{SchemaConverter, SchemaError};
use crate::summary::SummaryColumns;
use crate::table::{CONCURRENT_CALLS, IcebergTable, damaged};

const FORMAT_VERSION_MAX: u32 = 3;

const COMPACT: &str = "compact it with the engine that writes it; in Spark: CALL system.rewrite_data_files(…)";
const EXPORT: &str = "copy it to a Parquet table of format version 2, with the engine that writes it";

/// The limits of a scan, and the form of its schema.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct ScanOptions {
    /// Of data and delete files together.
    pub files_max: usize,
    pub deleted_runs_max: usize,
    /// The key in a field's metadata for the JSON list of its names in files that have no field ids.
    pub mapped_names_key: &'static str,
}

/// All that is needed to read one snapshot.
#[derive(Debug)]
pub struct SnapshotScan {
    /// Columns and the fields of structs have their Parquet field ids.
    pub schema: Schema,
    /// The oldest first.
    pub files: Vec<DataFile>,
}

/// A Parquet file of a [`SnapshotScan`].
#[derive(Debug)]
pub struct DataFile {
    /// Its name in the store.
    pub name: String,
    /// The index and the value of each column that its partition fixes. The file itself may lack them.
    pub identity_values: Vec<(usize, IdentityValue)>,
    /// Its row count, bounds and counts of NULL, in the JSON of a Delta log.
    pub statistics: Arc<str>,
    /// The positions of its deleted rows, in ascending runs.
    pub deleted_rows: Vec<Range<u64>>,
}

impl IcebergTable {
    pub(crate) async fn scan(&self, as_of: AsOf, options: ScanOptions) -> Result<SnapshotScan> {
        let version = self.metadata.format_version;
        if !(1..=FORMAT_VERSION_MAX).contains(&version) {
            return Err(self.unread(&format!("format version {version}"), EXPORT));
        }
        let snapshot = self.metadata.snapshot(as_of).map_err(|missing| {
            let what = format!("the Iceberg table '{}' has no {missing}", self.name);
            Error::not_found(what, self.metadata.recent_snapshots())
        })?;
        // A change of columns makes no snapshot, so the current one may have an older schema than the table.
        let schema = self.schema(snapshot.filter(|_| as_of != AsOf::Current), options)?;
        let Some(snapshot) = snapshot else { return Ok(SnapshotScan { schema, files: Vec::new() }) };

        let entries = self.entries(snapshot, &schema, options.files_max).await?;
        let (mut data, mut deletes): (Vec<_>, Vec<_>) =
            entries.into_iter().partition(|entry| entry.content == FileContent::Data);
        data.sort_by_key(|entry| entry.sequence_number);
        // Compaction leaves delete files behind that are older than all rows.
        let oldest = data.first().map_or(i64::MAX, |entry| entry.sequence_number);
        deletes.retain(|entry| match entry.content {
            FileContent::EqualityDeletes => entry.sequence_number > oldest,
            FileContent::Data | FileContent::PositionDeletes => entry.sequence_number >= oldest,
        });
        data.iter().chain(&deletes).try_for_each(|entry| self.refuse_unread(entry))?;

        let deleted = self.deleted_rows(&data, &deletes, options.deleted_runs_max).await?;
        let file = |entry: ManifestEntry| {
            let name = self.resolve(&entry.path);
            let deleted_rows = deleted.of(&name, entry.rows);
            DataFile { name, identity_values: entry.identity_values, statistics: entry.statistics.into(), deleted_rows }
        };
        Ok(SnapshotScan { schema, files: data.into_iter().map(file).collect() })
    }

    fn schema(&self, snapshot: Option<&Snapshot>, options: ScanOptions) -> Result<Schema> {
        let name_mapping = self.metadata.property("schema.name-mapping.default");
        let converted = SchemaConverter::new(name_mapping, options.mapped_names_key)
            .and_then(|converter| converter.convert(self.metadata.schema(snapshot).ok_or(SchemaError::Malformed)?));
        converted.map_err(|error| match error {
            SchemaError::Malformed => damaged(&self.name, "its schema or name mapping is missing or malformed"),
            SchemaError::Unread(what) => self.unread(&what, EXPORT),
        })
    }

    /// Reads the live entries of all manifests, the oldest manifest first.
    async fn entries(&self, snapshot: &Snapshot, schema: &Schema, files_max: usize) -> Result<Vec<ManifestEntry>> {
        let mut manifests: Vec<Manifest> = match (&snapshot.manifest_list, &snapshot.manifests) {
            _ if snapshot.key_id.is_some() => return Err(self.unread("encrypted files", EXPORT)),
            (Some(list), _) => self.read(list, |bytes| parse_manifest_list(&bytes)).await?,
            (None, Some(paths)) => {
                paths.iter().map(|path| Manifest { path: path.clone(), ..Manifest::default() }).collect()
            }
            (None, None) => return Err(damaged(&self.name, "its snapshot has no manifests")),
        };
        if manifests.iter().any(|manifest| manifest.is_encrypted) {
            return Err(self.unread("encrypted files", EXPORT));
        }
        manifests.reverse();
        let parser =
            Arc::new(ManifestParser { columns: SummaryColumns::of(schema), specs: self.metadata.partition_specs() });
        let mut reads = Vec::with_capacity(manifests.len());
        for manifest in &manifests {
            let (parser, listed) = (Arc::clone(&parser), manifest.clone());
            reads.push(self.read(&manifest.path, move |bytes| parser.parse(&listed, &bytes, files_max)));
        }
        let (mut reads, mut entries) = (stream::iter(reads).buffered(CONCURRENT_CALLS), Vec::new());
        while let Some(more) = reads.try_next().await? {
            entries.extend(more);
            if entries.len() > files_max {
                let what = format!("the Iceberg table '{}' has more than {files_max} files", self.name);
                return Err(Error::invalid(what, COMPACT));
            }
        }
        Ok(entries)
    }

    fn refuse_unread(&self, entry: &ManifestEntry) -> Result<()> {
        match (entry.content, entry.format.as_str()) {
            _ if entry.is_encrypted => Err(self.unread("encrypted files", EXPORT)),
            (FileContent::EqualityDeletes, _) => Err(self.unread("equality deletes", COMPACT)),
            (FileContent::PositionDeletes, "PUFFIN") => Err(self.unread("deletion vectors", COMPACT)),
            (_, "PARQUET") => Ok(()),
            (_, format) => Err(self.unread(&format!("files in the format {format}"), EXPORT)),
        }
    }

    async fn deleted_rows(
        &self,
        data: &[ManifestEntry],
        deletes: &[ManifestEntry],
        runs_max: usize,
    ) -> Result<DeletedRows> {
        let too_many = || {
            let what =
                format!("the delete files of the Iceberg table '{}' hide more than {runs_max} runs of rows", self.name);
            Error::invalid(what, COMPACT)
        };
        let mut deleted = DeletedRows::new(data.iter().map(|entry| (self.resolve(&entry.path), entry.sequence_number)));
        let mut reads = Vec::with_capacity(deletes.len());
        for entry in deletes {
            reads.push(self.read(&entry.path, move |bytes| parse_positions(bytes, runs_max)));
        }
        let mut reads = stream::iter(reads).buffered(CONCURRENT_CALLS);
        for entry in deletes {
            let positions = reads.try_next().await?.flatten().ok_or_else(too_many)?;
            for (path, runs) in positions {
                deleted.add(&self.resolve(&path), runs, entry.sequence_number);
            }
            if deleted.runs > runs_max {
                return Err(too_many());
            }
        }
        Ok(deleted)
    }
}
