//! Nothing is deleted or overwritten by surprise.
//!
//! A seeded walk makes tables, sources and plain folders inside and beside each other, and aims every destructive
//! statement and command at random places among them. `SHOAL_TEST_SEED` chooses another walk.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;
use std::process::Output;

use crate::mesh::{Mesh, SHOAL, alone, complained, feed, isolated, said};

const STEPS: usize = 150;

const PLACES: [&str; 10] = ["a", "a/t", "a/t/k=1", "a/t/in", "a/t2", "a/p", "a/p/q", "a/p/q/data", "b/t", "b/t/k=2"];

const ROWS: &str = "SELECT value AS n, value % 2 + 1 AS k FROM range(4)";

/// The version of each file by its name. That of a stream is `STREAM`.
type Files = BTreeMap<String, String>;

const STREAM: &str = "stream";

/// What a step may do to a table.
#[derive(Clone, Copy, PartialEq)]
enum Licence {
    Nothing,
    /// Add files to the one at its target.
    Insert,
    /// Remove files of the one at its target.
    Maintain,
    /// Remove whole tables and streams.
    Remove,
    /// Bring an earlier copy up to date.
    Copy,
    Move,
}

struct Step {
    args: Vec<String>,
    /// All that it changes is at or below these.
    targets: Vec<&'static str>,
    licence: Licence,
}

struct Walk {
    mesh: Option<Mesh>,
    dir: tempfile::TempDir,
    state: u64,
}

