//! The data files of a table: their paths, their places in the store and their deleted rows.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::ops::Range;
use std::sync::Arc;

use delta_kernel::actions::deletion_vector::DeletionVectorDescriptor;
use delta_kernel::{Engine, KernelResult};
use futures::{StreamExt, TryStreamExt, stream};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use serde::{Deserialize, Serialize};
use shoal_ports::StoredFile;
use shoal_types::{Error, Result};
use url::Url;

use crate::actions::{DeletionVector, FileAction};
use crate::kernel::{ROOT, kernel_error};
use crate::log::CONCURRENT_CALLS;
use crate::{DeltaLog, Snapshot};

const ESCAPED_IN_URI: &AsciiSet = &NON_ALPHANUMERIC.remove(b'/').remove(b'=').remove(b'-').remove(b'_').remove(b'.');

/// Asking for one file costs about as much as listing this many names.
const NAMES_PER_LOOKUP: u64 = 16;

/// More files are found by a listing, however long the table's history is.
const LOOKUPS_MAX: usize = 1_000;

/// A Parquet file that is part of a table.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq)]
pub struct DataFile {
    /// Decoded, and relative to the table's folder.
    pub path: String,
    pub bytes: u64,
    /// By physical column name.
    pub partition_values: BTreeMap<String, Option<String>>,
    /// The rows that are not deleted, if the log has a count.
    pub live_rows: Option<u64>,
    /// Delta's statistics, as JSON. They are not serialised: a commit does not need them.
    #[serde(skip)]
    pub statistics: Option<Arc<str>>,
    /// The path as the log spells it. A `remove` must repeat it exactly.
    pub(crate) uri: String,
    pub(crate) modified_ms: i64,
    pub(crate) deletion_vector: Option<DeletionVector>,
}

