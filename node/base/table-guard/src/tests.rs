mod outage;

use futures::{FutureExt, future};
use shoal_ports::BoxFuture;
use shoal_types::{Error, LiveKind, Result};

use crate::{Folders, ListedFile, TableGuard, Tables};

const DELTA: [&str; 3] = ["b/t/_delta_log/00.json", "b/t/_delta_log/01.json", "b/t/y=1/a.parquet"];
const OTHERS: [&str; 10] = [
    "b/ice/metadata/v1.metadata.json",
    "b/ice/data/a.parquet",
    "b/hudi/.hoodie/hoodie.properties",
    "b/hudi/2026/01/a.parquet",
    "views/v/_shoal_view.json",
    "live/source",
    "b/t.delta/_delta_log/00.json",
    "b/t/_shoal-trash/1-a/files/_delta_log/00.json.dropped",
    "b/plain/a.csv",
    "b/plain/metadata/notes.json",
];

struct Names(Vec<&'static str>);

fn listed(name: &&str) -> ListedFile {
    ListedFile { name: (*name).into(), live_kind: name.ends_with("/source").then_some(LiveKind::Source) }
}

impl Folders for Names {
    type Error = Error;

    fn list<'a>(&'a self, folder: &'a str) -> BoxFuture<'a, Result<Vec<ListedFile>>> {
        future::ok(self.0.iter().filter(|name| name.starts_with(&format!("{folder}/"))).map(listed).collect()).boxed()
    }

    fn find<'a>(&'a self, name: &'a str) -> BoxFuture<'a, Result<Option<ListedFile>>> {
        future::ok(self.0.iter().find(|there| **there == name).map(listed)).boxed()
    }

    fn is_out_of_reach(_: &Error) -> bool {
        false
    }
}

fn guard() -> TableGuard<Names> {
    TableGuard(Names([&DELTA[..], &OTHERS].concat()))
}

fn passes(check: impl Future<Output = Result<()>>) -> bool {
    check.now_or_never().unwrap().is_ok()
}

#[test]
fn no_file_of_a_table_or_a_view_is_a_plain_file() {
    let names: Vec<&str> = DELTA.into_iter().chain(OTHERS).filter(|name| *name != "live/source").collect();
    let plain = guard().plain_files(&names).now_or_never().unwrap().unwrap();
    assert_eq!(Vec::from_iter(plain), ["b/plain/a.csv", "b/plain/metadata/notes.json"]);
}

#[test]
fn an_overwrite_is_refused_at_above_and_below_every_kind_of_table() {
    for folder in ["b", "b/t", "b/t/y=1/", "b/ice", "b/ice/data/x", "b/hudi/2026/01", "views", "live", "live/source"] {
        assert!(!passes(guard().check_overwrite(folder)), "{folder}");
    }
    for folder in ["b/plain", "b/plain/metadata", "b/t2", "b/new/y=1"] {
        assert!(passes(guard().check_overwrite(folder)), "{folder}");
    }
}

#[test]
fn a_table_is_copied_only_to_a_free_place_or_onto_an_earlier_copy() {
    let later = ["b/t/_delta_log/02.json", "b/t/y=1/b.parquet"];
    let all = [&DELTA[..], &later].concat();
    assert!(passes(guard().check_copies(&all, async |at| Ok(all[at] == DELTA[1]))));
    assert!(!passes(guard().check_copies(&all, async |_| Ok(false))), "another table, or a copy that went its own way");
    assert!(!passes(guard().check_copies(&[DELTA[0], DELTA[2]], async |_| Ok(true))), "an earlier version");
    assert!(passes(guard().check_writes(&["b/new/_delta_log/00.json", "b/new/a.parquet", "views/v/_shoal_view.json"])));
    assert!(!passes(guard().check_writes(&["b/plain/_delta_log/00.json"])), "over plain files");
    for name in ["b/t", "b/t.delta", "b/t/more.parquet", "live/source"] {
        assert!(!passes(guard().check_writes(&["b/fine.csv", name])), "{name}");
    }
}

#[test]
fn a_table_is_removed_whole_or_not_at_all() {
    assert!(passes(guard().check_removals(&DELTA)) && passes(guard().check_folder_removal("b/t/")));
    assert!(!passes(guard().check_removals(&DELTA[1..])) && !passes(guard().check_folder_removal("b/t/y=1")));
    assert!(passes(guard().check_folder_removal("b/t/_shoal-trash")), "dropped tables");
    assert!(passes(guard().check_removals(&["b/t/vacuumed.parquet"])), "a name that is gone");
}

#[test]
fn a_move_that_is_nearly_done_can_be_repeated() {
    assert!(passes(guard().check_copies(&Tables::newest_entries(DELTA), async |_| Ok(true))));
}

#[test]
fn a_new_table_stays_out_of_the_partitions_of_another() {
    assert!(!passes(guard().check_new_table("b/t/y=2")));
    assert!(passes(guard().check_new_table("b/t/inner")) && passes(guard().check_new_table("b/plain/y=2")));
}
