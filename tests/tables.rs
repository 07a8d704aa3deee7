//! Writes to a table are atomic and happen at most once, even when peers die.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::process::{Command, Output};
use std::sync::Mutex;
use std::thread;
use std::time::Duration;

use serde_json::Value;

use crate::mesh::{Mesh, Peer, SHOAL, alone, feed, isolated, run, said, wait};
use crate::queries::{begin, busy_peer};

/// The rows of a statement as lines of CSV, without the header.
fn rows(peer: &Peer, sql: &str) -> Vec<String> {
    peer.ok(&["sql", sql, "--format", "csv"]).lines().skip(1).map(str::to_owned).collect()
}

fn stderr(output: &Output) -> String {
    String::from_utf8_lossy(&output.stderr).into_owned()
}

const WRITERS: usize = 8;

/// Rows of one insert. They go into three partitions, so an insert has several files.
const INSERT_ROWS: usize = 30;

/// What the writers share with the test that kills their peers.
struct Writers {
    /// The gateways of the running peers. The writers end when there is none.
    gateways: Mutex<Vec<String>>,
    /// The inserts that succeeded, as `writer,insert`.
    acknowledged: Mutex<BTreeSet<String>>,
}

impl Writers {
    /// Inserts through one peer after the other, and repeats nothing. Returns what the commands complained of.
    fn write(&self, writer: usize) -> Vec<String> {
        let mut errors = Vec::new();
        for insert in 0.. {
            let gateways = self.gateways.lock().unwrap().clone();
            let Some(gateway) = gateways.iter().cycle().nth(writer + insert) else { break };
            let sql = format!(
                "INSERT INTO shop.events SELECT {writer}, {insert}, value, value % 3 FROM range({INSERT_ROWS})"
            );
            let output = run(gateway, &["sql", &sql], None);
            if output.status.success() {
                self.acknowledged.lock().unwrap().insert(format!("{writer},{insert}"));
            } else {
                thread::sleep(Duration::from_millis(100));
            }
            errors.extend(Some(stderr(&output)).filter(|told| !told.is_empty()));
        }
        errors
    }

    fn await_inserts(&self, more: usize) {
        let count = || self.acknowledged.lock().unwrap().len();
        let wanted = count() + more;
        wait("more inserts to succeed", || (count() >= wanted).then_some(()));
    }
}

/// Ends the writers when dropped, so that a test that fails does not wait for them.
struct EndWriters<'a>(&'a Writers);

impl Drop for EndWriters<'_> {
    fn drop(&mut self) {
        self.0.gateways.lock().unwrap().clear();
    }
}

#[test]
fn every_acknowledged_insert_is_there_once_though_peers_are_killed() {
    let mut mesh = Mesh::of(4);
    let create = "CREATE TABLE shop.events (writer INT, batch INT, n INT, part INT) PARTITIONED BY (part)";
    rows(&mesh.peers[0], create);
    let gateways = mesh.peers.iter().map(|peer| peer.gateway.clone()).collect();
    let writers = &Writers { gateways: Mutex::new(gateways), acknowledged: Mutex::default() };
    let errors: Vec<String> = thread::scope(|scope| {
        let end = EndWriters(writers);
        let running: Vec<_> = (0..WRITERS).map(|writer| scope.spawn(move || writers.write(writer))).collect();
        for victim in 0..mesh.peers.len() {
            writers.await_inserts(WRITERS);
            writers.gateways.lock().unwrap().retain(|gateway| *gateway != mesh.peers[victim].gateway);
            mesh.peers[victim].kill();
            writers.await_inserts(WRITERS / 2);
            mesh.restart(victim);
            mesh.settle();
            writers.gateways.lock().unwrap().push(mesh.peers[victim].gateway.clone());
        }
        drop(end);
        running.into_iter().flat_map(|writer| writer.join().unwrap()).collect()
    });
    assert!(errors.iter().any(|error| error.contains("asking the one")), "no peer died under an insert: {errors:#?}");
    assert!(!errors.iter().any(|error| error.contains("conflict")), "inserts never conflict: {errors:#?}");

    let acknowledged = writers.acknowledged.lock().unwrap();
    let whole = format!(",{INSERT_ROWS},{INSERT_ROWS}");
    for peer in &mesh.peers {
        let found = rows(peer, "SELECT writer, batch, count(*), count(DISTINCT n) FROM shop.events GROUP BY ALL");
        let insert =
            |row: &String| row.strip_suffix(&whole).unwrap_or_else(|| panic!("in part or twice: {row}")).to_owned();
        let found: BTreeSet<String> = found.iter().map(insert).collect();
        let lost: Vec<_> = acknowledged.difference(&found).collect();
        assert!(lost.is_empty(), "{} lacks {lost:?}", peer.name);
        assert_eq!(rows(peer, "DESCRIBE HISTORY shop.events").len(), found.len() + 1, "one commit for each insert");
    }
}

