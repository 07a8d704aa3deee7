//! CSV files as people have them: right values, on one peer and on several, in
//! one part and in many.

mod all_rows;
mod rejects;

use std::sync::Arc;

use shoal_types::{Error, Result};

use super::mesh::{Answer, CUTS, Mesh};
use shoal_engine::EngineConfig;

/// Meshes that cut tables in other ways: the answer is the same on each.
fn meshes() -> [Arc<Mesh>; 2] {
    [Mesh::new(1), Mesh::with(3, |config| EngineConfig { scan_bytes_target: 1, ..config })]
}

fn lines(answer: &Answer) -> Vec<String> {
    answer.lines()
}

/// Puts files into meshes of several kinds, and compares the rows that a query gives.
pub(super) async fn check(files: &[(&str, &[u8])], sql: &str, wanted: &[&str]) {
    for mesh in meshes() {
        for (name, bytes) in files {
            mesh.put_cut(name, bytes.to_vec(), CUTS);
        }
        let answer = mesh.sql(sql).await.unwrap_or_else(|error| panic!("{sql}: {error:?}"));
        assert_eq!(lines(&answer), wanted, "{sql} with {} peers", mesh.engines.len());
    }
}

pub(super) async fn refusal(files: &[(&str, &[u8])], sql: &str) -> Error {
    let mesh = Mesh::new(1);
    files.iter().for_each(|(name, bytes)| mesh.put(name, bytes.to_vec()));
    let failed: Result<Vec<String>> = mesh.sql(sql).await.map(|answer| lines(&answer));
    failed.unwrap_err()
}

/// A table of `rows` numbered ones, whose second column is a small number but
/// where `odd` has another value.
fn with_odd(rows: usize, odd: &[(usize, &str)]) -> Vec<u8> {
    let value = |id: usize| odd.iter().find(|(at, _)| *at == id).map_or("7", |(_, value)| value);
    let row = |id: usize| format!("{id},{}\n", value(id));
    ("id,v\n".to_owned() + &(0..rows).map(row).collect::<String>()).into()
}

// A sample sees the beginning, the middle and the end: what comes between cut
// numbers short or ended the query.
#[tokio::test]
async fn a_column_widens_for_a_value_that_no_sample_saw() {
    const ROWS: usize = 400_000;
    let table = |value| with_odd(ROWS, &[(120_000, value)]);
    for (value, sql, wanted) in [
        ("0.5", "SELECT count(*), sum(v) FROM 'b/t.csv'", "400000,2799993.5"),
        ("01220", "SELECT v FROM 'b/t.csv' WHERE id = 120000 OR id = 5 ORDER BY id DESC", "01220"),
        ("14857091259186476033", "SELECT v FROM 'b/t.csv' WHERE id = 120000", "14857091259186476033"),
        ("lost", "SELECT v FROM 'b/t.csv' WHERE id = 120000", "lost"),
        ("N/A", "SELECT count(v), sum(v) FROM 'b/t.csv'", "399999,2799993"),
        ("", "SELECT count(*), sum(v) FROM 'b/t.csv' WHERE v IS NOT NULL", "399999,2799993"),
    ] {
        let mesh = Mesh::with(2, |config| EngineConfig { scan_bytes_target: 1 << 20, ..config });
        mesh.put_cut("b/t.csv", table(value), shoal_engine::CutLimits { target_bytes: 1 << 20, ..Default::default() });
        let answer = mesh.sql(sql).await.unwrap_or_else(|error| panic!("{value}: {error:?}"));
        assert_eq!(lines(&answer)[0], wanted, "{value}");
    }
}

#[tokio::test]
async fn several_columns_widen_wherever_they_have_to() {
    let mut text = String::from("id,day,code,amount\n");
    for id in 0..200_000 {
        let day = if id == 70_000 { "2024-01-02 03:04:05.250" } else { "2024-01-02" };
        let code = if id == 90_000 { "0870" } else { "12" };
        let amount = if id == 60_000 { "0.25" } else { "1" };
        text += &format!("{id},{day},{code},{amount}\n");
    }
    let mesh = Mesh::with(2, |config| EngineConfig { scan_bytes_target: 1 << 20, ..config });
    mesh.put_cut("b/t.csv", text, shoal_engine::CutLimits { target_bytes: 1 << 20, ..Default::default() });
    let sql = "SELECT max(day), min(code), sum(amount) FROM 'b/t.csv'";
    assert_eq!(lines(&mesh.sql(sql).await.unwrap()), ["2024-01-02T03:04:05.250,0870,199999.25"]);
}

