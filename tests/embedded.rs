//! SQL with no peer anywhere: local files are tables.

use std::path::Path;

use crate::mesh::{alone, complained, isolated, said};

fn place() -> tempfile::TempDir {
    let dir = tempfile::tempdir().unwrap();
    std::fs::create_dir(dir.path().join("trips")).unwrap();
    std::fs::write(dir.path().join("trips/a.csv"), "id,city,km\n1,Bern,2.5\n2,\"Biel, old\",4\n").unwrap();
    std::fs::write(dir.path().join("trips/b.csv"), "id,city,km\n3,\"Two\nlines\",1.5\n").unwrap();
    std::fs::write(dir.path().join("rows.jsonl"), "{\"id\":1,\"name\":\"x\"}\n{\"id\":2,\"name\":null}\n").unwrap();
    std::fs::write(dir.path().join("notes.txt"), "one\ntwo\nthree\n").unwrap();
    dir
}

fn check(dir: &Path, sql: &str, expected: &str) {
    let args = ["sql", sql, "--format", "csv"];
    assert_eq!(said(&args, alone(dir, &args, None)), expected, "{sql}");
}

#[test]
fn files_are_tables() {
    let dir = place();
    check(dir.path(), "SELECT count(*) AS n, sum(km) AS km FROM 'trips/*.csv'", "n,km\n3,8.0\n");
    check(dir.path(), "SELECT id FROM 'trips/b.csv' WHERE city LIKE '%lines'", "id\n3\n");
    check(dir.path(), "SELECT name FROM 'rows.jsonl' ORDER BY id", "name\nx\n\"\"\n");
    check(dir.path(), "SELECT line FROM 'notes.txt' ORDER BY line", "line\none\nthree\ntwo\n");
    check(dir.path(), "SELECT 1 + 1 AS two", "two\n2\n");
}

#[test]
fn compressed_files_are_tables_too() {
    let dir = place();
    let csv = std::fs::read(dir.path().join("trips/a.csv")).unwrap();
    let packed = std::fs::File::create(dir.path().join("trips/a.csv.gz")).unwrap();
    let mut gzip = flate2::GzBuilder::new().filename("a.csv").write(packed, flate2::Compression::default());
    std::io::Write::write_all(&mut gzip, &csv).unwrap();
    gzip.finish().unwrap();
    check(dir.path(), "SELECT sum(km) AS km FROM 'trips/a.csv.gz'", "km\n6.5\n");
}

#[test]
fn a_result_is_written_as_parquet_and_read_again() {
    let dir = place();
    let args = ["sql", "SELECT * FROM 'trips/*.csv' ORDER BY id", "--format", "parquet", "-o", "out.parquet"];
    assert_eq!(said(&args, alone(dir.path(), &args, None)), "", "data goes into the file only");
    check(dir.path(), "SELECT id, km FROM 'out.parquet'", "id,km\n1,2.5\n2,4.0\n3,1.5\n");
}

#[test]
fn each_format_prints_the_same_rows() {
    let dir = place();
    let sql = "SELECT id, km FROM 'trips/a.csv' ORDER BY id";
    let json = ["sql", sql, "--format", "json"];
    assert_eq!(said(&json, alone(dir.path(), &json, None)), "{\"id\":1,\"km\":2.5}\n{\"id\":2,\"km\":4.0}\n");
    let table = ["sql", sql];
    let printed = said(&table, alone(dir.path(), &table, None));
    assert!(printed.contains("| 2.5 |"), "{printed}");
    let arrow = ["sql", sql, "--format", "arrow", "-o", "out.arrow"];
    said(&arrow, alone(dir.path(), &arrow, None));
    assert!(std::fs::metadata(dir.path().join("out.arrow")).unwrap().len() > 100);
}

#[test]
fn the_arrow_stream_of_a_query_that_fails_after_rows_does_not_read_as_whole() {
    let dir = place();
    // The last task starts only when the reader has taken the first outputs.
    let rows = "SELECT repeat('x', 60000) || value AS line FROM range(300) UNION ALL ";
    let tasks = std::thread::available_parallelism().unwrap().get() + 3;
    let sql = rows.repeat(tasks) + "SELECT ('x' || value)::INT::TEXT FROM range(1)";
    let failed = alone(dir.path(), &["sql", &sql, "--format", "arrow"], None);
    assert!(!failed.status.success() && failed.stdout.len() > 1 << 20, "{} bytes", failed.stdout.len());
    let read = alone(dir.path(), &["sql", "SELECT count(*) FROM stdin"], Some(&failed.stdout));
    assert!(!read.status.success() && String::from_utf8_lossy(&read.stderr).contains("ends within a batch"));
}

