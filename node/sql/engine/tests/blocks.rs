//! Avro and Arrow files.

use std::sync::Arc;

use arrow::array::{ArrayRef, Date32Array, Decimal128Array, Int64Array, RecordBatch, StringArray, StructArray};
use arrow::datatypes::{DataType, Field};
use arrow::ipc::CompressionType;
use arrow::ipc::writer::{FileWriter, IpcWriteOptions, StreamWriter};
use shoal_types::Error;

use super::mesh::Mesh;

fn rows(from: i64) -> RecordBatch {
    let ids: Vec<i64> = (from..from + 3000).collect();
    let name: ArrayRef = Arc::new(StringArray::from_iter(ids.iter().map(|id| (id % 7 > 0).then(|| format!("n{id}")))));
    let inner = StructArray::from(vec![(Arc::new(Field::new("name", DataType::Utf8, true)), name)]);
    let price = Decimal128Array::from_iter_values(ids.iter().map(|id| i128::from(*id) * 3049));
    RecordBatch::try_from_iter_with_nullable([
        ("day", Arc::new(Date32Array::from_iter_values(ids.iter().map(|id| *id as i32))) as ArrayRef, false),
        ("price", Arc::new(price.with_precision_and_scale(12, 2).unwrap()), false),
        ("who", Arc::new(inner), true),
        ("id", Arc::new(Int64Array::from(ids)), false),
    ])
    .unwrap()
}

async fn check(mesh: &Arc<Mesh>, table: &str) {
    let sql = format!("SELECT count(*), max(day), max(price), count(who['name']), sum(id) FROM {table}");
    let text = mesh.sql(&sql).await.unwrap().text();
    for value in ["| 6000 ", "1986-06-05", "182909.51", "| 5142 ", "17997000"] {
        assert!(text.contains(value), "{table}: {text}");
    }
}

#[cfg(feature = "avro")]
#[tokio::test]
async fn avro_files_give_their_rows_and_types() {
    let mesh = Mesh::new(2);
    let mut writer = arrow_avro::writer::AvroWriter::new(Vec::new(), rows(0).schema().as_ref().clone()).unwrap();
    writer.write_batches(&[&rows(0), &rows(3000)]).unwrap();
    writer.finish().unwrap();
    let bytes = writer.into_inner();
    mesh.put("b/t.avro", bytes.clone());
    check(&mesh, "'b/t.avro'").await;
    check(&mesh, "read_avro('b/t.avro')").await;
    mesh.put("b/cut.avro", bytes[..bytes.len() - 5].to_vec());
    assert!(matches!(mesh.sql("SELECT sum(id) FROM 'b/cut.avro'").await, Err(Error::BadData { .. })));
}

#[tokio::test]
async fn arrow_files_and_streams_give_their_rows() {
    let mesh = Mesh::new(2);
    let mut file = FileWriter::try_new(Vec::new(), &rows(0).schema()).unwrap();
    let mut stream = StreamWriter::try_new(Vec::new(), &rows(0).schema()).unwrap();
    for batch in [rows(0), rows(3000)] {
        file.write(&batch).unwrap();
        stream.write(&batch).unwrap();
    }
    mesh.put("b/f.arrow", file.into_inner().unwrap());
    mesh.put("b/s.arrows", stream.into_inner().unwrap());
    check(&mesh, "'b/f.arrow'").await;
    check(&mesh, "'b/s.arrows'").await;
}

#[tokio::test]
async fn an_arrow_file_without_rows_has_its_columns() {
    let mesh = Mesh::new(1);
    let file = FileWriter::try_new(Vec::new(), &rows(0).schema()).unwrap();
    mesh.put("b/none.arrow", file.into_inner().unwrap());
    let answer = mesh.sql("SELECT id, price FROM 'b/none.arrow'").await.unwrap();
    assert_eq!(answer.batches.iter().map(RecordBatch::num_rows).sum::<usize>(), 0);
    assert_eq!(answer.schema.fields().len(), 2);
}

