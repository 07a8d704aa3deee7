//! Relations: the steps of a DataFrame, and the clauses of SQL.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::{Expression, KeptRelation, Literal, Plan, PythonFunction, RelationId, SortOrder, StructField};

/// The function around the one key of `repartitionById`.
pub const PARTITION_ID_CALL: &str = "direct shuffle partition id";

/// The options of a reader or a writer. The keys are in lower case.
pub type FormatOptions = BTreeMap<String, String>;

/// The tables below this hint keep the versions that they had at its first request. `df.rdd` adds it.
pub const TABLE_VERSIONS_HINT: &str = "versions of tables";

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Relation {
    /// The client's id of the DataFrame.
    pub plan_id: Option<i64>,
    pub kind: RelationKind,
}

/// Names of type `String` are one column's whole name, unless their comment says otherwise.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum RelationKind {
    /// A table of the catalogue. The session replaces those that name a temporary view by [`RelationKind::View`].
    Table {
        name: Vec<String>,
        options: FormatOptions,
    },
    Read(Read),
    /// A temporary view, as it was when the plan was made. Its ids are those of its own plan.
    View {
        name: Vec<String>,
        plan: Arc<Plan>,
        root: RelationId,
    },
    /// Rows of the client, as whole Arrow IPC streams. `schema` gives the names and types that they get.
    Local {
        streams: Vec<Bytes>,
        schema: Option<Vec<StructField>>,
    },
    /// Rows that the client has uploaded. The session replaces it by [`RelationKind::Local`].
    Uploaded {
        data_hashes: Vec<String>,
        schema_hash: Option<String>,
    },
    /// The result of `checkpoint`. The session replaces it.
    Checkpointed {
        id: String,
    },
    /// One row without columns: the input of a `SELECT` without `FROM`.
    OneRow,
    /// Columns are named `col1`, `col2`, ….
    Values(Vec<Vec<Expression>>),
    Range {
        start: i64,
        end: i64,
        step: i64,
        partitions: Option<u32>,
    },
    /// `range` or a generator, in the place of a table.
    TableFunction {
        name: String,
        arguments: Vec<Expression>,
    },

    /// It aggregates all rows if an expression has an aggregate outside a window.
    Project {
        input: RelationId,
        expressions: Vec<Expression>,
    },
    /// Each is an [`Expression::Alias`].
    WithColumns {
        input: RelationId,
        aliases: Vec<Expression>,
    },
    Filter {
        input: RelationId,
        condition: Expression,
    },
    /// Like a filter, but `condition` may have aggregates of its input, which is an aggregate or a projection.
    Having {
        input: RelationId,
        condition: Expression,
    },
    Aggregate(Box<Aggregate>),
    /// A whole number stands for the column at that position.
    Sort {
        input: RelationId,
        order: Vec<SortOrder>,
        is_global: bool,
    },
    /// `LATERAL VIEW [OUTER] generator alias AS columns`.
    LateralView {
        input: RelationId,
        generator: Expression,
        is_outer: bool,
        alias: String,
        columns: Vec<String>,
    },

    Join(Box<Join>),
    SetOperation(SetOperation),
    Limit {
        input: RelationId,
        rows: u64,
    },
    Offset {
        input: RelationId,
        rows: u64,
    },
    Tail {
        input: RelationId,
        rows: u64,
    },
    /// Keeps one row for each value of these columns, or of all columns.
    Deduplicate {
        input: RelationId,
        columns: Option<Vec<String>>,
    },
    Sample {
        input: RelationId,
        lower: f64,
        upper: f64,
        with_replacement: bool,
        seed: i64,
        /// Whether it is a part of `randomSplit`.
        is_split: bool,
    },
    /// `repartition`, `repartitionByRange`, `DISTRIBUTE BY` and `coalesce(1)`. Any other `coalesce` is a hint.
    Repartition {
        input: RelationId,
        partitions: Option<u32>,
        by: Vec<Expression>,
    },
    Hint {
        input: RelationId,
        name: String,
        parameters: Vec<Expression>,
    },
    /// The same rows under another `plan_id`.
    Same {
        input: RelationId,
    },

    Alias {
        input: RelationId,
        alias: String,
    },
    /// Renames all columns by position.
    ToDf {
        input: RelationId,
        names: Vec<String>,
    },
    Rename {
        input: RelationId,
        renames: Vec<(String, String)>,
    },
    Drop {
        input: RelationId,
        columns: Vec<Expression>,
        names: Vec<String>,
    },
    ToSchema {
        input: RelationId,
        schema: Vec<StructField>,
    },
    Unpivot(Box<Unpivot>),
    /// `values` are those of the index column. The service finds them by a query.
    Transpose {
        input: RelationId,
        index: Option<Expression>,
        values: Option<Vec<Literal>>,
    },

    /// Names may have dots and backticks here. One value is for all columns that its type fits.
    FillNa {
        input: RelationId,
        columns: Vec<String>,
        values: Vec<Literal>,
    },
    /// Names may have dots and backticks here.
    DropNa {
        input: RelationId,
        columns: Vec<String>,
        non_nulls_min: Option<u32>,
    },
    /// Names may have dots and backticks here.
    Replace {
        input: RelationId,
        columns: Vec<String>,
        replacements: Vec<(Literal, Literal)>,
    },
    Statistic {
        input: RelationId,
        statistic: Statistic,
    },
    /// Reads a column of text as CSV or JSON.
    Parse {
        input: RelationId,
        format: String,
        schema: Option<Vec<StructField>>,
        options: FormatOptions,
    },

    /// `mapInPandas` and `mapInArrow`.
    MapPartitions {
        input: RelationId,
        function: Box<PythonFunction>,
    },
    /// `applyInPandas` and `applyInArrow`: of one input and its keys, or of the two of a `cogroup`.
    MapGroups {
        inputs: Vec<(RelationId, Vec<Expression>)>,
        function: Box<PythonFunction>,
    },

    /// Each column as the text that `show` prints for it, under the same name.
    AsText {
        input: RelationId,
    },
    /// The table that `show` prints, in one cell. The service draws it; it is the root of its plan.
    Show {
        input: RelationId,
        rows: u32,
        truncate: u32,
        is_vertical: bool,
        is_html: bool,
    },
    Stream(crate::StreamStep),
    Kept(KeptRelation),
    /// The root of a query that keeps its rows under this encoded id of the engine. Without one, it describes them.
    Keep {
        input: RelationId,
        id: Option<Bytes>,
    },
    /// The call of a `udtf`. One that is registered is a [`RelationKind::TableFunction`].
    PythonTable {
        function: Box<PythonFunction>,
        arguments: Vec<Expression>,
    },
    /// The same rows. The service computes the metrics of `observe`.
    Observed {
        input: RelationId,
        name: String,
        metrics: Vec<Expression>,
    },
}

