//! Statements that maintain, copy and describe stored tables, and define permanent views.

use serde::{Deserialize, Serialize};

use crate::{Expression, FormatOptions, Literal, RelationId, RelationKind, SaveMode, StructField};

/// The options of a [`Write`](crate::Write) that statements give. Their capitals tell them from a client's.
pub mod table_option {
    pub const COMMENT: &str = "Comment";
    /// The statement's name in the history.
    pub const OPERATION: &str = "Operation";
    /// Present if an overwrite replaces the table's whole definition.
    pub const REPLACES: &str = "Replaces";
    /// The key of a property follows.
    pub const PROPERTY: &str = "Property.";
    /// The property of a table that was declared in the way of Hive, whose overwrites keep other partitions.
    pub const HIVE_PROPERTY: &str = "spark.sql.sources.isHiveTable";
    /// Set by the engine, in a write that replaces some rows: `files` searches them, `rows` keeps the others of the files.
    pub const REPLACED_PART: &str = "ReplacedPart";
    /// The name of a column follows this and the next three.
    pub const NOT_NULL: &str = "NotNull.";
    pub const DEFAULT: &str = "Default.";
    pub const GENERATED: &str = "Generated.";
    pub const SIZED_TYPE: &str = "SizedType.";
}

/// A table of the catalogue, or a Delta table by its folder.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum TableAddress {
    Name(Vec<String>),
    Path(String),
}

impl TableAddress {
    /// Like [`TableAddress::of`], where ``parquet.`a/path` `` is a path too.
    pub fn of_parquet(name: Vec<String>) -> Self {
        match &name[..] {
            [format, path] if format.eq_ignore_ascii_case("parquet") => Self::Path(path.clone()),
            _ => Self::of(name),
        }
    }

    /// Takes ``delta.`a/path` `` for a path.
    pub fn of(name: Vec<String>) -> Self {
        let is_path = |text: &str| text.contains(|letter: char| !letter.is_alphanumeric() && letter != '_');
        match &name[..] {
            [format, path] if format.eq_ignore_ascii_case("delta") && is_path(path) => Self::Path(path.clone()),
            _ => Self::Name(name),
        }
    }

    /// The inverse of [`TableAddress::of`].
    pub fn to_name(&self) -> Vec<String> {
        match self {
            Self::Name(name) => name.clone(),
            Self::Path(path) => {
                vec!["delta".into(), if path.contains('/') { path.clone() } else { format!("{path}/") }]
            }
        }
    }
}

/// What a statement does with a table.
#[derive(Debug, Clone, PartialEq)]
pub enum TableCommand {
    Optimize {
        conditions: Vec<Expression>,
        z_order: Vec<Vec<String>>,
    },
    Vacuum {
        retain_hours: Option<f64>,
        is_dry_run: bool,
    },
    /// `version` has the options of a reader.
    Restore {
        version: FormatOptions,
    },
    Clone {
        source: TableAddress,
        version: FormatOptions,
        mode: SaveMode,
        has_rows: bool,
    },
    /// `CONVERT TO DELTA`. A path stands for the Parquet files there.
    Convert {
        partition_by: Vec<StructField>,
    },
    History {
        limit: Option<u64>,
    },
    Detail,
    DescribeExtended,
    ShowColumns,
    ShowPartitions,
    ShowProperties {
        key: Option<String>,
    },
    ShowCreate,
    /// The address is that of a database, and empty for the current one.
    ShowExtended {
        pattern: String,
    },
    CreateView(PermanentView),
    /// `ALTER VIEW … AS`.
    RedefineView(PermanentView),
    RenameView(Vec<String>),
    LoadData {
        path: String,
        mode: SaveMode,
        partition: PartitionSpec,
    },
    /// `DROP PARTITION` and `TRUNCATE TABLE … PARTITION`.
    DeletePartitions {
        partitions: Vec<PartitionSpec>,
        if_exists: bool,
    },
}

/// The columns and values of `PARTITION (k = v, …)`.
pub type PartitionSpec = Vec<(String, Expression)>;

#[derive(Debug, Clone, PartialEq)]
pub struct PermanentView {
    pub input: RelationId,
    /// The query as it was written.
    pub text: String,
    pub columns: Vec<String>,
    pub comment: Option<String>,
    pub mode: SaveMode,
}

/// Rows about a table that can stand in a query. The service puts them in.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TableReport {
    History,
    Detail,
    IsDelta,
}

impl TableReport {
    /// Returns it as the call of a table function. Its name has capitals, which those of a client lack.
    pub fn relation(self, table: &TableAddress) -> RelationKind {
        let arguments = table.to_name().into_iter().map(|part| Literal::String(part).into()).collect();
        RelationKind::TableFunction { name: format!("{self:?}"), arguments }
    }

    /// The inverse of [`TableReport::relation`].
    pub fn of(kind: &RelationKind) -> Option<(Self, TableAddress)> {
        let RelationKind::TableFunction { name, arguments } = kind else { return None };
        let report = [Self::History, Self::Detail, Self::IsDelta].into_iter().find(|it| format!("{it:?}") == *name)?;
        let part = |argument: &Expression| match argument {
            Expression::Literal(Literal::String(part)) => Some(part.clone()),
            _ => None,
        };
        Some((report, TableAddress::of(arguments.iter().map(part).collect::<Option<_>>()?)))
    }
}
