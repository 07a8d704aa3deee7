//! Dates and numbers that files spell in a local way.

use shoal_types::Error;

use super::csv::{check, refusal};
use super::mesh::Mesh;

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
async fn a_typed_column_is_no_text_unless_it_is_cast() {
    let file = "id,day,n,clock\n1,02/21/2025,NA,9:05\n2,11/30/2024,7,13:00\n";
    for text_use in [
        "left(day, 2)",
        "substr(day, 1, 2)",
        "length(n)",
        "replace(n, ',', '')",
        "split_part(clock, ':', 1)",
        "day || ' ' || clock",
        "concat(day, '!')",
        "format('{}', day)",
        "day LIKE '02/%'",
        "regexp_matches(day, '^0')",
        "string_agg(day, ',')",
        "day = '02/21/2025'",
        "nullif(n, 'NA')",
        "(SELECT upper(d) FROM (SELECT max(day) AS d FROM 'b/t.csv'))",
    ] {
        let said = refused(file, &format!("SELECT {text_use} FROM 'b/t.csv'")).await;
        assert!(said.contains("uses it as text") && said.contains("types => {"), "{text_use}: {said}");
    }
    let said = refused(file, "SELECT id FROM 'b/t.csv' WHERE left(day, 2) = '02'").await;
    assert!(said.contains("uses it as text"), "{said}");
    for (sql, wanted) in [
        ("SELECT left(CAST(day AS VARCHAR), 4), day FROM 'b/t.csv' WHERE id = 1", "2025,2025-02-21"),
        (
            "SELECT max(strptime(day, '%m/%d/%Y')), max(to_date(day, 'MM/DD/YYYY')) FROM 'b/t.csv'",
            "2025-02-21T00:00:00,2025-02-21",
        ),
        ("SELECT left(day, 2) FROM read_csv('b/t.csv', types => {'day': 'VARCHAR'}) WHERE id = 1", "02"),
        ("SELECT max(strptime(clock, '%H:%M')) FROM 'b/t.csv'", "1900-01-01T13:00:00"),
        ("SELECT max(n) FROM read_csv('b/t.csv', all_varchar => true)", "NA"),
        ("SELECT max(day) || '' FROM read_csv('b/t.csv', real_types => true)", "2025-02-21"),
    ] {
        check(&[("b/t.csv", file.as_bytes())], sql, &[wanted]).await;
    }
    let said = refused(file, "SELECT sum(n) / 2 FROM read_csv('b/t.csv', real_types => true)").await;
    assert!(said.contains("would drop the fraction"), "{said}");
}

#[tokio::test]
async fn a_column_with_several_readings_is_shown_but_not_ordered_cast_or_stored() {
    let file = "id,day\n1,01/02/2025\n2,03/01/2025\n";
    for sql in [
        "SELECT id FROM 'b/t.csv' ORDER BY trim(day)",
        "SELECT id FROM 'b/t.csv' WHERE day = '2025-01-02'",
        "SELECT try_cast(day AS DATE) FROM 'b/t.csv'",
        "SELECT year(day) FROM 'b/t.csv'",
        "SELECT rank() OVER (ORDER BY day) FROM 'b/t.csv'",
        "SELECT day FROM 'b/t.csv' UNION ALL SELECT DATE '2025-01-01'",
        "CREATE TABLE s.t AS FROM 'b/t.csv'",
        "CREATE TABLE s.t (id INT, day DATE) AS FROM 'b/t.csv'",
    ] {
        let said = refused(file, sql).await;
        assert!(said.contains("dateformat => '%d/%m/%Y'"), "{sql}: {said}");
    }
    for (sql, wanted) in [
        (
            "SELECT day, left(day, 2), strptime(day, '%d/%m/%Y') FROM 'b/t.csv' WHERE day = '01/02/2025'",
            "01/02/2025,01,2025-02-01T00:00:00",
        ),
        ("SELECT max(CAST(day AS VARCHAR)), count(DISTINCT day) FROM 'b/t.csv'", "03/01/2025,2"),
        ("SELECT max(day) FROM read_csv('b/t.csv', dateformat => '%d/%m/%Y')", "2025-02-01"),
    ] {
        check(&[("b/t.csv", file.as_bytes())], sql, &[wanted]).await;
    }
    let with_word = b"day\n01/22/2025\nopen\n12/23/2024\n";
    check(&[("b/t.csv", with_word)], "SELECT max(try_cast(day AS DATE)) FROM 'b/t.csv'", &["2025-01-22"]).await;
}

