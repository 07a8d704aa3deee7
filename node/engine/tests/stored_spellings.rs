//! A table whose text columns spell dates and numbers answers as its typed twin does, after any writes.

use std::sync::Arc;

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use shoal_sql::Session;

use super::mesh::Mesh;
use super::seeds;

const SPELLED: &str = "id;day;kg\n1;01/20/2026;1.250,125\n2;12/01/2025;2,375\n3;1/20/2026;0,5\n4;02/03/2026;1.250\n";
const MORE: &str = "id,day,kg\n5,01/20/2026,2.375\n6,11/30/2025,NA\n";
const TYPED: &str = "id,day,kg\n1,2026-01-20,1250.125\n2,2025-12-01,2.375\n3,2026-01-20,0.5\n4,2026-02-03,1250\n";

/// Each write with its twin's, which is empty if it changes no value.
const WRITES: [(&str, &str); 17] = [
    ("INSERT INTO T VALUES (7, DATE '2026-01-20', 2.375)", "INSERT INTO T VALUES (7, DATE '2026-01-20', 2.375)"),
    ("INSERT INTO T SELECT 8, DATE '2025-02-01', 1.5 + 0.625", "INSERT INTO T VALUES (8, DATE '2025-02-01', 2.125)"),
    ("INSERT INTO T FROM 'b/more.csv' WHERE day >= '2026-01-01'", "INSERT INTO T VALUES (5, DATE '2026-01-20', 2.375)"),
    ("INSERT OVERWRITE T VALUES (9, '2026-03-02', 1.125)", "INSERT OVERWRITE T VALUES (9, '2026-03-02', 1.125)"),
    ("UPDATE T SET kg = 4.125 WHERE id = 2", "UPDATE T SET kg = 4.125 WHERE id = 2"),
    ("UPDATE T SET kg = kg::DOUBLE * 3 WHERE id > 1", "UPDATE T SET kg = kg * 3 WHERE id > 1"),
    ("UPDATE T SET kg = 2.375", "UPDATE T SET kg = 2.375"),
    ("UPDATE T SET kg = CAST(kg AS DOUBLE)", ""),
    ("UPDATE T SET kg = trim(kg), day = trim(day)", ""),
    ("UPDATE T SET day = strftime(CAST(day AS DATE), '%d/%m/%Y')", ""),
    ("UPDATE T SET day = strftime(CAST(day AS DATE), '%Y-%m-%d')", ""),
    ("UPDATE T SET day = CAST(day AS DATE) WHERE id < 3", ""),
    ("DELETE FROM T WHERE id = 1", "DELETE FROM T WHERE id = 1"),
    (MERGE, MERGE),
    (CHOSEN, CHOSEN),
    ("UPDATE T SET day = DATE '2026-03-02' WHERE id = 4", "UPDATE T SET day = DATE '2026-03-02' WHERE id = 4"),
    ("UPDATE T SET kg = NULL WHERE id = 3", "UPDATE T SET kg = NULL WHERE id = 3"),
];

const MERGE: &str = "MERGE INTO T t USING (VALUES (2, 7.125), (10, 3.375)) v(id, kg) ON t.id = v.id \
                     WHEN MATCHED THEN UPDATE SET kg = v.kg WHEN NOT MATCHED THEN INSERT (id, kg) VALUES (v.id, v.kg)";

const CHOSEN: &str = "UPDATE T SET kg = CASE WHEN id = 3 THEN 1.125 ELSE kg END";

const QUERIES: [&str; 8] = [
    "SELECT id, CAST(kg AS DOUBLE), CAST(day AS DATE) FROM T ORDER BY 1, 2, 3",
    "SELECT id FROM T WHERE day >= '2026-01-01' AND kg > 1 ORDER BY id",
    "SELECT id FROM T ORDER BY kg, day, id",
    "SELECT count(*) AS n FROM T GROUP BY day ORDER BY n",
    "SELECT count(DISTINCT day), count(*) FROM T",
    "SELECT count(*) FROM T a JOIN T b USING (day)",
    "SELECT id, count(*) OVER (PARTITION BY day) FROM T ORDER BY 1, 2",
    "SELECT id FROM T WHERE day IN (SELECT day FROM T WHERE id = 3) ORDER BY id",
];

