//! Finds what is new in the Delta tables that a view follows.

use std::collections::{BTreeMap, HashMap};

use bytes::Bytes;
use shoal_delta::{AsOf, DataFile};
use shoal_tables::spelling::needs_conversion;
use shoal_types::{Error, ErrorClass, Result};

use super::facts::LiveFacts;
use crate::catalog::{Catalog, CatalogEntry, CatalogTable};

/// The id and the version of each table, by its folder. As JSON it is a view's memo.
type Versions = BTreeMap<String, (String, u64)>;

/// The entry of a memo which says that the view's log has all its changes. No folder has this name.
const LOGGED: &str = "";

/// Notes in a memo that the changes are logged, with a fingerprint of what else the view has read.
pub(crate) fn with_logged(memo: &Bytes, fingerprint: &str) -> Result<Bytes> {
    let mut versions: Versions = serde_json::from_slice(memo).unwrap_or_default();
    versions.insert(LOGGED.to_owned(), (fingerprint.to_owned(), 0));
    write_memo(&versions)
}

pub(crate) fn logged_with(memo: &Bytes) -> Option<String> {
    Some(serde_json::from_slice::<Versions>(memo).ok()?.remove(LOGGED)?.0)
}

fn write_memo(versions: &Versions) -> Result<Bytes> {
    Ok(serde_json::to_vec(versions).map_err(|error| Error::bug(format!("writing a memo: {error}")))?.into())
}

/// How the followed tables have changed since a view's last step.
#[derive(Default)]
pub(crate) struct TableGrowth {
    /// The memo for the tables as they are now.
    pub memo: Bytes,
    /// Whether more has happened than appends, so that the view's runs no longer count.
    pub starts_anew: bool,
    /// Otherwise the table that grows, with the files that were added.
    pub added: Option<(CatalogTable, Vec<DataFile>)>,
}

impl Catalog<'_> {
    pub(crate) async fn growth(&self, facts: &LiveFacts, memo: &Bytes) -> Result<TableGrowth> {
        let Some(grown) = facts.tables.first() else { return Ok(TableGrowth::default()) };
        let (mut now, mut growing) = (Versions::new(), None);
        // The runs of an earlier release have the texts of such a table, and queries now read their values.
        let mut awaits_conversion = false;
        for folder in &facts.tables {
            let Some(CatalogEntry::Table(table)) = self.entry(folder).await? else {
                let what = format!("the table '{folder}', which a materialized view reads, is gone");
                return Err(Error::not_found(what, "create the table again, or drop the view"));
            };
            now.insert(folder.clone(), (table.snapshot.metadata.id().to_owned(), table.snapshot.version));
            awaits_conversion |= !needs_conversion(&*table.snapshot.metadata.schema()?).is_empty();
            growing = growing.or(Some(table));
        }
        let before: Versions = serde_json::from_slice(memo).unwrap_or_default();
        let are_others_the_same = facts.tables[1..].iter().all(|folder| before.get(folder) == now.get(folder));
        let added = match (growing, before.get(grown)) {
            (Some(table), Some((id, version)))
                if are_others_the_same && !awaits_conversion && id == table.snapshot.metadata.id() =>
            {
                self.added_files(&table, *version).await?.map(|files| (table, files))
            }
            _ => None,
        };
        Ok(TableGrowth { memo: write_memo(&now)?, starts_anew: added.is_none(), added })
    }

    /// `None` if the table has lost or changed anything since that version, or no longer tells.
    async fn added_files(&self, table: &CatalogTable, since: u64) -> Result<Option<Vec<DataFile>>> {
        let now = &table.snapshot;
        if since == now.version {
            return Ok(Some(Vec::new()));
        }
        let before = match table.log.as_of(&self.planner.delta_snapshots, AsOf::Version(since)).await {
            Err(error) if error.class() == ErrorClass::User => None,
            before => before?,
        };
        let Some(before) = before.filter(|before| before.metadata == now.metadata) else { return Ok(None) };
        let known: HashMap<&str, &DataFile> = before.files.iter().map(|file| (file.path.as_str(), file)).collect();
        let added: Vec<DataFile> =
            now.files.iter().filter(|file| known.get(file.path.as_str()) != Some(file)).cloned().collect();
        if now.files.len() - added.len() == before.files.len() {
            return Ok(Some(added));
        }
        // Compaction removes files, and no rows.
        table.log.appended_files(&before, now).await
    }
}
