//! Finds the tables of other front ends, which word the error for a missing one themselves.

use shoal_ports::TableFile;
use shoal_tables::snapshot::FileSnapshot;
use shoal_tables::table::{PathReference, TableSnapshot};
use shoal_types::{Error, Result, is_remote_url, is_web_url};

use super::delta_table::{FileSelection, delta_table_snapshot, refuse_lake_folder};
use crate::catalog::{Catalog, CatalogTable};
use crate::front_end::{FileChooser, OptionalTable, TableRequest};
use crate::planner::prepared_query::check_file_count;

impl Catalog<'_> {
    pub(crate) async fn optional_table(
        &self,
        request: &TableRequest,
        wanted: &OptionalTable,
    ) -> Result<Option<TableSnapshot>> {
        let only: Option<&[_]> = match wanted {
            OptionalTable::Files(listing) => return self.listed_files(&request.reference, listing.as_ref()).await,
            OptionalTable::Database(url) => return self.database_table(request, (**url).clone()).await.map(Some),
            OptionalTable::Kept(rows) => return self.kept_table(request, rows).await.map(Some),
            OptionalTable::Stored => None,
            OptionalTable::Slice(slice) => return Box::pin(self.sliced_table(request, *slice)).await.map(Some),
            OptionalTable::Columns => Some(&[]),
        };
        let Some(folder) = &request.folder else { return Ok(None) };
        let Some(CatalogTable { log, snapshot }) = self.table_in(folder, request.version).await? else {
            return Ok(None);
        };
        let files = FileSelection { only, with_row_ids: false };
        delta_table_snapshot(&log, &snapshot, request.reference.clone(), files, self.planning).await.map(Some)
    }

    async fn listed_files(
        &self,
        reference: &PathReference,
        listing: &dyn FileChooser,
    ) -> Result<Option<TableSnapshot>> {
        let mut files = Vec::new();
        for pattern in &reference.patterns {
            let mut found = match self.files_at_or_below(pattern).await {
                Err(Error::NotFound { .. }) if self.is_folder(pattern).await => Vec::new(),
                Err(cause @ Error::NotFound { .. }) => return Err(listing.missing(pattern, cause)),
                found => found?,
            };
            found.iter().try_for_each(|file| listing.check_file(pattern, &file.name))?;
            found.retain(|file| listing.selects(pattern, &file.name));
            refuse_lake_folder(pattern, &found, self.planning).await?;
            files.extend(found);
            check_file_count(reference, files.len())?;
        }
        listing.check_found(&mut files.iter().map(|file| file.name.as_str()))?;
        let skipped = if listing.opens_files() { Vec::new() } else { files.drain(..).map(|file| file.name).collect() };
        let mut snapshots = files.into_iter().map(FileSnapshot::new).collect::<Result<Vec<_>>>()?;
        if listing.is_largest_first() {
            snapshots.sort_by_key(|file| std::cmp::Reverse(file.bytes));
        }
        let (reference, corrections) = (reference.clone(), Vec::new());
        let table = TableSnapshot { reference, snapshots, corrections, delta: None, skipped, database: None };
        Ok(Some(table).filter(|table| !table.snapshots.is_empty() || !table.skipped.is_empty()))
    }

    /// Returns the files that a pattern matches, and those in the folders that it matches.
    async fn files_at_or_below(&self, pattern: &str) -> Result<Vec<TableFile>> {
        let matched = self.planning.resolve(pattern.to_owned()).await;
        let is_glob = pattern.contains(['*', '?', '[', '{']) && !is_web_url(pattern);
        if !is_glob || matches!(&matched, Ok(files) if files.iter().any(|file| file.name.starts_with(pattern))) {
            return matched;
        }
        let below = self.planning.resolve(format!("{}/**", pattern.trim_end_matches('/'))).await;
        match (matched, below) {
            (Ok(mut files), Ok(below)) => {
                files.extend(below);
                files.sort_by(|one, other| one.name.cmp(&other.name));
                files.dedup_by(|one, other| one.name == other.name);
                Ok(files)
            }
            (found, Err(Error::NotFound { .. })) | (Err(Error::NotFound { .. }), found) => found,
            (Err(error), _) | (_, Err(error)) => Err(error),
        }
    }

    /// Whether a folder without rows exists: an empty one, or one with nothing but `_SUCCESS`.
    async fn is_folder(&self, folder: &str) -> bool {
        let Ok(store) = self.store() else { return false };
        let folder = folder.trim_end_matches('/');
        if store.list(folder, None).await.is_ok_and(|files| !files.is_empty()) {
            return true;
        }
        let (parent, name) = folder.rsplit_once('/').unwrap_or(("", folder));
        let parent = if parent.is_empty() && folder.starts_with('/') { "/" } else { parent };
        !is_remote_url(folder) && store.folders(parent).await.is_ok_and(|all| all.iter().any(|it| it == name))
    }
}
