//! Tells how a table was created, also after its first entry is gone.

use serde_json::{Value, json};
use shoal_types::Result;

use crate::log::LOG_FOLDER;
use crate::{DeltaLog, Snapshot};

/// The file of the log that outlasts the first entry. Other engines pass over it.
const ORIGIN_FILE: &str = "_shoal_origin";

impl DeltaLog {
    /// Whether Shoal created the table by a `CREATE` statement. `None` if another engine has deleted the first entry.
    pub async fn is_created_by_name(&self, snapshot: &Snapshot) -> Result<Option<bool>> {
        let begins_with = |text: &Value, start: &str| text.as_str().is_some_and(|text| text.starts_with(start));
        let is_by_name =
            |info: &Value| begins_with(&info["engineInfo"], "Shoal/") && begins_with(&info["operation"], "CREATE");
        if let Some(first) = self.find_entry(0).await? {
            return Ok(Some(is_by_name(&first.actions.info.0)));
        }
        let Some(file) = self.store.find(&self.origin_name()).await? else { return Ok(None) };
        let origin: Value = serde_json::from_slice(&self.store.read(&file).await?).unwrap_or_default();
        Ok((origin["tableId"] == snapshot.metadata.id()).then(|| is_by_name(&origin["commitInfo"])))
    }

    /// Copies what the first entry says of its commit, before that entry is deleted.
    pub(crate) async fn keep_origin(&self, snapshot: &Snapshot) -> Result<()> {
        let Some(first) = self.find_entry(0).await? else { return Ok(()) };
        let origin = json!({ "tableId": snapshot.metadata.id(), "commitInfo": first.actions.info.0 });
        self.store.replace(&self.origin_name(), origin.to_string().into()).await
    }

    fn origin_name(&self) -> String {
        self.name_of(&format!("{LOG_FOLDER}/{ORIGIN_FILE}"))
    }
}
