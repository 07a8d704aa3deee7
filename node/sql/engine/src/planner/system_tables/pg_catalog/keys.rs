//! Lists the keys of a table for PostgreSQL's catalogue.

use shoal_delta::{KeyKind, TableKey};
use shoal_types::{ErrorClass, Result};

use crate::catalog::{Catalog, CatalogEntry, CatalogTable};
use crate::keys::KeyGuard;
use crate::relations::pg_catalog::keys::{Key, KeyPlace};

impl Catalog<'_> {
    pub(super) async fn keys_of(&self, folder: &str) -> Result<Vec<Key>> {
        let Some(table) = self.readable_table(folder).await? else { return Ok(Vec::new()) };
        let (metadata, mut keys) = (&table.snapshot.metadata, Vec::new());
        for key in KeyGuard::current_keys(self, folder, &metadata.keys().unwrap_or_default()).await? {
            let mut parent = None;
            if let Some((name, columns)) = KeyGuard::current_parent(self, (folder, metadata), &key).await? {
                let table = self.readable_table(&name.folder).await?;
                let its_keys = table.iter().flat_map(|it| it.snapshot.metadata.keys().unwrap_or_default());
                let is_referenced = |it: &TableKey| key.referenced_id() == Some(&it.id);
                let constraint = its_keys.filter(is_referenced).map(|it| it.name).next().unwrap_or_default();
                let its_metadata = table.as_ref().map(|it| &it.snapshot.metadata);
                parent = Some(KeyPlace::new(&name.folder, its_metadata, constraint, columns));
            }
            let TableKey { name, columns, kind, is_enforced, is_deferred, is_index, .. } = key;
            let own = KeyPlace::new(folder, Some(metadata), name, columns);
            keys.push(Key { is_primary: kind == KeyKind::Primary, is_enforced, is_deferred, is_index, own, parent });
        }
        Ok(keys)
    }

    async fn readable_table(&self, folder: &str) -> Result<Option<CatalogTable>> {
        match self.listed_entry(folder).await {
            Ok(Some(CatalogEntry::Table(table))) => Ok(Some(table)),
            Err(error) if error.class() != ErrorClass::User => Err(error),
            _ => Ok(None),
        }
    }
}
