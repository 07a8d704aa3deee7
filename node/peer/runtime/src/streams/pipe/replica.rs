//! What a pipe does for a source that mirrors the table of a database.

use futures::TryStreamExt;
use shoal_ports::{Endpoint, Fetch, Intake, KnownRows, Offsets, RecordReader};
use shoal_stream::Append;
use shoal_types::{Error, Live, LiveDefinition, Result};

use super::lifecycle::source_endpoint;
use super::{Pipe, PipeStop, is_in_place};
use crate::streams::step::StepContext;

/// The connector that reads a table, and so has columns and no format.
pub(super) const POSTGRES: &str = "postgres";

/// In the position during a copy: the last append before it.
const STALE_NOTE: &str = "#stale";

pub(super) fn is_mirror(source: &LiveDefinition) -> bool {
    source.connector().is_some_and(|connector| connector.eq_ignore_ascii_case(POSTGRES))
}

pub(super) fn has_notes(offsets: &Offsets) -> bool {
    offsets.keys().any(|key| key.starts_with(Fetch::NOTE))
}

/// Adds [`Endpoint::COLUMNS`], or the primary key, if the connector takes that.
pub(super) fn with_columns(mut endpoint: Endpoint, source: &LiveDefinition) -> Endpoint {
    if endpoint.connector == POSTGRES {
        let (key, columns) = (source.primary_key().unwrap_or_default(), source.columns.iter().enumerate());
        let columns = columns.map(|(at, (name, sql_type))| serde_json::json!([name, sql_type, key.contains(&at)]));
        endpoint.options.insert(Endpoint::COLUMNS.into(), serde_json::Value::from_iter(columns).to_string());
    } else if endpoint.connector == "kafka" {
        let key = source.options.get_key_value(LiveDefinition::PRIMARY_KEY);
        endpoint.options.extend(key.map(|(name, places)| (name.clone(), places.clone())));
    }
    endpoint
}

impl Pipe {
    /// The log grows while a mirror fails. If it cannot be measured, no figure is shown.
    pub(super) async fn renew_retained(&self, live: &Live) -> Result<()> {
        let (streams, offsets) = (&self.streams, &live.position.offsets);
        let Some(source) = source_endpoint(live).filter(|_| is_mirror(&live.definition) && has_notes(offsets)) else {
            return Ok(());
        };
        let measure = async {
            streams.check_owner(live).await?;
            streams.connector()?.retained_bytes(&source).await
        };
        let bytes = streams.timeout("measuring a slot", streams.config.timing.call, measure).await.ok().flatten();
        let note = |found: &mut Live| -> Result<bool> {
            let is_due = found.position.offsets == *offsets && offsets.get(Fetch::RETAINED_BYTES) != bytes.as_ref();
            found.position.offsets.remove(Fetch::RETAINED_BYTES);
            found.position.offsets.extend(bytes.map(|bytes| (Fetch::RETAINED_BYTES.to_owned(), bytes)));
            Ok(is_due)
        };
        streams.update(&self.name, live.id, &[], note).await.map(drop)
    }

    pub(super) async fn open_reader(&self, endpoint: &Endpoint) -> Result<Box<dyn RecordReader>, PipeStop> {
        let endpoint = with_columns(endpoint.clone(), &self.live.definition);
        let reader = self.streams.connector()?.read(&endpoint, self.live.position.offsets.clone()).await?;
        // The first fetch may create a slot. A `DROP` after this look finds the reader's connection, and ends it.
        if endpoint.connector == POSTGRES && !self.read().await?.is_some_and(|found| is_in_place(&found, &self.live)) {
            return Err(PipeStop::Overtaken);
        }
        Ok(reader)
    }

    /// Notes in the next position where a copy began, and returns that append when the copy ends.
    ///
    /// A position without notes starts a copy. The rows that it does not overwrite are no longer in the table.
    pub(super) fn track_stale_rows(&self, endpoint: &Endpoint, next: &mut Offsets, behind: u64) -> Option<u64> {
        if endpoint.connector != POSTGRES || !has_notes(next) {
            return None;
        }
        let stored = &self.live.position.offsets;
        let up_to = if has_notes(stored) { *stored.get(STALE_NOTE)? } else { self.live.log.end.append };
        if behind > 0 {
            next.insert(STALE_NOTE.into(), up_to);
        }
        (behind == 0).then_some(up_to)
    }

    pub(super) fn has_stale_rows(&self) -> bool {
        self.live.position.offsets.contains_key(STALE_NOTE)
    }

    /// Deletes the rows that have not changed after an append, but for the known ones that have come again.
    /// It returns the last deletions, for the next append.
    ///
    /// The position stays, so a pipe that takes over in between deletes the rest.
    pub(super) async fn delete_up_to(&mut self, append: u64, known: Option<&KnownRows>) -> Result<Intake, PipeStop> {
        let mut last = Intake::default();
        if append == 0 || self.live.log.end.rows == 0 {
            return Ok(last);
        }
        let workspace = StepContext::new(&self.streams, &self.name, &self.live, &[]);
        let (engine, source) = (self.streams.engine()?, self.live.clone());
        let mut deletions = engine.deletions(&self.name, source, append, known.cloned(), workspace);
        while let Some(rows) = deletions.try_next().await? {
            let earlier = std::mem::replace(&mut last, Intake { rows, ..Intake::default() });
            if earlier.rows.count > 0 {
                self.append(vec![earlier], Append::default(), self.live.position.clone(), None).await?;
            }
        }
        Ok(last)
    }

    /// Shows why the reader waits, as the source's error.
    pub(super) async fn show_obstacle(&mut self, obstacle: String) -> Result<(), PipeStop> {
        self.live = self.read().await?.filter(|found| is_in_place(found, &self.live)).ok_or(PipeStop::Overtaken)?;
        self.streams.check_owner(&self.live).await?;
        self.streams.report(&self.name, &self.live, Some(&Error::invalid(obstacle, "")), false).await;
        Ok(())
    }
}