#[test]
#[ignore = "slow: many conflicts"]
fn each_update_of_one_counter_counts_or_is_told_of_the_conflict() {
    check_concurrent_updates(6, 4);
}

#[test]
fn a_few_concurrent_updates_lose_no_increment() {
    check_concurrent_updates(3, 2);
}

fn check_concurrent_updates(writers: usize, updates: usize) {
    let mesh = Mesh::of(3);
    rows(&mesh.peers[0], "CREATE TABLE shop.counter AS SELECT 0 AS n");
    let count = |peer: &Peer| {
        let outputs = (0..updates).map(|_| peer.shoal(&["sql", "UPDATE shop.counter SET n = n + 1"]));
        let (counted, refused): (Vec<_>, Vec<_>) = outputs.partition(|output| output.status.success());
        for error in refused.iter().map(stderr) {
            assert!(error.contains("conflict"), "{error}");
        }
        counted.len()
    };
    let counted: usize = thread::scope(|scope| {
        let running: Vec<_> =
            mesh.peers.iter().cycle().take(writers).map(|peer| scope.spawn(move || count(peer))).collect();
        running.into_iter().map(|writer| writer.join().unwrap()).sum()
    });
    assert!(counted >= updates, "an update is refused only for another that succeeded");
    assert_eq!(rows(&mesh.peers[1], "SELECT n FROM shop.counter"), [counted.to_string()]);
}

#[test]
#[ignore = "slow: a long write"]
fn a_worker_that_is_killed_while_it_writes_changes_nothing_in_the_table() {
    let jobs = kill_a_worker_during_a_write(1_200_000);
    let mut stages = jobs.as_array().unwrap().iter().flat_map(|job| job["stages"].as_array().unwrap());
    assert!(stages.any(|stage| stage["reruns"].as_u64() > Some(0)), "no task ran again: {jobs}");
}

/// The worker may have finished its task by the time that it dies, so no rerun is required.
#[test]
fn a_short_write_survives_a_killed_worker() {
    kill_a_worker_during_a_write(120_000);
}

/// Checks the table that is written, and returns the list of jobs.
fn kill_a_worker_during_a_write(count: u64) -> Value {
    let mut mesh = Mesh::of(4);
    for part in 0..12 {
        let lines: String = (part..count).step_by(12).map(|n| format!("{n},fish {n}\n")).collect();
        let file = mesh.file("part.csv", format!("n,name\n{lines}").as_bytes());
        mesh.peers[0].ok(&["put", &file, &format!("raw/{part}.csv")]);
    }
    let id_of = |peer: &Peer| {
        let status = peer.status().unwrap();
        let own = status["members"].as_array().unwrap().iter().find(|member| member["self"] == true).unwrap();
        own["id"].as_str().unwrap().to_owned()
    };
    let ids: Vec<String> = mesh.peers.iter().map(id_of).collect();
    let create = "CREATE TABLE shop.fish AS SELECT n, md5(name) AS tag FROM 'raw/*.csv'";
    let mut writer = begin(&mesh.peers[0], &["sql", create, "--format", "csv"]);
    let victim = wait("a task to run elsewhere", || {
        if writer.try_wait().unwrap().is_some() {
            return Some(1);
        }
        let jobs = mesh.peers[0].json(&["job", "ls", "--json"]);
        let show = |job: &Value| mesh.peers[0].json(&["job", "show", job["id"].as_str().unwrap(), "--json"]);
        let mut running = jobs.as_array()?.iter().filter(|job| job["state"] == "running");
        let busy = running.find_map(|job| busy_peer(&show(job), &ids[0]))?;
        ids.iter().position(|id| *id == busy)
    });
    mesh.peers[victim].kill();
    let answer = said(&[create], writer.wait_with_output().unwrap());
    assert_eq!(answer, format!("table,version,inserted,updated,deleted\nshop.fish,0,{count},0,0\n"));
    let jobs = mesh.peers[0].json(&["job", "ls", "--json"]);
    let sum = count * (count - 1) / 2;
    assert_eq!(rows(&mesh.peers[0], "SELECT count(*), sum(n) FROM shop.fish"), [format!("{count},{sum}")]);
    jobs
}

