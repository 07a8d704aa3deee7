//! JSON as programs write it: each value is given as it was written.

use std::sync::Arc;

use shoal_types::Error;

use super::mesh::Mesh;

async fn answer(mesh: &Arc<Mesh>, sql: &str) -> String {
    let answer = mesh.sql(sql).await.unwrap();
    let batches = answer.batches.iter().map(|batch| {
        let mut text = arrow::csv::WriterBuilder::new().with_header(false).build(Vec::new());
        text.write(batch).unwrap();
        String::from_utf8(text.into_inner()).unwrap()
    });
    batches.collect::<String>().trim_end().replace('\n', " ")
}

#[tokio::test]
async fn arrays_and_objects_over_many_lines_are_rows_however_they_were_cut() {
    let rows = |open: &str, between: &str, close: &str| {
        let row = |at: usize| {
            format!("  {{\n    \"z\": {at},\n    \"in\": [\n      {{\"a\": 7}}\n    ], \"a\": \"é{at}\"\n  }}")
        };
        format!("{open}{}{close}", (0..2000).map(row).collect::<Vec<_>>().join(between))
    };
    let mesh = Mesh::new(2);
    mesh.put("b/array.json", rows("[\n", ",\n", "\n]\n"));
    mesh.put("b/line.json", rows("[", ",", "]").replace('\n', ""));
    mesh.put("b/objects.json", rows("", "\n", "\n"));
    assert!(mesh.chunks_of("b/array.json") > 2);
    for table in ["array", "line", "objects"] {
        let sql = format!("SELECT count(*), sum(z), max(a) FROM 'b/{table}.json'");
        assert_eq!(answer(&mesh, &sql).await, "2000,1999000,é999", "{table}");
        let first = mesh.sql(&format!("SELECT * FROM 'b/{table}.json' WHERE z = 0")).await.unwrap();
        let names: Vec<_> = first.schema.fields().iter().map(|field| field.name().clone()).collect();
        assert_eq!(names, ["z", "in", "a"], "{table}");
    }
}

#[tokio::test]
async fn values_are_given_as_they_were_written() {
    let mesh = Mesh::new(1);
    mesh.put(
        "b/v.jsonl",
        r#"{"n": 1, "id": 5, "f": 1, "mixed": 1, "o": {"x": 1}, "zip": "01220", "twice": 1, "twice": 2, "nan": NaN}
           {"n": 2, "id": 18446744073709551617, "f": 0.5, "mixed": "a", "o": {"y": "\u00e9\n"}, "zip": null}
           {"n": 3, "f": 1e3, "mixed": {"k": [1, 2.50]}, "o": null, "zip": "7"}"#,
    );
    let sql = "SELECT id, f, mixed, o['x'], zip, twice, nan FROM 'b/v.jsonl' ORDER BY n";
    let expected = r#"5,1.0,1,1,01220,2,NaN 18446744073709551617,0.5,a,,,, ,1000.0,"{""k"": [1, 2.50]}",,7,,"#;
    assert_eq!(answer(&mesh, sql).await, expected);
    assert_eq!(answer(&mesh, "SELECT o['y'] = 'é' || chr(10) FROM 'b/v.jsonl' WHERE n = 2").await, "true");
}

#[tokio::test]
async fn files_with_other_members_are_one_table() {
    let mesh = Mesh::new(2);
    mesh.put("b/1.jsonl", "{\"id\": 1, \"user\": {\"name\": \"Ada\"}, \"w\": null}\n");
    mesh.put("b/2.jsonl", "{\"id\": 2, \"user\": {\"team\": \"red\", \"name\": \"Ivo\"}, \"w\": 0.5}\n{\"id\": 3}\n");
    let sql = "SELECT id, user['name'], user['team'], w FROM 'b/*.jsonl' ORDER BY id";
    assert_eq!(answer(&mesh, sql).await, "1,Ada,, 2,Ivo,red,0.5 3,,,");
}

#[tokio::test]
async fn what_is_no_json_names_its_line() {
    let mesh = Mesh::new(1);
    for (text, line) in [
        ("{\"a\": 1}\n{\"a\": 2,}\n{\"a\": 3}\n", "line 2: "),
        ("[{\"a\": 1}\n", "its array does not end"),
        ("{'a': 1}\n", "line 1: it should have a name in quotes"),
        ("{\"a\": 1}\n5\n", "line 2: a row is an object"),
        ("{\"a\": 1}\n{\"a\": ", "line 2: "),
    ] {
        mesh.put("b/t.json", text);
        let Err(Error::BadData { what, .. }) = mesh.sql("SELECT sum(a) FROM 'b/t.json'").await else {
            panic!("{text}")
        };
        assert!(what.contains(line), "{text}: {what}");
    }
}

