//! The unresolved plans of Spark programs, with Spark's types and errors.
//!
//! ```text
//! Spark Connect ─▶ shoal-spark-protocol ─┐
//!                                        ├─▶ Query ─▶ shoal-spark-resolver ─▶ the engine's planner
//! Spark SQL ─────▶ shoal-spark-sql ──────┘
//! ```
//!
//! A [`Query`] is what a job carries: a [`Plan`] whose names are not yet bound to columns, the [`Settings`] that its
//! meaning depends on, and where its rows are written. See `docs/design/spark.md`.
//!
//! This crate is internal to Shoal: any release may change its items.

mod command;
mod data_type;
mod error;
mod expression;
mod inference;
mod kept;
mod literal;
mod parts;
mod pin;
mod plan;
mod query;
mod relation;
mod row_change;
mod stored_definition;
mod stream;
mod table_command;
mod walk;

pub use command::{
    CatalogOperation, Command, CreateTable, CreateView, SaveMode, Statement, TableChange, Write, WriteTarget,
};
pub use data_type::{SparkType, StructField};
pub use error::{error_class, spark_error, unsupported};
pub use expression::{Expression, Frame, FrameBound, PythonFunction, SortOrder, SubqueryKind, Window};
pub use inference::{Inference, Question};
pub use kept::{DataFramePlace, KeptColumn, KeptRelation};
pub use literal::Literal;
pub use pin::{DRAWS, PINNED_CALL, PinnedValues};
pub use plan::{Plan, RELATIONS_MAX, RelationId, with_stack};
pub use query::{AnsiMode, Query, Settings};
pub use relation::{
    Aggregate, FormatOptions, Grouping, Join, JoinType, PARTITION_ID_CALL, Pivot, Read, Relation, RelationKind,
    SetOperation, SetOperator, Statistic, TABLE_VERSIONS_HINT, Unpivot,
};
pub use row_change::{ChangeClause, ChangePart, ChangeTarget, ClauseEffect, ClauseRows, MergeSource, RowChange};
pub use shoal_types::limits::{
    SPARK_EXPRESSION_DEPTH_MAX as EXPRESSION_DEPTH_MAX, SPARK_PLAN_DEPTH_MAX as PLAN_DEPTH_MAX,
};
pub use stored_definition::{ExternalTable, StoredDefinition, ViewSettings};
pub use stream::{EVENT_TIME_KEY, StreamStep};
pub use table_command::{PartitionSpec, PermanentView, TableAddress, TableCommand, TableReport, table_option};