#[test]
fn the_arrow_stream_of_one_query_is_a_table_of_the_next() {
    let dir = place();
    let stream = alone(dir.path(), &["sql", "FROM 'trips/*.csv'", "--format", "arrow"], None).stdout;
    let args = ["sql", "SELECT sum(km) AS km FROM stdin", "--format", "csv"];
    assert_eq!(said(&args, alone(dir.path(), &args, Some(&stream))), "km\n8.0\n");
}

#[test]
fn a_query_comes_from_an_argument_a_file_or_standard_input() {
    let dir = place();
    std::fs::write(dir.path().join("q.sql"), "SELECT 1 AS x").unwrap();
    for (args, input) in [
        (vec!["sql", "SELECT 1 AS x", "--format", "csv"], None),
        (vec!["sql", "-f", "q.sql", "--format", "csv"], None),
        (vec!["sql", "--format", "csv"], Some(&b"SELECT 1 AS x"[..])),
    ] {
        assert_eq!(said(&args, alone(dir.path(), &args, input)), "x\n1\n");
    }
}

#[test]
fn exit_codes_tell_wrong_requests_from_wrong_usage() {
    let dir = place();
    let wrong = ["sql", "SELECT nothing FROM 'trips/a.csv'"];
    let stderr = complained(1, &wrong, alone(dir.path(), &wrong, None));
    assert!(stderr.contains("nothing"), "{stderr}");
    let usage = ["sql", "--no-such-option"];
    complained(2, &usage, alone(dir.path(), &usage, None));
    let nobody = ["status"];
    let stderr = complained(3, &nobody, alone(dir.path(), &nobody, None));
    assert!(stderr.contains("shoal up"), "{stderr}");
}

fn sql(dir: &Path, args: &[&str], input: Option<&[u8]>) -> String {
    let args = [&["sql"], args].concat();
    said(&args, alone(dir, &args, input))
}

// Each was a drawn table of the first 10,000 rows.
#[test]
fn a_files_ending_says_how_it_is_written_and_it_reads_back_the_same() {
    let dir = place();
    let rows = "SELECT value AS id, CASE WHEN value % 3 = 0 THEN NULL WHEN value % 3 = 1 THEN 'a;\"b\"' ELSE 'two\nlines' END \
                AS note FROM generate_series(1, 12000)";
    let figures = "SELECT count(*) AS n, sum(id) AS ids, count(note) AS notes, max(length(note)) AS longest FROM ";
    for file in ["x.csv", "x.tsv", "x.csv.gz", "x.json", "x.jsonl.zst", "x.parquet"] {
        assert_eq!(sql(dir.path(), &[rows, "-o", file], None), "");
        let read = sql(dir.path(), &[&format!("{figures} '{file}'"), "--format", "csv"], None);
        assert_eq!(read, "n,ids,notes,longest\n12000,72006000,8000,9\n", "{file}");
    }
    sql(dir.path(), &[rows, "-o", "x.txt"], None);
    assert!(std::fs::read_to_string(dir.path().join("x.txt")).unwrap().contains("| 12000 |"), "all rows");
    for unknown in ["x.xls", "x", "x.csv.zip"] {
        let args = ["sql", "SELECT 1", "-o", unknown];
        assert!(complained(2, &args, alone(dir.path(), &args, None)).contains(".parquet"), "{unknown}");
        assert!(!dir.path().join(unknown).exists());
    }
}

#[test]
fn a_query_that_fails_leaves_the_file_as_it_was() {
    let dir = place();
    let args = ["sql", "SELECT 1 / (value - 9000) FROM generate_series(1, 10000)", "-o", "trips/a.csv"];
    complained(1, &args, alone(dir.path(), &args, None));
    assert!(std::fs::read_to_string(dir.path().join("trips/a.csv")).unwrap().starts_with("id,city"));
    assert_eq!(std::fs::read_dir(dir.path().join("trips")).unwrap().count(), 2, "nothing is left beside");
}

