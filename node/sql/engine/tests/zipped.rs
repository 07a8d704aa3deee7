//! Workbooks, and tables in zip archives.

use std::io::{Cursor, Write};
use std::sync::Arc;

use arrow::array::Int64Array;
use shoal_types::Error;
use zip::write::SimpleFileOptions;
use zip::{CompressionMethod, ZipWriter};

use super::csv::{check, refusal};

pub(super) fn zip(method: CompressionMethod, members: &[(&str, &[u8])]) -> Vec<u8> {
    let mut zip = ZipWriter::new(Cursor::new(Vec::new()));
    for (name, bytes) in members {
        zip.start_file(*name, SimpleFileOptions::default().compression_method(method)).unwrap();
        zip.write_all(bytes).unwrap();
    }
    zip.finish().unwrap().into_inner()
}

/// Writes an xlsx of one sheet, `Sales`. `|` separates cells, and `@` marks the serial number of a date.
fn workbook(rows: &[&str]) -> Vec<u8> {
    let cell = |row: usize, (column, value): (char, &str)| match value {
        "" => String::new(),
        _ if value.starts_with('@') => format!("<c r='{column}{row}' s='1'><v>{}</v></c>", &value[1..]),
        _ if value.starts_with('#') => format!("<c r='{column}{row}' t='e'><v>{value}</v></c>"),
        _ if value.parse::<f64>().is_ok() => format!("<c r='{column}{row}'><v>{value}</v></c>"),
        _ => format!("<c r='{column}{row}' t='inlineStr'><is><t>{value}</t></is></c>"),
    };
    let row = |(row, cells): (usize, &&str)| {
        format!("<row r='{row}'>{}</row>", ('A'..).zip(cells.split('|')).map(|one| cell(row, one)).collect::<String>())
    };
    let sheet =
        format!("<worksheet><sheetData>{}</sheetData></worksheet>", (1..).zip(rows).map(row).collect::<String>());
    let link = |kind: &str, target: &str| {
        let kind = format!("http://schemas.openxmlformats.org/officeDocument/2006/relationships/{kind}");
        format!("<Relationships><Relationship Id='r1' Type='{kind}' Target='{target}'/></Relationships>")
    };
    zip(
        CompressionMethod::DEFLATE,
        &[
            ("_rels/.rels", link("officeDocument", "xl/workbook.xml").as_bytes()),
            ("xl/_rels/workbook.xml.rels", link("worksheet", "worksheets/s.xml").as_bytes()),
            ("xl/workbook.xml", b"<workbook><sheets><sheet name='Sales' sheetId='1' r:id='r1'/></sheets></workbook>"),
            ("xl/styles.xml", b"<styleSheet><cellXfs><xf numFmtId='0'/><xf numFmtId='14'/></cellXfs></styleSheet>"),
            ("xl/worksheets/s.xml", sheet.as_bytes()),
        ],
    )
}

async fn refused(name: &str, bytes: &[u8], from: &str) -> String {
    match refusal(&[(name, bytes)], &format!("SELECT * FROM {from}")).await {
        Error::BadData { what, hint, .. } | Error::NotFound { what, hint, .. } => format!("{what}; {hint}"),
        other => panic!("{from}: {other:?}"),
    }
}

#[tokio::test]
async fn a_sheet_is_a_table_with_the_types_of_its_cells() {
    let one = workbook(&["", "|id|day|mixed|rate", "|1|@45658|7|#DIV/0!", "", "|2||x|0.5"]);
    let two = workbook(&["rate|id", "3|3"]);
    let files: [(&str, &[u8]); 3] = [("b/1.xlsx", &one), ("b/2.xlsx", &two), ("b/nameless", &two)];
    for (from, wanted) in [
        ("'b/*.xlsx'", &["1,2025-01-01,7,", "2,,x,0.5", "3,,,3.0"][..]),
        ("'b/nameless'", &["3,3"]),
        ("read_xlsx('b/1.xlsx', sheet => 'sales', range => 'B3:C')", &["1,2025-01-01", "2,"]),
        ("read_xlsx('b/1.xlsx', all_varchar => true)", &["1,2025-01-01,7,#DIV/0!", "2,,x,0.5"]),
        ("read_xlsx('b/2.xlsx', header => false)", &["3,3", "rate,id"]),
    ] {
        check(&files, &format!("SELECT * FROM {from} ORDER BY 1"), wanted).await;
    }
}