async fn twins() -> Arc<Mesh> {
    let mesh = Mesh::new(1);
    for (name, text) in [("spelled", SPELLED), ("typed", TYPED), ("more", MORE)] {
        mesh.put(&format!("b/{name}.csv"), text);
    }
    for name in ["spelled", "typed"] {
        mesh.lines(&format!("CREATE TABLE s.{name} AS FROM 'b/{name}.csv'")).await;
    }
    mesh
}

fn on(table: &str, sql: &str) -> String {
    format!("{sql} ").replace(" T ", &format!(" s.{table} "))
}

async fn check_writes(writes: &[(&str, &str)]) {
    let mesh = twins().await;
    for (spelled, typed) in writes {
        mesh.lines(&on("spelled", spelled)).await;
        if !typed.is_empty() {
            mesh.lines(&on("typed", typed)).await;
        }
    }
    for query in QUERIES {
        let answer =
            mesh.sql(&on("spelled", query)).await.unwrap_or_else(|error| panic!("{writes:?}: {query}: {error}"));
        assert_eq!(answer.lines(), mesh.lines(&on("typed", query)).await, "{writes:?}: {query}");
        assert_eq!(answer.warning(), None, "{writes:?}: {query}");
    }
}

#[tokio::test]
async fn each_write_leaves_the_answers_of_the_typed_twin() {
    check_writes(&[]).await;
    for write in WRITES {
        check_writes(&[write]).await;
    }
}

#[tokio::test]
async fn so_do_random_sequences_of_writes() {
    // A file in another format is refused, so the sequences keep the order of day and month.
    let writes: Vec<_> = WRITES.into_iter().filter(|(sql, _)| !sql.contains("%d/%m")).collect();
    for seed in seeds::sample_of(3, 0..100) {
        let mut random = StdRng::seed_from_u64(seed);
        check_writes(&[(); 3].map(|()| writes[random.random_range(0..writes.len())])).await;
    }
}

#[tokio::test]
async fn a_format_goes_with_its_last_row_and_a_mixed_column_is_refused() {
    const CLEAN: &str = "UPDATE s.spelled SET kg = replace(replace(kg, '.', ''), ',', '.')";
    const WEIGHTS: &str = "SELECT kg, CAST(kg AS DOUBLE) FROM s.spelled ORDER BY id";
    let cleaned = ["1250.125,1250.125", "2.375,2.375", "0.5,0.5", "1250,1250.0"];
    for condition in ["", "WHERE id > 0"] {
        let mesh = twins().await;
        mesh.lines(&format!("{CLEAN} {condition}")).await;
        assert_eq!(mesh.lines(WEIGHTS).await, cleaned, "{condition}");
    }
    let mesh = twins().await;
    mesh.lines(&format!("{CLEAN} WHERE id = 2")).await;
    let error = mesh.sql(WEIGHTS).await.err().unwrap();
    assert!(error.to_string().contains("decimal points and decimal commas"), "{error}");
    mesh.lines(&format!("{CLEAN} WHERE id <> 2")).await;
    assert_eq!(mesh.lines(WEIGHTS).await, cleaned);
}

#[tokio::test]
async fn a_column_is_mixed_until_its_last_row_is_cleaned() {
    const CLEANED: &str = "replace(replace(kg, '.', ''), ',', '.')";
    const WEIGHTS: &str = "SELECT CAST(kg AS DOUBLE) FROM s.spelled ORDER BY id";
    let mesh = twins().await;
    for sql in [
        format!("kg = CASE WHEN id = 2 THEN {CLEANED} ELSE kg END"),
        "kg = kg".to_owned(),
        format!("kg = {CLEANED} WHERE id = 4"),
        format!("kg = {CLEANED} WHERE id = 1"),
    ] {
        mesh.lines(&format!("UPDATE s.spelled SET {sql}")).await;
        let error = mesh.sql(WEIGHTS).await.err().unwrap().to_string();
        assert!(error.contains("s.spelled") && error.contains("decimal points and decimal commas"), "{sql}: {error}");
    }
    mesh.lines(&format!("UPDATE s.spelled SET kg = {CLEANED} WHERE id = 3")).await;
    assert_eq!(mesh.lines(WEIGHTS).await, ["1250.125", "2.375", "0.5", "1250.0"]);
}

