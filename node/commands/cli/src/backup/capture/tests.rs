use std::cell::{Cell, RefCell};

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use shoal_types::{AppliedRequests, LiveDefinition, LiveRef};

use super::*;

const TABLE: &str = "b/table";

/// A source, a sink and its table, which move on between any two names of a listing.
struct BusyMesh {
    names: RefCell<Names>,
    random: RefCell<StdRng>,
    appends: Cell<u64>,
    commits: Cell<u64>,
    /// The changes that are yet to come.
    changes: Cell<u32>,
}

fn entry(version: u64) -> String {
    format!("{TABLE}{LOG}{version:020}.json")
}

/// Some sort before the log, and some after it.
fn data_file(version: u64) -> String {
    format!("{TABLE}/{}={version}/part.parquet", ["Day", "day"][version as usize % 2])
}

fn stream(kind: LiveKind, position: u64) -> Bytes {
    let mut definition = LiveDefinition::new(kind, "");
    if kind == LiveKind::Sink {
        definition.inputs = vec![LiveRef { name: "a/source".parse().unwrap(), id: 1 }];
        definition.options = [("connector", "delta"), ("table", TABLE)].map(|(a, b)| (a.into(), b.into())).into();
    }
    let live = Box::new(Live { version: position, ..Live::new(1, definition) });
    shoal_stored::encode(&NameValue::Stream { live, requests: AppliedRequests::default() }).unwrap()
}

impl BusyMesh {
    /// Version N of the table has the rows of N appends, in the one file N.
    fn change(&self) {
        let (mut names, commits) = (self.names.borrow_mut(), self.commits.get());
        self.appends.set(self.appends.get() + 1);
        names.insert("a/source".into(), stream(LiveKind::Source, self.appends.get()));
        names.insert(data_file(commits), Bytes::new());
        names.insert(entry(commits), Bytes::new());
        names.insert("c/sink".into(), stream(LiveKind::Sink, commits));
        self.commits.set(commits + 1);
        if self.random.borrow_mut().random_ratio(1, 8) {
            (0..commits).for_each(|old| _ = names.remove(&data_file(old)));
        }
    }
}

impl Registers for BusyMesh {
    async fn list(&self, span: &RegisterSpan) -> Result<Vec<BackupRecord>, Failure> {
        let mut records = Vec::<BackupRecord>::new();
        loop {
            if self.changes.get() > 0 && self.random.borrow_mut().random_ratio(1, 5) {
                self.changes.set(self.changes.get() - 1);
                self.change();
            }
            let (names, after) = (self.names.borrow(), records.last().map(|record| record.key.clone()));
            let all = names.iter().map(|(name, value)| (RegisterKey::Object(name.parse().unwrap()), value.clone()));
            match all.into_iter().find(|(key, _)| {
                span.kind == RegisterKind::Object
                    && key.to_string().starts_with(&span.prefix)
                    && Some(key) > after.as_ref()
            }) {
                Some((key, value)) => records.push(BackupRecord { key, value }),
                None => return Ok(records),
            }
        }
    }

    async fn has_any(&self, _: &RegisterSpan) -> Result<bool, Failure> {
        Ok(false)
    }

    async fn chunk(&self, _: ChunkId) -> Result<Option<Bytes>, Failure> {
        Ok(None)
    }

    async fn change_holds(&self, _: &HoldChange) -> Result<HoldReport, Failure> {
        Ok(HoldReport { is_changed: true, paused: Vec::new() })
    }
}

#[tokio::test]
async fn a_table_has_the_files_of_its_last_version_and_is_not_ahead_of_the_source_of_its_sink() {
    for seed in 0..300 {
        let mesh = BusyMesh {
            names: RefCell::default(),
            random: RefCell::new(StdRng::seed_from_u64(seed)),
            appends: Cell::new(0),
            commits: Cell::new(0),
            changes: Cell::new(seed as u32 % 12),
        };
        (0..3).for_each(|_| mesh.change());
        let records = capture(&mesh).await.unwrap();
        let saved: Names = records.into_iter().map(|record| (record.key.to_string(), record.value)).collect();
        let last = saved.keys().filter_map(|name| version_of(name, &format!("{TABLE}{LOG}"))).max().unwrap();
        assert!((0..=last).all(|version| saved.contains_key(&entry(version))), "seed {seed}");
        assert!(saved.contains_key(&data_file(last)), "seed {seed}");
        let [source, sink] = ["a/source", "c/sink"].map(|name| live_of(&saved[name]).unwrap().version);
        assert!(last < source && sink < source, "seed {seed}: table {last}, sink {sink}, source {source}");
    }
}
