//! Statements that write, define or maintain stored tables and views.
//!
//! Their rows come from ordinary queries, which this module builds as trees. The engine plans
//! those like any other, and puts a writer on top.

mod alter;
mod altered_rows;
mod clone;
mod columns;
mod copy_from;
mod declared_rules;
mod definitions;
pub(crate) mod keys;
mod live;
mod maintenance;
mod may_write;
mod new_values;
pub(crate) mod on_conflict;
mod optimize;
mod parser;
mod partition_clause;
mod qualifiers;
mod replaced_rows;
mod row_change;
mod row_queries;
mod target_definition;
#[cfg(test)]
mod tests;
mod tree;

use std::collections::BTreeMap;

use datafusion::sql::parser::Statement;
use datafusion::sql::sqlparser::ast::{self, Query};
use serde::{Deserialize, Serialize};
use shoal_types::{Error, LiveKind, Result};

pub use self::alter::{AlterTable, Rename, TableChange};
pub use self::altered_rows::ColumnSource;
pub use self::clone::CloneTable;
pub use self::columns::DeclaredColumns;
pub use self::declared_rules::{DeclaredCheck, DeclaredRules};
pub use self::live::{AlterSource, CreateLive, LiveBody, SourceChangeKind, SourceColumnChange};
pub use self::may_write::may_write;
pub use self::new_values::AssignedColumn;
pub use self::optimize::Optimize;
pub(crate) use self::parser::is_for_script;
pub use self::parser::parse_table_statement;
pub use self::partition_clause::PartitionClause;
pub use self::row_change::RowChange;
pub(crate) use self::row_change::is_alias_of_target;
pub use self::row_queries::{MatchHandling, RowAction, TARGET_TABLE};
pub use self::target_definition::{TargetColumn, TargetDefinition};
pub(crate) use self::tree::{alias, call, cast, derived_table, select, table, text};
use crate::statement::check_query;
use crate::table_name::TableName;
use crate::time_travel::TableVersion;

/// A statement about a stored table, a view or a schema.
#[derive(Debug, Clone, PartialEq)]
pub struct TableStatement {
    pub name: TableName,
    pub action: TableAction,
}

/// What a [`TableStatement`] does.
#[derive(Debug, Clone, PartialEq)]
pub enum TableAction {
    CreateTable(Box<CreateTable>),
    CloneTable(CloneTable),
    CreateView(Box<CreateView>),
    CreateSchema {
        if_not_exists: bool,
    },
    /// INSERT, and COPY … FROM.
    Insert(Box<Insert>),
    /// DELETE, TRUNCATE, UPDATE and MERGE.
    ChangeRows(Box<RowChange>),
    Alter(Box<AlterTable>),
    Rename(Rename),
    /// COMMENT ON. `None` as the text removes the comment.
    Comment {
        column: Option<String>,
        text: Option<String>,
    },
    Drop {
        kind: DropKind,
        if_exists: bool,
        /// How long a table can be undropped, if the statement says so. `PURGE` is zero.
        retain_ms: Option<u64>,
    },
    DropNames(DropNames),
    /// DROP INDEX. The statement's name is that of a unique key, within its table's schema.
    DropIndex {
        if_exists: bool,
        cascades: bool,
    },
    Undrop {
        /// Chooses among the dropped tables of one name.
        id: Option<String>,
    },
    /// SHOW DROPPED TABLES. The statement's name is their folder, and empty for all schemas.
    ShowDropped,
    Restore(TableVersion),
    /// FSCK REPAIR TABLE.
    Repair {
        is_dry_run: bool,
    },
    Optimize(Box<Optimize>),
    Vacuum {
        retain_ms: Option<u64>,
        /// Whether the retention may be shorter than the table's.
        is_forced: bool,
        is_dry_run: bool,
    },
    /// VACUUM … PURGE: deletes all earlier versions, with their log.
    Purge,
    History {
        limit: Option<u64>,
    },
    ShowCreate,
    /// COPY to plain files. The statement's name is their folder, or the one file.
    Copy(Box<CopyTo>),
    /// CREATE SOURCE, MATERIALIZED VIEW and SINK.
    CreateLive(Box<CreateLive>),
    AlterSource(Box<AlterSource>),
    DropLive {
        kind: LiveKind,
        if_exists: bool,
        cascades: bool,
    },
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DropKind {
    Table,
    View,
    Schema,
}

/// A DROP of several names, or one that says CASCADE or RESTRICT.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DropNames {
    pub kind: DropKind,
    pub if_exists: bool,
    pub retain_ms: Option<u64>,
    /// The names after the statement's own, each once.
    pub others: Vec<TableName>,
    pub dependents: Dependents,
}

/// What a DROP does about the views that read a name, and about the contents of a schema.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Dependents {
    Keep,
    Restrict,
    Cascade,
}

/// What a CREATE does if the name is taken.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum IfExists {
    Fail,
    Replace,
    Keep,
}

