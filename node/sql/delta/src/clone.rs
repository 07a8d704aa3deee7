//! Gives a table the definition and the files of another. Only names are copied where the store can do that.

use std::collections::BTreeSet;

use futures::{StreamExt, TryStreamExt, stream};
use shoal_types::{Error, Result};

use crate::data_file::uri_of;
use crate::log::CONCURRENT_CALLS;
use crate::{DataFile, DeltaLog, Snapshot, Transaction};

impl DeltaLog {
    /// Makes a transaction turn this table, which is `replaced` or new, into a copy of `source`. It copies the files
    /// into this folder, where no version lists them before the commit. It may be repeated.
    pub async fn prepare_clone(
        &self,
        transaction: &mut Transaction,
        replaced: Option<&Snapshot>,
        (from, source): (&Self, &Snapshot),
    ) -> Result<()> {
        source.check_writable(false)?;
        replaced.map_or(Ok(()), |replaced| replaced.check_writable(true))?;
        let mut paths = BTreeSet::new();
        for file in &source.files {
            if file.deletion_vector.as_ref().is_some_and(|vector| vector.storage_type == "p") {
                let what = format!("the table '{}' names deletion vectors by absolute paths", from.folder());
                return Err(Error::invalid(what, "copy its rows, by CREATE TABLE … AS SELECT"));
            }
            paths.extend(from.paths(&file.uri, file.deletion_vector.as_ref())?);
        }
        let copies = stream::iter(paths).map(|path| self.copy_file(from, source, path));
        copies.buffered(CONCURRENT_CALLS).boxed().try_collect::<()>().await?;

        let files = source.files.iter().map(|file| DataFile { uri: uri_of(&file.path), ..file.clone() }).collect();
        match replaced {
            Some(replaced) => transaction.set_files(replaced, Vec::as_slice(&files)),
            None => transaction.restored = files,
        }
        let metadata = source.metadata.renewed(&transaction.id);
        transaction.metadata = Some(metadata.with_log_properties_of(replaced.map(|it| &it.metadata)));
        transaction.inherited_protocol = Some(source.protocol.clone());
        Ok(())
    }

    /// Deletes what [`DeltaLog::prepare_clone`] has copied into a folder that has no table.
    pub async fn abandon_clone(&self, (from, source): (&Self, &Snapshot)) -> Result<()> {
        for file in &source.files {
            for path in from.paths(&file.uri, file.deletion_vector.as_ref())? {
                if let Some(copy) = self.store.find(&self.name_of(&path)).await? {
                    self.store.remove(&copy).await?;
                }
            }
        }
        Ok(())
    }

    async fn copy_file(&self, from: &Self, source: &Snapshot, path: String) -> Result<()> {
        let name = self.name_of(&path);
        match futures::try_join!(from.store.find(&from.name_of(&path)), self.store.find(&name))? {
            (None, _) => Err(from.lost_file(source, &path)),
            (Some(file), None) => self.store.copy(&file, &name).await,
            (Some(file), Some(there)) if file.bytes == there.bytes && file.etag == there.etag => Ok(()),
            (Some(file), Some(there))
                if file.bytes == there.bytes && from.store.read(&file).await? == self.store.read(&there).await? =>
            {
                Ok(())
            }
            (Some(_), Some(_)) => Err(Error::invalid(
                format!("'{name}' exists, and differs from the file of that name in '{}'", from.folder()),
                "copy the rows, by CREATE OR REPLACE TABLE … AS SELECT",
            )),
        }
    }
}