#[test]
fn an_insert_that_fails_changes_nothing_and_leaves_no_object() {
    let mesh = Mesh::of(2);
    let peer = &mesh.peers[0];
    rows(peer, "CREATE TABLE shop.orders (id INT NOT NULL, amount SMALLINT)");
    rows(peer, "INSERT INTO shop.orders VALUES (1, 1)");
    let objects = || peer.ok(&["find", "shop/"]);
    let before = objects();
    assert!(before.contains(".parquet"), "{before}");
    for (select, words) in [("value, value", ["amount", "32768"]), ("nullif(value, 32768), 1", ["id", "NULL"])] {
        let error = peer.fails(1, &["sql", &format!("INSERT INTO shop.orders SELECT {select} FROM range(32769)")]);
        assert!(words.iter().all(|word| error.contains(word)), "{error}");
    }
    peer.fails(1, &["sql", "CREATE TABLE shop.other AS SELECT 1 / (32768 - value) AS n FROM range(32769)"]);
    assert_eq!(objects(), before);
    assert_eq!(rows(&mesh.peers[1], "FROM shop.orders"), ["1,1"]);
}

#[test]
fn the_catalogue_is_the_same_from_every_peer() {
    let mesh = Mesh::of(3);
    let [first, second, third] = &mesh.peers[..] else { unreachable!() };
    let everywhere = |sql: &str, expected: &[&str]| {
        for peer in &mesh.peers {
            assert_eq!(rows(peer, sql), expected, "{sql} on {}", peer.name);
        }
    };
    first.ok(&["put", &mesh.file("a.csv", b"id;city\n1;Oslo\n"), "raw/a.csv"]);
    rows(first, "CREATE EXTERNAL TABLE shop.cities STORED AS CSV LOCATION 'raw/*.csv' OPTIONS (delim => ';')");
    rows(second, "CREATE TABLE shop.orders AS SELECT id FROM shop.cities");
    rows(third, "CREATE VIEW shop.total AS SELECT sum(id) AS n FROM shop.orders");
    rows(first, "COMMENT ON TABLE shop.orders IS 'all orders'");
    let tables = "SELECT table_name, comment FROM information_schema.tables WHERE table_schema = 'shop' ORDER BY 1";
    everywhere(tables, &["cities,", "orders,all orders", "total,"]);
    everywhere("FROM shop.total", &["1"]);
    let shown = rows(second, "SHOW TABLES");
    for table in ["shop.cities,external,", "shop.orders,delta,", "shop.total,view,"] {
        assert!(shown.iter().any(|row| row.starts_with(table)), "{shown:?}");
    }

    // No peer answers from what it knew before.
    rows(third, "INSERT INTO shop.orders VALUES (2)");
    everywhere("FROM shop.total", &["3"]);
    rows(second, "CREATE OR REPLACE VIEW shop.total AS SELECT count(*) AS n FROM shop.orders");
    everywhere("FROM shop.total", &["2"]);
    rows(first, "DROP TABLE shop.orders");
    everywhere(tables, &["cities,", "total,"]);
    rows(third, "CREATE TABLE shop.orders AS SELECT 'new' AS state");
    everywhere("FROM shop.orders", &["new"]);
    everywhere("SELECT column_name FROM information_schema.columns WHERE table_name = 'orders'", &["state"]);
    rows(first, "DROP TABLE shop.orders PURGE");
    rows(second, "UNDROP TABLE shop.orders");
    everywhere("FROM shop.total", &["2"]);
}