impl Walk {
    fn new(mesh: Option<Mesh>) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let inputs = ["rows.csv", "ice/metadata/v1.metadata.json", "ice/data/i.parquet", "hudi/.hoodie/1.commit"];
        for name in inputs.into_iter().chain(["hudi/k=1/h.parquet"]).map(|name| dir.path().join("in").join(name)) {
            fs::create_dir_all(name.parent().unwrap()).unwrap();
            fs::write(name, "n,k\n7,1\n").unwrap();
        }
        let state = std::env::var("SHOAL_TEST_SEED").map_or(1, |seed| seed.parse().unwrap());
        let walk = Self { mesh, dir, state };
        if walk.mesh.is_some() {
            said(&["put"], walk.shoal(&["put", "in/rows.csv", "in/"]));
        }
        walk
    }

    fn shoal(&self, args: &[&str]) -> Output {
        let Some(mesh) = &self.mesh else { return alone(self.dir.path(), args, None) };
        let mut command = isolated(SHOAL);
        command.args(args).current_dir(&self.dir).env("SHOAL_PEER", &mesh.peers[0].gateway);
        feed(command, None)
    }

    /// A linear congruential generator, so that no release of a library changes the walk.
    fn below(&mut self, count: usize) -> usize {
        self.state = self.state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (self.state >> 33) as usize % count
    }

    fn step(&mut self) -> Step {
        use Licence::*;
        let (place, other) = (PLACES[self.below(PLACES.len())], PLACES[self.below(PLACES.len())]);
        let sql = |text: String| vec!["sql".to_owned(), text];
        let words = |line: String| line.split(' ').map(str::to_owned).collect::<Vec<_>>();
        let foreign = ["ice", "hudi"][self.below(2)];
        let mut steps = vec![
            (sql(format!("CREATE TABLE '{place}' PARTITIONED BY (k) AS {ROWS}")), Nothing),
            (sql(format!("CREATE VIEW '{place}' AS {ROWS}")), Nothing),
            (sql(format!("INSERT INTO '{place}' {ROWS}")), Insert),
            (sql(format!("COPY ({ROWS}) TO 'shoal://{place}/' (OVERWRITE)")), Nothing),
            (sql(format!("COPY ({ROWS}) TO 'shoal://{place}/one.csv'")), Nothing),
            (sql(format!("VACUUM '{place}'")), Maintain),
            (sql(format!("DROP TABLE '{place}'")), Maintain),
            (words(format!("run --input in/rows.csv --output {place}/ --overwrite cat")), Nothing),
        ];
        if self.mesh.is_none() {
            let root = self.dir.path().display();
            steps.extend([
                (sql(format!("COPY ({ROWS}) TO '{place}' (PARTITION_BY (k), OVERWRITE)")), Nothing),
                (words(format!("run --input in/rows.csv --output in/../{place} --overwrite cat")), Nothing),
                (words(format!("cp -r file://{root}/in/{foreign} ./{place}")), Copy),
                (words(format!("cp -r file://{root}/{other} ./{place}")), Copy),
            ]);
        } else {
            steps.extend([
                (sql(format!("CREATE SOURCE '{place}' (n BIGINT, k BIGINT)")), Nothing),
                (words(format!("put --format bytes in/{foreign} {place}/")), Copy),
                (words(format!("put in/rows.csv {place}/")), Nothing),
                (words(format!("append in/rows.csv {place}")), Insert),
                (words(format!("append in/rows.csv {place}/log.csv")), Nothing),
                (words(format!("cp -r {other} {place}")), Copy),
                (words(format!("mv -r {other} {place}")), Move),
                (words(format!("rm -r {place}")), Remove),
                (words(format!("rm {place}/**/*.parquet")), Remove),
            ]);
        }
        // Every fifth step makes a table, so that there is something to damage.
        let chosen = if self.below(5) == 0 { 0 } else { self.below(steps.len()) };
        let (args, licence) = steps.swap_remove(chosen);
        Step { args, targets: if licence == Move { vec![place, other] } else { vec![place] }, licence }
    }

    fn files(&self) -> Files {
        let mut files = Files::new();
        match &self.mesh {
            None => read_files(self.dir.path(), "", &mut files),
            Some(mesh) => {
                for object in mesh.peers[0].json(&["ls", "--json"]).as_array().unwrap() {
                    let etag = object["etag"].as_str().unwrap();
                    let version = if shoal_types::LiveKind::of_etag(etag).is_some() { STREAM } else { etag };
                    files.insert(object["name"].as_str().unwrap().into(), version.into());
                }
            }
        }
        // What a drop keeps for UNDROP is the business of that statement's tests.
        files.retain(|name, _| !name.contains("/_shoal-trash/"));
        files
    }

    fn run(mut self) {
        let (mut before, mut history, mut refusals) = (self.files(), String::new(), 0);
        for _ in 0..STEPS {
            let step = self.step();
            let output = self.shoal(&step.args.iter().map(String::as_str).collect::<Vec<_>>());
            let (after, told) = (self.files(), String::from_utf8_lossy(&output.stderr));
            history += &format!("{:?}: {}\n", step.args, told.lines().next().unwrap_or_default());
            // A copy that has begun reports each stream that it leaves out, and goes on.
            if output.status.success() || told.contains("copied: ") || told.contains("moved: ") {
                check(&step, &before, &after).unwrap_or_else(|fault| panic!("{history}{fault}"));
            } else {
                assert_eq!(before, after, "{history}the last step was refused, and changed something");
                refusals += 1;
            }
            before = after;
        }
        assert!((STEPS / 10..STEPS * 9 / 10).contains(&refusals), "{history}{refusals} steps were refused");
    }
}

fn read_files(dir: &Path, prefix: &str, files: &mut Files) {
    for entry in fs::read_dir(dir).unwrap().map(Result::unwrap) {
        let name = format!("{prefix}{}", entry.file_name().display());
        if entry.path().is_dir() {
            read_files(&entry.path(), &format!("{name}/"), files);
        } else {
            files.insert(name, String::from_utf8_lossy(&fs::read(entry.path()).unwrap()).into());
        }
    }
}

fn is_within(name: &str, folder: &str) -> bool {
    name.strip_prefix(folder).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}

