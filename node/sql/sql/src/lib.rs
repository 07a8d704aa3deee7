//! Turns SQL text into a statement that DataFusion can plan.
//!
//! Shoal accepts much of DuckDB's and PostgreSQL's syntax. DataFusion lacks some of it and silently
//! ignores some. This crate closes the gap on the syntax tree: it rewrites each such construct, or
//! refuses it and names an alternative. It reads no files; the caller supplies the schemas of the
//! tables.
//!
//! ```text
//! script ─▶ statements ─▶ parse ─▶ desugar ─▶ table_refs ─▶ bind_names ─▶ DataFusion's planner
//! ```
//!
//! | module | job |
//! |---|---|
//! | `script` | splits a script into [`statements`]; handles `COPY` and temporary names |
//! | `statement` | parses one statement into a [`ParsedStatement`] |
//! | `words`, `statement_tables` | find the leading keywords and the tables in the text of a statement |
//! | `parameters` | binds [`Parameters`], the values that come apart from the text |
//! | `session` | holds what statements share, a [`Session`]; parses BEGIN and its like; follows the search path |
//! | [`scratch`] | names the hidden folders of sessions |
//! | `dialect` | defines the grammar, [`ShoalDialect`] |
//! | `postgres` | lists PostgreSQL's types; gives a query the meaning that it has there |
//! | `shorthand` | expands DuckDB shorthand that the parser rejects |
//! | `keyword_names` | lets columns have the names of keywords that SQL does not reserve |
//! | `syntax_error`, `foreign_clauses` | explain why a text does not parse |
//! | `limits` | bounds the depth and size of a statement |
//! | `copied_operands`, `function_aliases`, `growth` | keep rewrites and planning from growing exponentially |
//! | `chains` | balances long chains of `AND`, `OR` and `UNION` |
//! | `unsupported` | rewrites or refuses clauses that DataFusion would ignore |
//! | `null_treatment` | gives `IGNORE NULLS` to the call that it belongs to |
//! | `table_refs` | finds the tables that a statement reads |
//! | `table_statement` | parses the statements that write or define tables, and builds their queries |
//! | `rule` | translates defaults and constraints to and from a table's log |
//! | `table_name`, `time_travel`, `views` | map names to folders, versions and queries |
//! | `macros`, `reader_arguments` | expand the user's macros; fold the names of files |
//! | `samples` | marks `TABLESAMPLE` and `USING SAMPLE` |
//! | `function_list` | lists the functions that this crate rewrites |
//! | `time_windows`, `duration` | rewrite `TUMBLE`, `HOP` and `SESSION`; read lengths of time |
//! | `hidden_columns` | finds the uses of `_at` and `_append` |
//! | `desugar` | rewrites the functions and clauses of other dialects |
//! | `binder` | binds each name to a column |
//! | `common_types` | marks the places where values need a common type |
//! | `decimal_literals` | marks the literals that may meet a DECIMAL |
//! | `exact_arithmetic` | marks the arithmetic of ranks, and of exact quotients |
//! | `pivot_on` | reads `PIVOT … ON`, whose columns come from its rows |
//! | `tree` | builds syntax trees |
//! | `walk` | walks syntax trees |
//!
//! This crate is internal to Shoal and may change in any release. Use `shoal-engine` instead.

mod binder;
mod chains;
mod common_types;
mod copied_operands;
mod database_url;
mod decimal_literals;
mod desugar;
mod dialect;
mod duration;
mod exact_arithmetic;
mod foreign_clauses;
mod function_aliases;
mod function_list;
mod growth;
mod hidden_columns;
mod keyword_names;
mod limits;
mod macros;
mod null_treatment;
mod parameters;
mod pivot_on;
pub mod postgres;
mod reader_arguments;
mod rule;
mod samples;
pub mod scratch;
mod script;
mod session;
mod shorthand;
mod statement;
mod statement_tables;
mod syntax_error;
mod table_name;
mod table_refs;
mod table_statement;
mod time_travel;
mod time_windows;
mod tree;
mod unsupported;
mod views;
mod walk;
mod words;

pub use binder::{ColumnsByTable, IsAggregate, bind_names};
pub use common_types::mark_common_types;
pub use database_url::is_database_url;
pub use decimal_literals::mark_decimal_literals;
pub use desugar::desugar;
pub use dialect::ShoalDialect;
pub use duration::duration_us;
pub use exact_arithmetic::{has_exact_arithmetic, make_counts_signed, mark_exact_arithmetic, unmark_exact_arithmetic};
pub use function_aliases::resolve_nested_aliases;
pub use function_list::{is_rewritten_function, rewritten_functions};
pub use hidden_columns::{APPEND_COLUMN, AT_COLUMN, HIDDEN_KEY, HiddenColumns};
pub use limits::STACK_BYTES;
pub use macros::{
    CreateMacro, MacroDefinition, MacroExpansion, MacroName, MacroStatement, PythonFunction, parse_macro_statement,
};
pub use parameters::Parameters;
pub use pivot_on::bind_pivot_values;
pub use rule::{RuleExpression, RuleUse, rule_names_column, shown_check, shown_rule};
pub use samples::has_samples;
pub use script::renamed_view::with_view_name;
pub use script::{
    Copied, Export, NamedQueries, NamingOutcome, ScriptJob, ScriptStatement, TEMPORARY_TABLE, TableCopy, TableWrite,
    is_ended, statements,
};
pub use session::{
    NameChange, OpenTransaction, PendingChanges, PinnedVersion, Session, SessionSettings, Setting, SettingChange,
    SettingStatement, SqlDialect, StoredKind, TEMPORARY_SCHEMA, TransactionControl, TransactionModes,
    bind_session_functions, needs_session, parse_setting_statement, parse_transaction_control, set_config_calls,
    setting_statement_tag,
};
pub use statement::{ONLY_QUERIES, ParsedStatement, StatementKind, parse, parse_with};
pub use statement_tables::{folders_of, tables_in_session, tables_of, tables_read_by};
pub use table_name::{
    CATALOG, INFORMATION_SCHEMA, TableName, is_reserved_name, plain_path, quoted_name, quoted_text, table_folder,
};
pub use table_refs::{TableRef, changed_appends, table_refs};
pub use table_statement::keys::{DeclaredIdentity, DeclaredKey, DeclaredKeyKind};
pub use table_statement::on_conflict::{ComputedColumn, ConflictKeys, ConflictTarget, OnConflict};
pub use table_statement::{
    AlterSource, AlterTable, AssignedColumn, CloneTable, ColumnSource, CopyTo, CreateLive, CreateTable, CreateView,
    DeclaredCheck, DeclaredColumns, DeclaredRules, Dependents, DropKind, DropNames, IfExists, Insert, InsertColumns,
    LiveBody, MatchHandling, Optimize, PartitionClause, QueryPart, Rename, RowAction, RowChange, SourceChangeKind,
    SourceColumnChange, TARGET_TABLE, TableAction, TableChange, TableStatement, TargetColumn, TargetDefinition,
    may_write, parse_table_statement,
};
pub use time_travel::TableVersion;
pub use views::{ViewBody, Views, inline_views};
