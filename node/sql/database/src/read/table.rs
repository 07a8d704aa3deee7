//! Finds the columns and the size of a table, and locks it.

use std::collections::HashSet;
use std::sync::Arc;

use futures::FutureExt;
use serde::{Deserialize, Serialize};
use shoal_ports::Planning;
use shoal_types::{Error, ErrorCode, Result};

use super::Snapshot;
use super::column::Column;
use crate::connection::{Connection, Fault};
use crate::quoting::quote_name;
use crate::{DatabaseUrl, Databases};

const PAGE_BYTES: u64 = 8192;

/// Earlier servers read a whole table for each range of its pages.
const RANGE_SCANS_SINCE: i32 = 140_000;

const FIND_TABLE: &str = "SELECT n.nspname::text, c.relname::text \
    FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace WHERE c.oid = to_regclass($1)";

/// Lists a table with its partitions and heirs: the oid, whether its `ctid` can be read, and its pages.
const LIST_PARTS: &str = "WITH RECURSIVE parts (oid) AS \
    (SELECT to_regclass($1)::oid UNION SELECT inhrelid FROM pg_inherits JOIN parts ON inhparent = parts.oid) \
    SELECT c.oid, has_table_privilege($1, 'SELECT') \
    AND (relkind = 'p' OR relkind IN ('r', 'm') AND coalesce(amname, 'heap') = 'heap'), \
    coalesce(pg_relation_size(c.oid), 0) / current_setting('block_size')::int8 \
    FROM parts JOIN pg_class c ON c.oid = parts.oid LEFT JOIN pg_am a ON a.oid = relam ORDER BY 1";

const DESCRIBE_SERVER: &str = "SELECT current_setting('server_version_num')::int4, \
    current_setting('server_encoding') = 'UTF8', EXISTS (SELECT FROM pg_extension WHERE extname IN ('citus', 'timescaledb'))";

/// A table, a view or a query in one snapshot of a database.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct DatabaseTable {
    pub(crate) url: DatabaseUrl,
    pub(super) snapshot: Snapshot,
    /// What follows FROM: a quoted name, or a query in parentheses.
    pub(crate) relation: String,
    pub(super) columns: Vec<Column>,
    /// `None` if its rows have no addresses.
    pub(super) heap: Option<Heap>,
    pub(super) estimate: Estimate,
    /// Whether the server's text has the same bytes as Shoal's.
    pub(super) is_utf8: bool,
}

/// The storage of a table.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Heap {
    /// The oids of the table and its partitions.
    pub parts: Vec<u32>,
    pub pages: u64,
    pub pages_of_largest: u64,
}

/// What the server's planner expects of a query.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(super) struct Estimate {
    pub rows: u64,
    /// Reading a page costs 1.
    pub cost: u64,
}

impl Databases {
    /// Opens a table in the plan's snapshot of its database. That is held until `planning` is dropped.
    pub async fn open_table(&self, url: DatabaseUrl, planning: &Arc<dyn Planning>) -> Result<DatabaseTable> {
        let holder = self.holder_for(planning, &url.server);
        holder.run(self, |connection, snapshot| DatabaseTable::open(connection, snapshot, url).boxed()).await
    }
}

impl DatabaseTable {
    /// Estimates its size.
    pub fn bytes(&self) -> u64 {
        let by_rows = self.estimate.rows.saturating_mul(16 * self.columns.len() as u64);
        self.heap.as_ref().map_or(by_rows, |heap| heap.pages.saturating_mul(PAGE_BYTES))
    }

    async fn open(connection: &Connection, snapshot: &Snapshot, url: DatabaseUrl) -> Result<Self, Fault> {
        let relation = match &url.query {
            // A text that is a statement by itself cannot close the parentheses around it.
            Some(query) => connection.client.prepare(query).await.map(|_| format!("({query}\n)"))?,
            None => find_table(connection, &url).await?,
        };
        // Planning locks the table, its partitions, and the tables of a view.
        let estimate = Estimate::of(connection, &format!("{relation} t")).await?;
        snapshot.check_locked_tables(connection).await?;
        let all = connection.client.prepare(&format!("SELECT * FROM {relation} t")).await?;
        let columns: Vec<_> = all.columns().iter().map(|column| Column::of(column, &url)).collect();
        check_names(&columns, &url)?;
        let server = connection.row(DESCRIBE_SERVER, &[]).await?;
        // These extensions keep rows outside of their tables' pages.
        let has_ranges = server.try_get::<_, i32>(0)? >= RANGE_SCANS_SINCE && !server.try_get::<_, bool>(2)?;
        let heap = if has_ranges && url.query.is_none() { Heap::of(connection, &relation).await? } else { None };
        Ok(Self { url, snapshot: snapshot.clone(), relation, columns, heap, estimate, is_utf8: server.try_get(1)? })
    }
}

impl Heap {
    async fn of(connection: &Connection, relation: &str) -> Result<Option<Self>, Fault> {
        let mut heap = Self { parts: Vec::new(), pages: 0, pages_of_largest: 0 };
        for part in connection.rows(LIST_PARTS, &[relation]).await? {
            if !part.try_get::<_, bool>(1)? {
                return Ok(None);
            }
            let pages = part.try_get::<_, i64>(2)?.clamp(0, u32::MAX.into()).unsigned_abs();
            heap.parts.push(part.try_get(0)?);
            heap.pages += pages;
            heap.pages_of_largest = heap.pages_of_largest.max(pages);
        }
        Ok(Some(heap))
    }
}

impl Estimate {
    /// Reads `(cost=0.00..35.50 rows=2550 width=0)` in the plan for what follows FROM.
    pub(super) async fn of(connection: &Connection, from: &str) -> Result<Self, Fault> {
        /// More than any table has, and little enough to compute with.
        const NUMBER_MAX: u64 = 1 << 40;
        let top: String = connection.row(&format!("EXPLAIN SELECT FROM {from}"), &[]).await?.try_get(0)?;
        let number = |label| {
            let digits = top.rsplit_once(label).and_then(|(_, rest)| rest.split([' ', '.']).next());
            digits.and_then(|digits| digits.parse().ok()).unwrap_or(NUMBER_MAX).min(NUMBER_MAX)
        };
        Ok(Self { rows: number("rows="), cost: number("..") })
    }
}

async fn find_table(connection: &Connection, url: &DatabaseUrl) -> Result<String, Fault> {
    let Some(found) = connection.rows(FIND_TABLE, &[url.table()?]).await?.pop() else {
        let hint =
            "a name with capitals needs double quotes; to list the tables, read ?table=information_schema.tables";
        return Err(Error::not_found(format!("there is no table '{url}'"), hint)
            .with_code(ErrorCode::UndefinedTable)
            .into());
    };
    Ok(format!("{}.{}", quote_name(found.try_get(0)?), quote_name(found.try_get(1)?)))
}

fn check_names(columns: &[Column], url: &DatabaseUrl) -> Result<()> {
    let mut names = HashSet::new();
    if let Some(Column { name, .. }) = columns.iter().find(|column| !names.insert(&column.name)) {
        return Err(Error::invalid(format!("two columns of '{url}' are called {name}"), "name one of them with AS"));
    }
    match url.text_columns.iter().find(|name| !names.contains(name)) {
        Some(name) => Err(Error::invalid(format!("'{url}' has no column {name}"), "check the parameter text")
            .with_code(ErrorCode::MissingColumn)),
        None => Ok(()),
    }
}
