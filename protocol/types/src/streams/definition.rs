//! What a CREATE statement says about a live name.

use std::collections::BTreeMap;
use std::fmt;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::{Error, ObjectName};

/// What a live name is. Only renames and `ALTER SOURCE` change it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LiveDefinition {
    pub kind: LiveKind,
    /// The statement as it was written.
    pub statement: String,
    /// Its columns without the hidden ones, in the engine's encoding.
    pub schema: Bytes,
    /// The same for people: each name with its SQL type.
    pub columns: Vec<(String, String)>,
    /// The options after WITH that the fields below do not cover: those of a connector, and the
    /// [primary key](Self::primary_key).
    pub options: BTreeMap<String, String>,
    /// How long appends and windows are kept; `None` is for ever.
    pub retention_ms: Option<u64>,
    /// After so long without an append a source's time moves on by itself; 0 is never. See [`Self::IDLE_UNSET`].
    pub idle_ms: u64,
    pub watermark: Option<WatermarkRule>,
    /// How a view is kept; `None` for a source or a sink.
    pub mode: Option<ViewMode>,
    /// Why a view is [recomputed](ViewMode::Recomputed), in words.
    pub why_recomputed: Option<String>,
    /// The live names that a view or sink reads.
    pub inputs: Vec<LiveRef>,
    /// The other tables that a view reads, by name, pattern or URL.
    pub tables: Vec<String>,
    /// Whether a view follows one of those. No hint tells of their changes, so its keeper polls.
    pub follows_tables: bool,
    /// What else the engine fixes at the creation, in its own encoding.
    pub engine: Bytes,
    /// The rules by which a view is planned. Its state has the types that they gave, so they never change.
    pub planner_version: PlannerVersion,
}

/// The release that introduced a set of planning rules.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum PlannerVersion {
    #[serde(rename = "0.3.0")]
    Initial,
    /// A literal that meets a DECIMAL is a DECIMAL, and not a DOUBLE.
    #[serde(rename = "0.4.0")]
    DecimalLiterals,
    /// Plain text has the type that its format implies, and arithmetic is exact.
    #[serde(rename = "0.5.0")]
    ExactArithmetic,
    /// Ranks divide into fractions, and equal dates are one key.
    #[serde(rename = "0.6.0")]
    FractionalRanks,
    /// A string literal takes the type beside it, a float beside a DECIMAL gives a DOUBLE, and no quotient is cut.
    #[serde(rename = "0.7.0")]
    CommonTypes,
}

impl PlannerVersion {
    /// The rules of queries and of new views.
    pub const CURRENT: Self = Self::CommonTypes;
}

/// The three kinds of live names.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum LiveKind {
    Source,
    View,
    Sink,
}

/// How a materialized view is kept.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ViewMode {
    /// Nothing is kept: each read runs the whole query.
    Recomputed,
    /// Runs are kept, and merged by each read.
    Merged,
    /// Each new row gives rows of the output, for good.
    Appended,
    /// Runs are kept until their window closes and goes to the output.
    Closing,
}

/// `WATERMARK FOR column AS column - delay`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct WatermarkRule {
    pub column: String,
    pub delay_us: i64,
}

/// One live name, and no later one of the same name.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct LiveRef {
    pub name: ObjectName,
    /// Its [`Live::id`](crate::Live::id).
    pub id: u64,
}

impl LiveDefinition {
    /// The [`idle_ms`](Self::idle_ms) of a source without the option `idle`. Only rows move its watermark, and views
    /// wait for it.
    pub const IDLE_UNSET: u64 = u64::MAX;

    /// The option that has the places of the primary key's columns, such as `0,2`.
    pub const PRIMARY_KEY: &str = "primary_key";

    /// The first column in a log of changes: whether the row of that key is gone.
    pub const DELETED_COLUMN: &str = "_deleted";

    /// A definition with no columns, inputs or options.
    pub fn new(kind: LiveKind, statement: impl Into<String>) -> Self {
        Self {
            kind,
            statement: statement.into(),
            schema: Bytes::new(),
            columns: Vec::new(),
            options: BTreeMap::new(),
            retention_ms: None,
            idle_ms: Self::IDLE_UNSET,
            watermark: None,
            mode: None,
            why_recomputed: None,
            inputs: Vec::new(),
            tables: Vec::new(),
            follows_tables: false,
            engine: Bytes::new(),
            planner_version: PlannerVersion::CURRENT,
        }
    }

    /// Whether the two agree in all that `ALTER SOURCE` changes, apart from the statement.
    pub fn has_same_rules(&self, other: &Self) -> bool {
        self.schema == other.schema && self.idle_ms == other.idle_ms && self.engine == other.engine
    }

    /// Whether its rows are a log, which views, sinks and `tail` can read.
    pub fn is_append_only(&self) -> bool {
        self.kind == LiveKind::Source && !self.has_primary_key()
            || matches!(self.mode, Some(ViewMode::Appended | ViewMode::Closing))
    }

    /// Whether its log is one of changes: each row takes the place of the one before it with its key.
    /// A sink has the key of its input.
    pub fn has_primary_key(&self) -> bool {
        self.options.contains_key(Self::PRIMARY_KEY)
    }

    /// The places among [`Self::columns`] of those that tell its rows apart. A view of one row needs none.
    pub fn primary_key(&self) -> Option<Vec<usize>> {
        Some(self.options.get(Self::PRIMARY_KEY)?.split(',').filter_map(|place| place.parse().ok()).collect())
    }

    pub fn set_primary_key(&mut self, places: &[usize]) {
        let places: Vec<String> = places.iter().map(usize::to_string).collect();
        self.options.insert(Self::PRIMARY_KEY.to_owned(), places.join(","));
    }

    /// The kind of connector that feeds a source or empties a sink.
    pub fn connector(&self) -> Option<&str> {
        self.options.get("connector").map(String::as_str)
    }
}

impl LiveKind {
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Source => "source",
            Self::View => "view",
            Self::Sink => "sink",
        }
    }

    /// Its words after CREATE and DROP.
    pub const fn keywords(self) -> &'static str {
        match self {
            Self::Source => "SOURCE",
            Self::View => "MATERIALIZED VIEW",
            Self::Sink => "SINK",
        }
    }

    /// The kind in the ETag of a [stand-in](crate::Live::stand_in). That of an object begins with hex digits.
    pub fn of_etag(etag: &str) -> Option<Self> {
        let (word, _) = etag.split_once('-')?;
        [Self::Source, Self::View, Self::Sink].into_iter().find(|kind| kind.as_str() == word)
    }

    /// The error for a request that takes a live name for an object.
    pub fn is_no_object(self, name: &str) -> Error {
        let hint = match self {
            Self::Source => "read it with SELECT or shoal tail, add to it with shoal append, remove it with shoal rm",
            Self::View => "read it with SELECT, remove it with shoal rm",
            Self::Sink => "see its state with shoal stat, remove it with shoal rm",
        };
        Error::invalid(format!("'{name}' is a {self}, not an object"), hint)
    }
}

impl fmt::Display for LiveKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if *self == Self::View { "materialized view" } else { self.as_str() })
    }
}