fn check(step: &Step, before: &Files, after: &Files) -> Result<(), String> {
    use Licence::*;
    let marks = ["/_delta_log/", "/.hoodie/", "/metadata/v1.", "/_shoal_view.json"];
    let tables_in = |files: &Files| -> BTreeSet<String> {
        files.keys().filter_map(|name| Some(marks.iter().find_map(|mark| name.split_once(mark))?.0.into())).collect()
    };
    let (tables, tables_after) = (tables_in(before), tables_in(after));
    let owner = |name: &str, tables: &BTreeSet<String>| {
        tables.iter().rfind(|table| name != *table && is_within(name, table)).cloned()
    };
    for name in before.keys().chain(after.keys()).filter(|name| before.get(*name) != after.get(*name)) {
        if !step.targets.iter().any(|target| is_within(name, target)) {
            return Err(format!("'{name}' has changed, and is not the target"));
        }
        let (old, new) = (before.get(name), after.get(name));
        if old.is_some_and(|it| it == STREAM) && !matches!(step.licence, Remove | Move) {
            return Err(format!("the stream '{name}' is gone"));
        }
        if old.or(new).is_some_and(|it| it == STREAM) {
            continue;
        }
        let table = owner(name, if old.is_some() { &tables } else { &tables_after });
        let Some(table) = table.filter(|table| tables.contains(table)) else { continue };
        let is_view = before.contains_key(&format!("{table}/_shoal_view.json"));
        // A view has one file, and Iceberg keeps none in a folder of another name.
        let is_beside_iceberg = before.contains_key(&format!("{table}/metadata/v1.metadata.json"))
            && ["/in/", "/t/", "/t2/", "/p/", "/q/"].iter().any(|folder| name[table.len()..].starts_with(folder));
        if is_beside_iceberg || is_view && !name.ends_with("/_shoal_view.json") {
            continue;
        }
        let is_gone = || before.keys().all(|it| owner(it, &tables).as_ref() != Some(&table) || !after.contains_key(it));
        let has_streams = || before.iter().any(|(it, version)| version == STREAM && is_within(it, &table));
        let is_allowed = match (step.licence, old, new) {
            (Insert, None, _) | (Maintain, _, None) => table == step.targets[0],
            (Remove | Move, _, None) => is_gone() || has_streams() && !tables_after.contains(&table),
            // All that a copy brings along with its log. Whose log that may be has a test of its own.
            (Copy | Move, ..) => is_within(&table, step.targets[0]),
            _ => false,
        };
        if !is_allowed {
            return Err(format!("'{name}' of the table '{table}' has changed"));
        }
    }
    Ok(())
}

#[test]
fn local_statements_and_commands_change_only_their_targets() {
    Walk::new(None).run();
}

#[test]
#[ignore = "slow: the same cases run on local files"]
fn statements_and_commands_of_a_mesh_change_only_their_targets() {
    Walk::new(Some(Mesh::with(1, &["--allow-exec"]))).run();
}

#[test]
fn a_table_is_copied_only_to_a_free_place_or_onto_an_earlier_copy_of_itself() {
    let mesh = Mesh::of(1);
    let peer = &mesh.peers[0];
    let sum = |table: &str| peer.ok(&["sql", "--format", "csv", &format!("SELECT sum(n) AS n FROM {table}")]);
    peer.ok(&["sql", "CREATE TABLE s.one AS SELECT 1 AS n; CREATE TABLE s.other AS SELECT 100 AS n"]);
    peer.ok(&["cp", "-r", "s/one", "s/backup"]);
    peer.ok(&["sql", "INSERT INTO s.one VALUES (2)"]);
    for (verb, from, to) in [("cp", "s/one", "s/other"), ("mv", "s/other", "s/one"), ("cp", "s/backup", "s/one")] {
        assert!(peer.fails(1, &[verb, "-r", from, to]).contains("another table"));
    }
    peer.ok(&["cp", "-r", "s/one", "s/backup"]);
    peer.ok(&["mv", "-r", "s/backup", "s/moved", "--if-absent"]);
    assert_eq!([sum("s.one"), sum("s.moved"), sum("s.other")], ["n\n3\n", "n\n3\n", "n\n100\n"]);
    assert_eq!(peer.ok(&["ls", "s/backup/"]), "");
}

