//! The query engine: it plans a query as stages of tasks, and runs tasks on any peer.
//!
//! [`Engine`] implements [`Compute`](shoal_ports::Compute) over DataFusion. It also splits new objects into chunks
//! where their format allows it, and runs processes as plan operators ([`Programs`](shoal_ports::Programs)).
//!
//! The same query over the same objects gives the same rows, bit for bit, on whichever peers its tasks run.
//! Partition counts depend on bytes alone, inputs are read in a fixed order, a task has a fixed memory budget, and
//! the job fixes `random()` and `now()`. Compare answers with [`fingerprint()`].
//!
//! # Flow
//!
//! ```text
//! query ─▶ front end ─▶ snapshots ─▶ logical plan ─▶ physical plan ─▶ stages, or a single task
//! task  ─▶ one partition of a stage ─▶ a bucket for each consumer ─▶ read in place, or as Arrow IPC frames
//! ```
//!
//! See `docs/design/planner.md` and `docs/design/execution.md`.
//!
//! # Modules
//!
//! Each module imports only from those above it in this list (`tests/layering.rs`). `docs/design/crates.md` describes
//! the crates that the engine builds on.
//!
//! - `config`, `tpch` and `postgres`: [`EngineConfig`], the TPC-H queries, and the functions of PostgreSQL's dialect.
//! - `memory`: the memory budget of a task.
//! - `operators`: the plan nodes that the engine adds.
//! - `session`: DataFusion's settings, rules and functions.
//! - `python_calls`: runs the Python functions of SQL.
//! - `relations`: what a query carries about relations that are not files.
//! - `front_end`: query languages ([`FrontEnd`]). SQL is built in.
//! - `state`: what the planner remembers from one query to the next.
//! - `catalog`: the tables and views that names stand for.
//! - `keys`: checks commits against primary, unique and foreign keys.
//! - `writer`: turns rows into files, and commits them.
//! - `planner`: turns a query into the stages of a job. It calls itself for views and subqueries.
//! - `task`: runs one task.
//! - `views`: creates materialized views, and computes their steps.
//! - `statements`: one file for each statement that is more than a query.
//! - `script`, `engine` and `internals`: scripts, [`Engine`], and what tests and benchmarks reach into.

// Planning nests futures deeply, and the compiler looks through all of them for `Send`.
#![recursion_limit = "256"]

mod catalog;
mod config;
mod engine;
mod front_end;
pub mod internals;
mod keys;
mod memory;
mod operators;
mod planner;
mod postgres;
mod python_calls;
mod relations;
mod script;
mod session;
mod state;
mod statements;
mod task;
mod tpch;
mod views;
mod writer;

pub use crate::operators::arrange::Arrangement;
pub use crate::operators::long_chains::{is_deep_expression, split_deep_projections};
pub use crate::relations::kept_rows::{KeptId, KeptRows};
pub use crate::session::pipe::pipe_through;
pub use config::EngineConfig;
pub use engine::Engine;
pub use front_end::{
    FileChooser, FrontEnd, FrontEndFunctions, ParsedQuery, QueryEvaluator, RowUse, TableRequest, WriteCodec,
    WriteFormat, WriteMode, WriteRequest, declared_schema, table_files,
};
pub use planner::lines_above_rows;
pub use planner::stored_csv_options;
pub use planner::stream_request::{DeltaHead, NewFileInfo, STREAM_FOLDER, StreamRequest};
pub use session::{PlainSession, plain_query, plain_session};
pub use shoal_arrow::answer_reader::{AnswerReader, read_frames};
pub use shoal_arrow::fingerprint::fingerprint;
pub use shoal_arrow::wall_clock;
pub use shoal_database::{
    DatabaseAccess, DatabaseRoute, DatabaseUrl, DatabaseWrite, IfTableExists, PostgresSources, seal_password,
};
pub use shoal_delta::{BatchLimit, DeltaPosition, DeltaSlice, RemovalPolicy};
pub use shoal_exec::programs::{Pipe, PipeMode, PythonWorker};
pub use shoal_optimizer::with_typing_barriers;
pub use shoal_sql::{
    Copied, Export, NamedQueries, NamingOutcome, ScriptStatement, TableCopy, TableVersion, TableWrite, is_database_url,
    is_ended, statements,
};
pub use shoal_sql::{Session as SqlSession, TransactionControl};
pub use shoal_tables::chunker::{CutLimits, cutter};
pub use shoal_tables::json::check_objects as check_json_objects;
pub use shoal_tables::scan::{Encoding, RecordEnd, RecordSyntax, arrow_batches, arrow_schema};
pub use shoal_tables::table::{ReadOptions, partition_pairs};
pub use statements::{CatalogChange, catalog_folder, schema_drop_check};
pub use tpch::{TPCH_TABLES, tpch_query};

/// What Spark's front end needs to change and describe tables. Any release may change these items.
pub use {
    catalog::{EntryFacts, EntryLookup},
    front_end::{ChangeShape, TableOptions, partition_columns},
    shoal_delta::{AsOf, StreamProgress},
    shoal_sql::{QueryPart, RowAction, TARGET_TABLE, TargetDefinition},
    shoal_tables::table::{FILE_ID_COLUMN, ROW_ID_COLUMN},
    statements::ForeignDefinition,
};
