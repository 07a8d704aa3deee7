//! What the engine fixes when a live name is created.

use std::sync::Arc;

use arrow::datatypes::{DataType, Field, Fields, Schema, SchemaRef};
use serde::{Deserialize, Serialize};
use shoal_arrow::error::planning_error;
use shoal_arrow::schema_codec::{decode_schema, encode_schema};
use shoal_arrow::type_names::sql_type_name;
use shoal_sql::{Session, SessionSettings, ViewBody};
use shoal_tables::intake::RecordRules;
use shoal_types::{Error, LiveDefinition, Mark, QuerySource, Result, ViewMode};

use super::HIDDEN_COLUMNS;
use super::column_history::ColumnHistory;
use super::lookups::Lookup;
use crate::front_end::{QueryDerivation, SqlQuery};

/// The content of [`LiveDefinition::engine`], as JSON. Later releases may add keys.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct LiveFacts {
    /// Whether a source leaves out the fields that none of its columns has.
    pub ignores_unknown: bool,
    /// Whether the option `unknown_fields` says so. Otherwise a connector counts such fields, and takes their records.
    pub has_chosen_unknown: bool,
    pub records: RecordRules,
    #[serde(skip_serializing_if = "ColumnHistory::is_empty")]
    pub history: ColumnHistory,
    /// How many columns each source of a view had had, with those that were dropped.
    pub input_widths: Vec<(String, usize)>,
    /// How far the column of a source's watermark may be ahead of the clock; `None` is without a bound.
    pub max_ahead_us: Option<i64>,
    /// The columns that the watermark of its log is about.
    pub time_columns: Vec<String>,
    /// Whether one of those is the start of a tumbling window.
    pub hands_on_starts: bool,
    /// The plain views in a view's query, as they were.
    pub views: Vec<(Vec<String>, ViewBody)>,
    /// The name and the type of each column of its runs.
    pub state: Vec<(String, String)>,
    /// The least of these is the view's own time.
    pub clocks: Vec<InputClock>,
    /// Its windows end at `offset + n * step`, for some `(step, offset)` of these.
    pub window_ends: Vec<(i64, i64)>,
    /// The Delta tables that the view follows. It takes in new files of the first; other changes recompute it.
    pub tables: Vec<String>,
    /// Tables that had files outside their own bucket, each with a file that stands for such a bucket.
    pub outside_files: Vec<(String, String)>,
    /// Columns of a view's key, each with the column of its runs or of its source that tells which values of it
    /// a step has touched.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub touched_by: Vec<(String, String)>,
    /// In a recomputed view without those, how a step finds the rows of its sources that belong to some of its keys.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub lookups: Vec<Lookup>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stateful: Option<StatefulFacts>,
    /// The settings of its author's session.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub settings: Option<SessionSettings>,
}

/// How a view keeps an interval join, or the first row of each key.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct StatefulFacts {
    /// The columns of its runs by which a row is found, and those in which a row has that key of its partners.
    pub key: Vec<String>,
    pub partner_key: Vec<String>,
    /// Whether time alone can add rows.
    pub waits: bool,
    /// How far the times of its new rows can be behind its own time.
    pub delay_us: i64,
    /// The input in whose order of appends rows are first. The view is then an appended one, and else a closing one.
    pub arrival: Option<usize>,
}

/// The entry of [`LiveFacts::window_ends`] for sessions, which may end at any time.
pub(crate) const SESSION_ENDS: (i64, i64) = (1, 0);

/// The time of one input of a view.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct InputClock {
    /// Its place in [`LiveDefinition::inputs`].
    pub input: usize,
    /// Whether it is the time of the last append. Otherwise it is the watermark.
    pub is_arrival: bool,
}

/// Chooses windows by their ends, in µs since the epoch. `None` is no bound.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
pub(crate) struct WindowEnds {
    pub after: Option<i64>,
    pub until: Option<i64>,
}

impl LiveFacts {
    pub(crate) fn of(definition: &LiveDefinition) -> Result<Self> {
        if definition.engine.is_empty() {
            return Ok(Self::default());
        }
        serde_json::from_slice(&definition.engine).map_err(|error| Error::bug(format!("reading a definition: {error}")))
    }

    pub(crate) fn write_into(&self, definition: &mut LiveDefinition) -> Result<()> {
        let json = serde_json::to_vec(self).map_err(|error| Error::bug(format!("writing a definition: {error}")))?;
        definition.engine = json.into();
        Ok(())
    }

    /// Whether a view has this word in its statement, or in a plain view that it reads.
    pub(crate) fn may_name(&self, view: &LiveDefinition, column: &str) -> bool {
        let (text, column) = (format!("{} {:?}", view.statement, self.views).to_lowercase(), column.to_lowercase());
        let is_letter = |c: char| c.is_alphanumeric() || c == '_';
        // `Debug` writes a line's end as `\n`.
        let text = text.replace("\\n", " ").replace("\\t", " ");
        let is_word = |at: usize| !text[..at].ends_with(is_letter) && !text[at + column.len()..].starts_with(is_letter);
        text.match_indices(&column).any(|(at, _)| is_word(at))
    }

