//! Front ends: the languages in which a query can arrive.
//!
//! ```text
//! QuerySource ─▶ FrontEnd::parse ─▶ ParsedQuery::tables ─▶ (the engine takes snapshots
//!                                                            and registers the tables)
//!                                   ParsedQuery::logical_plan ─▶ the planner
//! ```
//!
//! The planner knows no query language. A job that runs in one task carries its
//! [`QuerySource`], so every peer needs the same front ends.

mod iceberg_options;
mod sql;

use std::sync::Arc;

use async_trait::async_trait;
use datafusion::common::Result as DfResult;
use datafusion::execution::session_state::SessionState;
use datafusion::logical_expr::LogicalPlan;
use shoal_arrow::table_kind::TableKind;
use shoal_sql::{HiddenColumns, TableVersion, table_folder};
use shoal_tables::table::{ReadOptions, Reference};
use shoal_types::{Error, QuerySource, Result};

use self::sql::SqlFrontEnd;

pub(crate) use self::iceberg_options::IcebergOptions;
pub(crate) use self::sql::{Derivation, SqlQuery};

/// Parses the queries of one language. See [`Engine::with_front_ends`](crate::Engine::with_front_ends).
pub trait FrontEnd: Send + Sync {
    /// The name by which a [`QuerySource`] chooses this front end.
    fn name(&self) -> &str;

    /// Parses a query. The same bytes must give the same query on every peer.
    ///
    /// # Errors
    /// [`Error::Invalid`] if the bytes are no query.
    fn parse(&self, bytes: &[u8]) -> Result<Box<dyn ParsedQuery>>;
}

/// A query whose tables are named and not yet opened.
#[async_trait]
pub trait ParsedQuery: Send + Sync {
    /// Returns the query as readable text, for the job's title and for hints in errors.
    fn text(&self) -> &str;

    /// Returns the tables that the query reads.
    fn tables(&self) -> &[TableRequest];

    /// Builds the logical plan in a session that has these tables. It may be called several times.
    ///
    /// The front end applies its own analyzer rules, since languages differ in
    /// what a cast or a subquery means.
    async fn logical_plan(&self, session: &SessionState) -> DfResult<LogicalPlan>;
}

/// A table that a query asks for.
#[derive(Debug, Clone)]
pub struct TableRequest {
    pub(crate) reference: Reference,
    /// Another name to try if nothing matches the first.
    pub(crate) fallback: Option<String>,
    /// The folder in which the name would be a stored table or view.
    pub(crate) folder: Option<String>,
    pub(crate) version: Option<TableVersion>,
    /// Whether nothing but a table with versions will do.
    pub(crate) is_delta: bool,
    /// Present if nothing but an Iceberg table will do.
    pub(crate) iceberg: Option<IcebergOptions>,
    /// Whether it asks for the late rows of a view.
    pub(crate) is_late: bool,
    pub(crate) hidden: HiddenColumns,
}

impl TableRequest {
    /// Requests the files that match `patterns`, as the session's table `name`.
    pub fn new(name: impl Into<String>, patterns: Vec<String>) -> Self {
        let (path, options) = (vec![name.into()], ReadOptions::default());
        let folder = if patterns.len() == 1 { table_folder(&patterns) } else { None };
        let reference = Reference { path, patterns, kind: TableKind::ByName, options };
        let (fallback, version, is_delta, iceberg, is_late, hidden) = Default::default();
        Self { reference, fallback, folder, version, is_delta, iceberg, is_late, hidden }
    }

    /// Whether it asks for all present rows of the table or log in this folder.
    pub(crate) fn is_latest_of(&self, folder: &str) -> bool {
        self.folder.as_deref() == Some(folder) && self.version.is_none() && self.iceberg.is_none() && !self.is_late
    }

    /// Whether the name has a schema or is a path, as those of views do.
    pub(crate) fn may_be_view(&self) -> bool {
        !self.is_delta
            && !self.is_late
            && self.iceberg.is_none()
            && (self.reference.path.len() > 1 || self.reference.path.concat().contains('/'))
    }
}

/// The front ends of an engine. SQL is always one of them.
pub(crate) struct FrontEnds(Vec<Arc<dyn FrontEnd>>);

impl FrontEnds {
    pub(crate) fn new(others: Vec<Arc<dyn FrontEnd>>) -> Self {
        Self(SqlQuery::FRONT_ENDS.map(|name| Arc::new(SqlFrontEnd(name)) as _).into_iter().chain(others).collect())
    }

    pub(crate) fn parse(&self, source: &QuerySource) -> Result<Box<dyn ParsedQuery>> {
        let Some(front_end) = self.0.iter().find(|front_end| front_end.name() == source.front_end) else {
            let names: Vec<&str> = self.0.iter().map(|front_end| front_end.name()).collect();
            return Err(Error::invalid(
                format!("this peer has no front end '{}'", source.front_end),
                format!("it has: {}; all peers of a mesh need the same", names.join(", ")),
            ));
        };
        front_end.parse(&source.bytes)
    }
}
