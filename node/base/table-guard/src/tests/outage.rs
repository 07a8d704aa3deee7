//! The guard over a store whose listings all fail.

use super::*;

/// The names that pass the test have no quorum, and surveys miss them.
struct Outage(fn(&str) -> bool);

fn all_names() -> impl Iterator<Item = &'static str> {
    DELTA.into_iter().chain(OTHERS).chain(["b/plain/a.parquet"])
}

fn no_quorum<'a, T: Send + 'a>() -> BoxFuture<'a, Result<T>> {
    future::err(Error::NoQuorum { what: "a name".into(), answered: 2, needed: 3 }).boxed()
}

impl Folders for Outage {
    type Error = Error;

    fn list<'a>(&'a self, _: &'a str) -> BoxFuture<'a, Result<Vec<ListedFile>>> {
        no_quorum()
    }

    fn may_have_files<'a>(&'a self, _: &'a str) -> BoxFuture<'a, Result<bool>> {
        no_quorum()
    }

    fn find<'a>(&'a self, name: &'a str) -> BoxFuture<'a, Result<Option<ListedFile>>> {
        match self.0(name) {
            true => no_quorum(),
            false => future::ok(all_names().find(|there| *there == name).as_ref().map(listed)).boxed(),
        }
    }

    fn survey<'a>(&'a self, folder: &'a str, after: Option<&'a str>) -> BoxFuture<'a, Option<Vec<String>>> {
        let is_next = |name: &&str| name.starts_with(&format!("{folder}/")) && Some(*name) > after && !self.0(name);
        future::ready(Some(Vec::from_iter(all_names().filter(is_next).min().map(str::to_owned)))).boxed()
    }

    fn is_out_of_reach(_: &Error) -> bool {
        false
    }
}

#[test]
fn writes_get_the_same_verdicts_as_with_listings() {
    let surveying = TableGuard(Outage(|_| false));
    let inside = ["b/t/x", "b/t/y=1/a.parquet", "b/ice/data/x", "b/hudi/2026/x"];
    let taken = ["b/t", "b/ice", "b/hudi", "views/v", "live/source"];
    let free = ["b/plain/a.csv", "b/plain/a.parquet", "b/plain/data/new.parquet", "b/1/2/3/4/5/6/7/8/9"];
    for name in inside.into_iter().chain(taken).chain(free) {
        let verdict = surveying.check_writes(&[name]).now_or_never().unwrap();
        assert_eq!(verdict, guard().check_writes(&[name]).now_or_never().unwrap(), "{name}");
        assert_eq!(verdict.is_ok(), free.contains(&name), "{name}");
    }
    assert!(!passes(surveying.check_overwrite("b/plain")));
}

#[test]
fn a_plain_file_needs_no_name_but_its_own() {
    let guard = TableGuard(Outage(|name| !matches!(name, "b/plain/a.csv" | "b/plain/new.parquet")));
    assert!(passes(guard.check_writes(&["b/plain/a.csv", "b/plain/new.parquet"])));
    assert!(passes(guard.check_append("b/plain/a.csv")));
    assert!(passes(guard.check_removals(&["b/plain/a.csv"])));
}

#[test]
fn a_table_whose_whole_log_is_hidden_loses_no_file() {
    let is_in_log =
        |name: &str| ["b/t/_delta_log/", "b/ice/metadata/", "b/hudi/.hoodie/"].iter().any(|log| name.starts_with(log));
    let guard = TableGuard(Outage(is_in_log));
    for name in ["b/t/y=1/a.parquet", "b/ice/data/a.parquet", "b/hudi/2026/01/a.parquet"] {
        assert!(!passes(guard.check_removals(&[name])), "{name}");
        assert!(!passes(guard.check_writes(&[name])), "{name}");
        assert!(!passes(guard.check_append(name)), "{name}");
    }
    assert!(passes(guard.check_removals(&["b/plain/a.parquet"])));
}
