//! What a job of the front end for Spark carries.

use std::collections::BTreeMap;
use std::num::NonZeroU32;

use serde::{Deserialize, Serialize};
use shoal_types::{KeyId, QuerySource, Result, wire};

use crate::{Plan, PythonFunction, RelationId, Write};

/// Encoding recurses through expressions and views. Only the pages that it touches take memory.
const STACK_BYTES: usize = 64 << 20;

/// A plan, with everything of the client's session that its answer depends on.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Query {
    /// Temporary views are inside it already.
    pub plan: Plan,
    pub root: RelationId,
    pub settings: Settings,
    /// Where the rows go. Without it, they are the answer.
    pub write: Option<Write>,
    /// The query for people, as the job's title.
    pub title: String,
}

/// The settings of a session that change what a plan means.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Settings {
    /// `spark.sql.session.timeZone`: a name such as `Europe/Paris`, or an offset such as `+01:00`.
    pub time_zone: String,
    /// The database of table names that have none.
    pub database: String,
    /// `spark.sql.caseSensitive`.
    pub is_case_sensitive: bool,
    /// `spark.sql.sources.default`.
    pub default_format: String,
    /// Whether `spark.sql.sources.partitionOverwriteMode` is `dynamic`.
    pub overwrites_partitions: bool,
    /// `spark.sql.parquet.mergeSchema`.
    pub merges_schemas: bool,
    /// `spark.sql.files.maxRecordsPerFile`. Below 1 there is no limit.
    pub file_rows_max: i64,
    /// The name that `current_user()` gives.
    pub user: String,
    /// The caller's key. `None` for the peer's owner.
    pub key: Option<KeyId>,
    /// The functions of `spark.udf.register` that the plan calls, by their names in lower case.
    pub functions: BTreeMap<String, PythonFunction>,
    /// [`Query::to_source`] encodes it apart.
    #[serde(skip)]
    pub ansi: AnsiMode,
    /// `spark.sql.execution.arrow.maxRecordsPerBatch`, if it is set. It too is encoded apart.
    #[serde(skip)]
    pub python_batch_rows: Option<NonZeroU32>,
    /// Whether `spark.sql.mapKeyDedupPolicy` is `LAST_WIN`. It too is encoded apart.
    #[serde(skip)]
    pub last_map_key_wins: bool,
}

/// `spark.sql.ansi.enabled`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum AnsiMode {
    #[default]
    On,
    Off,
    /// Off, and so is `spark.sql.legacy.sizeOfNull`.
    OffWithNullSize,
}

/// The byte before a query that is not in ANSI mode. Releases without that mode refuse it as an unknown version.
const MODE_MARKS: [(AnsiMode, u8); 2] = [(AnsiMode::Off, 0xff), (AnsiMode::OffWithNullSize, 0xfe)];

/// The byte for [`Settings::last_map_key_wins`], before that of the mode.
const LAST_KEY_MARK: u8 = 0xd7;

/// The byte before [`Settings::python_batch_rows`], which comes before all else.
const BATCH_ROWS_MARK: u8 = 0xe0;

impl Default for Settings {
    fn default() -> Self {
        Self {
            time_zone: "UTC".into(),
            database: "default".into(),
            is_case_sensitive: false,
            default_format: "parquet".into(),
            overwrites_partitions: false,
            merges_schemas: false,
            file_rows_max: 0,
            user: "shoal".into(),
            key: None,
            functions: BTreeMap::new(),
            ansi: AnsiMode::On,
            python_batch_rows: None,
            last_map_key_wins: false,
        }
    }
}

impl Settings {
    /// Whether two names of columns or fields are the same.
    pub fn same_name(&self, one: &str, other: &str) -> bool {
        let lower = |name| str::chars(name).flat_map(char::to_lowercase);
        one == other || (!self.is_case_sensitive && lower(one).eq(lower(other)))
    }
}

impl crate::RelationKind {
    pub fn encode(&self) -> Result<bytes::Bytes> {
        stacker::grow(STACK_BYTES, || wire::encode(self))
    }
}

impl Query {
    /// The name of the engine's front end for these queries.
    pub const FRONT_END: &str = "spark";

    pub fn to_source(&self) -> Result<QuerySource> {
        self.plan.all_relations()?;
        let mut bytes = stacker::grow(STACK_BYTES, || wire::encode(self))?;
        if let Some((_, mark)) = MODE_MARKS.iter().find(|(mode, _)| *mode == self.settings.ansi) {
            bytes = std::iter::once(*mark).chain(bytes).collect();
        }
        if self.settings.last_map_key_wins {
            bytes = std::iter::once(LAST_KEY_MARK).chain(bytes).collect();
        }
        if let Some(rows) = self.settings.python_batch_rows {
            bytes = [&[BATCH_ROWS_MARK][..], &rows.get().to_le_bytes(), &bytes].concat().into();
        }
        Ok(QuerySource { front_end: Self::FRONT_END.into(), bytes })
    }

    /// Decodes what [`Query::to_source`] has made. Clients cannot send such bytes: their depth is not checked.
    pub fn decode(bytes: &[u8]) -> Result<Self> {
        let rows = bytes.strip_prefix(&[BATCH_ROWS_MARK]).and_then(<[u8]>::split_first_chunk);
        let (rows, bytes) = rows.map_or((0, bytes), |(rows, rest)| (u32::from_le_bytes(*rows), rest));
        let (last_wins, bytes) = bytes.strip_prefix(&[LAST_KEY_MARK]).map_or((false, bytes), |rest| (true, rest));
        let marked = MODE_MARKS.iter().find_map(|(mode, mark)| Some((*mode, bytes.strip_prefix(&[*mark])?)));
        let (ansi, bytes) = marked.unwrap_or((AnsiMode::On, bytes));
        let mut query: Self = stacker::grow(STACK_BYTES, || wire::decode(bytes))?;
        query.settings.ansi = ansi;
        query.settings.last_map_key_wins = last_wins;
        query.settings.python_batch_rows = NonZeroU32::new(rows);
        Ok(query)
    }
}
