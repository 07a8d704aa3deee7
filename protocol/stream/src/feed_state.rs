//! How a connector gets on with its source. It is the source's memo, and is written with each append.

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use shoal_stored::{Kind, Stored};
use shoal_types::{FieldUsage, Live, LiveKind};

/// A source counts as failing when so many records were set aside since its last row.
const FAILING_IN_A_ROW: u64 = 10;

/// The characters that are kept of a reason.
const REASON_CHARS_MAX: usize = 400;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FeedState {
    /// What the other system has beyond the position: records, files, or bytes of a database's log.
    pub behind: u64,
    /// About when the oldest of that came, in µs since the epoch.
    pub behind_since_us: Option<i64>,
    /// The records that were ever set aside.
    pub set_aside: u64,
    set_aside_in_a_row: u64,
    /// Why the last one was.
    pub reason: Option<String>,
    /// `None` until the connector has taken a record for which it counts unknown fields.
    #[serde(default)]
    fields: Option<FieldUsage>,
}

impl Stored for FeedState {
    const KIND: Kind = Kind::FeedState;
}

impl FeedState {
    pub fn of(live: &Live) -> Self {
        let stored = (live.definition.kind == LiveKind::Source).then(|| shoal_stored::decode(&live.memo).ok());
        stored.flatten().unwrap_or_default()
    }

    pub fn encode(&self) -> Bytes {
        shoal_stored::encode(self).unwrap_or_default()
    }

    /// Without the time of the oldest record, the lag counts from when the source fell behind.
    pub fn note_behind(&mut self, behind: u64, oldest_us: Option<i64>, now_us: i64) {
        self.behind = behind;
        self.behind_since_us = (behind > 0).then(|| oldest_us.or(self.behind_since_us).unwrap_or(now_us));
    }

    pub fn note_set_aside(&mut self, records: usize, last_reason: &str) {
        self.set_aside += records as u64;
        self.set_aside_in_a_row += records as u64;
        self.reason = Some(last_reason.chars().take(REASON_CHARS_MAX).collect());
    }

    /// The fields that `source` has met. Rows from before the counting began stand for all columns.
    pub fn fields(&self, source: &Live) -> FieldUsage {
        self.fields.clone().unwrap_or_else(|| {
            let columns = source.definition.columns.iter().filter(|_| source.log.end.rows > 0);
            FieldUsage { filled_columns: columns.map(|(name, _)| name.clone()).collect(), ..FieldUsage::default() }
        })
    }

    pub fn note_fields(&mut self, source: &Live, added: &FieldUsage) {
        if *added != FieldUsage::default() {
            let mut fields = self.fields(source);
            fields.add(added);
            self.fields = Some(fields);
        }
    }

    pub fn note_rows(&mut self) {
        self.set_aside_in_a_row = 0;
    }

    /// Why the source `name` gets no rows, if its records are bad.
    pub fn error(&self, name: &str) -> Option<String> {
        let (count, reason) = (self.set_aside_in_a_row, self.reason.as_ref()?);
        (count >= FAILING_IN_A_ROW)
            .then(|| format!("its last {count} records were all set aside in '{name}.errors': {reason}"))
    }
}
