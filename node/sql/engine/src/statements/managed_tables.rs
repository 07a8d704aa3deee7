//! Keeps the `DROP` of another front end to the tables that were created by name.
//!
//! In Spark, a folder that was saved by its path is in no catalogue, so `DROP TABLE IF EXISTS` of a name that nobody
//! has created does nothing. Here that folder has a name, and the same script must not delete it.

use shoal_sql::TableName;
use shoal_types::{Error, Result};

use crate::catalog::{Catalog, CatalogEntry};

/// Refuses a table that was saved by its path or by another engine, and a stream.
pub(super) async fn check_droppable(catalog: &Catalog<'_>, name: &TableName) -> Result<()> {
    let Some(entry) = catalog.entry(&name.folder).await? else { return Ok(()) };
    let what = match &entry {
        CatalogEntry::View(..) => return Ok(()),
        CatalogEntry::Table(table) => match table.log.is_created_by_name(&table.snapshot).await? {
            Some(true) => return Ok(()),
            Some(false) => format!("{name} is the folder '{}', which was not created by that name", name.folder),
            None => {
                format!("the log of {name} was cleaned up, and no longer tells whether it was created by that name")
            }
        },
        CatalogEntry::Live(_) => format!("the {} {name} is a stream, which only Shoal's SQL drops", entry.kind()),
    };
    let statement = format!("DROP {} {}", entry.keywords(), name.as_sql());
    Err(Error::invalid(what, format!("nothing was dropped; if it is to go, run this in shoal sql: {statement}")))
}
