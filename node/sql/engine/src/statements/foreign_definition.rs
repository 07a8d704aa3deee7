//! Views and external tables that another front end defines, and expands itself.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use shoal_sql::TableName;
use shoal_types::{Error, JobPlan, Query, QuerySource, Result, wire};

use super::create_table::{claim_folder, name_is_taken};
use super::repeated::{is_written, transaction_id};
use super::request::StatementRequest;
use crate::catalog::{Catalog, CatalogEntry, ViewDefinition};

/// Stores a name. It is listed, renamed and dropped like a view of SQL.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct ForeignDefinition {
    pub folder: String,
    /// What follows the name in its `CREATE` statement.
    pub clauses: String,
    /// Whether those are in another language, so that its front end must plan the name.
    pub is_opaque: bool,
    pub is_external: bool,
    pub comment: Option<String>,
    /// What an [`EntryLookup`](crate::EntryLookup) gives back.
    pub content: String,
    pub replaces: bool,
}

impl ForeignDefinition {
    pub(crate) const FRONT_END: &str = "foreign-definition";

    /// Returns the source of the job that stores it.
    pub fn to_source(&self) -> Result<QuerySource> {
        Ok(QuerySource { front_end: Self::FRONT_END.into(), bytes: wire::encode(self)? })
    }
}

pub(super) async fn plan(catalog: &Catalog<'_>, source: &QuerySource) -> Result<JobPlan> {
    let ForeignDefinition { folder, clauses, is_opaque, is_external, comment, content, replaces } =
        wire::decode(&source.bytes)?;
    catalog.check_write(&folder)?;
    let (name, id) = (&TableName::of_folder(&folder), transaction_id(catalog.planning));
    let text = &format!("CREATE {} {}", if is_external { "EXTERNAL TABLE" } else { "VIEW" }, name.as_sql());
    let task_memory_bytes = Query::TASK_MEMORY_BYTES;
    let request = &StatementRequest { catalog, source, text, name, task_memory_bytes, id, progress: None };
    match catalog.entry(&folder).await? {
        Some(CatalogEntry::View(view, _)) if view.created_by.as_ref() == Some(&request.id) => {
            return request.summary(None);
        }
        Some(CatalogEntry::View(view, _)) if replaces && view.is_external == is_external => {}
        Some(entry) => return Err(name_is_taken(request, &entry)),
        None => claim_folder(request).await?,
    }
    let view = ViewDefinition {
        awaits_decision: false,
        // These words keep Spark's clauses from being read as Shoal's own.
        statement: format!("{text} {}{clauses}", if is_opaque { "LANGUAGE SPARK " } else { "" }),
        is_external,
        comment,
        column_comments: BTreeMap::new(),
        created_by: Some(request.id.clone()),
        settings: None,
        foreign: Some(content),
        is_opaque,
        outer_references: None,
    };
    let (file, bytes) = (ViewDefinition::file_name(&folder), view.to_bytes()?);
    if replaces {
        catalog.replace_view(&folder, &view).await?;
    } else if !catalog.store()?.create(&file, bytes.clone()).await? && !is_written(request, &file, &bytes).await? {
        return Err(Error::conflict(name.shown.clone(), "another statement has just created it"));
    }
    request.summary(None)
}