/// Writes an Avro file with one column, `v`, and one block.
#[cfg(feature = "avro")]
pub(super) fn avro_file(column: &str, codec: &str, rows: usize, block: &[u8]) -> Vec<u8> {
    let long = |count: usize| {
        let mut bytes = Vec::new();
        prost::encoding::encode_varint(count as u64 * 2, &mut bytes);
        bytes
    };
    let text = |bytes: &[u8]| [&long(bytes.len()), bytes].concat();
    let schema = format!(r#"{{"type":"record","name":"r","fields":[{{"name":"v","type":{column}}}]}}"#);
    let header = ["avro.schema", &schema, "avro.codec", codec].map(|part| text(part.as_bytes())).concat();
    [&b"Obj\x01\x04"[..], &header, &[0], &[7; 16], &long(rows), &text(block), &[7; 16]].concat()
}

#[cfg(feature = "avro")]
#[tokio::test]
async fn avro_unions_and_uuids_are_plain_columns() {
    const UUID: &str = "0a1b2c3d-0000-4000-8000-00000000abcd";
    for (column, rows, block, wanted) in [
        (r#"["null","long","string"]"#, 3, b"\x02\x0a\x04\x02x\0".to_vec(), &["5", "x"][..]),
        (r#"["int","double"]"#, 1, b"\0\x0a".to_vec(), &["5.0"]),
        (r#"{"type":"string","logicalType":"uuid"}"#, 1, [&[72], UUID.as_bytes()].concat(), &[UUID]),
    ] {
        let file = avro_file(column, "null", rows, &block);
        super::csv::check(&[("b/t.avro", &file)], "SELECT v FROM 'b/t.avro' WHERE v IS NOT NULL", wanted).await;
    }
}

#[cfg(feature = "avro")]
#[tokio::test]
async fn an_avro_block_that_is_too_large_or_miscounted_is_refused() {
    let large = super::compressed::packed("zst", &vec![0; 65 << 20]).await;
    for (file, wanted) in [
        (avro_file(r#""long""#, "zstandard", 65 << 20, &large), "more than 64 MiB"),
        (avro_file(r#""long""#, "null", 1, &[2, 4, 6, 8]), "more rows than it says"),
    ] {
        let error = super::csv::refusal(&[("b/t.avro", &file)], "SELECT * FROM 'b/t.avro'").await;
        assert!(error.to_string().contains(wanted), "{error}");
    }
}

pub(super) fn arrow_stream(batch: &RecordBatch, compression: Option<CompressionType>) -> Vec<u8> {
    let options = IpcWriteOptions::default().try_with_compression(compression).unwrap();
    let mut stream = StreamWriter::try_new_with_options(Vec::new(), &batch.schema(), options).unwrap();
    stream.write(batch).unwrap();
    stream.into_inner().unwrap()
}

#[tokio::test]
async fn the_second_arrow_column_of_a_name_gets_a_number() {
    let column = |value: i64| ("a", Arc::new(Int64Array::from(vec![value])) as ArrayRef);
    let file = arrow_stream(&RecordBatch::try_from_iter([column(1), column(2)]).unwrap(), None);
    super::csv::check(&[("b/t.arrows", &file)], "SELECT a, a_2 FROM 'b/t.arrows'", &["1,2"]).await;
}

#[tokio::test]
async fn an_arrow_batch_that_unpacks_past_the_limit_is_refused() {
    let zeros = RecordBatch::try_from_iter([("a", Arc::new(Int64Array::from(vec![0; 12_345])) as ArrayRef)]).unwrap();
    let mut file = arrow_stream(&zeros, Some(CompressionType::ZSTD));
    super::csv::check(&[("b/t.arrows", &file)], "SELECT count(a) FROM 'b/t.arrows'", &["12345"]).await;
    let size = memchr::memmem::rfind(&file, &(12_345u64 * 8).to_le_bytes()).unwrap();
    file[size + 4] = 1;
    let error = super::csv::refusal(&[("b/t.arrows", &file)], "SELECT * FROM 'b/t.arrows'").await;
    assert!(error.to_string().contains("more than 256 MiB"), "{error}");
}
