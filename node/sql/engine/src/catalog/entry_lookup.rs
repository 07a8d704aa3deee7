//! Tells another front end what a name stands for, with the caller's rights and without a job.

use serde::{Deserialize, Serialize};
use serde_json::Value;
use shoal_delta::{AsOf, ChangeFile};
use shoal_ports::{ComputeRequest, SourceDescription};
use shoal_sql::table_folder;
use shoal_types::{Error, QuerySource, Result, wire};

use super::{Catalog, CatalogEntry, CatalogTable};

/// Asks what is in a folder.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct EntryLookup {
    pub folder: String,
    /// How many of a table's latest commits are read.
    pub commits: usize,
    /// The start and the end of a part of its change data feed.
    pub changes: Option<(AsOf, Option<AsOf>)>,
}

/// What is in a folder.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum EntryFacts {
    Missing,
    /// The first two are in the JSON of Delta's log.
    Table {
        description: Value,
        commits: Vec<Value>,
        changes: Vec<ChangeFile>,
    },
    /// `foreign` is the content of a [`ForeignDefinition`](crate::ForeignDefinition).
    View {
        is_external: bool,
        comment: Option<String>,
        foreign: Option<String>,
    },
    Live,
}

impl ComputeRequest for EntryLookup {
    type Answer = EntryFacts;
}

impl EntryLookup {
    pub(crate) const FRONT_END: &str = "entry-lookup";

    /// A query whose description has the answer. `Peer::ask` needs none.
    pub fn to_source(&self) -> Result<QuerySource> {
        Ok(QuerySource { front_end: Self::FRONT_END.into(), bytes: wire::encode(self)? })
    }

    /// Reads the description of [`EntryLookup::to_source`].
    pub fn facts_in(description: &SourceDescription) -> Result<EntryFacts> {
        serde_json::from_slice(&description.schema).map_err(|error| Error::bug(format!("a look-up's answer: {error}")))
    }
}

impl Catalog<'_> {
    pub(crate) async fn look_up_entry(&self, lookup: EntryLookup) -> Result<EntryFacts> {
        let EntryLookup { folder, commits, changes } = lookup;
        let entry = match table_folder(&[folder]) {
            Some(folder) => self.entry(&folder).await?,
            None => None,
        };
        Ok(match entry {
            None => EntryFacts::Missing,
            Some(CatalogEntry::Live(_)) => EntryFacts::Live,
            Some(CatalogEntry::View(view, _)) => {
                let (comment, foreign) = (view.comment.clone(), view.foreign.clone());
                EntryFacts::View { is_external: view.is_external, comment, foreign }
            }
            Some(CatalogEntry::Table(table)) => EntryFacts::Table {
                description: table.snapshot.description(),
                commits: if commits > 0 { table.log.commit_infos(commits).await? } else { Vec::new() },
                changes: match changes {
                    Some((start, end)) => self.change_files(&table, start, end).await?,
                    None => Vec::new(),
                },
            },
        })
    }

    async fn change_files(&self, table: &CatalogTable, start: AsOf, end: Option<AsOf>) -> Result<Vec<ChangeFile>> {
        let (log, latest) = (&table.log, table.snapshot.version);
        let first = match start {
            AsOf::Version(version) => version,
            AsOf::TimestampMs(ms) => log.search_by_time(latest, ms.saturating_sub(1)).await?.0.map_or(0, |it| it + 1),
        };
        let last = match end.unwrap_or(AsOf::Version(latest)) {
            AsOf::Version(version) => Some(version),
            AsOf::TimestampMs(ms) => log.search_by_time(latest, ms).await?.0,
        };
        match (log.as_of(&self.planner.delta_snapshots, AsOf::Version(first)).await?, last) {
            (Some(start), Some(last)) if first <= last => log.change_files(&start, last, &table.snapshot).await,
            _ => Err(Error::invalid("the changes end before they start", "DESCRIBE HISTORY lists the versions")),
        }
    }
}