/// A Parquet file that was written for a commit.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq)]
pub struct NewFile {
    /// Relative to the table's folder.
    pub path: String,
    pub bytes: u64,
    pub partition_values: BTreeMap<String, Option<String>>,
    /// From [`file_statistics`](crate::file_statistics).
    pub statistics: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct RowCount {
    num_records: u64,
}

impl DataFile {
    /// A file that lay in the folder before it had a table. Its statistics are only the number of its rows.
    pub fn existing(
        path: String,
        file: &StoredFile,
        partition_values: BTreeMap<String, Option<String>>,
        rows: u64,
    ) -> Self {
        Self {
            uri: uri_of(&path),
            path,
            bytes: file.bytes,
            partition_values,
            live_rows: Some(rows),
            statistics: Some(format!(r#"{{"numRecords":{rows}}}"#).into()),
            modified_ms: file.modified_ms.cast_signed(),
            deletion_vector: None,
        }
    }

    /// The value of a partition column. Writers differ in the case of its name.
    pub fn partition_value(&self, column: &str) -> Option<&str> {
        let alike = || self.partition_values.iter().find(|(name, _)| name.eq_ignore_ascii_case(column));
        self.partition_values.get_key_value(column).or_else(alike)?.1.as_deref()
    }
}

impl NewFile {
    pub(crate) fn uri(&self) -> String {
        uri_of(&self.path)
    }
}

pub(crate) fn uri_of(path: &str) -> String {
    utf8_percent_encode(path, ESCAPED_IN_URI).to_string()
}

impl DeltaLog {
    /// Finds files of a snapshot in the store, in their order, and fails if one is lost.
    pub async fn locate(&self, snapshot: &Snapshot, files: &[DataFile]) -> Result<Vec<StoredFile>> {
        let found = self.find_files(snapshot, files).await?.into_iter().zip(files);
        found.map(|(found, file)| found.ok_or_else(|| self.lost_file(snapshot, &file.path))).collect()
    }

    /// Like [`DeltaLog::locate`], with `None` for a lost file. It costs one listing at most.
    pub async fn find_files(&self, snapshot: &Snapshot, files: &[DataFile]) -> Result<Vec<Option<StoredFile>>> {
        let located = snapshot.located.clone().unwrap_or_default();
        let known: Vec<_> = {
            let located = located.lock();
            files.iter().map(|file| located.get(&file.path).cloned()).collect()
        };
        let unknown = files.iter().zip(&known).filter(|(_, known)| known.is_none());
        let paths: Vec<_> = unknown.map(|(file, _)| file.path.as_str()).collect();
        let found = self.find_all(snapshot, &paths).await?;
        let found: HashMap<_, _> = found.iter().map(|file| (self.path_of(file), file)).collect();
        let mut located = located.lock();
        let choose = |(file, known): (&DataFile, Option<StoredFile>)| {
            known.or_else(|| {
                let found = *found.get(file.path.as_str())?;
                located.insert(file.path.clone(), found.clone());
                Some(found.clone())
            })
        };
        Ok(files.iter().zip(known).map(choose).collect())
    }

    /// Finds the files with these paths. A listing also passes those of earlier versions, so few are asked for by name.
    async fn find_all(&self, snapshot: &Snapshot, paths: &[&str]) -> Result<Vec<StoredFile>> {
        let is_cheaper = paths.len() <= LOOKUPS_MAX && paths.len() as u64 * NAMES_PER_LOOKUP <= snapshot.version;
        if paths.len() <= CONCURRENT_CALLS || is_cheaper {
            return self.find_each(paths).await;
        }
        let (wanted, mut found): (HashSet<&str>, _) = (paths.iter().copied().collect(), Vec::new());
        let mut keep = |file| found.extend(wanted.contains(self.path_of(&file)).then_some(file));
        match self.walk_data(paths, &mut keep).await {
            Err(Error::NoQuorum { .. }) => self.find_each(paths).await,
            walked => walked.map(|()| found),
        }
    }

    async fn find_each(&self, paths: &[&str]) -> Result<Vec<StoredFile>> {
        let finds: Vec<_> = paths.iter().map(|path| self.store.find(&self.name_of(path))).collect();
        let found: Vec<_> = stream::iter(finds).buffered(CONCURRENT_CALLS).boxed().try_collect().await?;
        Ok(found.into_iter().flatten().collect())
    }

    /// The error for a file that a snapshot needs and the store lacks.
    pub fn lost_file(&self, snapshot: &Snapshot, path: &str) -> Error {
        let hint = match snapshot.located {
            None => "VACUUM deletes the files of old versions; take a later version, or put the file back".into(),
            Some(_) => format!("put the file back, or give up its rows: FSCK REPAIR TABLE {}", self.quoted_folder()),
        };
        let what = format!("this file of version {} of the table does not exist", snapshot.version);
        Error::BadData { object: self.name_of(path), what, hint }
    }

    /// For each file, the positions of the rows that its deletion vector hides, in ascending runs.
    pub async fn deleted_rows(&self, files: &[DataFile]) -> Result<Vec<Vec<Range<u64>>>> {
        let vectors: Vec<_> = files.iter().map(|file| file.deletion_vector.clone()).collect();
        if vectors.iter().all(Option::is_none) {
            return Ok(vec![Vec::new(); files.len()]);
        }
        self.with_kernel(Arc::default(), move |kernel| {
            let root = Url::parse(ROOT)?;
            let vectors = vectors.iter().map(|vector| vector.as_ref().map(DeletionVector::descriptor).transpose());
            let vectors = vectors.collect::<KernelResult<Vec<_>>>()?;
            let urls = vectors.iter().flatten().filter_map(|vector| vector.absolute_path(&root).transpose());
            kernel.read_all(&urls.collect::<KernelResult<BTreeSet<_>>>()?)?;
            let read = |vector: Option<DeletionVectorDescriptor>| match vector {
                Some(vector) => Ok(runs(vector.read(kernel.storage_handler(), &root).map_err(kernel_error)?)),
                None => Ok(Vec::new()),
            };
            vectors.into_iter().map(read).collect()
        })
        .await
    }

    pub(crate) fn data_file(&self, add: FileAction) -> Result<DataFile> {
        let rows = add.stats.as_deref().and_then(|json| serde_json::from_str::<RowCount>(json).ok());
        let deleted = add.deletion_vector.as_ref().map_or(0, |vector| vector.cardinality);
        Ok(DataFile {
            path: self.decode_path(&add.path)?,
            bytes: add.size.unwrap_or_default(),
            partition_values: add.partition_values.unwrap_or_default(),
            live_rows: rows.and_then(|rows| rows.num_records.checked_sub(deleted)),
            statistics: add.stats.map(Arc::from),
            uri: add.path,
            modified_ms: add.modification_time.unwrap_or_default(),
            deletion_vector: add.deletion_vector,
        })
    }

    /// The paths within the folder of a data file and of its deletion vector.
    pub(crate) fn paths(&self, uri: &str, vector: Option<&DeletionVector>) -> Result<Vec<String>> {
        let vector = vector.map(DeletionVector::uri).transpose().map_err(|error| self.damaged(error))?.flatten();
        [Some(uri), vector.as_deref()].into_iter().flatten().map(|uri| self.decode_path(uri)).collect()
    }

    /// Turns a URI of the log into a path within the table's folder. All spellings of one file give one path.
    pub(crate) fn decode_path(&self, uri: &str) -> Result<String> {
        let decode = |text| percent_decode_str(text).decode_utf8_lossy();
        let folder = self.folder().split_once("://").map_or(self.folder(), |(_, rest)| rest);
        let whole = match uri.split_once(":/") {
            Some((scheme, rest)) if scheme.eq_ignore_ascii_case("file") => {
                decode(rest.strip_prefix("/localhost/").unwrap_or(rest))
            }
            Some((scheme, rest)) if scheme.bytes().all(|byte| byte.is_ascii_alphanumeric()) => decode(rest),
            _ if uri.starts_with('/') => decode(uri),
            _ => match decode(uri) {
                path if path.split('/').all(|part| !matches!(part, "" | "." | "..")) => return Ok(path.into_owned()),
                path => format!("{folder}/{path}").into(),
            },
        };
        let parts = without_dots(&whole);
        let within = |folder: &str| {
            let path = parts.strip_prefix(&without_dots(folder)[..])?;
            path.first().is_some_and(|first| *first != "..").then(|| path.join("/"))
        };
        within(folder).or_else(|| within(std::path::absolute(self.folder()).ok()?.to_str()?)).ok_or_else(|| {
            Error::invalid(
                format!(
                    "the Delta table '{}' has a file at an absolute path, or another outside its folder: {uri}",
                    self.folder()
                ),
                "Shoal does not read shallow clones; make a deep copy of the table",
            )
        })
    }
}

impl DeletionVector {
    fn descriptor(&self) -> KernelResult<DeletionVectorDescriptor> {
        let (storage, rows) = (self.storage_type.parse()?, self.cardinality as i64);
        DeletionVectorDescriptor::try_new(storage, &self.path_or_inline_dv, self.offset, self.size_in_bytes, rows)
    }

    /// The URI of the file that holds it, unless it is inline.
    fn uri(&self) -> KernelResult<Option<String>> {
        let url = self.descriptor()?.absolute_path(&Url::parse(ROOT)?)?;
        Ok(url.map(|url| url.as_str().strip_prefix(ROOT).unwrap_or(url.as_str()).to_owned()))
    }
}

/// Splits a path into its parts, and resolves `.` and `..`.
fn without_dots(path: &str) -> Vec<&str> {
    let mut parts = Vec::new();
    for part in path.split('/').filter(|part| !matches!(*part, "" | ".")) {
        match parts.last() {
            Some(last) if part == ".." && *last != ".." => parts.truncate(parts.len() - 1),
            _ => parts.push(part),
        }
    }
    parts
}

fn runs(positions: impl IntoIterator<Item = u64>) -> Vec<Range<u64>> {
    let mut runs: Vec<Range<u64>> = Vec::new();
    for position in positions {
        match runs.last_mut() {
            Some(run) if run.end == position => run.end += 1,
            _ => runs.push(position..position.saturating_add(1)),
        }
    }
    runs
}