#[tokio::test]
async fn a_value_that_no_sample_saw_changes_the_reading() {
    // The samples are of the first 512 KiB, and of the middle and the last chunks.
    let file = |usual: &str, late: &str| {
        let row = |id: usize| format!("{id},{},{}\n", if id == 560 { late } else { usual }, "x".repeat(1_000));
        "id,v,padding\n".to_owned() + &(0..640).map(row).collect::<String>()
    };
    let sql = "SELECT DISTINCT CAST(v AS VARCHAR) AS v FROM 'b/t.csv' WHERE v IS NOT NULL ORDER BY 1";
    for (usual, late, wanted) in [
        ("7", "NA", &["7"][..]),
        ("7", "+2.5", &["2.5", "7.0"]),
        ("", "01/20/2026", &["2026-01-20"]),
        ("NA", "9:05 PM", &["21:05:00"]),
        ("01/20/2026", "1/2/2026 8:30", &["2026-01-02T08:30:00", "2026-01-20T00:00:00"]),
        ("01/20/2026", "20/01/2026", &["01/20/2026", "20/01/2026"]),
        ("5 Jan 2026", "03/04/2026", &["03/04/2026", "5 Jan 2026"]),
    ] {
        let mesh = Mesh::new(1);
        mesh.put("b/t.csv", file(usual, late));
        assert_eq!(mesh.lines(sql).await, wanted, "{usual}, then {late}");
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
        ("v\n01/22/2025 10:00 EST\n", "SELECT min(v) FROM 'b/t.csv'", "strptime"),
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
    check(&german, "SELECT n FROM 'b/t.csv' WHERE n > 10 ORDER BY n", &["90.0", "2500.0"]).await;
    check(&[("b/t.csv", b"v\n1.5\n")], "SELECT v FROM read_csv('b/t.csv', thousands => '.')", &["1.5"]).await;
}

#[tokio::test]
async fn a_hint_blames_only_the_column_at_fault_and_drops_no_number() {
    let text = "city,n,weight\nOslo,1,5\nBern,lost,7 kg\n";
    let said = refused(text, "SELECT city, weight, 2 * n FROM 'b/t.csv'").await;
    assert!(said.contains("'lost' in column 'n'"), "{said}");
    let said = refused(text, "SELECT n, sum(weight) FROM 'b/t.csv' GROUP BY n").await;
    assert!(said.contains("'7 kg'") && !said.contains("nullstr") && !said.contains("try_cast"), "{said}");
    let said = refused(text, "SELECT n, sum(upper('x')) FROM 'b/t.csv' GROUP BY n").await;
    assert!(!said.contains("lost"), "{said}");
}

#[tokio::test]
async fn names_that_differ_in_capitals_from_file_to_file_are_one_column() {
    let files: [(&str, &[u8]); 2] = [("b/1.csv", b"id,City\n1,Oslo\n"), ("b/2.csv", b"ID,city\n2,Bern\n")];
    check(&files, "SELECT * FROM 'b/*.csv' ORDER BY id", &["1,Oslo", "2,Bern"]).await;
    check(&files, "SELECT \"city\" FROM 'b/*.csv' ORDER BY \"ID\"", &["Oslo", "Bern"]).await;
}

#[tokio::test]
async fn times_with_offsets_are_moments_at_any_depth() {
    let rows = br#"{"id": 1, "sent": "2026-01-05T10:00:00+02:00", "log": {"seen": ["2026-01-31T08:30:00+02:00"]}, "zip": "12345"}
                   {"id": 2, "sent": "2026-01-05T08:00:00Z", "log": {"seen": ["2026-01-31T07:00:00Z"]}, "zip": "9"}"#;
    let sql = "SELECT count(DISTINCT sent), arg_max(id, log.seen[1]), max(zip) FROM 'b/t.jsonl'";
    check(&[("b/t.jsonl", rows)], sql, &["1,2,9"]).await;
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

#[tokio::test]
async fn the_order_of_one_form_of_dates_does_not_decide_that_of_another() {
    let american: (&str, &[u8]) = ("b/us.csv", b"id,day\n1,02/03/2026\n");
    for other in [&b"id;day\n2;20.02.2026\n"[..], b"id;day\n2;20/02/2026\n", b"id,day\n2,20.02.2026\n"] {
        let error = refusal(&[american, ("b/other.csv", other)], "SELECT max(day) FROM 'b/*.csv'").await;
        assert!(error.to_string().contains("like '02/03/2026' in column 'day' do not tell"), "{error}");
    }
    check(&[american, ("b/more.csv", b"id,day\n2,01/20/2026\n")], "SELECT max(day) FROM 'b/*.csv'", &["2026-02-03"])
        .await;
}

#[tokio::test]
async fn a_given_type_reads_the_spellings_that_would_be_inferred() {
    let good = "id,day,amount\n1,01/20/2026,\"1,234.50\"\n2,02/03/2026,9.50\n3,,\"2,000.25\"\n4,01/02/2026,1\n5,,2\n";
    let bad = format!("{good}6,soon,1\n7,01/21/2026,much\n");
    for amount in ["DOUBLE", "DECIMAL(10, 2)"] {
        let read = |more: &str| format!("read_csv('b/t.csv', types => {{'day': 'DATE', 'amount': '{amount}'}}{more})");
        let sums = |more: &str| format!("SELECT count(*), max(day), sum(amount) FROM {}", read(more));
        check(&[("b/t.csv", good.as_bytes())], &sums(""), &["5,2026-02-03,3247.25"]).await;
        let bad = [("b/t.csv", bad.as_bytes())];
        check(&bad, &sums(", ignore_errors => true"), &["5,2026-02-03,3247.25"]).await;
        let rejects = format!("SELECT line, column_name FROM {} ORDER BY 1", read(", rejects => true"));
        check(&bad, &rejects, &["7,day", "8,amount"]).await;
    }
}

#[tokio::test]
async fn a_table_takes_a_nested_time_of_day_and_no_parquet_file_an_undecided_column() {
    let mesh = Mesh::new(1);
    mesh.put("b/n.jsonl", br#"{"o": {"d": "01/20/2026", "t": "9:05 AM"}}"#.to_vec());
    mesh.lines("CREATE TABLE b.n AS FROM 'b/n.jsonl'").await;
    mesh.lines("INSERT INTO b.n FROM 'b/n.jsonl'").await;
    assert_eq!(mesh.lines("SELECT DISTINCT o.d, o.t FROM b.n").await, ["2026-01-20,09:05:00"]);

    mesh.put("b/t.csv", b"id,day\n1,02/03/2026\n".to_vec());
    mesh.lines("COPY (FROM 'b/t.csv') TO 'b/out.csv'").await;
    let error = mesh.sql("COPY (FROM 'b/t.csv') TO 'b/out.parquet'").await.err().unwrap();
    assert!(error.to_string().contains("which number is the day"), "{error}");
}

#[tokio::test]
async fn a_name_with_a_number_is_a_header_above_padded_numbers() {
    for file in ["id1,id2\nid001,id002\nid003,id004\n", "id1,v1\nid001,1\nid003,2\n", "id1,v1,v2\nid2,1,1\nid3,2,2\n"] {
        check(&[("b/t.csv", file.as_bytes())], "SELECT count(id1) FROM 'b/t.csv'", &["2"]).await;
    }
}
