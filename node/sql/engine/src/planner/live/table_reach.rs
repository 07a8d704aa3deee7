//! Holds each table under a materialized view to the buckets in which its files lay at the view's creation.
//!
//! The log of an Iceberg table may name files anywhere. A key that writes the table could otherwise have the view read
//! any object of another bucket that the view joins, and get the rows from a sink.

use shoal_tables::snapshot::{FileSnapshot, SnapshotSource};
use shoal_tables::table::TableSnapshot;
use shoal_types::{Reach, Result};

use super::facts::LiveFacts;
use crate::front_end::TableRequest;

impl LiveFacts {
    /// Notes a file for each other bucket in which a table has some.
    pub(crate) fn note_outside_files(&mut self, request: &TableRequest, table: &TableSnapshot) {
        let mut reach = self.reach_of(request);
        for file in logged_files(table) {
            if !reach.covers(file) {
                self.outside_files.push((place_of(request), file.to_owned()));
                reach = self.reach_of(request);
            }
        }
    }

    /// Refuses a table that has files in other buckets than it had.
    pub(super) fn check_files(&self, request: &TableRequest, table: &TableSnapshot) -> Result<()> {
        let reach = self.reach_of(request);
        logged_files(table).try_for_each(|file| reach.check(file))
    }

    fn reach_of(&self, request: &TableRequest) -> Reach {
        let place = place_of(request);
        let outside = self.outside_files.iter().filter(|(table, _)| *table == place).map(|(_, file)| file);
        Reach::of(outside.chain([&place]))
    }
}

fn place_of(request: &TableRequest) -> String {
    request.folder.clone().unwrap_or_else(|| request.reference.patterns.concat())
}

/// The files in the mesh and in other stores that the log of a table names. Plain files have no log.
fn logged_files(table: &TableSnapshot) -> impl Iterator<Item = &str> {
    let is_logged = |file: &&FileSnapshot| {
        table.delta.is_some() && matches!(file.source, SnapshotSource::Object(_) | SnapshotSource::Remote(_))
    };
    table.snapshots.iter().filter(is_logged).map(|file| file.name.as_str())
}