    /// Keeps the settings of the session in which a view is created. Its variables are kept only if it reads them.
    pub(crate) fn keep_settings(&mut self, source: &QuerySource, definition: &LiveDefinition) -> Result<()> {
        let Some(Session { settings: all, .. }) = Session::of_source(source)? else { return Ok(()) };
        let mut needed = all.of_definition();
        needed.time_zone.clone_from(&all.time_zone);
        let lean = Self { settings: Some(needed).filter(|it| *it != SessionSettings::default()), ..self.clone() };
        self.settings = Some(all);
        let query = self.query(definition)?;
        if lean.query(definition).is_ok_and(|it| it.is_same(&query)) {
            *self = lean;
        }
        Ok(())
    }

    /// Parses the query of a view.
    pub(crate) fn query(&self, definition: &LiveDefinition) -> Result<Box<SqlQuery>> {
        let derivation = QueryDerivation { views: self.views.iter().cloned().collect(), ..QueryDerivation::rows() };
        let source = match &self.settings {
            Some(settings) => Session::with_settings(settings.clone()).source(&definition.statement, None)?,
            None => QuerySource::sql(&definition.statement),
        };
        let (mut query, _) = SqlQuery::derive(&source, &derivation)?;
        query.planner_version = definition.planner_version;
        Ok(query)
    }

    /// The view's time when its inputs are at these marks; `None` until all of them have a time.
    pub(crate) fn time_at(&self, marks: &[Mark]) -> Option<i64> {
        let time = |clock: &InputClock| {
            let mark = marks.get(clock.input)?;
            if clock.is_arrival { Some(mark.at_us) } else { mark.watermark_us }
        };
        self.clocks.iter().map(time).min().flatten()
    }

    /// The watermark of the view's log when its own time is `now`. No row that is still to come is behind it, so with
    /// starts it stays at that of the earliest open window.
    pub(crate) fn watermark_at(&self, now: i64) -> i64 {
        let now = now.saturating_sub(self.stateful.as_ref().map_or(0, |it| it.delay_us));
        let starts = self
            .window_ends
            .iter()
            .map(|(size, offset)| now.saturating_sub(now.saturating_sub(*offset).rem_euclid(*size)));
        starts.min().filter(|_| self.hands_on_starts).unwrap_or(now)
    }

    /// Whether new rows tell which keys of the view they touch.
    pub(crate) fn tells_touched_keys(&self) -> bool {
        !self.touched_by.is_empty() || !self.lookups.is_empty()
    }

    pub(crate) fn has_sessions(&self) -> bool {
        self.window_ends.contains(&SESSION_ENDS)
    }

    /// Whether the log of a view may get rows, when its time moves over `ends`.
    pub(crate) fn may_emit(&self, mode: ViewMode, has_new_rows: bool, ends: WindowEnds) -> bool {
        match &self.stateful {
            Some(stateful) => has_new_rows || stateful.waits && ends.after < ends.until,
            None if mode == ViewMode::Closing => self.has_window_end(ends.after, ends.until),
            None => has_new_rows,
        }
    }

    /// Whether a window may end after the one time, and not after the other.
    fn has_window_end(&self, after: Option<i64>, until: Option<i64>) -> bool {
        self.window_ends.iter().any(|(step, offset)| {
            let count = |time: i64| time.saturating_sub(*offset).div_euclid(*step);
            after.map(count) < until.map(count)
        })
    }
}

/// Whether each block of a log has the column `_watermark`. A step joins many appends of its inputs into one, and a row
/// must be late or not as it is there.
pub(super) fn stores_watermarks(definition: &LiveDefinition) -> bool {
    definition.mode == Some(ViewMode::Appended) && definition.watermark.is_some()
}

/// The columns of a live name, without the hidden ones.
pub(crate) fn columns_of(definition: &LiveDefinition) -> Result<SchemaRef> {
    decode_schema(&definition.schema).map_err(planning_error)
}

/// The columns of its blocks, without those that tell the append. A log of changes begins with `_deleted`.
pub(crate) fn logged_columns(definition: &LiveDefinition) -> Result<SchemaRef> {
    let columns = columns_of(definition)?;
    if !definition.has_primary_key() {
        return Ok(columns);
    }
    let deleted = Arc::new(Field::new(LiveDefinition::DELETED_COLUMN, DataType::Boolean, true));
    Ok(Arc::new(Schema::new([deleted].into_iter().chain(columns.fields().iter().cloned()).collect::<Fields>())))
}

pub(crate) fn set_columns(definition: &mut LiveDefinition, schema: &Schema) -> Result<()> {
    let mut names = schema.fields().iter().map(|field| field.name());
    if let Some(name) = names.find(|name| is_hidden_in(definition, name)) {
        let what = format!("this {} is a log, which has a hidden column {name} of its own", definition.kind);
        return Err(Error::invalid(what, "give the column another name"));
    }
    definition.schema = encode_schema(schema).map_err(planning_error)?.into();
    definition.columns = names_and_types(schema.fields());
    Ok(())
}

/// Whether the log of a live name has such a column of its own.
pub(crate) fn is_hidden_in(definition: &LiveDefinition, column: &str) -> bool {
    let (column, has_key) = (column.to_lowercase(), definition.has_primary_key());
    (has_key || definition.is_append_only()) && HIDDEN_COLUMNS.contains(&column.as_str())
        || has_key && column == LiveDefinition::DELETED_COLUMN
}

pub(crate) fn names_and_types(fields: &Fields) -> Vec<(String, String)> {
    fields.iter().map(|field| (field.name().clone(), sql_type_name(field.data_type()))).collect()
}