#[test]
fn a_table_is_described_and_summarized() {
    let dir = place();
    let described = sql(dir.path(), &["DESCRIBE 'trips/*.csv'", "--format", "csv"], None);
    let names: Vec<&str> = described.lines().skip(1).filter_map(|line| line.split(',').next()).collect();
    assert_eq!(names, ["id", "city", "km"]);
    assert!(described.contains("id,BIGINT,") && described.contains("km,DOUBLE,"), "{described}");
    let of_query = sql(dir.path(), &["DESCRIBE SELECT count(*) AS n FROM 'trips/a.csv'", "--format", "csv"], None);
    assert_eq!(of_query, "column_name,column_type,null\nn,BIGINT,NO\n");

    let summary = sql(dir.path(), &["SUMMARIZE 'trips/*.csv'", "--format", "json"], None);
    let rows: Vec<serde_json::Value> = summary.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    assert_eq!(rows.len(), 3);
    let km = &rows[2];
    assert_eq!((&km["column_name"], &km["min"], &km["max"]), (&"km".into(), &"1.5".into(), &"4.0".into()));
    assert_eq!((&km["count"], &km["approx_unique"], &km["q50"]), (&3.into(), &3.into(), &"2.5".into()));
    assert_eq!(rows[1]["avg"], serde_json::Value::Null);
    let of_query = sql(dir.path(), &["SUMMARIZE SELECT name FROM 'rows.jsonl'", "--format", "json"], None);
    assert!(of_query.contains("\"null_percentage\":50.0"), "{of_query}");
}

#[test]
fn the_tables_of_a_folder_are_shown() {
    let dir = place();
    let shown = sql(dir.path(), &["SHOW TABLES", "--format", "csv"], None);
    assert_eq!(shown, "name,format,files,bytes\nnotes.txt,text,1,14\nrows.jsonl,json,1,41\ntrips/,csv,2,67\n");
    let some = sql(dir.path(), &["SHOW TABLES FROM trips LIKE '%a.csv'", "--format", "csv"], None);
    assert_eq!(some, "name,format,files,bytes\ntrips/a.csv,csv,1,38\n");
}

#[test]
fn the_statements_of_a_script_run_in_turn_until_one_fails() {
    let dir = place();
    std::fs::write(dir.path().join("q.sql"), "SELECT 1 AS a; -- one\nSELECT ';' AS b;\n").unwrap();
    assert_eq!(sql(dir.path(), &["-f", "q.sql", "--format", "csv"], None), "a\n1\n\nb\n\";\"\n");
    std::fs::write(dir.path().join("q.sql"), "SELECT 1 AS a;\n\nSELECT nothing\nFROM 'notes.txt'; SELECT 3").unwrap();
    let args = ["sql", "-f", "q.sql", "--format", "csv"];
    let failed = alone(dir.path(), &args, None);
    assert_eq!(String::from_utf8_lossy(&failed.stdout).lines().next(), Some("a"));
    assert!(!String::from_utf8_lossy(&failed.stdout).contains('3'), "it stops there");
    let told = complained(1, &args, failed);
    assert!(told.contains("statement 2 (line 3)") && told.contains("nothing"), "{told}");
    let args = ["sql", "SELECT 1; SELECT 2", "-o", "x.csv"];
    complained(2, &args, alone(dir.path(), &args, None));
}

#[test]
fn what_comes_through_a_pipe_is_a_table() {
    let dir = place();
    let csv = ["--format", "csv"];
    let of =
        |query: &str, input: &[u8], more: &[&str]| sql(dir.path(), &[&[query], &csv[..], more].concat(), Some(input));
    assert_eq!(of("SELECT sum(b) AS b FROM stdin", b"a,b\n1,2\n3,4\n", &[]), "b\n6\n");
    assert_eq!(of("SELECT sum(b) AS b FROM '-'", b"{\"a\":1,\"b\":2}\n", &[]), "b\n2\n");
    assert_eq!(of("SELECT count(*) AS n FROM stdin WHERE line LIKE '%t%'", b"one\ntwo\nthree\n", &[]), "n\n2\n");
    assert_eq!(of("SELECT max(a) AS a FROM '/dev/stdin'", b"a\n7\n", &["--stdin-format", "csv"]), "a\n7\n");
    let joined = "SELECT city FROM 'trips/a.csv' JOIN stdin USING (id)";
    assert_eq!(of(joined, b"id,x\n1,2\n", &[]), "city\nBern\n");
    let args = ["sql"];
    let told = complained(1, &args, alone(dir.path(), &args, Some(b"SELECT * FROM stdin")));
    assert!(told.contains("the query itself"), "{told}");
}

#[test]
fn explain_analyze_runs_the_query_and_tells_what_it_took() {
    let dir = place();
    let query = "EXPLAIN ANALYZE SELECT count(*) FROM 'trips/*.csv'";
    let taken = sql(dir.path(), &[query, "--format", "json"], None);
    let rows: Vec<serde_json::Value> = taken.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    let (stages, whole) = rows.split_at(rows.len() - 1);
    assert!(!stages.is_empty() && stages.iter().all(|stage| stage["tasks"].as_i64() > Some(0)), "{taken}");
    assert_eq!(whole[0]["rows"], 1, "{taken}");
    assert!(whole[0]["read_bytes"].as_i64() >= Some(67), "{taken}");
}

