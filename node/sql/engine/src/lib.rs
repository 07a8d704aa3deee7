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
//! # Crates
//!
//! The engine consists of seven crates. The middle five do not use each other.
//!
//! ```text
//!                                shoal-engine
//!                          statements, stages, tasks
//! shoal-sql     shoal-optimizer    shoal-tables       shoal-delta    shoal-exec
//! parse, bind   functions, rules   files to batches   tables' logs   operators, exchange
//!                                shoal-arrow
//!                         errors, type names, batches
//! ```
//!
//! # Modules
//!
//! - `engine` and `config`: [`Engine`] and [`EngineConfig`].
//! - `front_end`: query languages ([`FrontEnd`]). SQL is built in.
//! - `statements`: one file for each statement that is more than a query.
//! - `catalog`: the tables and views that names stand for.
//! - `postgres`: the functions of PostgreSQL's dialect.
//! - `python_calls`: runs the Python functions of SQL.
//! - `live`: reads sources and materialized views, and computes their steps.
//! - `writer`: turns rows into files, and commits them.
//! - `keys`: checks commits against primary, unique and foreign keys.
//! - `kept_rows`: keeps the rows of a query for later ones.
//! - `planner`: turns a query into the stages of a job.
//! - `task`: runs one task within its memory.
//! - `session`: DataFusion's settings, rules and functions.
//! - `tpch`: the TPC-H queries.

// Planning nests futures deeply, and the compiler looks through all of them for `Send`.
#![recursion_limit = "256"]

mod catalog;
mod config;
mod engine;
mod front_end;
pub mod internals;
mod kept_rows;
mod keys;
mod live;
mod planner;
mod postgres;
mod python_calls;
mod script;
mod session;
mod statements;
mod task;
mod tpch;
mod writer;

pub use config::EngineConfig;
pub use engine::Engine;
pub use front_end::{
    FileChooser, FrontEnd, FrontEndFunctions, ParsedQuery, QueryEvaluator, RowUse, TableRequest, WriteCodec,
    WriteFormat, WriteMode, WriteRequest, declared_schema, table_files,
};
pub use kept_rows::{KeptId, KeptRows};
pub use planner::stored_csv_options;
pub use planner::stream_request::{DeltaHead, NewFileInfo, STREAM_FOLDER, StreamRequest};
pub use planner::{Arrangement, is_deep_expression, split_deep_projections};
pub use planner::{lines_above_rows, pipe_through};
pub use session::{PlainSession, plain_query, plain_session};
pub use shoal_arrow::answer_reader::{AnswerReader, read_frames};
pub use shoal_arrow::fingerprint::fingerprint;
pub use shoal_arrow::wall_clock;
pub use shoal_database::{
    DatabaseAccess, DatabaseRoute, DatabaseUrl, DatabaseWrite, IfTableExists, PostgresSources, seal_password,
};
pub use shoal_delta::{BatchLimit, DeltaPosition, DeltaSlice, RemovalPolicy};
pub use shoal_exec::programs::{Pipe, PipeMode};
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