// The log entries of both had the same names, so the copy replaced the other's commit.
#[test]
fn a_copy_that_was_written_to_is_not_brought_up_to_date() {
    let mesh = Mesh::of(1);
    let (peer, dir) = (&mesh.peers[0], tempfile::tempdir().unwrap());
    let local = dir.path().join("t").to_str().unwrap().to_owned();
    peer.ok(&["sql", "CREATE TABLE s.t AS SELECT 1 AS n"]);
    let (url, prefix) = (format!("file://{local}"), "s/t/");
    let copies = [["cp", "-r", "s/t", "s/copy"], ["get", "-r", "s/t", &local], ["cp", "-r", "s/t", &url]];
    for _ in 0..2 {
        copies.iter().for_each(|copy| drop(peer.ok(copy)));
        peer.ok(&["put", &local, prefix]);
        peer.ok(&["sql", "INSERT INTO s.t VALUES (2)"]);
    }
    peer.ok(&["sql", "INSERT INTO s.copy VALUES (3)"]);
    peer.ok(&["sql", "--local", &format!("INSERT INTO '{local}' VALUES (4)")]);
    for copy in copies.iter().map(|copy| &copy[..]).chain([&["put", &local, prefix][..]]) {
        assert!(peer.fails(1, copy).contains("changes that this table lacks"), "{copy:?}");
    }
}

#[test]
fn a_file_of_a_table_goes_and_comes_back_only_by_an_explicit_word() {
    let mesh = Mesh::of(1);
    let peer = &mesh.peers[0];
    peer.ok(&["sql", "CREATE TABLE s.t PARTITIONED BY (k) AS SELECT value AS n, value AS k FROM range(3)"]);
    peer.ok(&["cp", "-r", "s/t", "backup/t"]);
    let listed = peer.ok(&["ls", "s/t/k="]);
    let files: Vec<&str> = listed.lines().collect();
    for removal in [["rm", files[0], files[1]], ["rm", "-r", "s/t/k=0"]] {
        assert!(peer.fails(1, &removal).contains("--force"));
    }
    peer.ok(&["rm", "--force", "-r", "s/t/k=0"]);
    let saved = files[0].replacen("s/", "backup/", 1);
    peer.fails(1, &["cp", &saved, "s/t/k=0/"]);
    peer.ok(&["cp", &saved, files[0]]);
    assert_eq!(peer.ok(&["sql", "--format", "csv", "SELECT sum(n + 1) AS n FROM s.t"]), "n\n6\n");
}

#[test]
fn an_append_to_a_table_inserts_once_by_the_names_of_the_columns() {
    let mesh = Mesh::of(1);
    let (peer, id) = (&mesh.peers[0], format!("{:032x}", 1));
    peer.ok(&["sql", "CREATE TABLE s.t (n BIGINT, name VARCHAR)"]);
    let (csv, json) = (mesh.file("a.csv", b"name,n\na,1\n"), mesh.file("b", br#"{"n": 2}"#));
    for _ in 0..2 {
        peer.ok(&["append", &csv, &json, "s.t", "--id", &id]);
    }
    peer.fails(1, &["append", &csv, &mesh.file("c.csv", b"other\n1\n"), "s/t"]);
    assert_eq!(peer.ok(&["sql", "--format", "csv", "FROM s.t ORDER BY n"]), "n,name\n1,a\n2,\n");
    assert!(!peer.ok(&["ls", "s/t/"]).contains("staging"));
}

#[test]
fn a_write_that_is_meant_for_the_mesh_does_not_go_to_a_folder() {
    let mut mesh = Mesh::of(1);
    let (work, home) = (tempfile::tempdir().unwrap(), mesh.peers[0].dir.clone());
    let shoal = |args: &[&str]| {
        let mut command = isolated(SHOAL);
        command.args(args).current_dir(&work).env("SHOAL_DIR", &home).env("SHOAL_PEER", "");
        feed(command, Some(b"n\n1\n"))
    };
    assert!(complained(1, &["sql"], shoal(&["sql", "CREATE TABLE s.t AS FROM stdin"])).contains("--local"));
    mesh.peers[0].kill();
    let create = "CREATE TABLE s.t AS SELECT 1 AS n";
    for args in [&["sql", create][..], &["run", "--each", "-", "--output", "out/", "echo {}"]] {
        assert!(complained(3, args, shoal(args)).contains("--local"));
    }
    assert_eq!(fs::read_dir(&work).unwrap().count(), 0);
    said(&["sql"], shoal(&["sql", "--local", create]));
    said(&["sql"], shoal(&["sql", "--local", "FROM s.t"]));
}
