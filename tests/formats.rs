//! A file has the same rows on every way in, and rows are the same file on every way out.

use crate::http::ask;
use crate::mesh::{Mesh, Peer};

const COLUMNS: &str = "id BIGINT, city VARCHAR, amount DOUBLE, day DATE";
const ROWS: &str = "id,city,amount,day\n1,Köln,1250.5,2026-01-15\n2,,,2026-02-01\n";
const LINES: &str = r#"{"id": 1, "city": "Köln", "amount": 1250.5, "day": "2026-01-15"}
{"id": 2, "amount": null, "day": "2026-02-01"}
"#;

/// [`ROWS`] as people save them: a name, the text, and whether it can follow a plain file in one object.
const FILES: [(&str, &str, bool); 13] = [
    ("plain.csv", ROWS, true),
    ("excel.csv", "\u{feff}ID,City,Amount,Day\r\n1,Köln,1250.5,2026-01-15\r\n2,,\"\",2026-02-01", true),
    ("comments.csv", "# by hand\n\nid,city,amount,day\n1,Köln,1250.5,2026-01-15\n2,,,2026-02-01\n  \n", true),
    ("trailing.csv", "id,city,amount,day,\n1,Köln,1250.5,2026-01-15,\n2,,,2026-02-01,\n", true),
    ("returns.csv", "id,city,amount,day\r1,Köln,1250.5,2026-01-15\r2,,,2026-02-01\r", true),
    ("spelled.csv", "id,city,amount,day\n1,Köln,\"1,250.50\",2026-01-15\n2,,,2026-02-01\n", true),
    ("german.csv", "sep=;\nid;city;amount;day\n1;Köln;1.250,5;15.01.2026\n2;;;01.02.2026\n", false),
    ("tabs.tsv", "id\tcity\tamount\tday\n1\tKöln\t1250,5\t2026-01-15\n2\t\t\t2026-02-01\n", false),
    ("spaced.csv", "id, city, amount, day\n1, Köln, 1250.5, 2026-01-15\n2, , , 2026-02-01\n", false),
    ("latin-1.csv", ROWS, false),
    ("utf-16.csv", ROWS, false),
    ("plain.jsonl", LINES, true),
    ("utf-16.jsonl", LINES, false),
];

fn encode(name: &str, text: &str) -> Vec<u8> {
    match name.split('.').next() {
        Some("latin-1") => text.chars().map(|letter| letter as u8).collect(),
        Some("utf-16") => [0xfeff].into_iter().chain(text.encode_utf16()).flat_map(u16::to_le_bytes).collect(),
        _ => text.into(),
    }
}

fn sql(peer: &Peer, query: &str) -> String {
    peer.ok(&["sql", query, "--format", "csv"])
}

fn rows(peer: &Peer, table: &str) -> String {
    let values = "id AS id, city AS city, CAST(amount AS DOUBLE) AS amount, CAST(day AS DATE) AS day";
    sql(peer, &format!("SELECT {values} FROM {table} WHERE id > 0 ORDER BY 1"))
}