#[test]
fn what_is_not_done_is_refused_by_name() {
    let dir = place();
    for (query, name) in [
        ("SELECT * FROM 'notes.txt' TABLESAMPLE (BUCKET 1 OUT OF 4)", "TABLESAMPLE"),
        ("SELECT line FROM 'notes.txt' FOR UPDATE", "FOR UPDATE"),
        ("SHOW STATUS", "SHOW STATUS"),
        ("DROP TABLE x", "named nothing x"),
    ] {
        let args = ["sql", query];
        let told = complained(1, &args, alone(dir.path(), &args, None));
        assert!(told.contains(name) && told.contains("hint"), "{told}");
    }
}

#[test]
fn a_reader_that_has_seen_enough_ends_a_query_quietly() {
    let dir = place();
    let script =
        format!("'{}' sql 'SELECT value FROM generate_series(1, 3000000)' --format $0 | head -n 2", crate::mesh::SHOAL);
    for (format, first) in [("csv", "value\n1\n"), ("json", "{\"value\":1}\n{\"value\":2}\n")] {
        let script = format!("set -o pipefail; {script}");
        let output = isolated("bash")
            .args(["-c", &script, format])
            .current_dir(dir.path())
            .env("SHOAL_PEER", "")
            .output()
            .unwrap();
        assert_eq!(String::from_utf8_lossy(&output.stdout), first);
        assert_eq!((output.status.code(), String::from_utf8_lossy(&output.stderr).as_ref()), (Some(0), ""));
    }
}

/// What a process writes on its terminal.
struct Screen {
    bytes: std::sync::mpsc::Receiver<u8>,
}

impl Screen {
    fn of(mut terminal: impl std::io::Read + Send + 'static) -> Self {
        let (seen, bytes) = std::sync::mpsc::channel();
        std::thread::spawn(move || {
            let mut byte = [0];
            while terminal.read(&mut byte).is_ok_and(|read| read == 1) && seen.send(byte[0]).is_ok() {}
        });
        Self { bytes }
    }

    /// All up to and with `expected`.
    fn until(&self, expected: &str) -> String {
        let mut seen = Vec::new();
        while !String::from_utf8_lossy(&seen).ends_with(expected) {
            match self.bytes.recv_timeout(crate::mesh::PATIENCE) {
                Ok(byte) => seen.push(byte),
                Err(error) => panic!("{error} before {expected:?}: {}", String::from_utf8_lossy(&seen)),
            }
        }
        String::from_utf8_lossy(&seen).into_owned()
    }
}

#[test]
#[ignore = "needs script"]
fn on_a_terminal_statements_are_asked_for_and_remembered() {
    use std::io::Write;
    let dir = place();
    // It gives the command a terminal of its own.
    let script = isolated("script")
        .args(["-qec", &format!("'{}' sql", crate::mesh::SHOAL), "/dev/null"])
        .current_dir(dir.path())
        .env("TERM", "xterm")
        .env("XDG_STATE_HOME", dir.path().join("state"))
        .env("SHOAL_PEER", "")
        .stdin(std::process::Stdio::piped())
        .stdout(std::process::Stdio::piped())
        .spawn();
    let mut script = script.expect("script(1)");
    let (mut keys, screen) = (script.stdin.take().unwrap(), Screen::of(script.stdout.take().unwrap()));
    screen.until("shoal> ");
    keys.write_all(b"SELECT line\rFROM 'notes.txt' WHERE line LIKE 'th%';\r").unwrap();
    let answer = screen.until("1 row, ");
    assert!(answer.contains("| three |"), "{answer}");
    screen.until("shoal> ");
    keys.write_all(b"SELECT nothing;\r").unwrap();
    screen.until("error: ");
    screen.until("shoal> ");
    keys.write_all(b".quit\r").unwrap();
    assert!(script.wait().unwrap().success());
    let history = std::fs::read_to_string(dir.path().join("state/shoal/history")).unwrap();
    assert!(history.contains("FROM 'notes.txt'") && history.contains(".quit"), "{history}");
}

#[test]
fn macros_and_variables_reach_the_names_of_a_script() {
    let script = "CREATE TEMP MACRO kept() AS TABLE FROM t; CREATE TABLE t AS SELECT 2 AS id; \
                  CREATE VIEW v AS SELECT 'trips/a.csv' AS path; SET VARIABLE file = (FROM v); \
                  SELECT km, path FROM read_csv(getvariable('file')) JOIN kept() USING (id), v";
    check(place().path(), script, "km,path\n4.0,trips/a.csv\n");
}