#[tokio::test]
async fn a_later_load_brings_a_format_back() {
    let load = ("INSERT INTO T FROM 'b/spelled.csv'", "INSERT INTO T FROM 'b/typed.csv'");
    let same = |sql| (sql, sql);
    check_writes(&[same("UPDATE T SET kg = NULL, day = NULL"), load]).await;
    check_writes(&[same("UPDATE T SET kg = 5, day = CAST(day AS DATE)"), load]).await;
    check_writes(&[same("TRUNCATE T"), same("INSERT INTO T VALUES (9, DATE '2026-01-01', 9)"), load]).await;

    let merge = "MERGE INTO T t USING (SELECT id + 10 AS id, day, kg FROM 'b/spelled.csv') n ON t.id = n.id";
    for write in [
        load.0.to_owned(),
        format!("{merge} WHEN NOT MATCHED THEN INSERT *"),
        format!("{merge} WHEN MATCHED THEN UPDATE SET * WHEN NOT MATCHED THEN INSERT *"),
    ] {
        let mesh = twins().await;
        for sql in ["UPDATE T SET kg = CAST(kg AS DOUBLE)", &write] {
            mesh.lines(&on("spelled", sql)).await;
        }
        let error = mesh.sql(&on("spelled", QUERIES[0])).await.err().unwrap_or_else(|| panic!("{write}"));
        assert!(error.to_string().contains("decimal points and decimal commas"), "{write}: {error}");
    }
}

#[tokio::test]
async fn a_given_string_is_read_in_the_format_of_its_column() {
    let corrected = "UPDATE T SET day = '2026-03-02' WHERE id = 4";
    check_writes(&[("UPDATE T SET day = '03/02/2026' WHERE id = 4", corrected)]).await;

    let mesh = twins().await;
    for (value, is_warned) in [("'2.375'", true), ("2.375", false), ("'2.375,5'", false), ("'2375'", false)] {
        let answer = mesh.sql(&format!("INSERT INTO s.spelled (kg) VALUES ({value})")).await.unwrap();
        assert_eq!(answer.warning().is_some(), is_warned, "{value}");
    }
}

#[tokio::test]
async fn a_change_of_format_conflicts_with_a_concurrent_insert() {
    let (mesh, mut session) = (twins().await, Session::default());
    for sql in ["BEGIN", "UPDATE s.spelled SET kg = CAST(kg AS DOUBLE)"] {
        mesh.sql_in(&mut session, sql).await.unwrap();
    }
    mesh.lines("INSERT INTO s.spelled (id, kg) VALUES (9, '1,125')").await;
    let error = mesh.sql_in(&mut session, "COMMIT").await.err().unwrap();
    assert!(error.to_string().contains("conflict"), "{error}");
    assert_eq!(mesh.lines("SELECT CAST(kg AS DOUBLE) FROM s.spelled WHERE id = 9").await, ["1.125"]);
}

#[tokio::test]
async fn a_date_is_found_by_any_of_its_spellings() {
    let mesh = twins().await;
    mesh.lines("INSERT INTO s.spelled FROM 'b/more.csv' WHERE day >= '2026-01-01'").await;
    for condition in ["day = '01/20/2026'", "day IN ('1/20/2026')", "day = '2026-01-20'"] {
        assert_eq!(
            mesh.lines(&format!("SELECT id FROM s.spelled WHERE {condition} ORDER BY id")).await,
            ["1", "3", "5"]
        );
    }
}

#[tokio::test]
async fn an_empty_table_takes_the_format_of_its_new_rows() {
    let mesh = twins().await;
    mesh.put("b/other.csv", "id,day,kg\n1,20/01/2026,\"1,250.5\"\n2,02/03/2026,2.375\n");
    for sql in ["TRUNCATE s.spelled", "INSERT INTO s.spelled FROM 'b/other.csv'"] {
        mesh.lines(sql).await;
    }
    assert_eq!(mesh.lines(&on("spelled", QUERIES[0])).await, ["1,1250.5,2026-01-20", "2,2.375,2026-03-02"]);
}

#[tokio::test]
async fn united_columns_are_each_read_by_their_own_format() {
    let mesh = twins().await;
    mesh.put("b/other.csv", "id,day\n5,20/01/2026\n6,02/03/2026\n");
    let both = "(SELECT id, day FROM s.spelled UNION ALL FROM 'b/other.csv') WHERE id IN (4, 6) ORDER BY id";
    assert_eq!(mesh.lines(&format!("SELECT CAST(day AS DATE) FROM {both}")).await, ["2026-02-03", "2026-03-02"]);
    assert!(mesh.sql(&format!("SELECT CAST(day AS DATE), length(day) FROM {both}")).await.is_err());
}