/// Files, by `spark.read`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Read {
    /// In lower case.
    pub format: Option<String>,
    pub paths: Vec<String>,
    pub schema: Option<Vec<StructField>>,
    pub options: FormatOptions,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Aggregate {
    pub input: RelationId,
    /// A whole number stands for the output at that position, or without `is_select_list` for that input column.
    pub keys: Vec<Expression>,
    pub grouping: Grouping,
    pub outputs: Vec<Expression>,
    /// Whether `outputs` are all the columns, as in SQL. A DataFrame's keys come before its outputs.
    pub is_select_list: bool,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum Grouping {
    Keys,
    /// `GROUP BY ALL`: by the outputs that have no aggregate.
    All,
    Rollup,
    Cube,
    /// Each expression is among the keys too.
    Sets(Vec<Vec<Expression>>),
    Pivot(Pivot),
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Pivot {
    pub column: Expression,
    /// Constants, perhaps with aliases. If the client gives none, the service finds them by a query.
    pub values: Option<Vec<Expression>>,
    /// Whether the keys are all columns that the pivot does not use, as in SQL.
    pub groups_by_others: bool,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Join {
    pub left: RelationId,
    pub right: RelationId,
    pub join_type: JoinType,
    pub condition: Option<Expression>,
    pub using: Vec<String>,
    pub is_natural: bool,
    /// Whether the right side may use columns of the left.
    pub is_lateral: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum JoinType {
    Inner,
    Cross,
    Left,
    Right,
    Full,
    Semi,
    Anti,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SetOperation {
    pub left: RelationId,
    pub right: RelationId,
    pub operator: SetOperator,
    pub is_all: bool,
    pub by_name: bool,
    pub allows_missing_columns: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum SetOperator {
    Union,
    Intersect,
    Except,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Unpivot {
    pub input: RelationId,
    /// `None` stands for the columns that are no values.
    pub ids: Option<Vec<Expression>>,
    /// `None` stands for the columns that are no ids.
    pub values: Option<Vec<Expression>>,
    pub variable_name: String,
    pub value_name: String,
    pub includes_nulls: bool,
}

/// The methods of `df.stat`. Names may have dots and backticks.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum Statistic {
    Summary {
        statistics: Vec<String>,
    },
    Describe {
        columns: Vec<String>,
    },
    /// `values` are those of `columns`. The service finds them by a query.
    Crosstab {
        rows: String,
        columns: String,
        values: Option<Vec<Literal>>,
    },
    Covariance(String, String),
    Correlation(String, String),
    ApproxQuantile {
        columns: Vec<String>,
        probabilities: Vec<f64>,
        relative_error: f64,
    },
    FrequentItems {
        columns: Vec<String>,
        support: f64,
    },
    SampleBy {
        column: Expression,
        fractions: Vec<(Literal, f64)>,
        seed: i64,
    },
}