// The inner query is a job of its own, of which the whole is planned again.
#[tokio::test]
async fn a_column_widens_within_a_subquery_too() {
    let mesh = Mesh::new(1);
    mesh.put_cut("b/t.csv", with_odd(400_000, &[(120_000, "8.5")]), CUTS);
    let sql = "SELECT id FROM 'b/t.csv' WHERE v = (SELECT max(v) FROM 'b/t.csv')";
    assert_eq!(lines(&mesh.sql(sql).await.unwrap()), ["120000"]);
}

#[tokio::test]
async fn what_was_written_is_what_is_read() {
    let text = "who,zip,phone,num,code,land,gone,ok\n\
                A,01220,+4712345678,20240315115719080408,12E5,NA,,true\n\
                B,94107,+4787654321,5,7E12,NO,,yes\n";
    check(
        &[("b/t.csv", text.as_bytes())],
        "SELECT * FROM 'b/t.csv' ORDER BY who",
        &["A,01220,+4712345678,20240315115719080408,12E5,NA,,true", "B,94107,+4787654321,5,7E12,NO,,yes"],
    )
    .await;
    check(
        &[("b/1.csv", b"id,code\n1,5.10\n"), ("b/2.csv", b"code,id\n0870,2\n"), ("b/3.csv", b"id,code\n3,A7\n")],
        "SELECT id, code FROM 'b/?.csv' ORDER BY id",
        &["1,5.10", "2,0870", "3,A7"],
    )
    .await;
}

#[tokio::test]
async fn a_file_is_read_as_its_program_wrote_it() {
    let utf_16: Vec<u8> = "\u{feff}land,n\r\nÅland,1\r\nSüd,2\r\n".encode_utf16().flat_map(u16::to_le_bytes).collect();
    let wanted = ["Süd,2", "Åland,1"];
    for text in [
        "land,n\nÅland,1\nSüd,2\n".as_bytes(),
        "\u{feff}land,n\r\nÅland,1\r\nSüd,2".as_bytes(),
        &utf_16,
        "land;n\nÅland;1\nSüd;2\n".as_bytes(),
        "land\tn\nÅland\t1\nSüd\t2\n".as_bytes(),
        "sep=|\r\nland|n\r\nÅland|1\r\nSüd|2\r\n".as_bytes(),
        "land,n\rÅland,1\rSüd,2\r".as_bytes(),
        "# of 2024\n\nland,n\n\nÅland,1\n\nSüd,2\n\n".as_bytes(),
        "land,n,\nÅland,1\nSüd,2\n".as_bytes(),
        "land,n\nÅland,1,\nSüd,2,\n".as_bytes(),
        "\"land\",\"n\"\n\"Åland\",\"1\"\n\"Süd\",\"2\"\n".as_bytes(),
        "n, land\n1, Åland\n2, Süd\n".as_bytes(),
        "land,n,\nÅland,1,\nSüd,2,\n".as_bytes(),
    ] {
        check(&[("b/t.csv", text)], "SELECT land, n FROM 'b/t.csv' ORDER BY land", &wanted).await;
    }
}

#[tokio::test]
async fn decimal_commas_are_read_where_semicolons_separate() {
    let text = "day;rate;units\r\n2026-01-05;4,2875;100\r\n2026-01-06;4,3010;250\r\n";
    check(&[("b/t.csv", text.as_bytes())], "SELECT sum(rate), sum(units) FROM 'b/t.csv'", &["8.5885,350"]).await;
    let text_fallback = "a;b\n1,234;x\n";
    check(&[("b/t.csv", text_fallback.as_bytes())], "SELECT a FROM 'b/t.csv'", &["\"1,234\""]).await;
}

#[tokio::test]
async fn parts_of_a_split_file_have_the_header_of_the_first() {
    check(
        &[("b/part-0.csv", b"id,v\n1,2\n"), ("b/part-1.csv", b"3,4.5\n5,6.5\n")],
        "SELECT sum(id), sum(v) FROM 'b/part-*.csv'",
        &["9,13.0"],
    )
    .await;
}

