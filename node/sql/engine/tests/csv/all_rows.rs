//! Every row of a file is read, or the file is refused with an option that works.

use shoal_engine::CutLimits;
use shoal_types::Error;

use super::{check, meshes, refusal};
use crate::mesh::Mesh;

#[tokio::test]
async fn a_first_line_is_a_row_if_it_is_like_those_below_it() {
    let mesh = Mesh::new(1);
    for (text, rows) in [
        ("ann,30,01234\nbob,41,56789\n", 2),
        ("ann,01234\nbob,02345\n", 2),
        ("ann,true\nbob,false\n", 2),
        ("ann,yes\nbob,no\n", 2),
        ("ann,7.5\nbob,8\n", 2),
        ("ann,ann@example.org\nbob,bob@example.com\n", 2),
        ("A-17,tea\nA-203,pot\n", 2),
        ("08:30,in\n17:05,out\n", 2),
        ("ann,30\n", 1),
        (",\n1,2\n3,4\n", 3),
        ("#fff,7\n#eee,8\nred,9\n", 3),
        ("#fff;7\n#eee;8\n", 2),
        ("# colours\n#1001,tea\n1002,pot\n", 2),
        ("#code,n\n#fff,7\nred,9\n", 2),
        ("#rows,2\nname,age\nann,3\nbob,4\n", 2),
        ("# x,y\n1,2\n3,4\n", 2),
        ("name,city\nann,Oslo\n", 1),
        ("region,yes,no\nnorth,5,6\n", 1),
        ("name,city\n", 0),
    ] {
        mesh.put("b/t.csv", text);
        assert_eq!(mesh.lines("SELECT count(*) FROM 'b/t.csv'").await, [rows.to_string()], "{text:?}");
    }
}

#[tokio::test]
async fn each_option_that_a_refusal_names_decides_the_rows() {
    let mesh = Mesh::new(1);
    let header = [("header => false", 3), ("header => true", 2)];
    let units = [("units => true", 2), ("units => false", 3)];
    for (text, given, remedies) in [
        ("ann,Oslo\nbob,Oslo\ncy,Oslo\n", "", &header[..]),
        ("ann,2000\nbob,1500\ncy,3500\n", "", &header),
        ("1,ann,sick\n2,bob,8\n3,cy,7\n", "", &header),
        ("ann,Oslo\nbob,Lima\ncy,Rome\n", ", names => ['name', 'city']", &header),
        ("#a,b\nc,d\ne,f\n", "", &[("comment => '#'", 1), ("verbatim => true", 2), ("header => false", 3)]),
        ("day,warmth,depth\nUTC,degree_C,m\n2026-05-01,0.75,4\n2026-05-02,1.5,8\n", ", header => true", &units),
        ("site,warmth\n,°C\nA,0.75\nB,1.5\n", "", &units),
        ("at,n,volts\nTS,RN,V\n,,Avg\n2026-05-01,1,12.5\n", "", &[("units => true", 1)]),
        ("a,b\nx,1,2\ny,3,4\n", "", &[("names => ['column_1', 'a', 'b']", 2)]),
    ] {
        mesh.put("b/t.csv", text);
        let count = format!("SELECT count(*) FROM read_csv('b/t.csv'{given}");
        let Err(Error::BadData { hint, .. }) = mesh.sql(&format!("{count})")).await else { panic!("{text:?}") };
        for (option, rows) in remedies {
            assert!(hint.contains(option), "{text:?}: {hint}");
            assert_eq!(mesh.lines(&format!("{count}, {option})")).await, [rows.to_string()], "{text:?}, {option}");
        }
    }
}

#[tokio::test]
async fn a_note_among_numbers_is_no_unit_and_a_row_of_values_is_never_skipped_as_units() {
    check(&[("b/t.csv", b"name,a,b\nann,absent,absent\nbob,5,6\n")], "SELECT count(*) FROM 'b/t.csv'", &["2"]).await;
    let files: [(&str, &[u8]); 2] = [("b/1.csv", b"depth\nm\n4\n"), ("b/2.csv", b"depth\n30\n200\n")];
    check(&files, "SELECT count(*), max(depth) FROM read_csv('b/?.csv', units => true)", &["3,200"]).await;
}