#[tokio::test]
async fn a_workbook_that_is_no_plain_table_is_refused_with_the_option() {
    let titled = workbook(&["Report", "", "a|b", "1|2"]);
    assert!(refused("b/t.xlsx", &titled, "'b/t.xlsx'").await.contains("range => 'A3'"));
    assert!(refused("b/t.xlsx", &titled, "read_xlsx('b/t.xlsx', sheet => 'Costs')").await.contains("'Sales'"));
    assert!(refused("b/t.xls", b"a,b\n1,2\n", "'b/t.xls'").await.contains("read_csv"));
}

#[tokio::test]
async fn lines_above_the_header_are_never_read_as_rows() {
    for (lines, range) in [
        (&["Title:|Visits", "Period:|@45658", ""][..], "A4"),
        (&["Title:|Visits"], "A2"),
        (&["Visits", "By region", "Source|Survey"], "A4"),
        (&["Visits", "By region", ""], "A4"),
    ] {
        let titled = workbook(&[lines, &["region|2025|2026", "North|1|2"]].concat());
        assert!(refused("b/t.xlsx", &titled, "'b/t.xlsx'").await.contains(&format!("range => '{range}'")), "{lines:?}");
        let followed = format!("FROM read_xlsx('b/t.xlsx', range => '{range}')");
        check(&[("b/t.xlsx", &titled)], &followed, &["North,1,2"]).await;
    }
    let remarked = workbook(&["name|city", "Ada|Oslo", "Ivo|Bern|moved", "Kim|Rome"]);
    check(&[("b/t.xlsx", &remarked)], "SELECT name FROM 'b/t.xlsx' ORDER BY 1", &["Ada", "Ivo", "Kim"]).await;
}

#[tokio::test]
async fn an_encrypted_workbook_is_refused_for_its_password() {
    let stream = "EncryptedPackage".encode_utf16().flat_map(u16::to_le_bytes);
    let bytes: Vec<u8> = b"\xd0\xcf\x11\xe0".iter().copied().chain([0; 1020]).chain(stream).collect();
    assert!(refused("b/t.xlsx", &bytes, "'b/t.xlsx'").await.starts_with("it is encrypted with a password"));
}

#[tokio::test]
async fn a_zip_is_a_directory_of_its_tables() {
    let parquet = super::parquet::file(vec![("v", Arc::new(Int64Array::from(vec![1, 2, 4])) as _)]);
    for method in [CompressionMethod::DEFLATE, CompressionMethod::STORE] {
        let texts: [(&str, &[u8]); 5] = [
            ("a.csv", b"v\n1\n"),
            ("d/b.csv", b"v\n2\n"),
            ("d/empty.csv", b""),
            ("__MACOSX/._a.csv", b"\0\x05"),
            ("README.txt", b"Hello"),
        ];
        let (texts, others) = (zip(method, &texts), zip(method, &[("p.parquet", &parquet), ("j.json", b"{\"v\": 9}")]));
        for (from, sum) in [
            ("'b/t.zip'", "3"),
            ("'b/t.zip/d/*.csv'", "2"),
            ("'b/o.zip/p.parquet'", "7"),
            ("read_json('b/o.zip')", "9"),
        ] {
            check(&[("b/t.zip", &texts), ("b/o.zip", &others)], &format!("SELECT sum(v) FROM {from}"), &[sum]).await;
        }
        assert!(refused("b/t.zip", &texts, "'b/t.zip/c.csv'").await.contains("d/b.csv"));
    }
}

#[tokio::test]
async fn a_damaged_member_gives_no_rows() {
    let mut bytes = zip(CompressionMethod::STORE, &[("a.csv", b"v\n777\n")]);
    let at = memchr::memmem::find(&bytes, b"777").unwrap();
    bytes[at] = b'8';
    assert!(refused("b/t.zip", &bytes, "'b/t.zip'").await.contains("checksum"));
}
