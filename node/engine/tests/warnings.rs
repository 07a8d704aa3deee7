//! A query whose documented result is probably not what its author meant gets a warning, and no other query does.

use super::mesh::Mesh;

const CSV: &str = "id,day,sent,plus,clock,score,zip,name\n\
                   1,01/20/2026,2026-01-05T23:30:00-05:00,+9.50,9:30:00,9,12345,ann\n\
                   2,12/20/2025,2026-01-06T04:30:00Z,+100.00,23:00:00,#DIV/0!,01234,bo\n\
                   3,12/21/2025,2026-01-07T04:30:00Z,-20.00,10:15:00,100,99999,cy\n";

const JSON: &str = r#"{"invoice": {"day": "01/20/2026", "iso": "2026-01-20", "name": "b"}, "days": ["12/20/2025"]}"#;

async fn check(cases: &[(&str, Option<&str>)]) {
    let mesh = Mesh::new(1);
    mesh.put("b/t.csv", CSV);
    mesh.put("b/j.jsonl", JSON);
    mesh.put("b/kg.csv", "id;kg\n1;1.250,5\n2;1250,50\n");
    mesh.lines("CREATE TABLE s.copy AS FROM 'b/t.csv'").await;
    for (sql, wanted) in cases {
        for table in ["'b/t.csv'", "s.copy"] {
            let sql = sql.replace("FROM T", &format!("FROM {table}"));
            let answer = mesh.sql(&sql).await.unwrap_or_else(|error| panic!("{sql}: {error}"));
            match (answer.warning(), wanted) {
                (Some(warning), Some(wanted)) => assert!(warning.contains(wanted), "{sql}: {warning}"),
                (warning, wanted) => assert_eq!(warning, *wanted, "{sql}"),
            }
        }
    }
}

#[tokio::test]
async fn values_that_are_ordered_as_text_get_a_warning() {
    let as_text = Some("ordered as text");
    check(&[
        ("SELECT id FROM T ORDER BY plus", as_text),
        ("SELECT max(score) FROM T", as_text),
        ("SELECT id FROM T WHERE clock >= '12:00:00'", as_text),
        ("SELECT id FROM T WHERE clock BETWEEN '08:00:00' AND '12:00:00'", as_text),
        ("SELECT rank() OVER (ORDER BY clock), greatest(plus, '1') FROM T", as_text),
        ("SELECT id FROM T ORDER BY trim(day)", as_text),
        ("SELECT id FROM T ORDER BY replace(day, '/', '-')", as_text),
        ("SELECT count(*) FROM (SELECT unnest(l) AS d FROM (SELECT list(day) AS l FROM T)) WHERE d >= '2026'", as_text),
        ("SELECT array_sort(list(day)) FROM T", as_text),
        ("SELECT 1 FROM 'b/j.jsonl' WHERE invoice.day >= '2026-01-01'", as_text),
        ("SELECT 1 FROM 'b/j.jsonl' ORDER BY days[1]", as_text),
        ("SELECT 1 FROM 'b/j.jsonl' ORDER BY invoice.name, invoice.iso", None),
        ("SELECT * FROM T WHERE plus = '+9.50' AND clock > '' ORDER BY zip, name, day, sent", None),
        ("SELECT id FROM T ORDER BY CAST(plus AS VARCHAR), try_cast(score AS DOUBLE), substr(day, 1, 2)", None),
        ("SELECT day, sent, max(sent), count(*) FROM T GROUP BY day, sent", None),
    ])
    .await;
}

#[tokio::test]
async fn numbers_that_are_keys_as_text_get_a_warning() {
    let as_text = Some("compared as text");
    check(&[
        ("SELECT count(*) FROM 'b/kg.csv' GROUP BY kg", as_text),
        ("SELECT count(*) FROM 'b/kg.csv' GROUP BY ROLLUP (kg)", as_text),
        ("SELECT DISTINCT kg FROM 'b/kg.csv'", as_text),
        ("SELECT DISTINCT ON (kg) id FROM 'b/kg.csv'", as_text),
        ("SELECT count(DISTINCT kg) FROM 'b/kg.csv'", as_text),
        ("SELECT count(*) OVER (PARTITION BY kg) FROM 'b/kg.csv'", as_text),
        ("SELECT 1 FROM 'b/kg.csv' a JOIN 'b/kg.csv' b USING (kg)", as_text),
        ("SELECT 1 FROM 'b/kg.csv' a JOIN 'b/kg.csv' b ON a.kg = b.kg", as_text),
        ("SELECT id FROM 'b/kg.csv' WHERE kg IN (SELECT kg FROM 'b/kg.csv')", as_text),
        ("SELECT kg FROM 'b/kg.csv' EXCEPT SELECT '1.250,5'", as_text),
        ("SELECT count(DISTINCT kg), sum(kg) FROM 'b/kg.csv'", None),
        ("SELECT count(DISTINCT kg::DOUBLE), count(DISTINCT kg::VARCHAR) FROM 'b/kg.csv'", None),
        ("SELECT kg FROM 'b/kg.csv' WHERE kg = '1250,50' OR kg > 1 ORDER BY kg", None),
        ("SELECT count(*) FROM T GROUP BY zip, plus, score", None),
    ])
    .await;
}

#[tokio::test]
async fn times_that_lose_their_meaning_get_a_warning() {
    check(&[
        ("SELECT count(*) FROM T GROUP BY ROLLUP (sent)", Some("two formats")),
        ("SELECT count(*) FROM T GROUP BY ROLLUP (day)", Some("two formats")),
        ("SELECT list(DISTINCT day) FROM T", Some("two formats")),
        ("SELECT count(*) FROM T GROUP BY ROLLUP (name)", None),
        ("SELECT count(DISTINCT day), approx_distinct(day) FROM T", None),
        ("SELECT try_cast(CASE WHEN id = 1 THEN substr(day, 2) ELSE day END AS DATE) FROM T", Some("computed ones")),
        ("SELECT coalesce(day, 'none') FROM T WHERE day > '2026-01-01'", None),
        ("SELECT CAST(sent AS DATE), sent - (SELECT min(sent) FROM T) FROM T", Some("not the written one")),
        ("SELECT CAST(sent AS DATE) FROM T", None),
    ])
    .await;
}
