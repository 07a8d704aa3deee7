//! Plans the commits that bring back an earlier version, or give up lost files. Neither writes a row.

use std::collections::HashSet;

use shoal_types::Result;

use crate::{DataFile, DeltaLog, Snapshot, Transaction};

impl DeltaLog {
    /// Makes a transaction on `latest` give the table the files and the definition of `earlier`.
    ///
    /// # Errors
    /// If a file of `earlier` is gone, or the table's rules forbid the change.
    pub async fn plan_restore(
        &self,
        transaction: &mut Transaction,
        latest: &Snapshot,
        earlier: &Snapshot,
    ) -> Result<()> {
        latest.check_writable(true)?;
        earlier.check_writable(false)?;
        earlier.metadata.refuse_identity()?;
        if let Some((_, path)) = self.lost_files(earlier).await?.first() {
            return Err(self.lost_file(earlier, path));
        }
        transaction.set_files(latest, &earlier.files);
        let metadata = earlier.metadata.clone().with_log_properties_of(Some(&latest.metadata));
        transaction.metadata = Some(metadata).filter(|metadata| *metadata != latest.metadata);
        transaction.parameters.insert("version".into(), earlier.version.to_string());
        Ok(())
    }

    /// The data files of a snapshot that cannot be read, each with the path that the store lacks: its own, or its
    /// deletion vector's.
    pub async fn lost_files(&self, snapshot: &Snapshot) -> Result<Vec<(DataFile, String)>> {
        let (paths, mut listed) = (Vec::from_iter(snapshot.files.iter().map(|it| it.path.as_str())), HashSet::new());
        self.walk_data(&paths, &mut |file| listed.extend([self.path_of(&file).to_owned()])).await?;
        let mut lost = Vec::new();
        for file in &snapshot.files {
            for path in self.paths(&file.uri, file.deletion_vector.as_ref())? {
                if !listed.contains(path.as_str()) && self.store.find(&self.name_of(&path)).await?.is_none() {
                    lost.push((file.clone(), path));
                    break;
                }
            }
        }
        Ok(lost)
    }
}

impl DataFile {
    /// The action that adds the file again as it was. Its time keeps its place in the order of insertion.
    pub(crate) fn to_add_action(&self) -> serde_json::Value {
        let mut add = serde_json::json!({
            "path": self.uri,
            "partitionValues": self.partition_values,
            "size": self.bytes,
            "modificationTime": self.modified_ms,
            "dataChange": true,
            "stats": self.statistics.as_deref(),
            "deletionVector": self.deletion_vector,
        });
        if let Some(fields) = add.as_object_mut() {
            fields.retain(|_, value| !value.is_null());
        }
        serde_json::json!({ "add": add })
    }
}
