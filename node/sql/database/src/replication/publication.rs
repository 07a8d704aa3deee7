//! Keeps the table of a source in the publication of its slot.

use shoal_types::Result;

use super::control::Control;
use super::table::{CatalogTable, SourceTable};

/// The names of the tables that the publication `$1` lists.
const FIND_LISTED: &str = "SELECT coalesce(json_agg(prrelid::regclass::text), '[]')::text \
    FROM pg_publication_rel JOIN pg_publication p ON p.oid = prpubid WHERE pubname = $1";

/// Earlier releases of these versions may never send a table that was published while a transaction wrote to it.
const MENDED_VERSIONS: [u32; 4] = [140_018, 150_013, 160_009, 170_005];

impl Control {
    /// Describes the table, and publishes it if need be.
    pub(super) async fn published_table(&self) -> Result<SourceTable> {
        let catalog = self.read_catalog().await?;
        if catalog.publication.is_some() && !catalog.is_safe_to_publish() {
            self.unpublish().await?;
        }
        let table = SourceTable::new(catalog, &self.spec)?;
        if table.is_published() {
            return Ok(table);
        }
        let _publishing = self.shared.publishing.lock().await;
        let table = SourceTable::new(self.read_catalog().await?, &self.spec)?;
        if !table.is_published() {
            self.publish(&table.catalog).await?;
        }
        SourceTable::new(self.read_catalog().await?, &self.spec)
    }

    /// Takes all tables out of Shoal's publication but those in a JSON array. Some may have been renamed.
    pub(super) async fn unpublish_all_but(&self, tables: &str) -> Result<()> {
        let is_kept = "EXISTS (SELECT FROM json_array_elements_text($2::json) kept WHERE to_regclass(kept) = prrelid)";
        self.unpublish_where(&format!("NOT {is_kept}"), tables).await
    }

    async fn unpublish(&self) -> Result<()> {
        self.unpublish_where("prrelid = to_regclass($2)", &self.spec.table).await
    }

    async fn unpublish_where(&self, condition: &str, value: &str) -> Result<()> {
        let slot = &self.spec.slot;
        let listed = self.ask::<Vec<String>>(&format!("{FIND_LISTED} AND {condition}"), &[slot, value]).await?;
        for table in listed.unwrap_or_default() {
            self.run(&format!("ALTER PUBLICATION {slot} DROP TABLE ONLY {table}")).await?;
        }
        Ok(())
    }

    pub(super) async fn drop_publication(&self) -> Result<()> {
        if !self.spec.owns_publication() {
            return Ok(());
        }
        self.run(&format!("DROP PUBLICATION IF EXISTS {}", self.spec.slot)).await
    }

    async fn publish(&self, table: &CatalogTable) -> Result<()> {
        let (slot, name, version) = (&self.spec.slot, &table.name, table.server_version);
        if table.publication.is_none() {
            self.drop_publication().await?;
            return self.run(&format!("CREATE PUBLICATION {slot} FOR TABLE ONLY {name}")).await;
        }
        self.unpublish().await?;
        let lock = match MENDED_VERSIONS.iter().any(|mended| mended / 100 == version / 100 && version < *mended) {
            // Writers wait behind this lock, so it is soon given up.
            true => format!("SET LOCAL lock_timeout = '200ms'; LOCK TABLE {name} IN SHARE MODE; "),
            false => String::new(),
        };
        self.run(&format!("{lock}ALTER PUBLICATION {slot} ADD TABLE ONLY {name}")).await
    }
}
