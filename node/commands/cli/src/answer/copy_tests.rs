use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::sync::Arc;

use arrow::array::{ArrayRef, Int32Array, Int64Array, ListArray, StringArray, StructArray, UnionArray};
use arrow::buffer::OffsetBuffer;
use arrow::datatypes::{DataType, Field, UnionFields};
use parquet::arrow::arrow_reader::ParquetRecordBatchReaderBuilder;

use super::*;

fn batch(keys: &[Option<&str>]) -> RecordBatch {
    let numbers = Int64Array::from_iter_values((1..=keys.len() as i64).map(|n| -n));
    let columns = [("k", Arc::new(StringArray::from(keys.to_vec())) as ArrayRef), ("n", Arc::new(numbers))];
    RecordBatch::try_from_iter(columns).unwrap()
}

/// Begins a COPY whose options are given as `NAME=value NAME`.
fn begin(path: &Path, options: &str, batch: &RecordBatch) -> Result<Sink, Failure> {
    let option = |text: &str| {
        let mut parts = text.split('=').map(str::to_owned);
        (parts.next().unwrap(), parts.collect())
    };
    let given: Vec<_> = options.split_whitespace().map(option).collect();
    let options = WriteOptions::default().with(&given)?;
    let shape = OutputFormat::of_copy(path, &options)?;
    let mut sink = Sink::new(shape, Some(path.to_owned())).with_options(options);
    sink.begin(&batch.schema())?;
    Ok(sink)
}

fn copy(path: &Path, options: &str, batch: &RecordBatch) -> Result<(), Failure> {
    let mut sink = begin(path, options, batch)?;
    sink.write(batch)?;
    sink.finish()
}

fn copied(name: &str, options: &str, batch: &RecordBatch) -> Vec<u8> {
    let dir = tempfile::tempdir().unwrap();
    copy(&dir.path().join(name), options, batch).unwrap();
    fs::read(dir.path().join(name)).unwrap()
}

/// The files two levels below a folder, with their text.
fn partitions(folder: &Path) -> BTreeMap<String, String> {
    let paths = |folder: &Path| fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()).collect::<Vec<_>>();
    let files = paths(folder).into_iter().flat_map(|partition| paths(&partition));
    files
        .map(|file| (file.strip_prefix(folder).unwrap().display().to_string(), fs::read_to_string(file).unwrap()))
        .collect()
}

#[test]
fn csv_follows_its_options() {
    let rows = batch(&[Some("a:b"), Some("NA"), None, Some("it's")]);
    let written = copied("x.txt", "DELIMITER=: QUOTE=' NULL=NA HEADER=false", &rows);
    assert_eq!(written, b"'a:b':-1\n'NA':-2\nNA:-3\n'it''s':-4\n");
    let unpacked = zstd::decode_all(&copied("x.csv", "COMPRESSION=zstd", &batch(&[Some("a")]))[..]).unwrap();
    assert_eq!(unpacked, b"k,n\na,-1\n");
}

#[test]
fn formulas_are_escaped_on_request_and_numbers_stay() {
    let rows = batch(&[Some("=1+1"), Some("@a,b"), Some("a=b")]);
    assert_eq!(copied("x.csv", "ESCAPE_FORMULAS", &rows), b"k,n\n'=1+1,-1\n\"'@a,b\",-2\na=b,-3\n");
}

#[test]
fn an_option_that_would_be_ignored_is_refused_by_name() {
    let dir = tempfile::tempdir().unwrap();
    for (name, options, said) in [
        ("x.csv", "ROW_GROUP_SIZE=5", "ROW_GROUP_SIZE"),
        ("x.parquet", "DELIMITER=;", "DELIMITER"),
        ("x.json", "HEADER=false", "HEADER"),
        ("x.csv", "DELIMITER=ab", "one character"),
        ("x.csv", "QUOTE=,", "read back"),
        ("x.csv", "COMPRESSION=snappy", "snappy"),
        ("x.csv.gz", "COMPRESSION=zstd", "contradicts"),
        ("x", "PARTITION_BY=other", "'other'"),
        ("x", "PARTITION_BY=k=n", "no column"),
    ] {
        let refused = format!("{:?}", copy(&dir.path().join(name), options, &batch(&[None])).unwrap_err());
        assert!(refused.contains(said), "{refused}");
    }
    assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 0);
}

