//! The stored definition of a view or an external table.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use shoal_ports::{StoredFile, TableStore};
use shoal_sql::{Session, SessionSettings, ViewBody};
use shoal_types::{Error, QuerySource, Result};

/// The content of `_shoal_view.json`. Later releases may add keys.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct ViewDefinition {
    /// The CREATE statement as its author wrote it.
    pub statement: String,
    pub is_external: bool,
    pub comment: Option<String>,
    #[serde(default)]
    pub column_comments: BTreeMap<String, String>,
    /// The transaction id of the CREATE statement.
    #[serde(default)]
    pub created_by: Option<String>,
    /// The settings of its author's session, if its meaning may depend on them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub settings: Option<SessionSettings>,
    /// What the front end that has defined it keeps of it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub foreign: Option<String>,
    /// Whether only that front end can plan it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_opaque: bool,
    /// The bare names that its subqueries have taken from outer queries when it was created.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub outer_references: Option<Vec<String>>,
    /// Whether it was created before the commit of its transaction was decided, and so may have a mark.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub awaits_decision: bool,
}

impl ViewDefinition {
    pub(crate) const FILE: &str = "_shoal_view.json";

    /// Returns the CREATE statement with its settings.
    pub(crate) fn source(&self) -> Result<QuerySource> {
        if self.is_opaque {
            let what = format!("this needs a view of Shoal's SQL, and not one of Spark's: {:.120}", self.statement);
            return Err(Error::invalid(what, "define another with CREATE VIEW here, or let Spark save it as a table"));
        }
        match &self.settings {
            Some(settings) => Session::with_settings(settings.clone().without_code()).source(&self.statement, None),
            None => Ok(QuerySource::sql(&self.statement)),
        }
    }

    pub(crate) fn body(&self) -> Result<ViewBody> {
        match self.settings {
            None => Ok(ViewBody::Definition(self.statement.clone())),
            Some(_) => self.source().map(ViewBody::InSession),
        }
    }

    pub(crate) fn file_name(folder: &str) -> String {
        format!("{folder}/{}", Self::FILE)
    }

    pub(crate) async fn read(store: &Arc<dyn TableStore>, folder: &str) -> Result<Option<(Self, StoredFile)>> {
        let Some(file) = store.find(&Self::file_name(folder)).await? else { return Ok(None) };
        let view = serde_json::from_slice(&store.read(&file).await?).map_err(|error| Error::BadData {
            object: file.file.name.clone(),
            what: format!("it does not define a view: {error}"),
            hint: "remove it, and create the view again".into(),
        })?;
        Ok(Some((view, file)))
    }

    pub(crate) fn to_bytes(&self) -> Result<Bytes> {
        serde_json::to_vec_pretty(self).map(Bytes::from).map_err(|error| Error::bug(format!("writing a view: {error}")))
    }
}
