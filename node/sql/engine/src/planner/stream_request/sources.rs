//! Finds what is new in a folder or in a Delta table.

use serde::{Deserialize, Serialize};
use shoal_delta::{BatchLimit, DeltaPosition, DeltaSlice};
use shoal_sql::TableVersion;
use shoal_tables::table::TableSnapshot;
use shoal_types::{Error, QuerySource, Result, shown_url};

use crate::catalog::{Catalog, CatalogTable};
use crate::front_end::TableRequest;
use crate::planner::prepared_query::several_at_once;
use crate::planner::tables::delta_table::{FileSelection, delta_table_snapshot};

/// Files sort by their age, the oldest first.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct NewFileInfo {
    pub modified_ms: u64,
    pub name: String,
    pub bytes: u64,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct DeltaHead {
    pub table_id: String,
    /// The names and types, only to be compared.
    pub columns: Vec<String>,
    /// The version after the one that was asked for.
    pub next_version: u64,
}

impl Catalog<'_> {
    pub(super) async fn source_files(&self, reader: &QuerySource) -> Result<Vec<String>> {
        let request = self.only_request(reader)?;
        let wanted = request.optional.as_ref().ok_or_else(|| Error::bug("a stream's reader lists no files"))?;
        let table = self.optional_table(&request, wanted).await?;
        for folder in request.reference.patterns.iter().filter(|path| !path.contains(['*', '?', '[', '{'])) {
            let remedy = "a glob such as FOLDER/*.parquet reads all files, also those of failed batches";
            self.refuse_sink_of_spark(folder.trim_end_matches('/'), remedy).await?;
        }
        Ok(table.iter().flat_map(|table| &table.snapshots).map(|file| file.name.clone()).collect())
    }

    pub(super) async fn find_new_files(&self, names: Vec<String>) -> Result<Vec<NewFileInfo>> {
        let store = self.store()?;
        let lookups: Vec<_> = names.iter().map(|name| store.find(name)).collect();
        let found = several_at_once(lookups).await?.into_iter().zip(names);
        Ok(found
            .filter_map(|(file, name)| {
                file.map(|it| NewFileInfo { modified_ms: it.modified_ms, name, bytes: it.bytes })
            })
            .collect())
    }

    pub(super) async fn delta_head(&self, reader: &QuerySource, before_ms: Option<i64>) -> Result<DeltaHead> {
        let table = self.streamed_table(&self.only_request(reader)?, None).await?;
        let CatalogTable { log, snapshot } = &table;
        let version = match before_ms {
            Some(ms) => log.search_by_time(snapshot.version, ms.saturating_sub(1)).await?.0,
            None => Some(snapshot.version),
        };
        let next_version = version.map_or(0, |version| version + 1);
        Ok(DeltaHead { table_id: snapshot.metadata.id.clone(), columns: columns_of(&table)?, next_version })
    }

    pub(super) async fn last_batch(&self, reader: &QuerySource, query: &str) -> Result<Option<i64>> {
        match self.table_in(&self.only_request(reader)?.folder.unwrap_or_default(), None).await? {
            Some(table) => table.log.progress(&table.snapshot, query).await,
            None => Ok(None),
        }
    }

    pub(super) async fn cut_slice(
        &self,
        reader: &QuerySource,
        slice: DeltaSlice,
        limit: BatchLimit,
        checks_columns: bool,
    ) -> Result<DeltaPosition> {
        let request = self.only_request(reader)?;
        let table = self.streamed_table(&request, None).await?;
        // All files are read with the latest columns.
        if checks_columns && slice.from.version < table.snapshot.version {
            let before = self.streamed_table(&request, Some(TableVersion::Number(slice.from.version))).await?;
            let columns = columns_of(&table)?;
            if let Some(lost) = columns_of(&before)?.iter().find(|column| !columns.contains(column)) {
                let what = format!("unread rows of '{}' have the column {lost}, which it has lost", table.log.folder());
                return Err(Error::invalid(what, "start the stream with a new checkpoint"));
            }
        }
        Ok(table.log.files_of_slice(&self.planner.delta_snapshots, slice, limit).await?.1)
    }

    pub(in crate::planner) async fn sliced_table(
        &self,
        request: &TableRequest,
        slice: DeltaSlice,
    ) -> Result<TableSnapshot> {
        let CatalogTable { log, snapshot } = self.streamed_table(request, None).await?;
        let (files, _) = log.files_of_slice(&self.planner.delta_snapshots, slice, BatchLimit::NONE).await?;
        let files = FileSelection { only: Some(&files), with_row_ids: false };
        delta_table_snapshot(&log, &snapshot, request.reference.clone(), files, self.planning).await
    }

    async fn streamed_table(&self, request: &TableRequest, version: Option<TableVersion>) -> Result<CatalogTable> {
        let folder = request.folder.as_deref().unwrap_or_default();
        let missing =
            || Error::invalid(format!("'{}' is no Delta table, so no stream reads it", shown_url(folder)), "");
        self.table_in(folder, version).await?.ok_or_else(missing)
    }

    fn only_request(&self, reader: &QuerySource) -> Result<TableRequest> {
        match self.planner.front_ends.parse(reader)?.tables() {
            [request] => Ok(request.clone()),
            _ => Err(Error::invalid("a stream reads files or a Delta table, and no view", "")),
        }
    }
}

fn columns_of(table: &CatalogTable) -> Result<Vec<String>> {
    let schema = table.snapshot.metadata.schema()?;
    Ok(schema.fields().iter().map(|field| format!("{} {}", field.name(), field.data_type())).collect())
}
