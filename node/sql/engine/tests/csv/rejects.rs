//! The rows that `ignore_errors` skips are counted, and can be listed.

use std::sync::Arc;

use shoal_sql::Session;
use shoal_types::Error;

use super::meshes;
use crate::mesh::Mesh;

/// Returns the rows of a statement, and the notice of its answer.
async fn answer(mesh: &Arc<Mesh>, sql: &str) -> (Vec<String>, String) {
    let answer = mesh.sql(sql).await.unwrap_or_else(|error| panic!("{sql}: {error:?}"));
    (answer.lines(), answer.schema.metadata().get(Session::WARNING_KEY).cloned().unwrap_or_default())
}

fn query_in(notice: &str) -> &str {
    notice.split_once("to list them: ").unwrap().1
}

#[tokio::test]
async fn every_query_skips_and_counts_the_same_rows_on_any_mesh() {
    let csv = |id: usize| match id % 1000 {
        7 => format!("{id},x\n"),
        8 => format!("{id},1,2\n"),
        _ => format!("{id},1\n"),
    };
    let json = |id: usize| match id % 1000 {
        7 => format!("{{\"id\": {id}, \"n\": \"x\"}}\n"),
        8 => format!("{{\"id\": {id}, \n"),
        _ => format!("{{\"id\": {id}, \"n\": 1}}\n"),
    };
    for (name, reader, text, first_line) in [
        ("b/t.csv", "read_csv", "id,n\n".to_owned() + &(0..10_000).map(csv).collect::<String>(), 9),
        ("b/t.jsonl", "read_json", (0..10_000).map(json).collect(), 8),
    ] {
        let table = format!("{reader}('{name}', types => {{'n': 'INTEGER'}}, ignore_errors => true)");
        let mut notices = Vec::new();
        for mesh in meshes() {
            mesh.put(name, text.clone());
            for value in ["count(*)", "count(id)", "sum(n)", "(SELECT count(*) FROM T) + min(id)"] {
                let (rows, notice) =
                    answer(&mesh, &format!("SELECT {value} FROM T").replace(" T", &format!(" {table}"))).await;
                assert_eq!(rows, ["9980"], "{value} of {name}");
                notices.push(notice);
            }
            let listed = format!("SELECT count(*), count(column_name), min(line), max(line) {}", query_in(&notices[0]));
            assert_eq!(mesh.lines(&listed).await, [format!("20,10,{first_line},{}", first_line + 9001)]);
        }
        notices.dedup();
        assert!(matches!(&notices[..], [one] if one.starts_with("skipped 20 of 10000 rows")), "{notices:?}");
    }
}

#[tokio::test]
async fn the_rejects_of_a_copy_are_stored_as_they_were_written() {
    let mesh = Mesh::new(1);
    mesh.put("b/t.csv", "n,note\r\n1,\"two\r\nlines\"\r\n\r\nx,\"a\"\"b\"\r\n3,c\r\n4");
    mesh.lines("CREATE TABLE s.t (n INT, note VARCHAR)").await;
    let (summary, notice) = answer(&mesh, "COPY s.t FROM 'b/t.csv' (IGNORE_ERRORS)").await;
    assert_eq!(summary, ["s.t,1,2,0,0"]);
    assert!(notice.starts_with("skipped 2 of 4 rows of 'b/t.csv'"), "{notice}");
    mesh.lines(&format!("CREATE TABLE s.rejects AS {}", query_in(&notice))).await;
    let stored = "SELECT file, line, column_name, error LIKE '%field%', replace(record, '\"', '|') FROM s.rejects";
    let wanted = ["b/t.csv,5,n,false,\"x,|a||b|\"", "b/t.csv,7,,true,4"];
    assert_eq!(mesh.lines(&format!("{stored} ORDER BY line")).await, wanted);
}

#[tokio::test]
async fn an_object_that_does_not_fit_is_skipped_whole() {
    let mesh = Mesh::new(1);
    mesh.put("b/t.json", "[{\"n\": 1},\n {\"n\": \"x\",\n  \"inner\":\n  {\"n\": 5}},\n {\"n\": 2}]");
    let read = "read_json('b/t.json', columns => {'n': 'BIGINT'}, ignore_errors => true)";
    let (rows, notice) = answer(&mesh, &format!("SELECT sum(n) FROM {read}")).await;
    assert_eq!(rows, ["3"]);
    assert_eq!(mesh.lines(&format!("SELECT line, column_name {}", query_in(&notice))).await, ["2,n"]);
}

#[tokio::test]
async fn only_files_that_are_read_count_and_skipping_all_their_rows_is_an_error() {
    let mesh = Mesh::new(1);
    mesh.put("b/p=1/t.csv", "n\n1\n");
    mesh.put("b/p=2/t.csv", "n\nx\ny\n");
    let sum = "SELECT sum(n) FROM read_csv('b/*/t.csv', types => ['INTEGER'], ignore_errors => true)";
    assert_eq!(answer(&mesh, &format!("{sum} WHERE p = 1")).await, (vec!["1".to_owned()], String::new()));
    assert!(answer(&mesh, sum).await.1.starts_with("skipped 2 of 3 rows"));
    let Err(Error::BadData { what, hint, .. }) = mesh.sql(&format!("{sum} WHERE p = 2")).await else { panic!() };
    assert!(what.contains("every row (2)"), "{what}");
    assert_eq!(mesh.lines(&format!("SELECT record {} ORDER BY line", query_in(&hint))).await, ["x", "y"]);
}

#[tokio::test]
async fn a_copy_that_skips_rows_rounds_no_decimal() {
    let mesh = Mesh::new(1);
    mesh.put("b/large.csv", "n\n1.5\n123456\n");
    mesh.put("b/fine.csv", "n\n2.55\n");
    mesh.lines("CREATE TABLE s.t (n DECIMAL(5, 1))").await;
    assert!(answer(&mesh, "COPY s.t FROM 'b/large.csv' (IGNORE_ERRORS)").await.1.starts_with("skipped 1 of 2 rows"));
    assert!(mesh.sql("COPY s.t FROM 'b/fine.csv' (IGNORE_ERRORS)").await.is_err());
    assert_eq!(mesh.lines("FROM s.t").await, ["1.5"]);
}
