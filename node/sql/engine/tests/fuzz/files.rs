//! The targets that put a file and read all of it, and their seeds.

use std::io::{Cursor, Write};
use std::sync::{Arc, LazyLock};

use arrow::array::RecordBatch;
use arrow::datatypes::{DataType, Field, Schema, TimeUnit};
use arrow::ipc::writer::StreamWriter;
use parquet::arrow::ArrowWriter;
use parquet::file::properties::{WriterProperties, WriterVersion};
use shoal_ports::Records;
use shoal_tables::intake::{IntakeTarget, RecordRules, UnknownFields};
use shoal_types::Format;
use zip::write::SimpleFileOptions;
use zip::{CompressionMethod, ZipWriter};

use crate::queries::{Folder, check_refusal};

const JSON_LINES: &str = r#"{"n": 1, "s": "a\u00e9\n", "x": 1.5e3, "at": "2026-01-02T03:04:05", "l": [1, null], "o": {"b": true}}
{"n": -2, "s": "a\u00e9\n", "x": null, "at": null, "l": [], "o": null}
"#;

static ROWS: LazyLock<RecordBatch> = LazyLock::new(|| {
    let schema = Schema::new(vec![
        Field::new("n", DataType::Int64, true),
        Field::new("s", DataType::Utf8, true),
        Field::new("x", DataType::Float64, true),
        Field::new("at", DataType::Timestamp(TimeUnit::Microsecond, None), true),
        Field::new("l", DataType::new_list(DataType::Int32, true), true),
        Field::new_struct("o", vec![Field::new("b", DataType::Boolean, true)], true),
    ]);
    arrow::json::ReaderBuilder::new(Arc::new(schema)).build(JSON_LINES.as_bytes()).unwrap().next().unwrap().unwrap()
});

fn read(name: &str, bytes: &[u8]) -> bool {
    let folder = Folder::new();
    folder.put(name, bytes) && folder.query(&format!("SELECT * FROM '@/{name}'"))
}

/// Asserts that the seeds can be read, since mutations of a refused file reach little.
fn readable(name: &str, seeds: Vec<Vec<u8>>) -> Vec<Vec<u8>> {
    assert!(seeds.iter().all(|seed| read(name, seed)), "a seed of {name} is refused");
    seeds
}

pub(super) fn csv(bytes: &[u8]) {
    read("t.csv", bytes);
}

pub(super) fn csv_seeds() -> Vec<Vec<u8>> {
    let seeds = [
        "n,s,at\n1,\"a,\"\"b\"\"\n\",2026-01-02 03:04:05\n-2,,2026-01-03T00:00:00\n",
        "\u{feff}day;price;ok\r\n31.01.2026;1.234,50;true\r\n01.02.2026;7,00;false\r\n",
        "# a note\n1\t0.5\t12:30:00\t1/31/2026\n2\tNaN\t01:00:00\t2/1/2026\n",
    ];
    readable("t.csv", seeds.map(Vec::from).into())
}

pub(super) fn json(bytes: &[u8]) {
    read("t.json", bytes);
}

pub(super) fn json_seeds() -> Vec<Vec<u8>> {
    let array = r#"[{"a": [[{"b": 12345678901234567890}]], "d": "31/01/2026"}, {"a": [], "c": "\ud83d\ude00"}]"#;
    readable("t.json", vec![JSON_LINES.into(), array.into()])
}

pub(super) fn parquet(bytes: &[u8]) {
    // A local or remote file is read although no cutter has seen it.
    let folder = Folder::new();
    let name = if folder.put("t.parquet", bytes) { "t.parquet" } else { "t" };
    folder.put("t", bytes);
    folder.query(&format!("SELECT * FROM read_parquet('@/{name}') WHERE n <> 7 AND s LIKE '%a%'"));
}

pub(super) fn parquet_seeds() -> Vec<Vec<u8>> {
    let write = |(version, has_dictionary)| {
        let options = WriterProperties::builder().set_writer_version(version).set_dictionary_enabled(has_dictionary);
        let mut writer = ArrowWriter::try_new(Vec::new(), ROWS.schema(), Some(options.build())).unwrap();
        writer.write(&ROWS).unwrap();
        writer.into_inner().unwrap()
    };
    let [first, second] = [WriterVersion::PARQUET_1_0, WriterVersion::PARQUET_2_0];
    readable("t.parquet", [(first, true), (first, false), (second, false)].map(write).into())
}

pub(super) fn arrow_ipc(bytes: &[u8]) {
    read("t.arrows", bytes);
}

pub(super) fn arrow_seeds() -> Vec<Vec<u8>> {
    let mut writer = StreamWriter::try_new(Vec::new(), &ROWS.schema()).unwrap();
    writer.write(&ROWS).unwrap();
    readable("t.arrows", vec![writer.into_inner().unwrap()])
}

pub(super) fn orc(bytes: &[u8]) {
    read("t.orc", bytes);
}