#[test]
fn partitions_have_escaped_names_and_get_a_file_each_time_that_memory_is_full() {
    let dir = tempfile::tempdir().unwrap();
    let (folder, rows) = (dir.path().join("out"), batch(&[Some("../a b"), None, Some("../a b")]));
    let mut sink = begin(&folder, "PARTITION_BY=K", &rows).unwrap();
    sink.partitions.as_mut().unwrap().waiting_bytes_max = 0;
    sink.write(&rows).unwrap();
    sink.write(&rows.slice(0, 1)).unwrap();
    assert!(!folder.exists());
    sink.finish().unwrap();
    let expected = [
        ("k=..%2Fa%20b/data_0.csv", "n\n-1\n-3\n"),
        ("k=..%2Fa%20b/data_1.csv", "n\n-1\n"),
        ("k=__HIVE_DEFAULT_PARTITION__/data_0.csv", "n\n-2\n"),
    ];
    assert_eq!(partitions(&folder), expected.map(|(name, text)| (name.to_owned(), text.to_owned())).into());
}

#[test]
fn partitions_never_mix_with_older_files() {
    let dir = tempfile::tempdir().unwrap();
    let folder = dir.path().join("out");
    copy(&folder, "PARTITION_BY=k", &batch(&[Some("old")])).unwrap();
    assert!(copy(&folder, "PARTITION_BY=k", &batch(&[Some("new")])).is_err());
    copy(&folder, "PARTITION_BY=k OVERWRITE", &batch(&[Some("new")])).unwrap();
    assert_eq!(partitions(&folder).into_keys().collect::<Vec<_>>(), ["k=new/data_0.csv"]);
    assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1);
    fs::write(folder.join("notes.txt"), "mine").unwrap();
    assert!(copy(&folder, "PARTITION_BY=k OVERWRITE", &batch(&[Some("new")])).is_err());
}

#[test]
fn a_union_is_the_text_of_its_member_in_every_format() {
    let members = [Field::new("i", DataType::Int32, true), Field::new("s", DataType::Utf8, true)];
    let fields: UnionFields = [0, 1].into_iter().zip(members.map(Arc::new)).collect();
    let children =
        vec![Arc::new(Int32Array::from(vec![Some(7), None])) as _, Arc::new(StringArray::from(vec!["a"])) as _];
    let union: ArrayRef =
        Arc::new(UnionArray::try_new(fields, vec![0, 1, 0].into(), Some(vec![0, 0, 1].into()), children).unwrap());
    let item = Arc::new(Field::new("item", union.data_type().clone(), true));
    let list = ListArray::new(item, OffsetBuffer::from_lengths([2, 0, 1]), union.clone(), None);
    let rows = RecordBatch::try_from_iter([("u", union), ("l", Arc::new(list))]).unwrap();
    let json = "{\"u\":\"7\",\"l\":[\"7\",\"a\"]}\n{\"u\":\"a\",\"l\":[]}\n{\"u\":null,\"l\":[null]}\n";
    assert_eq!(copied("x.json", "", &rows), json.as_bytes());
    for name in ["x.csv", "x.txt", "x.md", "x.parquet", "x.arrow", "x.xlsx"] {
        assert!(!copied(name, "", &rows.slice(1, 2)).is_empty(), "{name}");
    }
}

#[test]
fn an_empty_object_is_text_in_parquet_of_the_codec_asked_for() {
    let rows =
        RecordBatch::try_from_iter([("o", Arc::new(StructArray::new_empty_fields(1, None)) as ArrayRef)]).unwrap();
    let bytes = bytes::Bytes::from(copied("x.parquet", "COMPRESSION=snappy", &rows));
    let reader = ParquetRecordBatchReaderBuilder::try_new(bytes).unwrap();
    assert_eq!(reader.metadata().row_group(0).column(0).compression(), parquet::basic::Compression::SNAPPY);
    let read = reader.build().unwrap().next().unwrap().unwrap();
    assert_eq!(read.column(0).as_ref(), &StringArray::from(vec!["{}"]));
}