#[tokio::test]
async fn a_file_without_rows_has_columns_to_compute_with() {
    check(&[("b/t.csv", b"k,v\n")], "SELECT count(*), sum(v), max(k) FROM 'b/t.csv'", &["0,,"]).await;
    check(
        &[("b/t.csv", b"id,phone\n1,\n2,\n")],
        "SELECT id, coalesce(phone, 'none'), upper(phone) FROM 'b/t.csv' ORDER BY id",
        &["1,none,", "2,none,"],
    )
    .await;
}

#[tokio::test]
async fn a_reader_does_as_it_is_told() {
    for (text, options, wanted) in [
        ("1;a\n2;b\n", "delim => ';', header => false, names => ['n', 'w']", ["1,a", "2,b"]),
        ("n,w\n01,a\n2,b\n", "types => {'n': 'VARCHAR'}", ["01,a", "2,b"]),
        ("n,w\n1,a\n2,b\n", "all_varchar => true", ["1,a", "2,b"]),
        ("Sales\n\nn,w\n1,a\n2,b\n", "skip => 2", ["1,a", "2,b"]),
        ("n,w\n1,a\n%gone\n2,b\n", "comment => '%'", ["1,a", "2,b"]),
        ("n,w\n1,a\n2\n", "null_padding => true", ["1,a", "2,"]),
        ("n,w\n1,a\nx,y,z\n2,b\n", "ignore_errors => true", ["1,a", "2,b"]),
        ("n,w\n1,'a'\n2,'b'\n", "quote => ''''", ["1,a", "2,b"]),
        ("n,w\n1,-\n2,b\n", "nullstr => '-'", ["1,", "2,b"]),
        ("n,w\n1,a\n-999,b\n", "nullstr = ['-999']", ["1,a", ",b"]),
        ("n;w\n1.234,5;a\n99,5;b\n", "thousands => '.', decimal_separator => ','", ["99.5,b", "1234.5,a"]),
        ("n,w\n02/01/2014,a\n31/12/2014,b\n", "dateformat => '%d/%m/%Y'", ["2014-01-02,a", "2014-12-31,b"]),
        ("x,y\n1,a\n2,b\n", "columns => {'n': 'INTEGER', 'w': 'VARCHAR'}", ["1,a", "2,b"]),
    ] {
        let sql = format!("SELECT n, w FROM read_csv('b/t.csv', {options}) ORDER BY n, w");
        check(&[("b/t.csv", text.as_bytes())], &sql, &wanted).await;
    }
    let sql = "SELECT n FROM read_csv('b/t.csv', encoding => 'latin-1')";
    check(&[("b/t.csv", b"n\nS\xfcd\n")], sql, &["Süd"]).await;
    let sql = "SELECT line FROM read_text('b/t.txt', encoding => 'cp1250')";
    check(&[("b/t.txt", b"\x9eena\n")], sql, &["žena"]).await;
}

#[tokio::test]
async fn a_column_that_is_text_for_one_value_says_so_where_numbers_are_wanted() {
    for (text, line) in [
        ("code,n\n01,1\n2,lost\n".to_owned(), 3),
        ("code,n\n01,lost\n2,5\n".to_owned(), 2),
        (String::from_utf8(with_odd(400_000, &[(120_000, "lost")])).unwrap().replace("id,v", "id,n"), 120_002),
    ] {
        let error = refusal(&[("b/t.csv", text.as_bytes())], "SELECT sum(n), max(1) FROM 'b/t.csv'").await;
        let Error::BadData { what, hint, .. } = &error else { panic!("{error:?}") };
        assert!(what.starts_with(&format!("line {line}: 'lost' in column 'n' is no BIGINT")), "{error:?}");
        assert!(hint.contains("nullstr => 'lost'") && hint.contains("try_cast(n AS BIGINT)"), "{error:?}");
    }
}