pub(super) fn orc_seeds() -> Vec<Vec<u8>> {
    let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../tests/spark/orc");
    ["none", "version-0", "lzo"].map(|name| std::fs::read(format!("{folder}/{name}.orc")).unwrap()).into()
}

#[cfg(feature = "avro")]
pub(super) fn avro(bytes: &[u8]) {
    read("t.avro", bytes);
}

#[cfg(feature = "avro")]
pub(super) fn avro_seeds() -> Vec<Vec<u8>> {
    let fields = r#"{"name":"u","type":["null","long","string"]},{"name":"l","type":{"type":"array","items":"int"}},
        {"name":"m","type":{"type":"map","values":{"type":"fixed","name":"f","size":2}}},
        {"name":"e","type":{"type":"enum","name":"e","symbols":["A","B"]}}"#;
    readable("t.avro", vec![avro_file(fields, b"\x04\x02x\x04\x02\x04\0\x02\x02kab\0\x02")])
}

/// Writes an Avro file with one record, which has these fields.
pub(super) fn avro_file(fields: &str, record: &[u8]) -> Vec<u8> {
    let schema = format!(r#"{{"type":"record","name":"r","fields":[{fields}]}}"#);
    let header = [avro_bytes(b"avro.schema"), avro_bytes(schema.as_bytes())].concat();
    [&b"Obj\x01\x02"[..], &header, &[0], &[7; 16], &[2], &avro_bytes(record), &[7; 16]].concat()
}

pub(super) fn avro_bytes(bytes: &[u8]) -> Vec<u8> {
    let mut encoded = Vec::new();
    prost::encoding::encode_varint(bytes.len() as u64 * 2, &mut encoded);
    [&encoded, bytes].concat()
}

/// The input is the XML of a sheet, since a change to the archive around it would only fail a checksum.
pub(super) fn workbook(sheet: &[u8]) {
    read("t.xlsx", &workbook_of(sheet));
}

fn workbook_of(sheet: &[u8]) -> Vec<u8> {
    let link = |kind: &str, target: &str| {
        let kind = format!("http://schemas.openxmlformats.org/officeDocument/2006/relationships/{kind}");
        format!("<Relationships><Relationship Id='r1' Type='{kind}' Target='{target}'/></Relationships>")
    };
    zip(&[
        ("_rels/.rels", link("officeDocument", "xl/workbook.xml").as_bytes()),
        ("xl/_rels/workbook.xml.rels", link("worksheet", "worksheets/s.xml").as_bytes()),
        ("xl/workbook.xml", b"<workbook><sheets><sheet name='S' sheetId='1' r:id='r1'/></sheets></workbook>"),
        ("xl/styles.xml", b"<styleSheet><cellXfs><xf numFmtId='0'/><xf numFmtId='14'/></cellXfs></styleSheet>"),
        ("xl/worksheets/s.xml", sheet),
    ])
}

pub(super) fn sheet_seeds() -> Vec<Vec<u8>> {
    let sheet = "<worksheet><dimension ref='A1:C3'/><sheetData>\
        <row r='1'><c r='A1' t='inlineStr'><is><t>n</t></is></c><c r='B1' t='str'><v>day</v></c></row>\
        <row r='2'><c r='A2'><v>1.5</v></c><c r='B2' s='1'><v>46000</v></c><c r='C2' t='b'><v>1</v></c></row>\
        <row r='3'><c r='A3' t='e'><v>#N/A</v></c><c r='B3' t='d'><v>2026-01-02</v></c></row></sheetData></worksheet>";
    assert!(read("t.xlsx", &workbook_of(sheet.as_bytes())));
    vec![sheet.into()]
}

pub(super) fn archive(bytes: &[u8]) {
    read("t.zip", bytes);
}

pub(super) fn archive_seeds() -> Vec<Vec<u8>> {
    readable("t.zip", vec![zip(&[("a.csv", b"n\n1\n"), ("in/b.csv", b"n\n2\n")])])
}

fn zip(members: &[(&str, &[u8])]) -> Vec<u8> {
    let mut zip = ZipWriter::new(Cursor::new(Vec::new()));
    for (name, bytes) in members {
        zip.start_file(*name, SimpleFileOptions::default().compression_method(CompressionMethod::Stored)).unwrap();
        zip.write_all(bytes).unwrap();
    }
    zip.finish().unwrap().into_inner()
}

/// Decodes the body of an append to a source, in whatever format it seems to be.
pub(super) fn appended_rows(bytes: &[u8]) {
    let source = IntakeTarget {
        path: String::new(),
        name: "live/s".into(),
        schema: ROWS.schema(),
        key: Vec::new(),
        unknown_fields: UnknownFields::Ignore,
        horizon: None,
        rules: RecordRules::default(),
    };
    let records = Records::File { format: Format::Bytes, bytes: bytes.to_vec().into() };
    _ = source.take_in(&records).map_err(check_refusal);
}

pub(super) fn appended_seeds() -> Vec<Vec<u8>> {
    [csv_seeds(), json_seeds(), arrow_seeds(), parquet_seeds()].concat()
}
