use std::io::Read;
use std::sync::Arc;

use arrow::array::{ArrayRef, Float64Array, Int64Array, ListArray, StringArray};
use arrow::datatypes::Int64Type;
use parquet::arrow::arrow_reader::ParquetRecordBatchReaderBuilder;

use super::*;

fn batch() -> RecordBatch {
    RecordBatch::try_from_iter_with_nullable(vec![
        ("n", Arc::new(Int64Array::from(vec![Some(1), None])) as ArrayRef, true),
        ("t", Arc::new(StringArray::from(vec!["a,\"b\"", "ü"])), true),
        ("x", Arc::new(Float64Array::from(vec![0.1, -2.0])), true),
    ])
    .unwrap()
}

/// Writes the batches to a file and returns its bytes.
fn written(name: &str, batches: &[RecordBatch], schema: &SchemaRef) -> Vec<u8> {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join(name);
    let mut sink = Sink::new(OutputFormat::choose(None, Some(&file)).unwrap(), Some(file.clone()));
    sink.begin(schema).unwrap();
    for batch in batches {
        sink.write(batch).unwrap();
    }
    assert!(!file.exists(), "the file has its name only once it is whole");
    sink.finish().unwrap();
    std::fs::read(file).unwrap()
}

#[test]
fn csv_is_quoted_where_it_must_be_and_null_is_empty() {
    let bytes = written("x.csv", &[batch()], &batch().schema());
    assert_eq!(String::from_utf8(bytes).unwrap(), "n,t,x\n1,\"a,\"\"b\"\"\",0.1\n,ü,-2.0\n");
}

#[test]
fn csv_without_rows_has_its_header() {
    let bytes = written("x.csv", &[], &batch().schema());
    assert_eq!(bytes, b"n,t,x\n");
}

#[test]
fn csv_shows_a_list_as_text() {
    let list = ListArray::from_iter_primitive::<Int64Type, _, _>(vec![Some(vec![Some(1), None]), None]);
    let batch = RecordBatch::try_from_iter(vec![("l", Arc::new(list) as ArrayRef)]).unwrap();
    let bytes = written("x.csv", std::slice::from_ref(&batch), &batch.schema());
    assert_eq!(String::from_utf8(bytes).unwrap(), "l\n\"[1,null]\"\n\"\"\n");
}

#[test]
fn json_is_a_line_per_row_with_its_nulls() {
    let bytes = written("x.json", &[batch()], &batch().schema());
    let text = String::from_utf8(bytes).unwrap();
    assert_eq!(text.lines().nth(1).unwrap(), r#"{"n":null,"t":"ü","x":-2.0}"#);
    assert_eq!(text.lines().count(), 2);
}

#[test]
fn arrow_and_parquet_read_back_the_same_rows() {
    let bytes = written("x.arrow", &[batch(), batch()], &batch().schema());
    let reader = arrow::ipc::reader::FileReader::try_new(std::io::Cursor::new(bytes), None).unwrap();
    assert_eq!(reader.map(Result::unwrap).collect::<Vec<_>>(), [batch(), batch()]);
    let bytes = bytes::Bytes::from(written("x.parquet", &[batch()], &batch().schema()));
    let reader = ParquetRecordBatchReaderBuilder::try_new(bytes).unwrap().build().unwrap();
    assert_eq!(reader.map(Result::unwrap).collect::<Vec<_>>(), [batch()]);
}

#[test]
fn a_parquet_file_without_rows_has_its_columns() {
    let bytes = bytes::Bytes::from(written("x.parquet", &[], &batch().schema()));
    let reader = ParquetRecordBatchReaderBuilder::try_new(bytes).unwrap();
    assert_eq!(reader.schema().fields().len(), 3);
}

#[test]
fn a_file_can_begin_anew_and_keeps_nothing_of_the_first_try() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("answer.csv");
    let mut sink = Sink::new(OutputFormat::choose(None, Some(&file)).unwrap(), Some(file.clone()));
    sink.begin(&batch().schema()).unwrap();
    sink.write(&batch()).unwrap();
    assert!(sink.restart());
    sink.begin(&batch().schema()).unwrap();
    sink.finish().unwrap();
    assert_eq!(std::fs::read(&file).unwrap(), b"n,t,x\n");
    assert_eq!(std::fs::read_dir(dir.path()).unwrap().count(), 1, "no temporary file is left");
}

#[test]
fn null_is_told_from_an_empty_text_in_csv() {
    let texts = Arc::new(StringArray::from(vec![Some(""), None, Some("\r\n")])) as ArrayRef;
    let numbers = Arc::new(Float64Array::from(vec![f64::NAN, f64::INFINITY, 1e300])) as ArrayRef;
    let batch = RecordBatch::try_from_iter(vec![("t", texts), ("x", numbers)]).unwrap();
    let bytes = written("x.tsv", std::slice::from_ref(&batch), &batch.schema());
    assert_eq!(String::from_utf8(bytes).unwrap(), "t\tx\n\"\"\tNaN\n\tinf\n\"\r\n\"\t1e300\n");
}

#[test]
fn a_list_of_texts_is_json_in_csv() {
    let mut lists = arrow::array::ListBuilder::new(arrow::array::StringBuilder::new());
    lists.append_value([Some("a, b"), None, Some("\"")]);
    let batch = RecordBatch::try_from_iter(vec![("l", Arc::new(lists.finish()) as ArrayRef)]).unwrap();
    let bytes = written("x.csv", std::slice::from_ref(&batch), &batch.schema());
    assert_eq!(String::from_utf8(bytes).unwrap(), "l\n\"[\"\"a, b\"\",null,\"\"\\\"\"\"\"]\"\n");
}

#[test]
fn a_file_is_compressed_as_its_ending_says() {
    let plain = written("x.csv", &[batch()], &batch().schema());
    let gzip = written("x.csv.gz", &[batch()], &batch().schema());
    let mut unpacked = Vec::new();
    flate2::read::GzDecoder::new(&gzip[..]).read_to_end(&mut unpacked).unwrap();
    assert_eq!(unpacked, plain);
    let zstd = written("x.csv.zst", &[batch()], &batch().schema());
    assert_eq!(zstd::decode_all(&zstd[..]).unwrap(), plain);
}

#[test]
fn a_markdown_table_is_one_whatever_is_in_it() {
    let texts = Arc::new(StringArray::from(vec![Some("a|b\nc"), None])) as ArrayRef;
    let batch = RecordBatch::try_from_iter(vec![("t", texts)]).unwrap();
    let bytes = written("x.md", std::slice::from_ref(&batch), &batch.schema());
    assert_eq!(String::from_utf8(bytes).unwrap(), "| t |\n| --- |\n| a\\|b<br>c |\n| NULL |\n");
}

// A JSON reader keeps only one of two columns named `id`.
#[test]
fn columns_that_share_a_name_are_told_apart_in_files() {
    let id = |n: i64| Arc::new(Int64Array::from(vec![n])) as ArrayRef;
    let batch = RecordBatch::try_from_iter(vec![("id", id(1)), ("id", id(2))]).unwrap();
    let bytes = written("x.json", std::slice::from_ref(&batch), &batch.schema());
    assert_eq!(bytes, b"{\"id\":1,\"id_1\":2}\n");
    let bytes = written("x.csv", std::slice::from_ref(&batch), &batch.schema());
    assert_eq!(bytes, b"id,id\n1,2\n");
}