#[derive(Debug, Clone, PartialEq)]
pub struct CreateTable {
    pub if_exists: IfExists,
    pub columns: Option<DeclaredColumns>,
    pub partition_columns: Vec<String>,
    pub comment: Option<String>,
    pub properties: BTreeMap<String, String>,
    /// Whether it says FROM FILES: the Parquet files in its folder are its rows.
    pub adopts_files: bool,
    query: Option<Box<Query>>,
}

impl CreateTable {
    pub fn has_query(&self) -> bool {
        self.query.is_some()
    }
}

/// CREATE VIEW, or CREATE EXTERNAL TABLE: a view of files with their options.
#[derive(Debug, Clone, PartialEq)]
pub struct CreateView {
    pub if_exists: IfExists,
    pub is_external: bool,
    pub comment: Option<String>,
    pub(crate) query: Box<Query>,
}

#[derive(Debug, Clone, PartialEq)]
pub struct Insert {
    pub overwrites: bool,
    pub columns: InsertColumns,
    pub partitions: PartitionClause,
    /// Whether it says WITH SCHEMA EVOLUTION.
    pub adds_columns: bool,
    /// Whether it is a COPY of CSV that does not say HEADER.
    pub may_have_header: bool,
    /// The format of the files, if it is a COPY.
    pub copied_format: Option<String>,
    /// Whether it is a COPY that leaves out the rows that do not fit.
    pub ignores_errors: bool,
    pub on_conflict: Option<on_conflict::OnConflict>,
    query: Box<Query>,
}

impl Insert {
    /// Whether its rows are VALUES.
    pub fn lists_values(&self) -> bool {
        matches!(*self.query.body, ast::SetExpr::Values(_))
    }
}

/// How the columns of an INSERT's query meet those of the table.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum InsertColumns {
    ByPosition,
    ByName,
    /// Empty for `DEFAULT VALUES`.
    Listed(Vec<String>),
}

#[derive(Debug, Clone, PartialEq)]
pub struct CopyTo {
    /// Whether the target was written with a trailing slash.
    pub is_folder: bool,
    /// Each option in uppercase, with its values.
    pub options: Vec<(String, Vec<String>)>,
    query: Box<Query>,
}

/// One of the queries that a statement runs. The same statement and part give the same query on every peer.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum QueryPart {
    /// The rows that it writes, or that its view has.
    Rows,
    /// A row of NULLs with the declared columns. For a MERGE, the rows of its source.
    Columns,
    /// For each file of [`TARGET_TABLE`] in which rows match: its index, the rows that match, their matches, the rows
    /// that change, and the matches that change them.
    TouchedFiles,
    /// The rows of [`TARGET_TABLE`], which has these columns, as the statement leaves them; then a [`RowAction`].
    ChangedRows(Vec<String>),
    /// The same, where some files are only searched or some rows have several matches.
    MergedRows(Vec<String>, MatchHandling),
    /// The join of a DELETE's table and those behind USING. It is planned to check the names, and never run.
    JoinedTables,
    /// [`Self::Rows`], with each column that has a target converted for it.
    AssignedRows(Vec<Option<AssignedColumn>>),
    /// [`Self::TouchedFiles`], as if every match changed its row.
    MatchedFiles,
    /// The rows of [`TARGET_TABLE`] with other columns, converted as in [`Self::AssignedRows`]; then a [`RowAction`].
    AlteredRows(Vec<ColumnSource>, Vec<Option<AssignedColumn>>),
    /// How often each of these columns of [`TARGET_TABLE`] is NULL.
    NullCounts(Vec<String>),
    /// For each row of [`TARGET_TABLE`], whether it is in a partition that an INSERT or OPTIMIZE replaces.
    IsReplaced,
    /// [`Self::TouchedFiles`], of the rows that a MERGE would change if they had no match.
    UnmatchedFiles,
    /// These columns of the rows that a DELETE or UPDATE finds in a source, with their new values.
    SourceChanges(Vec<String>),
    /// The rows of [`TARGET_TABLE`] and the [`Self::AssignedRows`] that replace some; then a [`RowAction`]. Each column
    /// of the table has the position of its new value.
    ReplacedRows(Vec<(String, Option<usize>)>, Vec<Option<AssignedColumn>>),
    /// The rows of an OPTIMIZE; then the key that puts each partition into the Z-order of `columns`.
    OrderedRows { partition_by: Vec<String>, columns: Vec<String> },
}

impl TableStatement {
    /// Builds one of the statement's queries.
    pub fn query(&self, part: &QueryPart) -> Result<Statement> {
        checked_statement(self.unchecked_query(part)?)
    }

