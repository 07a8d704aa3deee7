//! Keeps a log of changes short: an append has one change for a key, and overwritten rows go.

use std::sync::Arc;

use shoal_ports::{Cleaning, Rows};
use shoal_types::{Live, LiveRef, ObjectName, Result, ViewMode};

use crate::streams::Streams;
use crate::streams::hints::POLL;
use crate::streams::step::StepContext;

impl Streams {
    /// Joins streams into the rows of one append to a source with this primary key.
    pub(super) async fn as_one_append(&self, key: Option<Vec<usize>>, streams: Vec<Rows>) -> Result<Rows> {
        let rows = self.concat(streams).await?;
        match key.filter(|_| rows.count > 1) {
            Some(key) => self.engine()?.last_changes(key, rows).await,
            None => Ok(rows),
        }
    }

    /// Cleans the segments that are due, and returns the new value.
    pub(super) async fn clean(self: &Arc<Self>, name: &ObjectName, live: &Arc<Live>) -> Result<Option<Arc<Live>>> {
        if shoal_stream::next_cleaning(live, u64::MAX).is_none() {
            return Ok(None);
        }
        let least_read = self.least_read(name, live).await?;
        let Some(segments) = shoal_stream::next_cleaning(live, least_read) else {
            // A reader that is behind is not asked again at each append.
            self.ports.clock.sleep(POLL).await;
            return Ok(None);
        };
        let workspace = StepContext::new(self, name, live, &[]);
        let mut cleaning = Cleaning::new(name.clone(), live.clone(), segments.len());
        cleaning.keeps_deletes_after = shoal_stream::expired_deletes(live, segments.len());
        let blocks = self.engine()?.clean(cleaning, workspace.clone()).await?;
        let stored = workspace.take_stored();
        self.update(name, live.id, &stored, |found| Ok(shoal_stream::commit_cleaning(found, live, &blocks))).await
    }

    /// How far the slowest reader is.
    async fn least_read(&self, name: &ObjectName, live: &Live) -> Result<u64> {
        let mut readers = self.readers_of(live).await?;
        if readers.len() < live.readers.len() {
            // One may be about to be created. If it is not there after this time, it never will be.
            self.ports.clock.sleep(self.config.timing.name * 12).await;
            let ours = [LiveRef { name: name.clone(), id: live.id }];
            readers = self.readers_of(live).await?;
            for absent in live.readers.iter().filter(|it| readers.iter().all(|(_, reader)| reader.id != it.id)) {
                self.withdraw_reader(absent, &ours).await;
            }
            return Ok(0);
        }
        let followers = readers.iter().filter(|(_, reader)| reader.definition.mode != Some(ViewMode::Recomputed));
        let marks = followers.flat_map(|(_, reader)| reader.definition.inputs.iter().zip(&reader.read));
        Ok(marks.filter(|(input, _)| input.name == *name).map(|(_, mark)| mark.append).min().unwrap_or(u64::MAX))
    }
}