#[tokio::test]
async fn values_that_no_sample_had_widen_their_columns() {
    let mesh = Mesh::new(2);
    let rows: String =
        (0..60_000).map(|at| format!("{{\"id\":{at},\"v\":1,\"late\":null,\"o\":{{\"n\":1}}}}\n")).collect();
    let end: String = (0..60_000).map(|at| format!("{{\"id\":{at},\"v\":2,\"o\":{{}}}}\n")).collect();
    mesh.put(
        "b/t.jsonl",
        format!("{rows}{{\"id\": 7, \"v\": 0.5, \"late\": 10, \"o\": {{\"n\": \"x\"}}}}\n{{\"late\": 9}}\n{end}"),
    );
    let sql = "SELECT sum(v), max(late), max(o['n']::VARCHAR) FROM 'b/t.jsonl'";
    assert_eq!(answer(&mesh, sql).await, "180000.5,10,x");
}

/// Rows of which one in the midst, where no sample is taken, has other members.
fn with_odd(odd: &str) -> String {
    let rows = |from: usize| -> String {
        (from..from + 60_000).map(|at| format!("{{\"id\":{at},\"o\":{{\"n\":1}}}}\n")).collect()
    };
    format!("{}{odd}\n{}", rows(0), rows(60_000))
}

// A member that no sample had was no column, and nobody was told.
#[tokio::test]
async fn a_member_that_no_sample_had_is_a_column_wherever_it_is_asked_for() {
    let mesh = Mesh::new(2);
    mesh.put("b/t.jsonl", with_odd(r#"{"id": 7, "Late": 0.5, "o": {"n": 2, "new": "x"}, "more": {"a": 1}}"#));
    let odd = mesh.sql("SELECT * FROM 'b/t.jsonl' WHERE id = 7 ORDER BY late").await.unwrap();
    let names: Vec<_> = odd.schema.fields().iter().map(|field| field.name().clone()).collect();
    assert_eq!((names, odd.rows()), (["id", "o", "Late", "more"].map(String::from).to_vec(), 2));
    assert_eq!(answer(&mesh, "SELECT sum(late), count(*), max(o['new']) FROM 'b/t.jsonl'").await, "0.5,120001,x");
    assert_eq!(answer(&mesh, "SELECT more.a FROM 'b/t.jsonl' WHERE more IS NOT NULL").await, "1");
    let Err(Error::Invalid { what, .. }) = mesh.sql("SELECT latest FROM 'b/t.jsonl'").await else { panic!() };
    assert!(what.contains("there is no column latest"), "{what}");
}

#[tokio::test]
async fn columns_and_types_may_be_told_of_members_that_are_rare() {
    let mesh = Mesh::new(1);
    mesh.put("b/t.jsonl", with_odd(r#"{"id": 7, "late": 12, "o": {}}"#));
    let only = "read_json('b/t.jsonl', columns => {'late': 'VARCHAR', 'never': 'DATE', 'id': 'INTEGER'})";
    assert_eq!(answer(&mesh, &format!("SELECT * FROM {only} WHERE late IS NOT NULL")).await, "12,,7");
    assert_eq!(
        answer(&mesh, "SELECT max(late) FROM read_json('b/t.jsonl', types => {'late': 'DOUBLE'})").await,
        "12.0"
    );
}

#[tokio::test]
async fn lines_that_are_no_json_are_left_out_if_so_told() {
    let mesh = Mesh::new(1);
    mesh.put(
        "b/t.log",
        "[INFO] starts\n{\"a\": 1}\n{\"a\": \n{\"a\": 2, \"b\": \"x\"}\n\nat Main.java:7\n{\"a\": \"no\"}\n{\"a\": 3}",
    );
    let read =
        |options: &str| format!("SELECT sum(a), max(b) FROM read_json('b/t.log', types => {{'a': 'BIGINT'}}{options})");
    assert_eq!(answer(&mesh, &read(", ignore_errors => true")).await, "6,x");
    assert!(matches!(mesh.sql(&read("")).await, Err(Error::BadData { .. })));
}

#[tokio::test]
async fn directories_and_names_of_text_files_are_columns_too() {
    let mesh = Mesh::new(2);
    mesh.put("l/day=2026-01-31/a.jsonl", "{\"v\": 1}\n{\"v\": 2}\n");
    mesh.put("l/day=2026-02-01/a.jsonl", "{\"v\": 3}\n");
    mesh.put("c/at=x%20y/a.csv", "v,w\n1,2\n");
    let sql = "SELECT * FROM 'l/*/*.jsonl' WHERE day >= '2026-02-01'";
    assert_eq!(answer(&mesh, sql).await, "3,2026-02-01");
    assert_eq!(
        answer(&mesh, "SELECT day, count(*) FROM 'l/*/*.jsonl' GROUP BY day ORDER BY day").await,
        "2026-01-31,2 2026-02-01,1"
    );
    assert_eq!(answer(&mesh, "SELECT at, w FROM 'c/*/*.csv'").await, "x y,2");
    let sql = "SELECT * FROM read_csv('c/*/*.csv', hive_partitioning => false, filename => true)";
    assert_eq!(answer(&mesh, sql).await, "1,2,c/at=x%20y/a.csv");
}
