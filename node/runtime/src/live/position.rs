//! Moves a connector's position, together with the rows that it has brought or delivered.

use std::sync::Arc;
use std::time::Duration;

use shoal_objects::objects::live::Unlisted;
use shoal_ports::{Intake, Rows};
use shoal_stream::Append;
use shoal_types::{Live, Mark, ObjectName, Position, Result};

use crate::live::Streams;

/// What a connector has read.
#[derive(Default)]
pub(super) struct Fed {
    /// They become one append.
    pub(super) intakes: Vec<Intake>,
    pub(super) to: Position,
    /// A new memo that `to` lists.
    pub(super) memo: Option<Unlisted>,
    /// Event times move the watermark no further.
    pub(super) watermark_max_us: Option<i64>,
    /// So much time has passed without a record.
    pub(super) idle: Duration,
}

impl Streams {
    /// Appends what a connector has read from the position of `before`. `None` if another peer has
    /// moved that, or the source is gone: then nothing is added.
    pub(super) async fn append_from(
        self: &Arc<Self>,
        name: &ObjectName,
        before: &Live,
        fed: Fed,
    ) -> Result<Option<Arc<Live>>> {
        let Fed { intakes, to, memo, watermark_max_us, idle } = fed;
        let latest_us = intakes.iter().filter_map(|intake| intake.latest_us).max();
        let idle_us = i64::try_from(idle.as_micros()).unwrap_or(i64::MAX);
        let mut append = Append { block: None, latest_us, watermark_max_us, idle_us };
        let rows: Vec<Rows> = intakes.into_iter().map(|intake| intake.rows).filter(|rows| rows.count > 0).collect();
        let mut unlisted = Vec::from_iter(memo);
        if !rows.is_empty() {
            let (block, stored) = self.store_rows(name, self.concat(rows).await?).await?;
            append.block = Some(block);
            unlisted.push(stored);
        }
        let appended = self.update(name, before.id, &unlisted, |source| {
            // Idle time must not count twice, and leaves the position as it is.
            if source.position != before.position || (idle_us > 0 && source.log.end != before.log.end) {
                return Ok(false);
            }
            (source.position, source.error) = (to.clone(), None);
            self.add_append(name, source, &append).map(|()| true)
        });
        let appended = appended.await?;
        if let Some(source) = &appended {
            self.appended(name, source).await;
        }
        Ok(appended)
    }

    /// Notes that a sink has delivered its input up to `to`. `None` if another peer has moved it
    /// since `before`, or it is gone.
    pub(super) async fn advance_sink(
        &self,
        name: &ObjectName,
        before: &Live,
        to: Mark,
        position: Position,
    ) -> Result<Option<Arc<Live>>> {
        let advanced = self.update(name, before.id, &[], |sink| {
            let is_unmoved = sink.read == before.read;
            (sink.read, sink.position, sink.error) = (vec![to], position.clone(), None);
            Ok(is_unmoved)
        });
        advanced.await
    }
}