#[tokio::test]
async fn a_file_that_cannot_be_read_is_told_with_the_line_and_the_remedy() {
    for (text, options, what, hint) in [
        (&b"a,b\n1,2\n3,4,5\n"[..], "", "line 3: it has 3 fields, and the file has 2 columns", "ignore_errors"),
        (b"a,b\n1,\"x\ny\"\n\n3\n", "", "line 5: it has 1 field, and the file has 2 columns", "null_padding"),
        (b"a,b\n\xc3\xa9,M\xfcller\n", "", "line 2: 'M\u{fffd}ller' is not UTF-8", "encoding => 'windows-1252'"),
        (
            b"a\n1\nx\n",
            ", types => {'a': 'BIGINT'}",
            "line 3: 'x' in column 'a' is no BIGINT",
            "types => {'a': 'VARCHAR'}",
        ),
        (b"a,b\n1,x\n2,\"y\n3,\"z\"\n", "", "line 3: a quote opens here, and is closed only in the", "quote => ''"),
        (
            b"a,b\n1,x\n2,'y\n3,z\n",
            ", quote => ''''",
            "line 3: a value begins with a quote that is never",
            "quote => ''",
        ),
        (b"a,b\n1,x\n2,\"y\n3,z\n", "", "line 3: a value begins with a quote that is never closed", "quote => ''"),
        (b"id,\"t\n1,\"abc\"\n2,x\n", "", "a quote opens in the header", "quote => ''"),
        (b"id,\"t\n1,a\n2,x\n", "", "a quote opens in the header", "quote => ''"),
        (b"Sales 2024\nregion,n\nNord,5\nOst,6\n", "", "'Sales 2024', which looks like a title", "skip => 1"),
    ] {
        let error = refusal(&[("b/t.csv", text)], &format!("SELECT * FROM read_csv('b/t.csv'{options})")).await;
        let Error::BadData { object, what: told, hint: remedy } = &error else { panic!("{error:?}") };
        assert_eq!(object, "b/t.csv");
        assert!(told.contains(what) && remedy.contains(hint), "{error:?}");
    }
    let error = refusal(&[("b/t.csv", b"a\n1\n")], "SELECT * FROM read_csv('b/t.csv', colour => 'red')").await;
    assert!(matches!(&error, Error::Invalid { what, hint, .. } if what.contains("'colour'") && hint.contains("delim")));
}

#[tokio::test]
async fn an_empty_text_in_quotes_is_no_null() {
    let text = b"id,name,n\n1,\"\",\"\"\n2,,5\n3,\"x\",\n4,\"\",6\n";
    let sql = |from: &str| format!("SELECT id, name IS NULL, n IS NULL, length(name) FROM {from} ORDER BY id");
    let wanted = ["1,false,true,0", "2,true,false,", "3,false,true,1", "4,false,false,0"];
    check(&[("b/t.csv", text)], &sql("'b/t.csv'"), &wanted).await;
    let wanted = ["1,true,true,", "2,true,false,", "3,false,true,1", "4,true,false,"];
    check(&[("b/t.csv", text)], &sql("read_csv('b/t.csv', nullstr => '')"), &wanted).await;
    // All that a column has.
    check(&[("b/t.csv", b"a,b\n\"\",1\n,2\n")], "SELECT a IS NULL FROM 'b/t.csv' ORDER BY b", &["false", "true"]).await;
}

#[tokio::test]
async fn a_file_in_the_encoding_of_windows_is_recognised() {
    let text: &[u8] = b"land,n\n\xc5land,1\nS\xfcd,2\n";
    check(&[("b/t.csv", text)], "SELECT * FROM 'b/t.csv' ORDER BY n", &["Åland,1", "Süd,2"]).await;
    // Its first letter beyond English stands where a later sample is taken.
    let mut late = with_odd(200_000, &[]);
    late.extend_from_slice(b"200000,caf\xe9\n");
    check(&[("b/t.csv", &late)], "SELECT v FROM 'b/t.csv' WHERE id = 200000", &["café"]).await;
    let polish = b"nazwa,n\n\xa3\xf3d\x9f,1\nGda\xf1sk,2\nKrak\xf3w,3\n";
    let Error::BadData { hint, .. } = refusal(&[("b/t.csv", polish)], "SELECT * FROM 'b/t.csv'").await else {
        panic!()
    };
    assert!(hint.contains("windows-1250"), "{hint}");
}
