//! Finds stored macros. Each is a small file: `SCHEMA/_shoal_macros/NAME.json`.

use shoal_ports::StoredFile;
use shoal_sql::{MacroName, table_folder};
use shoal_types::{Error, Result};

use super::Catalog;

const FOLDER: &str = "_shoal_macros";

/// A longer file is no definition: a statement has at most 1 MiB.
const FILE_BYTES_MAX: u64 = 8 << 20;

/// Returns the name of a macro's file; `None` if no stored macro can have the name.
pub(crate) fn macro_file(name: &MacroName) -> Option<String> {
    let schema = name.schema.as_ref()?;
    table_folder(&[schema.clone(), name.name.clone()]).map(|_| format!("{schema}/{FOLDER}/{}.json", name.name))
}

impl Catalog<'_> {
    /// Returns the file of a macro that the caller may read.
    pub(crate) async fn find_macro(&self, name: &MacroName) -> Result<Option<StoredFile>> {
        match (&self.store, macro_file(name)) {
            (Some(store), Some(file)) if self.planning.caller().may_read(&file) => store.find(&file).await,
            _ => Ok(None),
        }
    }

    /// Returns the encoded definition of a macro.
    pub(crate) async fn read_macro(&self, name: &MacroName) -> Result<Option<String>> {
        let Some(file) = self.find_macro(name).await? else { return Ok(None) };
        self.read_macro_file(&file).await.map(Some)
    }

    pub(super) async fn read_macro_file(&self, file: &StoredFile) -> Result<String> {
        if file.bytes > FILE_BYTES_MAX {
            return Err(Error::invalid(format!("'{}' does not define a macro", file.file.name), "remove it"));
        }
        Ok(String::from_utf8_lossy(&self.store()?.read(file).await?).into_owned())
    }

    pub(crate) async fn macros_in(&self, schema: &str) -> Result<Vec<(MacroName, StoredFile)>> {
        let folder = format!("{schema}/{FOLDER}");
        let files = match self.store()?.list(&folder, None).await {
            Err(Error::Forbidden { .. } | Error::Invalid { .. } | Error::NotFound { .. }) => Vec::new(),
            files => files?,
        };
        let named = |file: StoredFile| {
            let name = file.file.name.rsplit('/').next()?.strip_suffix(".json")?.to_owned();
            Some((MacroName { schema: Some(schema.to_owned()), name }, file))
        };
        Ok(files.into_iter().filter_map(named).collect())
    }
}
