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

mod exact_arithmetic;
mod functions;
mod iceberg_options;
mod merge_clause;
mod outer_references;
mod registry;
mod sql;
mod staged_rows;
pub(crate) mod summarize;
mod table_options;
mod table_request;
mod write_request;

use arrow::array::RecordBatch;
use async_trait::async_trait;
use datafusion::common::Result as DfResult;
use datafusion::execution::session_state::SessionState;
use datafusion::logical_expr::LogicalPlan;
use shoal_database::DatabaseWrite;
use shoal_sql::{QueryPart, TargetDefinition};
use shoal_types::{QuerySource, Result};

pub use self::functions::FrontEndFunctions;
pub(crate) use self::functions::FunctionTables;
pub(crate) use self::iceberg_options::IcebergOptions;
pub(crate) use self::outer_references::OuterReferences;
pub(crate) use self::registry::FrontEnds;
pub(crate) use self::sql::{QueryDerivation, SqlQuery};
pub use self::table_options::{ChangeShape, TableOptions};
pub(crate) use self::table_request::{DeclaredSchemas, OptionalTable, TableFiles};
pub use self::table_request::{FileChooser, TableRequest, declared_schema, partition_columns, table_files};
pub use self::write_request::{WriteCodec, WriteFormat, WriteMode, WriteRequest};

/// Parses the queries of one language. See [`Engine::with_front_ends`](crate::Engine::with_front_ends).
pub trait FrontEnd: Send + Sync {
    /// The name by which a [`QuerySource`] chooses this front end.
    fn name(&self) -> &str;

    /// Parses a query. The same bytes must give the same query on every peer.
    ///
    /// # Errors
    /// [`Error::Invalid`] if the bytes are no query.
    fn parse(&self, bytes: &[u8]) -> Result<Box<dyn ParsedQuery>>;

    /// Returns the query of a name that it has defined, given the content of its definition.
    fn stored_query(&self, _: &str) -> Option<Result<QuerySource>> {
        None
    }

    /// Returns the functions that its plans call and the engine lacks. It is asked once.
    fn functions(&self) -> FrontEndFunctions {
        FrontEndFunctions::default()
    }
}

/// What becomes of the rows of a query.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RowUse {
    /// They make the columns of a table or of a materialized view.
    NewColumns,
    /// A client keeps them as a temporary table of its script.
    TemporaryTable,
    Other,
}

/// A query whose tables are named and not yet opened.
#[async_trait]
pub trait ParsedQuery: Send + Sync {
    /// Returns the query as readable text, for the job's title and for hints in errors.
    fn text(&self) -> &str;

    /// Returns the tables that the query reads.
    fn tables(&self) -> &[TableRequest];

    /// Whether its plan has [`pipe_through`](crate::pipe_through). Its tasks then go only to peers that run programs.
    fn calls_programs(&self) -> bool {
        false
    }

    /// Whether it calls a model: a program whose cost is in rows. Its scans then have a task for each file.
    fn calls_models(&self) -> bool {
        false
    }

    /// Builds the logical plan in a session that has these tables. It may be called several times.
    ///
    /// The front end applies its own analyzer rules, since languages differ in
    /// what a cast or a subquery means.
    async fn logical_plan(&self, session: &SessionState) -> DfResult<LogicalPlan>;

    /// Returns what becomes of its rows, as far as that limits their columns.
    fn row_use(&self) -> RowUse {
        RowUse::Other
    }

    /// Whether its release has put the spellings of one date into one group.
    fn merges_equal_dates(&self) -> bool {
        false
    }

    /// Whether its language has the type `jsonb`.
    fn has_documents(&self) -> bool {
        false
    }

    /// Whether it must store each value of the files of this name unchanged, or fail.
    fn loads_exactly(&self, _files: &str) -> bool {
        false
    }

    /// Completes the plan, once the engine has checked how it uses the text columns of files.
    fn finish(&self, plan: LogicalPlan, _: &SessionState) -> DfResult<LogicalPlan> {
        Ok(plan)
    }

    /// Returns where the rows are written. Without that, they are the answer.
    fn write(&self) -> Option<&WriteRequest> {
        None
    }

    /// Returns the id under which the rows are kept for later queries. The answer then says where they are.
    fn keeps(&self) -> Option<&crate::relations::kept_rows::KeptId> {
        None
    }

    /// Returns the table of a database to which the rows are written. It wins over [`ParsedQuery::write`].
    fn database_write(&self) -> Option<&DatabaseWrite> {
        None
    }

    /// Whether the write names a path, and no table. A [`CatalogChange`](crate::CatalogChange) does not drop the table
    /// that such a write creates.
    fn writes_by_path(&self) -> bool {
        false
    }

    /// Returns what the write says of its table besides the rows.
    fn table_options(&self) -> TableOptions {
        TableOptions::default()
    }

    /// Returns one of the queries of a [change](TableOptions::change). It remembers the definition for the next.
    fn change_query(&self, _: &QueryPart, _: Option<&TargetDefinition>) -> Result<Option<QuerySource>> {
        Ok(None)
    }

    /// Finds out what the plan depends on and only data can tell, such as an inferred schema. Returns the source
    /// of the same query with that filled in, which is planned in its place; `None` if nothing is missing.
    async fn settle(&self, _: &dyn QueryEvaluator) -> Result<Option<QuerySource>> {
        Ok(None)
    }
}

/// Runs the small queries with which a front end [settles](ParsedQuery::settle) another.
#[async_trait]
pub trait QueryEvaluator: Sync {
    /// Returns the answer of a query, which is not settled first. It is cached while its tables do not change.
    async fn evaluate(&self, source: QuerySource) -> Result<Vec<RecordBatch>>;
}
