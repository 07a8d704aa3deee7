//! Dates and numbers that files spell in a local way.

use shoal_types::Error;

use super::csv::{check, refusal};

const AMERICAN: &[u8] = b"id,day\n1,02/21/2025\n2,11/30/2024\n3,03/04/2025\n4,\n";

async fn refused(text: &str, sql: &str) -> String {
    match refusal(&[("b/t.csv", text.as_bytes())], sql).await {
        Error::BadData { what, hint, .. } | Error::Invalid { what, hint, .. } => format!("{what}; {hint}"),
        other => panic!("{sql}: {other:?}"),
    }
}

#[tokio::test]
async fn dates_in_any_spelling_give_the_answers_of_iso_dates() {
    let files: [(&str, &[u8]); 4] = [
        ("b/t.csv", AMERICAN),
        ("b/t.csv", b"id;day\n1;21.02.2025\n2;30.11.2024\n3;4.3.2025\n4;\n"),
        ("b/t.csv", b"id,day\n1,21-FEB-25\n2,\"Sat, Nov 30th, 2024\"\n3,4 March 2025\n4,\n"),
        ("b/t.jsonl", br#"{"id":1,"day":"21/02/2025"} {"id":2,"day":"30/11/2024"} {"id":3,"day":"04/03/2025"}"#),
    ];
    for file in files {
        for (sql, wanted) in [
            (
                "SELECT id, day FROM T WHERE day >= '2025-01-01' ORDER BY day DESC",
                &["3,2025-03-04", "1,2025-02-21"][..],
            ),
            ("SELECT min(d), max(d + 1), max(month(d)) FROM (SELECT day AS d FROM T)", &["2024-11-30,2025-03-05,11"]),
            ("SELECT id FROM T WHERE day = (SELECT max(day) FROM T) OR day IN ('2020-01-01')", &["3"]),
        ] {
            check(&[file], &sql.replace("FROM T", &format!("FROM '{}'", file.0)), wanted).await;
        }
    }
    let times = b"at\n2/21/25 9:05 PM\n2/21/25 10:00 AM\n";
    check(&[("b/t.csv", times)], "SELECT max(\"at\") FROM 'b/t.csv'", &["2025-02-21T21:05:00"]).await;
}

#[tokio::test]
async fn dates_stay_as_written_where_they_are_used_as_text() {
    for (sql, wanted) in [
        ("SELECT day FROM 'b/t.csv' WHERE day = '02/21/2025'", &["02/21/2025"][..]),
        ("SELECT max(strptime(day, '%m/%d/%Y')) FROM 'b/t.csv'", &["2025-03-04T00:00:00"]),
        ("SELECT day FROM 'b/t.csv' WHERE day LIKE '%0%' ORDER BY day", &["11/30/2024", "02/21/2025", "03/04/2025"]),
        ("SELECT max(day) FROM 'b/t.csv' WHERE substr(day, 1, 1) < '2'", &["2025-03-04"]),
        ("SELECT id FROM 'b/t.csv' WHERE day < '01/01/2025'", &["2"]),
    ] {
        check(&[("b/t.csv", AMERICAN)], sql, wanted).await;
    }
}

#[tokio::test]
async fn dates_join_with_those_of_another_spelling() {
    for other in [&b"day\n2025-03-04\n2025-01-31\n"[..], b"day\n04.03.2025\n31.01.2025\n"] {
        for join in ["JOIN 'b/u.csv' u ON t.day = u.day", "JOIN 'b/u.csv' USING (day)", "WHERE day IN (FROM 'b/u.csv')"]
        {
            let sql = format!("SELECT id FROM 'b/t.csv' t {join}");
            check(&[("b/t.csv", AMERICAN), ("b/u.csv", other)], &sql, &["3"]).await;
        }
    }
}

#[tokio::test]
async fn what_can_be_read_in_two_ways_is_refused_with_the_option() {
    for (text, sql, wanted) in [
        ("v\n01/02/2025\n03/01/2025\n", "SELECT max(v) FROM 'b/t.csv'", "dateformat => '%d/%m/%Y'"),
        ("v\n01.02.2025\n03.01.2025\n", "SELECT v + 1 FROM 'b/t.csv'", "dateformat => '%d.%m.%Y'"),
        ("v\n01/22/2025\n23/01/2025\n", "SELECT v FROM 'b/t.csv' ORDER BY v", "both orders"),
        ("v\n01/22/2025\nopen\n01/23/2025\n", "SELECT min(v) FROM 'b/t.csv'", "nullstr => 'open'"),
        ("v\n01/22/2025 10:00 +0100\n", "SELECT min(v) FROM 'b/t.csv'", "strptime"),
        ("k;v\na;1.250\nb;7\n", "SELECT sum(v) FROM 'b/t.csv'", "thousands => '.', decimal_separator => ','"),
        ("v\n$8.00\n$10.00\n", "SELECT max(v) FROM 'b/t.csv'", "take it off"),
    ] {
        let said = refused(text, sql).await;
        assert!(said.contains(wanted), "{text}: {said}");
    }
}

#[tokio::test]
async fn marks_between_thousands_are_read_where_they_leave_no_doubt() {
    let german = [("b/t.csv", &b"k;n;price\na;2.500;1,75\nb;90;0,5\n"[..])];
    check(&[("b/t.csv", b"v\nsale\n20%\n")], "SELECT v FROM 'b/t.csv' ORDER BY v", &["20%", "sale"]).await;
    check(&german, "SELECT sum(n) FROM 'b/t.csv'", &["2590.0"]).await;
    check(&german, "SELECT n FROM 'b/t.csv' WHERE n > 10 ORDER BY n", &["90", "2.500"]).await;
    check(&[("b/t.csv", b"v\n1.5\n")], "SELECT v FROM read_csv('b/t.csv', thousands => '.')", &["1.5"]).await;
}

#[tokio::test]
async fn a_hint_blames_only_the_column_at_fault_and_drops_no_number() {
    let text = "city,n,weight\nOslo,1,5\nBern,N/A,7 kg\n";
    let said = refused(text, "SELECT city, weight, 2 * n FROM 'b/t.csv'").await;
    assert!(said.contains("'N/A' in column 'n'"), "{said}");
    let said = refused(text, "SELECT n, sum(weight) FROM 'b/t.csv' GROUP BY n").await;
    assert!(said.contains("'7 kg'") && !said.contains("nullstr") && !said.contains("try_cast"), "{said}");
    let said = refused(text, "SELECT n, sum(upper('x')) FROM 'b/t.csv' GROUP BY n").await;
    assert!(!said.contains("N/A"), "{said}");
}

#[tokio::test]
async fn names_that_differ_in_capitals_from_file_to_file_are_one_column() {
    let files: [(&str, &[u8]); 2] = [("b/1.csv", b"id,City\n1,Oslo\n"), ("b/2.csv", b"ID,city\n2,Bern\n")];
    check(&files, "SELECT * FROM 'b/*.csv' ORDER BY id", &["1,Oslo", "2,Bern"]).await;
    check(&files, "SELECT \"city\" FROM 'b/*.csv' ORDER BY \"ID\"", &["Oslo", "Bern"]).await;
}

#[tokio::test]
async fn plain_texts_are_compared_by_their_meaning_and_shown_as_written() {
    let file: (&str, &[u8]) = (
        "b/t.csv",
        b"id,sent,n\n1,2026-01-05T10:30:00+02:00,9\n2,2026-01-05T09:00:00Z,100\n3,2026-01-04T23:00:00-05:00,NA\n",
    );
    for (sql, wanted) in [
        ("SELECT id, n FROM T ORDER BY sent DESC", &["2,100", "1,9", "3,NA"][..]),
        ("SELECT min(n), max(n), max(sent) FROM T", &["9,100,2026-01-05T09:00:00Z"]),
        (
            "SELECT id FROM T WHERE sent BETWEEN '2026-01-05' AND '2026-01-05 08:45' AND (n < 10 OR n = 'NA')",
            &["1", "3"],
        ),
        ("SELECT max(n) OVER (ORDER BY id), greatest(n, '20') FROM T WHERE id < 3 ORDER BY id", &["9,20", "100,100"]),
        ("SELECT id FROM T WHERE sent = '2026-01-05 08:30:00' AND sent LIKE '%+02:00'", &["1"]),
        ("SELECT arg_max(id, n), count(*) FILTER (sent < (SELECT '2026-01-05 08:45')) FROM T", &["2,2"]),
        ("SELECT coalesce(nullif(n, '9'), 'open') AS m FROM T ORDER BY m", &["100", "open", "NA"]),
        ("SELECT count(*) FROM T a JOIN T b ON coalesce(nullif(a.sent, a.sent), '') = left(b.sent, 0)", &["9"]),
        ("SELECT string_agg(DISTINCT n, ' ' ORDER BY n) FROM T", &["100 9 NA"]),
        ("SELECT max(CAST(n AS VARCHAR)) FROM T", &["NA"]),
        ("SELECT sum(n), hour(min(sent)) FROM read_csv('b/t.csv', real_types => true)", &["109.0,4"]),
    ] {
        check(&[file], &sql.replace(" T ", " 'b/t.csv' ").replace("FROM T", "FROM 'b/t.csv'"), wanted).await;
    }
}

#[tokio::test]
async fn texts_that_spell_one_time_are_one_key() {
    let file: (&str, &[u8]) = (
        "b/t.csv",
        b"id,sent,n\n1,2026-01-05T10:00:00+02:00,9\n2,2026-01-05T08:00:00Z,100\n3,2026-01-05T04:00:00-05:00,NA\n",
    );
    for (sql, wanted) in [
        ("SELECT sent, count(*), max(n) FROM T GROUP BY sent HAVING count(*) > 1", &["2026-01-05T08:00:00Z,2,100"][..]),
        ("SELECT DISTINCT sent FROM T ORDER BY sent", &["2026-01-05T08:00:00Z", "2026-01-05T04:00:00-05:00"]),
        ("SELECT DISTINCT ON (sent) id FROM T ORDER BY sent, id DESC", &["2", "3"]),
        ("SELECT DISTINCT ON (n) id FROM T ORDER BY n", &["1", "2", "3"]),
        ("SELECT count(DISTINCT sent) FROM T", &["2"]),
        ("SELECT count(*) OVER (PARTITION BY sent) FROM T ORDER BY id", &["2", "2", "1"]),
        ("SELECT count(sent) FROM T a JOIN T b USING (sent)", &["5"]),
        ("SELECT id FROM T WHERE sent IN (SELECT sent FROM T WHERE id = 1) ORDER BY id", &["1", "2"]),
        ("SELECT id FROM T WHERE n >= ALL (SELECT n FROM T WHERE id < 3)", &["2"]),
    ] {
        check(&[file], &sql.replace(" T ", " 'b/t.csv' ").replace("FROM T", "FROM 'b/t.csv'"), wanted).await;
    }
}

#[tokio::test]
async fn a_constant_beside_days_is_a_day() {
    let iso = br#"{"id":1,"day":"2025-02-21"} {"id":2,"day":"2024-11-30"} {"id":3,"day":"2025-03-04"}"#;
    for file in [("b/t.csv", AMERICAN), ("b/t.jsonl", iso)] {
        for (filter, wanted) in [
            ("day < '2025-02-21 08:30:00'", &["2"][..]),
            ("day BETWEEN '2025-02-21 08:30:00' AND '2025-03-01'", &["1"]),
            ("day IS NOT DISTINCT FROM '2025-02-21 08:30:00'", &["1"]),
            ("day IN ('2025-02-21T23:30:00-05:00', '2025-03-04')", &["1", "3"]),
        ] {
            check(&[file], &format!("SELECT id FROM '{}' WHERE {filter} ORDER BY id", file.0), wanted).await;
        }
    }
}
