//! What a client asks for besides rows: writes, views, the catalogue and settings.

use serde::{Deserialize, Serialize};

use crate::{
    Expression, FormatOptions, PythonFunction, RelationId, RowChange, StructField, TableAddress, TableCommand,
};

/// A request of a client, or a statement of SQL. Its ids are those of the plan that was filled with it.
#[derive(Debug, Clone, PartialEq)]
pub enum Statement {
    Query(RelationId),
    Command(Command),
}

#[derive(Debug, Clone, PartialEq)]
pub enum Command {
    /// `df.write`, `df.writeTo`, `INSERT`, and `CREATE TABLE … AS`.
    Write {
        input: RelationId,
        write: Write,
    },
    CreateView(CreateView),
    /// `CREATE TABLE` without a query.
    CreateTable(CreateTable),
    Table {
        table: TableAddress,
        command: TableCommand,
    },
    /// A method of `spark.catalog`, answered in the columns that the client expects of it.
    Catalog(CatalogOperation),
    /// The same as a statement of SQL, answered in the columns of that statement.
    CatalogStatement(CatalogOperation),
    /// `SET`, `SET key` and `SET key = value`.
    Set {
        key: Option<String>,
        value: Option<String>,
    },
    Reset {
        key: Option<String>,
    },
    Explain {
        input: RelationId,
    },
    /// `DESCRIBE QUERY`.
    Describe {
        input: RelationId,
    },
    RegisterFunction(Box<PythonFunction>),
    Checkpoint {
        input: RelationId,
    },
    /// `CACHE TABLE`. With a query, it first makes a temporary view of that.
    Cache {
        name: Vec<String>,
        view: Option<CreateView>,
        is_lazy: bool,
    },
    RemoveCheckpoint {
        id: String,
    },
}

/// Where the rows of a query are written, and how.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Write {
    pub target: WriteTarget,
    /// In lower case.
    pub format: Option<String>,
    pub mode: SaveMode,
    pub partition_by: Vec<String>,
    pub options: FormatOptions,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum WriteTarget {
    Path(String),
    /// The format `noop`, or the option `path`, stands in for a path.
    Unnamed,
    /// Columns match by name. The table is created if it is missing, unless it `must_exist`.
    Table {
        name: Vec<String>,
        must_exist: bool,
    },
    /// Columns match `columns` by position, or else those of the table. `partition` gives constants for others.
    Insert {
        name: Vec<String>,
        columns: Vec<String>,
        partition: Vec<(String, Expression)>,
    },
    /// The option `path` has the folder of its table.
    Change(Box<RowChange>),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum SaveMode {
    ErrorIfExists,
    Append,
    Overwrite,
    /// Replaces only the partitions that get rows.
    OverwritePartitions,
    Ignore,
}

/// A temporary view.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CreateView {
    pub input: RelationId,
    pub name: String,
    pub is_global: bool,
    pub replaces: bool,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CreateTable {
    pub name: Vec<String>,
    pub schema: Option<Vec<StructField>>,
    pub format: Option<String>,
    pub location: Option<String>,
    pub partition_by: Vec<String>,
    pub options: FormatOptions,
    /// `Ignore` for `IF NOT EXISTS`, `Overwrite` for `OR REPLACE`.
    pub mode: SaveMode,
    /// Whether it only replaces a table.
    pub must_exist: bool,
}

/// What an `ALTER TABLE` does.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum TableChange {
    Rename(Vec<String>),
    RenameColumn {
        from: String,
        to: String,
    },
    DropColumns {
        names: Vec<String>,
        if_exists: bool,
    },
    AddColumns(Vec<StructField>),
    SetType(StructField),
    SetNullable {
        column: String,
        is_nullable: bool,
    },
    /// Of a column, or else of the table.
    SetComment {
        column: Option<String>,
        text: Option<String>,
    },
    /// A constraint is a property too.
    SetProperties(std::collections::BTreeMap<String, String>),
    UnsetProperties(Vec<String>),
    DropCheck {
        name: String,
        if_exists: bool,
    },
}

/// Patterns are Spark's: `*` for any text, `|` between alternatives.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum CatalogOperation {
    CurrentCatalog,
    SetCurrentCatalog(String),
    ListCatalogs {
        pattern: Option<String>,
    },
    CurrentDatabase,
    SetCurrentDatabase(Vec<String>),
    ListDatabases {
        pattern: Option<String>,
    },
    GetDatabase(Vec<String>),
    DatabaseExists(Vec<String>),
    CreateDatabase {
        name: Vec<String>,
        if_not_exists: bool,
    },
    DropDatabase {
        name: Vec<String>,
        if_exists: bool,
        cascades: bool,
    },
    ListTables {
        database: Option<Vec<String>>,
        pattern: Option<String>,
    },
    ListViews {
        database: Option<Vec<String>>,
        pattern: Option<String>,
    },
    GetTable(Vec<String>),
    TableExists(Vec<String>),
    /// `listColumns` and `DESCRIBE`.
    ListColumns(Vec<String>),
    DropTable {
        name: Vec<String>,
        if_exists: bool,
        /// Whether the table is deleted at once, and cannot be undropped.
        purges: bool,
    },
    AlterTable {
        name: Vec<String>,
        change: TableChange,
    },
    TruncateTable(Vec<String>),
    DropView {
        name: Vec<String>,
        if_exists: bool,
    },
    DropTempView {
        name: String,
        is_global: bool,
    },
    ListFunctions {
        pattern: Option<String>,
    },
    GetFunction(Vec<String>),
    FunctionExists(Vec<String>),
    IsCached(Vec<String>),
    CacheTable(Vec<String>),
    UncacheTable {
        name: Vec<String>,
        if_exists: bool,
    },
    ClearCache,
    /// `ANALYZE`. The files of a table always have their statistics, so it need only exist.
    AnalyzeTable(Vec<String>),
    /// `REFRESH` and `recoverPartitions`: files are listed again, and caches are filled again.
    RefreshTable(Vec<String>),
    RefreshPath(String),
}
