//! Opens the tables of databases for a query, within the caller's rights.

use shoal_arrow::table_kind::TableKind;
use shoal_database::{DatabaseTable, DatabaseUrl};
use shoal_sql::is_database_url;
use shoal_tables::table::TableSnapshot;
use shoal_types::{Error, Result, wire};

use crate::catalog::Catalog;
use crate::front_end::TableRequest;
use crate::planner::PreparedQuery;

impl Catalog<'_> {
    /// Opens the table that a request names by its URL, if it does.
    pub(crate) async fn table_at_database_url(&self, request: &TableRequest) -> Result<Option<TableSnapshot>> {
        let Some(url) = request.reference.patterns.iter().find(|it| is_database_url(it)) else { return Ok(None) };
        let url = DatabaseUrl::parse(url)?;
        if request.reference.kind != TableKind::ByName
            || request.is_delta
            || request.is_late
            || request.changes.is_some()
            || request.iceberg.is_some()
        {
            let what = format!("'{url}' is in a database, and has neither files nor versions");
            return Err(Error::invalid(what, format!("read it with: FROM '{url}'")));
        }
        self.database_table(request, url).await.map(Some)
    }

    pub(super) async fn database_table(&self, request: &TableRequest, url: DatabaseUrl) -> Result<TableSnapshot> {
        self.check_database_access(&url)?;
        // Even in a read-only transaction, a query can call functions with effects.
        if url.lends_login_to_query()
            && let Some(key) = self.planning.caller().key().filter(|key| key.rights.is_read_only)
        {
            let what = format!("the key '{}' is read-only, and may not send its own SQL to '{url}'", key.name);
            return Err(Error::forbidden(what, "name a table or a view of the database"));
        }
        let table = Box::pin(self.planner.databases.open_table(url, self.planning)).await?;
        let (reference, database) = (request.reference.clone(), Some(wire::encode(&table)?));
        let (snapshots, corrections, delta, skipped) = Default::default();
        Ok(TableSnapshot { reference, snapshots, corrections, delta, skipped, database })
    }

    /// A key that is limited to buckets reaches nothing outside the mesh.
    pub(crate) fn check_database_access(&self, url: &DatabaseUrl) -> Result<()> {
        let caller = self.planning.caller();
        let Some(key) = caller.key().filter(|_| !caller.has_all_buckets()) else { return Ok(()) };
        let what = format!("the key '{}' has no access to databases, such as '{url}'", key.name);
        Err(Error::forbidden(what, "that takes a key for all buckets"))
    }
}

impl PreparedQuery {
    /// Returns the tables of databases that it reads.
    pub(crate) fn database_tables(&self) -> Result<Vec<DatabaseTable>> {
        let tables = self
            .tables
            .iter()
            .chain(self.views.iter().flat_map(|view| view.with_nested()).flat_map(|view| &view.tables));
        tables.filter_map(|table| table.database.as_ref()).map(|table| wire::decode(table)).collect()
    }
}