#[test]
fn a_bare_name_lasts_for_the_script_and_copy_writes_where_the_command_runs() {
    let mesh = Mesh::of(1);
    let (peer, file) = (&mesh.peers[0], mesh.path("here.csv"));
    peer.ok(&["sql", &format!("CREATE TABLE t AS SELECT 7 AS n; COPY (FROM t) TO '{file}'")]);
    assert_eq!(fs::read_to_string(&file).unwrap(), "n\n7\n");
    assert!(rows(peer, "SHOW TABLES").is_empty());
    peer.fails(1, &["sql", "FROM t"]);

    let script = "CREATE TABLE t AS SELECT 7 AS n; CREATE TABLE shop.t AS FROM t; INSERT INTO shop.t SELECT n + 1 FROM t; \
                  COPY (FROM t) TO 'shoal://out/t.csv'";
    peer.ok(&["sql", script]);
    assert_eq!(rows(peer, "FROM shop.t ORDER BY n"), ["7", "8"]);
    assert_eq!(peer.ok(&["cat", "out/t.csv"]), "n\n7\n");
}

#[test]
fn a_path_of_the_mesh_may_begin_with_its_scheme() {
    let mesh = Mesh::of(1);
    let peer = &mesh.peers[0];
    peer.ok(&["sql", "COPY (SELECT 7 AS n) TO 'shoal://b/a.csv'; CREATE TABLE 'shoal://b/t' AS SELECT 7 AS n"]);
    peer.ok(&["cp", "shoal://b/a.csv", "shoal://b/d/"]);
    for table in [
        "'shoal://b/a.csv'",
        "'shoal://b/d/'",
        "read_csv(['shoal://b/*.csv'])",
        "'shoal://b/t'",
        "'shoal://b/t' VERSION AS OF 0",
        "delta_scan('shoal://b/t')",
    ] {
        assert_eq!(rows(peer, &format!("FROM {table}")), ["7"], "{table}");
    }
    assert_eq!(rows(peer, "SHOW TABLES FROM 'shoal://b'"), rows(peer, "SHOW TABLES FROM 'b'"));
    assert_eq!(peer.ok(&["cat", "shoal://b/d/a.csv"]), "n\n7\n");
    for command in ["ls", "du", "find", "rm"] {
        assert!(peer.fails(2, &[command, "s3://b/*"]).contains("names of the mesh"), "{command}");
    }
}

#[test]
fn a_path_with_the_meshs_scheme_is_no_local_file_beside_a_mesh() {
    let mut mesh = Mesh::of(1);
    fs::create_dir(mesh.path("b")).unwrap();
    mesh.file("b/a.csv", b"n\n7\n");
    let (here, peer_dir) = (mesh.path(""), mesh.peers[0].dir.clone());
    let fails = |code: i32, args: &[&str]| {
        let mut command = isolated(SHOAL);
        command.args(args).current_dir(&here).env("SHOAL_DIR", &peer_dir);
        crate::mesh::complained(code, args, feed(command, Some(b"n\n1\n")))
    };
    let refused = |code: i32, args: &[&str]| {
        let said = fails(code, args);
        assert!(said.contains("'shoal://b/") && said.contains("is in the mesh"), "{said}");
    };
    refused(1, &["sql", "--local", "FROM 'shoal://b/a.csv'"]);
    refused(1, &["sql", "--local", "FROM stdin, read_csv('shoal://b/*.csv')"]);
    assert!(fails(1, &["sql", "FROM stdin, read_csv('shoal://b/*.csv')"]).contains("from the mesh"));
    refused(1, &["run", "--local", "-i", "b/a.csv", "-o", "shoal://b/", "--overwrite", "cat"]);
    mesh.peers[0].terminate();
    refused(1, &["sql", "--local", "FROM 'shoal://b/a.csv'"]);
    assert!(fails(3, &["sql", "FROM 'shoal://b/a.csv'"]).contains("is down"));
    assert!(fails(3, &["run", "-i", "shoal://b/a.csv", "cat"]).contains("is down"));
}

