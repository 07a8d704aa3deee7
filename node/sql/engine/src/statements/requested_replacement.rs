//! Narrows another front end's overwrite of some rows to the files that have such rows, as a DELETE does.

use shoal_delta::DataFile;
use shoal_sql::QueryPart;
use shoal_types::{Error, QuerySource, Result};

use super::change_rows::touched_files;
use super::request::StatementRequest;
use crate::catalog::CatalogTable;
use crate::planner::{FileSelection, PreparedQuery};
use crate::session::values::read_partitions::ReadPartitions;

pub(super) struct Replacement {
    /// The files that it removes.
    pub files: Vec<DataFile>,
    pub partitions: ReadPartitions,
    /// The new rows, and those of these files that stay.
    pub query: PreparedQuery,
}

impl Replacement {
    /// Returns `None` if the write replaces all rows.
    pub(super) async fn find(
        request: &StatementRequest<'_>,
        write: &PreparedQuery,
        table: &CatalogTable,
    ) -> Result<Option<Self>> {
        let source = |part| write.parsed.change_query(&part, None);
        let (Some(search), Some(rows)) = (source(QueryPart::TouchedFiles)?, source(QueryPart::Rows)?) else {
            return Ok(None);
        };
        let search = prepare(request, &search, table, FileSelection { only: None, with_row_ids: true }).await?;
        let (mut files, mut rewritten) = (Vec::new(), Vec::new());
        for touched in touched_files(request, &search).await? {
            let file = table.snapshot.files.get(touched.index).ok_or_else(|| Error::bug("a row is in no file"))?;
            rewritten.extend((file.live_rows != Some(touched.rows.unsigned_abs())).then(|| file.clone()));
            files.push(file.clone());
        }
        let query =
            prepare(request, &rows, table, FileSelection { only: Some(&rewritten), with_row_ids: false }).await?;
        Ok(Some(Self { files, partitions: request.read_partitions(&search).await?, query }))
    }
}

async fn prepare(
    request: &StatementRequest<'_>,
    source: &QuerySource,
    table: &CatalogTable,
    files: FileSelection<'_>,
) -> Result<PreparedQuery> {
    let catalog = request.catalog;
    Box::pin(catalog.prepare(source, catalog.planner.front_ends.parse(source)?, Some((table, files)))).await
}