    /// Whether the columns of one of its queries may become new columns of a table, a materialized view or a Parquet file.
    pub fn makes_columns(&self, part: &QueryPart) -> bool {
        match (&self.action, part) {
            (TableAction::CreateTable(create), QueryPart::Rows) => create.columns.is_none(),
            (TableAction::Insert(insert), QueryPart::Rows) => insert.adds_columns,
            (TableAction::ChangeRows(change), QueryPart::Columns) => change.adds_columns,
            (TableAction::CreateLive(_), QueryPart::Rows) => true,
            (TableAction::Copy(copy), QueryPart::Rows) => {
                match copy.options.iter().find(|(name, _)| name == "FORMAT") {
                    Some((_, format)) => format.concat().eq_ignore_ascii_case("parquet"),
                    None => copy.is_folder || self.name.folder.ends_with(".parquet"),
                }
            }
            _ => false,
        }
    }

    fn unchecked_query(&self, part: &QueryPart) -> Result<Box<Query>> {
        let query = match (&self.action, part) {
            (TableAction::CreateTable(create), QueryPart::Rows) => create.query.clone(),
            (TableAction::CreateTable(create), QueryPart::Columns) => {
                create.columns.as_ref().map(DeclaredColumns::query)
            }
            (TableAction::Alter(alter), QueryPart::Columns) => Some(alter.columns.query()),
            (TableAction::Alter(alter), QueryPart::AlteredRows(sources, targets)) => {
                alter.rows(&self.name, sources, targets)
            }
            (TableAction::Alter(_), QueryPart::NullCounts(columns)) => {
                Some(altered_rows::null_counts(&self.name, columns))
            }
            (TableAction::AlterSource(alter), QueryPart::Columns) => Some(alter.columns.query()),
            (TableAction::ChangeRows(change), QueryPart::SourceChanges(columns)) => {
                Some(change.source_changes(&self.name.folder, columns)?)
            }
            (TableAction::CreateView(view), QueryPart::Rows) => Some(view.query.clone()),
            (TableAction::CreateLive(create), _) => match (&create.body, part) {
                (LiveBody::Source { columns, .. }, QueryPart::Columns) => Some(columns.query()),
                (LiveBody::View { query, .. }, QueryPart::Rows) => Some(query.clone()),
                _ => None,
            },
            (TableAction::Insert(insert), QueryPart::Rows) => Some(insert.partitions.complete(insert.query.clone())),
            (TableAction::Insert(insert), QueryPart::IsReplaced) => insert.partitions.is_replaced(&self.name),
            (TableAction::Insert(insert), QueryPart::TouchedFiles) => Some(insert.touched_files(&self.name)),
            (TableAction::Insert(insert), QueryPart::ReplacedRows(columns, targets)) => {
                insert.replaced_rows(&self.name, columns, targets)
            }
            (TableAction::ChangeRows(change), QueryPart::Columns) => change.source_rows(),
            (TableAction::ChangeRows(change), QueryPart::UnmatchedFiles) => change.unmatched_files(),
            (TableAction::Copy(copy), QueryPart::Rows) => Some(copy.query.clone()),
            (TableAction::Optimize(optimize), QueryPart::IsReplaced) => optimize.is_chosen(&self.name),
            (TableAction::Optimize(_), QueryPart::OrderedRows { partition_by, columns }) => {
                Some(optimize::ordered_rows(&self.name, partition_by, columns))
            }
            (TableAction::Optimize(_), QueryPart::Rows) => Some(row_queries::all_rows()),
            (TableAction::ChangeRows(change), QueryPart::TouchedFiles) => Some(change.touched_files(true)),
            (TableAction::ChangeRows(change), QueryPart::MatchedFiles) => Some(change.touched_files(false)),
            (TableAction::ChangeRows(change), QueryPart::ChangedRows(columns)) => {
                Some(change.changed_rows(columns, None)?)
            }
            (TableAction::ChangeRows(change), QueryPart::MergedRows(columns, handling)) => {
                Some(change.changed_rows(columns, Some(*handling))?)
            }
            (TableAction::ChangeRows(change), QueryPart::JoinedTables) => Some(change.joined_tables()),
            (TableAction::Insert(insert), QueryPart::AssignedRows(targets)) => {
                Some(new_values::assigned_rows(insert.partitions.complete(insert.query.clone()), targets))
            }
            (TableAction::CreateTable(create), QueryPart::AssignedRows(targets)) => {
                create.query.clone().map(|query| new_values::assigned_rows(query, targets))
            }
            _ => None,
        };
        let mut query = query.ok_or_else(|| Error::bug(format!("a statement about {} has no {part:?}", self.name)))?;
        if matches!(self.action, TableAction::CreateTable(_) | TableAction::Insert(_) | TableAction::ChangeRows(_)) {
            new_values::clear_marks(&mut query);
            new_values::keep_digits(&mut query)?;
        }
        Ok(query)
    }

    /// Returns a query that names every table that the statement reads, if it reads any.
    pub(crate) fn reading_query(&self) -> Option<Statement> {
        match &self.action {
            TableAction::ChangeRows(change) => checked_statement(change.all_expressions()).ok(),
            _ => self.query(&QueryPart::Rows).ok(),
        }
    }
}

fn checked_statement(query: Box<Query>) -> Result<Statement> {
    check_query(Statement::Statement(Box::new(ast::Statement::Query(query))))
}