#[test]
fn a_temporary_table_keeps_its_rows_and_leaves_nothing() {
    let mesh = Mesh::of(1);
    let peer = &mesh.peers[0];
    let script = "CREATE TABLE shop.t AS FROM (VALUES (1), (1), (2)) v(n); \
                  CREATE TEMP TABLE kept AS SELECT DISTINCT n FROM shop.t; TRUNCATE shop.t; \
                  CREATE OR REPLACE TEMP TABLE kept (m) AS SELECT n * 10 FROM kept; \
                  INSERT INTO shop.t SELECT m FROM Kept";
    peer.ok(&["sql", script]);
    assert_eq!(rows(peer, "FROM shop.t ORDER BY n"), ["10", "20"]);
    peer.fails(1, &["sql", "CREATE TEMP TABLE kept AS SELECT 1; CREATE VIEW shop.v AS FROM kept"]);
    peer.fails(1, &["sql", "CREATE TEMP TABLE shop.t AS SELECT 1; DROP TABLE shop.t"]);
    assert_eq!(rows(peer, "SHOW TABLES").len(), 1);
}

#[test]
fn a_temporary_table_is_changed_like_a_stored_one() {
    let mesh = Mesh::of(1);
    let peer = &mesh.peers[0];
    let script = "CREATE TEMP TABLE stage (id INT NOT NULL, price DECIMAL(9, 2)); \
                  INSERT INTO stage VALUES (1, 1.5), (2, 2), (3, 3); \
                  CREATE TEMP TABLE copied AS FROM stage WHERE id > 1; \
                  UPDATE stage SET price = stage.price * 1.19; DELETE FROM copied WHERE id = 2; \
                  MERGE INTO stage USING copied ON stage.id = copied.id WHEN MATCHED THEN DELETE; \
                  FROM stage ORDER BY id";
    for place in [&[][..], &["--local"]] {
        let answer = peer.ok(&[&["sql", "--format", "csv", script], place].concat());
        assert_eq!(answer, "id,price\n1,1.79\n2,2.38\n");
    }
    assert!(rows(peer, "SHOW TABLES").is_empty());
    peer.fails(1, &["sql", "CREATE TABLE t (n INT)"]);
    peer.fails(1, &["sql", "CREATE TABLE t AS SELECT 1; INSERT INTO t VALUES (2); FROM t"]);
}

#[test]
fn a_repeated_script_goes_on_with_the_rows_of_its_temporary_table() {
    let mesh = Mesh::of(1);
    let peer = &mesh.peers[0];
    peer.ok(&["sql", "CREATE TABLE shop.t AS FROM (VALUES (1), (1), (2)) v(n)"]);
    let begun = "CREATE TEMP TABLE kept AS SELECT DISTINCT n FROM shop.t; TRUNCATE shop.t";
    peer.ok(&["sql", "--request-id", "night", begun]);
    peer.ok(&["sql", "--request-id", "night", &format!("{begun}; INSERT INTO shop.t FROM kept")]);
    assert_eq!(rows(peer, "FROM shop.t ORDER BY n"), ["1", "2"]);
}

#[test]
fn a_temporary_table_has_the_types_of_its_file_and_hides_no_table_from_a_view() {
    let mesh = Mesh::of(1);
    let peer = &mesh.peers[0];
    let files = "COPY (FROM (VALUES ('27/01/2026'), ('15/03/2026')) v(day)) TO 'shoal://raw/days.csv'; \
                 CREATE TABLE 'days/' AS SELECT 1 AS n; CREATE VIEW shop.v AS FROM days";
    peer.ok(&["sql", files]);
    let copy = "CREATE TEMP TABLE days AS SELECT day AS d FROM 'raw/days.csv'";
    assert_eq!(rows(peer, &format!("{copy}; FROM days WHERE d > '2026-02-01'")), ["2026-03-15"]);
    let change = format!("{copy}; INSERT INTO days VALUES ('2026-04-14'); DELETE FROM days WHERE d < '2026-02-01'");
    let later = format!("{change}; SELECT CAST(d AS VARCHAR) FROM days WHERE d < '2026-04-01'");
    assert_eq!(rows(peer, &later), ["2026-03-15"]);
    peer.fails(1, &["sql", &format!("{copy}; FROM days, shop.v")]);
}