#[test]
fn a_file_gives_the_same_rows_by_a_query_an_insert_and_each_append() {
    let mesh = Mesh::of(1);
    let peer = &mesh.peers[0];
    for (n, (name, text, follows)) in FILES.into_iter().enumerate() {
        let bytes = encode(name, text);
        let (file, stored) = (mesh.file(name, &bytes), format!("in/{name}"));
        peer.ok(&["put", &file, &stored]);
        let script = format!(
            "CREATE TABLE t.inserted{n} ({COLUMNS}); CREATE TABLE t.appended{n} ({COLUMNS});
             CREATE SOURCE t.sent{n} ({COLUMNS}); CREATE SOURCE t.posted{n} ({COLUMNS});
             INSERT INTO t.inserted{n} BY NAME SELECT * FROM '{stored}'"
        );
        sql(peer, &script);
        peer.ok(&["append", &file, &format!("t.appended{n}")]);
        peer.ok(&["append", &file, &format!("t.sent{n}")]);
        let posted = ask(&peer.gateway, "POST", &format!("/v1/appends/t/posted{n}"), &["x-shoal: 1"], &bytes);
        assert_eq!(posted.status, 200, "{name}: {}", String::from_utf8_lossy(&posted.body));
        let tables = ["inserted", "appended", "sent", "posted"].map(|way| format!("t.{way}{n}"));
        for table in tables.into_iter().chain([format!("'{stored}'")]) {
            assert_eq!(rows(peer, &table), ROWS, "{name} in {table}");
        }

        let (object, first) = match name.ends_with("jsonl") {
            true => (format!("grown/{n}.jsonl"), r#"{"id": 0, "city": "Süd", "amount": 0.5, "day": "2026-01-01"}"#),
            false => (format!("grown/{n}.csv"), "id,city,amount,day\n0,Süd,0.5,2026-01-01"),
        };
        peer.ok(&["put", &mesh.file("first", first.as_bytes()), &object]);
        if follows {
            peer.ok(&["append", &file, &object]);
            assert_eq!(rows(peer, &format!("'{object}'")), ROWS, "{name} in an object");
        } else {
            peer.fails(1, &["append", &file, &object]);
            assert_eq!(peer.ok(&["cat", &object]), first, "{name}");
        }
    }
}

#[test]
fn both_copies_write_the_same_bytes_which_keep_null_and_the_empty_text_apart() {
    let mesh = Mesh::of(1);
    let peer = &mesh.peers[0];
    let values = "FROM (VALUES (1, '', [1]), (2, NULL, NULL), (3, 'a;~b', [2, 3])) t(n, word, items) ORDER BY n";
    for (name, columns, options, reader) in [
        ("a.csv", "*", "", "read_csv('#')"),
        ("b.csv", "*", "(NULL 'NA', DELIMITER ';', QUOTE '~')", "read_csv('#', nullstr => 'NA', quote => '~')"),
        ("c.tsv", "*", "WITH (HEADER)", "read_csv('#')"),
        ("d.csv", "word", "CSV HEADER NULL AS 'NA'", "read_csv('#', nullstr => 'NA')"),
        ("e.jsonl", "*", "", "read_json('#')"),
    ] {
        let (local, stored) = (mesh.path(name), format!("out/{name}"));
        for (target, path, place) in
            [(local.clone(), &local, &["--local"][..]), (format!("shoal://{stored}"), &stored, &[])]
        {
            let copy = format!("COPY (SELECT {columns} {values}) TO '{target}'");
            sql(peer, &format!("{copy} {options}"));
            let counts = "count(*) AS n, count(word) AS words, count(*) FILTER (WHERE word = '') AS blank";
            let read = format!("SELECT {counts} FROM {}", reader.replace('#', path));
            let counted = peer.ok(&[&["sql", &read, "--format", "csv"], place].concat());
            assert_eq!(counted, "n,words,blank\n3,2,1\n", "{target}");
            for (wrong, said) in REFUSED.iter().filter(|_| name == "a.csv") {
                assert!(peer.fails(1, &["sql", &format!("{copy} {wrong}")]).contains(said), "{target} {wrong}");
            }
        }
        assert_eq!(peer.ok(&["cat", &stored]), std::fs::read_to_string(&local).unwrap(), "{name}");
    }
}

/// Options that a `COPY` to an existing CSV refuses, and its words.
const REFUSED: [(&str, &str); 5] = [
    ("(OVERWRITE false)", "exists already"),
    ("(SEP ';', DELIMITER '|')", "twice"),
    ("(SHEET 'x')", "does not apply"),
    ("(COMPRESSION snappy)", "COMPRESSION snappy"),
    ("(FORCE_QUOTE n)", "no option FORCE_QUOTE"),
];

#[test]
fn a_peers_copy_compresses_and_escapes_formulas() {
    let mesh = Mesh::of(1);
    let peer = &mesh.peers[0];
    for (target, options, file, start) in [
        ("a.csv.gz", "", "a.csv.gz", &[0x1f, 0x8b]),
        ("b.tsv.zst", "-- a comment", "b.tsv.zst", &[0x28, 0xb5]),
        ("c/", "(FORMAT csv, COMPRESSION gzip)", "c/part-rest-0000.csv.gz", &[0x1f, 0x8b]),
        ("d.csv", "CSV HEADER", "d.csv", b"n,"),
    ] {
        let copy = format!("COPY (SELECT 1 AS n, '=1+1' AS f) TO 'shoal://out/{target}' {options}");
        peer.ok(&["sql", &copy, "--escape-formulas"]);
        assert!(peer.shoal(&["cat", &format!("out/{file}")]).stdout.starts_with(start), "{target}");
        assert_eq!(sql(peer, &format!("FROM 'shoal://out/{target}'")), "n,f\n1,'=1+1\n", "{target}");
    }
    peer.ok(&["sql", "COPY (SELECT '=1' AS f) TO 'shoal://out/e.jsonl.gz'", "--escape-formulas"]);
    assert_eq!(sql(peer, "FROM 'out/e.jsonl.gz'"), "f\n=1\n");
}

#[test]
fn an_append_with_a_row_that_a_query_refuses_leaves_the_object_as_it_is() {
    let mesh = Mesh::of(1);
    let peer = &mesh.peers[0];
    for (name, row, bad, said) in
        [("a.csv", "1,2\n", "3\n", "row 30001"), ("b.jsonl", "{\"a\": 1}\n", "{\"a\": }\n", "line 30001")]
    {
        let object = format!("grown/{name}");
        peer.ok(&["put", &mesh.file(name, row.as_bytes()), &object]);
        let more = mesh.file(name, (row.repeat(30_000) + bad + row).as_bytes());
        assert!(peer.fails(1, &["append", &more, &object]).contains(said), "{name}");
        assert_eq!(peer.ok(&["cat", &object]), row);
        peer.ok(&["append", "--as-is", &more, &object]);
    }
}

#[test]
fn rows_for_a_table_never_become_an_object_of_its_name() {
    let mesh = Mesh::of(1);
    let (peer, file) = (&mesh.peers[0], mesh.file("a.csv", b"flag,code\nTRUE,1.50\n"));
    sql(peer, "CREATE TABLE s.t (flag VARCHAR, code VARCHAR)");
    let status = |method, name: &str, guard| {
        ask(&peer.gateway, method, &format!("/v1/objects/{name}"), &["x-shoal: 1", guard], b"1").status
    };
    assert_eq!([status("PUT", "s/t", "x-other: 1"), status("POST", "s/t", "x-other: 1")], [400, 400]);
    assert_eq!(status("PUT", "s/t/a.csv", "x-shoal-guard: folders"), 400);
    assert_eq!(status("PUT", "s/u/a.csv", "x-shoal-guard: folders"), 201);
    sql(peer, "DROP TABLE s.t");
    for name in ["s/t", "s.t"] {
        assert!(peer.fails(1, &["append", &file, name]).contains("UNDROP TABLE s.t"), "{name}");
    }
    peer.ok(&["append", &file, "s/other"]);
    sql(peer, "UNDROP TABLE s.t");
    peer.ok(&["append", &file, "s/t"]);
    assert_eq!(sql(peer, "FROM s.t"), "flag,code\nTRUE,1.50\n");
}

#[test]
fn a_table_takes_back_what_copy_wrote_of_it() {
    let mesh = Mesh::of(1);
    let peer = &mesh.peers[0];
    let row = "[1, NULL] AS items, {'a': 'x', 'b': [DATE '2026-01-15']} AS pair, MAP {'k': 0.5} AS named, '1.50' AS code, \
               '123456789012345678.25'::DECIMAL(20, 2) AS total";
    sql(peer, &format!("CREATE TABLE s.t AS SELECT {row}"));
    let rows = sql(peer, "FROM s.t");
    for file in ["a.csv", "b.jsonl"].map(|name| mesh.path(name)) {
        sql(peer, &format!("COPY s.t TO '{file}'; TRUNCATE s.t"));
        peer.ok(&["append", &file, "s.t"]);
        assert_eq!(sql(peer, "FROM s.t"), rows, "{file}");
    }
}

#[test]
fn a_table_takes_a_workbook_and_a_source_says_how_to_send_one() {
    let mesh = Mesh::of(1);
    let (peer, workbook) = (&mesh.peers[0], mesh.path("a.xlsx"));
    sql(peer, "CREATE TABLE s.t (n BIGINT, who VARCHAR); CREATE SOURCE s.live (n BIGINT, who VARCHAR)");
    sql(peer, &format!("COPY (SELECT 1 AS n, 'a' AS who) TO '{workbook}'"));
    peer.ok(&["append", &workbook, &mesh.file("none.json", b"[ ]\n"), "s.t"]);
    assert_eq!(sql(peer, "FROM s.t"), "n,who\n1,a\n");
    assert!(peer.fails(1, &["append", &workbook, "s.live"]).contains("--format arrow | shoal append s/live"));
    peer.ok(&["put", &mesh.file("a.csv", b"n;who\n0;b\n"), "grown/a.csv"]);
    assert!(peer.fails(1, &["append", &workbook, "grown/a.csv"]).contains("is a workbook"));
    let other_order = mesh.file("b.csv", b"who,n\na,1\n");
    assert!(peer.fails(1, &["append", &other_order, "grown/a.csv"]).contains("(DELIMITER ';')"));
    let said = peer.fails(1, &["append", &mesh.file("short.csv", b"n,who\n1,a\n2,b\n3\n"), "s.t"]);
    assert!(said.contains("short.csv") && said.contains("| shoal append s/t") && !said.contains("staging"), "{said}");
}

#[test]
fn a_copy_that_cannot_be_made_says_what_to_write_instead() {
    let mesh = Mesh::of(1);
    for (copy, said) in [
        ("COPY s.t FROM 'a.csv' (HEADER) WHERE n > 1", "INSERT INTO"),
        ("COPY (SELECT INTERVAL 1 DAY AS span) TO 'shoal://out/a.parquet'", "CAST(\"span\" AS VARCHAR)"),
    ] {
        assert!(mesh.peers[0].fails(1, &["sql", copy]).contains(said), "{copy}");
    }
}
