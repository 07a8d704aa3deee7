//! Opens a table by its metadata, and finds the files that this names.

use std::collections::HashMap;
use std::sync::Arc;

use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream};
use percent_encoding::{AsciiSet, CONTROLS, utf8_percent_encode};
use shoal_ports::{StoredFile, TableStore};
use shoal_types::{Error, Result, is_web_url, shown_url};

use crate::avro::DecodeResult;
use crate::metadata::Metadata;
use crate::scan::SnapshotScan;

/// How many calls to the store one operation has under way at most.
pub(crate) const CONCURRENT_CALLS: usize = 16;

/// Paths in the metadata are literal, but those of web URLs are not.
const ESCAPED_IN_URL: &AsciiSet = &CONTROLS.add(b' ').add(b'%').add(b'?').add(b'#').add(b'\\');

/// An Iceberg table as one of its metadata files describes it.
pub struct IcebergTable {
    store: Arc<dyn TableStore>,
    /// The table's name in messages.
    pub(crate) name: String,
    /// Where the files lie that the metadata has under its `location`.
    pub(crate) folder: String,
    pub(crate) metadata: Metadata,
    /// The hash of the metadata's bytes.
    pub(crate) digest: blake3::Hash,
}

impl IcebergTable {
    /// `folder` is where the metadata was found, if not in a catalogue.
    pub(crate) async fn new(store: Arc<dyn TableStore>, name: &str, folder: Option<&str>, json: Bytes) -> Result<Self> {
        let (name, digest) = (shown_url(name), blake3::hash(&json));
        let metadata = decode(&name, move || Metadata::parse(&json)).await?;
        let location = store_name(&metadata.location).trim_end_matches('/').to_owned();
        // Metadata that is kept apart does not show where the data lies.
        let kept_at = metadata.property("write.metadata.path").map(store_name);
        let is_apart = kept_at.is_some_and(|at| at.trim_end_matches('/') != format!("{location}/metadata"));
        let folder = folder.filter(|_| !is_apart).map_or(location, str::to_owned);
        Ok(Self { store, name, folder, metadata, digest })
    }

    /// Finds the data files of a scan in the store, in their order.
    pub async fn locate(&self, scan: &SnapshotScan) -> Result<Vec<StoredFile>> {
        // One listing is cheaper than many lookups. They remain for other folders, and for a store that refuses it.
        let listed = match scan.files.len() > CONCURRENT_CALLS {
            true => self.store.list(&format!("{}/data", self.folder), None).await.unwrap_or_default(),
            false => Vec::new(),
        };
        let listed: HashMap<&str, &StoredFile> = listed.iter().map(|file| (file.file.name.as_str(), file)).collect();
        let finds: Vec<_> =
            scan.files.iter().map(|file| self.find(&file.name, listed.get(file.name.as_str()).copied())).collect();
        stream::iter(finds).buffered(CONCURRENT_CALLS).try_collect().await
    }

    /// Returns the name in the store of a path in the metadata.
    pub(crate) fn resolve(&self, path: &str) -> String {
        let (name, location) = (store_name(path), store_name(&self.metadata.location));
        match name.strip_prefix(location.trim_end_matches('/')).filter(|rest| rest.starts_with('/')) {
            Some(rest) if is_web_url(&self.folder) => {
                format!("{}{}", self.folder, utf8_percent_encode(rest, ESCAPED_IN_URL))
            }
            Some(rest) => format!("{}{rest}", self.folder),
            None => name,
        }
    }

    /// Reads the file at a path in the metadata, and parses it.
    pub(crate) async fn read<T: Send + 'static>(
        &self,
        path: &str,
        parse: impl FnOnce(Bytes) -> DecodeResult<T> + Send + 'static,
    ) -> Result<T> {
        let name = self.resolve(path);
        let file = self.find(&name, None).await?;
        let bytes = self.store.read(&file).await?;
        decode(&name, move || parse(bytes)).await
    }

    /// The error for something that the table has and Shoal does not read.
    pub(crate) fn unread(&self, what: &str, hint: &str) -> Error {
        Error::invalid(format!("the Iceberg table '{}' has {what}, which Shoal does not read", self.name), hint)
    }

    async fn find(&self, name: &str, listed: Option<&StoredFile>) -> Result<StoredFile> {
        if let Some(file) = listed {
            return Ok(file.clone());
        }
        self.store.find(name).await?.ok_or_else(|| Error::BadData {
            object: shown_url(name),
            what: format!("this file of the Iceberg table '{}' does not exist", self.name),
            hint: "expiring snapshots deletes their files: read a later one; a copy of a table needs all files".into(),
        })
    }
}

/// Parses a file on a blocking thread, where a decoder's panic is only an error.
async fn decode<T: Send + 'static>(name: &str, parse: impl FnOnce() -> DecodeResult<T> + Send + 'static) -> Result<T> {
    let parsed = tokio::task::spawn_blocking(parse).await.unwrap_or_else(|error| Err(error.to_string()));
    parsed.map_err(|why| damaged(name, &why))
}

pub(crate) fn damaged(name: &str, why: &str) -> Error {
    Error::BadData {
        object: shown_url(name),
        what: format!("this Iceberg metadata cannot be read: {why}"),
        hint: "check that the file is complete, and as its writer left it".into(),
    }
}

/// Gives one spelling to the paths that writers spell in several ways.
fn store_name(path: &str) -> String {
    let name = match path.split_once(':') {
        Some(("s3a" | "s3n", rest)) => return format!("s3:{rest}"),
        Some(("file", rest)) => rest.strip_prefix("//").unwrap_or(rest),
        _ => path,
    };
    name.trim_start_matches("./").to_owned()
}