/// Runs `examples/warehouse` in a copy, on the mesh of `peer` or else on its files.
fn check_warehouse(peer: Option<&Peer>) {
    let dir = tempfile::tempdir().unwrap();
    let example = concat!(env!("CARGO_MANIFEST_DIR"), "/../../examples/warehouse/.");
    assert!(Command::new("cp").args(["-r", example]).arg(dir.path()).status().unwrap().success());
    let path = format!("{}:{}", Path::new(SHOAL).parent().unwrap().display(), std::env::var("PATH").unwrap());
    let mut script = isolated("sh");
    script.arg("run.sh").current_dir(dir.path()).env("PATH", path);
    script.env("SHOAL_PEER", "");
    if let Some(peer) = peer {
        peer.ok(&["put", dir.path().join("raw").to_str().unwrap(), "raw/"]);
        script.env("SHOAL_PEER", &peer.gateway);
    }
    assert_eq!(said(&["run.sh"], feed(script, None)), fs::read_to_string(dir.path().join("expected.txt")).unwrap());
    let is_local = alone(dir.path(), &["sql", "FROM mart.revenue"], None).status.success();
    assert_eq!(is_local, peer.is_none());
}

#[test]
#[ignore = "slow: the same example runs on a mesh"]
fn the_warehouse_example_gives_its_report_on_files() {
    check_warehouse(None);
}

#[test]
fn the_warehouse_example_gives_its_report_on_a_mesh() {
    check_warehouse(Some(&Mesh::of(3).peers[0]));
}

#[test]
#[cfg(target_os = "linux")]
fn a_table_whose_folder_is_a_link_to_another_file_system_is_written() {
    let (dir, other) = (tempfile::tempdir().unwrap(), tempfile::tempdir_in("/dev/shm").unwrap());
    std::os::unix::fs::symlink(other.path(), dir.path().join("t")).unwrap();
    let sql = |text| said(&[text], alone(dir.path(), &["sql", "--format", "csv", text], None));
    sql("CREATE TABLE 't' PARTITIONED BY (p) AS SELECT 1 AS n, 1 AS p; INSERT INTO 't' VALUES (2, 2)");
    assert_eq!(sql("SELECT sum(n) AS total FROM 't'"), "total\n3\n");
    assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1, "nothing is left beside the link");
}

#[test]
fn the_files_of_a_create_that_has_not_committed_are_no_rows() {
    let dir = tempfile::tempdir().unwrap();
    let sql = |text| alone(dir.path(), &["sql", "--format", "csv", text], None);
    assert!(sql("CREATE TABLE shop.t AS SELECT 1 AS n").status.success());
    fs::remove_dir_all(dir.path().join("shop/t/_delta_log")).unwrap();
    for query in ["FROM shop.t", "FROM 'shop/'", "FROM 'shop/**/*.parquet'"] {
        assert!(stderr(&sql(query)).contains("no log that commits them"), "{query}");
    }
    assert_eq!(said(&[], sql("FROM 'shop/t/*.parquet'")), "n\n1\n");
    assert!(sql("CREATE TABLE shop.t AS SELECT 2 AS n").status.success());
    assert_eq!(said(&[], sql("FROM shop.t")), "n\n2\n");
}

#[test]
#[ignore = "slow: the trash is emptied once a minute"]
fn a_mesh_deletes_a_dropped_table_that_has_expired() {
    let mesh = Mesh::of(1);
    let peer = &mesh.peers[0];
    rows(peer, "CREATE TABLE brief.t AS SELECT 1 AS n");
    rows(peer, "CREATE TABLE lasting.t AS SELECT 1 AS n");
    rows(peer, "DROP TABLE lasting.t");
    rows(peer, "DROP TABLE brief.t RETAIN 0.2 MINUTES");
    thread::sleep(Duration::from_secs(60));
    wait("the trash to be emptied", || (!peer.ok(&["ls", "brief/"]).contains("_shoal-trash")).then_some(()));
    assert!(peer.ok(&["ls", "lasting/"]).contains("_shoal-trash"));
    rows(peer, "UNDROP TABLE lasting.t");
}