#[tokio::test]
async fn a_later_part_of_text_keeps_its_first_row() {
    let first: (&str, &[u8]) = ("b/1.csv", b"name,city\nann,Oslo\n");
    let sql = "SELECT count(*), count(name) FROM 'b/?.csv'";
    check(&[first, ("b/2.csv", b"bob,Lima\ncy,Lima\ndi,Lima\n"), ("b/3.csv", b"ed,Rome\n")], sql, &["5,5"]).await;
    check(&[first, ("b/2.csv", b"town,NAME\nLima,bob\n")], sql, &["2,2"]).await;
    check(&[first, ("b/2.csv", b"nom,age\nbob,4\n")], sql, &["2,1"]).await;
}

#[tokio::test]
async fn row_names_that_the_header_lacks_are_the_first_column() {
    for text in ["\"a\"\t\"b\"\n\"x\"\t1\t2\n\"y\"\t3\t4\n", "a\tb\nx\t1\t2\ny\t3\t4\n"] {
        let sql = "SELECT column_1, a, b FROM 'b/t.tsv' ORDER BY a";
        check(&[("b/t.tsv", text.as_bytes())], sql, &["x,1,2", "y,3,4"]).await;
    }
    let error = refusal(&[("b/t.csv", b"item,price\ntea,2,50\npot,9,90\n")], "FROM 'b/t.csv'").await;
    assert!(error.hint().contains("in quotes"), "{error:?}");
}

#[tokio::test]
async fn a_blank_line_between_rows_of_one_column_is_null_wherever_the_file_is_cut() {
    for end in ["\n", "\r\n"] {
        let rows: String = (0..50).map(|n| format!("{n}{}", end.repeat(1 + n % 4))).collect();
        for mesh in meshes() {
            let limits = CutLimits { target_bytes: 16, max_bytes: 400, min_bytes: 4 };
            mesh.put_cut("b/t.csv", format!("n{end}{end}{rows}{}", end.repeat(60)), limits);
            assert_eq!(mesh.lines("SELECT count(*), count(n) FROM 'b/t.csv'").await, ["123,50"]);
        }
    }
}

#[tokio::test]
async fn copy_keeps_empty_strings_if_null_has_another_text() {
    let mesh = Mesh::new(1);
    mesh.put("b/t.csv", "id,note,n\n1,,\n2,NA,NA\n");
    mesh.put("b/one.csv", "\n5\n\n7\n");
    mesh.lines("CREATE TABLE s.t (id INT, note VARCHAR, n INT)").await;
    mesh.lines("COPY s.t FROM 'b/t.csv' (HEADER, NULL 'NA')").await;
    assert_eq!(mesh.lines("SELECT note = '', n FROM s.t ORDER BY id").await, ["true,", ","]);
    mesh.lines("COPY s.t (n) FROM 'b/one.csv' (HEADER false)").await;
    assert_eq!(mesh.lines("SELECT count(*), sum(n) FROM s.t WHERE id IS NULL").await, ["4,12"]);
}

#[tokio::test]
async fn an_insert_refuses_a_first_line_of_text_that_names_no_column() {
    let mesh = Mesh::new(1);
    mesh.put("b/bare.csv", "ann,Oslo\nbob,Lima\n");
    mesh.put("b/named.csv", "name,town\ncy,Rome\n");
    mesh.lines("CREATE TABLE s.t (name VARCHAR, city VARCHAR)").await;
    let Err(error) = mesh.sql("INSERT INTO s.t FROM 'b/bare.csv'").await else { panic!() };
    assert!(error.hint().contains("header => false"), "{error:?}");
    mesh.lines("INSERT INTO s.t FROM read_csv('b/bare.csv', header => false)").await;
    mesh.lines("INSERT INTO s.t FROM 'b/named.csv'").await;
    mesh.lines("INSERT INTO s.t (city) SELECT town FROM 'b/named.csv'").await;
    assert_eq!(mesh.lines("SELECT count(*) FROM s.t").await, ["4"]);
}
