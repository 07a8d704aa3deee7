use std::io::Write;
use std::sync::Arc;

use arrow::array::{
    BinaryArray, Float64Array, LargeListArray, StringArray, StructArray, TimestampNanosecondArray, UInt64Array,
};
use arrow::datatypes::{DataType, Field, Float32Type, Schema, TimeUnit};
use arrow::ipc::writer::{FileWriter, StreamWriter};
use arrow::util::display::array_value_to_string;
use parquet::arrow::ArrowWriter;
use parquet::data_type::{FixedLenByteArrayType, Int96Type};
use parquet::file::writer::SerializedFileWriter;
use parquet::schema::parser::parse_message_type;
use proptest::prelude::*;
use proptest::test_runner::{Config, RngAlgorithm, TestRng, TestRunner};

use super::*;

const TIME: DataType = DataType::Timestamp(TimeUnit::Microsecond, None);

fn target(columns: &[(&str, DataType)]) -> IntakeTarget<'static> {
    let fields: Vec<_> = columns.iter().map(|(name, of)| Field::new(*name, of.clone(), *name != "at")).collect();
    IntakeTarget {
        path: String::new(),
        name: "live/s".into(),
        schema: Arc::new(Schema::new(fields)),
        key: Vec::new(),
        unknown_fields: UnknownFields::Refuse,
        horizon: None,
        rules: RecordRules::default(),
    }
}

fn bids() -> IntakeTarget<'static> {
    target(&[("n", DataType::Int32), ("who", DataType::Utf8), ("at", TIME)])
}

fn file(bytes: impl Into<Bytes>) -> Records {
    Records::File { format: Format::Bytes, bytes: bytes.into() }
}

fn rows(taken: &IntakeRows) -> Vec<String> {
    let cell = |column: &ArrayRef, row| match column.is_null(row) {
        true => "NULL".to_owned(),
        false => array_value_to_string(column, row).unwrap(),
    };
    let row = |batch: &RecordBatch, row| batch.columns().iter().map(|column| cell(column, row)).collect::<Vec<_>>();
    taken.batches.iter().flat_map(|batch| (0..batch.num_rows()).map(move |at| row(batch, at).join("|"))).collect()
}

fn places(taken: &IntakeRows) -> Vec<u64> {
    taken.rejected.iter().map(|rejected| rejected.place).collect()
}

#[test]
fn a_value_is_taken_exactly_or_refused_with_its_reason() {
    let point = DataType::Struct(vec![Field::new("x", DataType::Int8, true)].into());
    let (key, value) = (Field::new("key", DataType::Utf8, false), Field::new("value", DataType::Int64, true));
    let map = Field::new_map("m", "entries", key, value, false, true).data_type().clone();
    for (of, json, wanted) in [
        (DataType::Int64, "\"12\"", Ok("12")),
        (DataType::Int64, "1.2e1", Ok("12")),
        (DataType::Int64, "1.5", Err("a fraction")),
        (DataType::Int64, "9223372036854775808", Err("out of range")),
        (DataType::Int64, "\"\"", Err("BIGINT")),
        (DataType::UInt8, "-1", Err("out of range")),
        (DataType::Float32, "1e39", Err("out of range")),
        (DataType::Decimal128(5, 2), "-0.100", Ok("-0.10")),
        (DataType::Decimal128(5, 2), "0.105", Err("more digits")),
        (DataType::Decimal128(5, 2), "1000", Err("out of range")),
        (DataType::Boolean, "1", Ok("true")),
        (DataType::Boolean, "\"F\"", Ok("false")),
        (DataType::Boolean, "2", Err("BOOLEAN")),
        (DataType::Date32, "\"2026-01-31T00:00:00.000Z\"", Ok("2026-01-31")),
        (DataType::Date32, "\"2026-01-31 00:00:00.001\"", Err("2026-01-31")),
        (DataType::Utf8, "\"a\\n\\u00e9\"", Ok("a\né")),
        (DataType::Utf8, "{\"a\": 1}", Ok("{\"a\": 1}")),
        (DataType::Date32, "\"2026-01-31T10:00:00\"", Err("2026-01-31")),
        (TIME, "\"2026-01-31 12:00:00+02:00\"", Ok("2026-01-31T10:00:00")),
        (TIME, "\"1969-12-31T23:59:59.5\"", Ok("1969-12-31T23:59:59.500")),
        (TIME, "\"2026-01-31T10:00:00.000000001Z\"", Ok("2026-01-31T10:00:00")),
        (TIME, "\"1969-12-31T23:59:59.9999999+00:00\"", Ok("1969-12-31T23:59:59.999999")),
        (DataType::Timestamp(TimeUnit::Millisecond, None), "\"2026-01-31T10:00:00.0001Z\"", Err("more digits")),
        (TIME, "1769853600", Ok("2026-01-31T10:00:00")),
        (TIME, "1769853600.2499999", Ok("2026-01-31T10:00:00.250")),
        (TIME, "1769853600250", Ok("2026-01-31T10:00:00.250")),
        (TIME, "1769853600250000", Ok("2026-01-31T10:00:00.250")),
        (TIME, "1769853600250000000", Ok("2026-01-31T10:00:00.250")),
        (TIME, "1000", Ok("1970-01-01T00:16:40")),
        (TIME, "-1.5", Ok("1969-12-31T23:59:58.500")),
        (TIME, "315532800000", Ok("1980-01-01T00:00:00")),
        (TIME, "4102444799", Ok("2099-12-31T23:59:59")),
        (TIME, "1e25", Err("1980 to 2099")),
        (TIME, "202601", Err("1980 to 2099")),
        (TIME, "\"20260101\"", Err("write it as 2026-01-31T13:45:00Z")),
        (TIME, "202601011200", Err("1980 to 2099")),
        (TIME, "20260101120000", Err("1980 to 2099")),
        (TIME, "20260101120000123", Err("1980 to 2099")),
        (TIME, "63072000000000000", Err("1980 to 2099")),
        (TIME, "-1769853600000", Err("1980 to 2099")),
        (DataType::new_list(point.clone(), true), "[{\"X\": 1}, null, {}]", Ok("[{x: 1}, , {x: }]")),
        (DataType::new_list(point.clone(), true), "[{\"x\": 300}]", Err("v[].x")),
        (point, "{\"y\": 1}", Err("'y'")),
        (map, "{\"a\": 1, \"b\": null}", Ok("{a: 1, b: }")),
    ] {
        let taken = target(&[("v", of)]).take_in(&file(format!("{{\"v\": {json}}}"))).unwrap();
        match wanted {
            Ok(value) => assert_eq!(rows(&taken), [value], "{json}: {:?}", taken.rejected),
            Err(why) => {
                assert!(taken.batches.is_empty() && taken.rejected[0].reason.contains(why), "{json}: {taken:?}")
            }
        }
    }
}

#[test]
fn bad_records_are_set_aside_with_their_lines_and_the_first_refuses_a_push() {
    let json = "{\"n\": 1, \"at\": 0}\n\n{\"n\": \"x\", \"at\": 0}\n{\"n\": 2,\nnonsense\n{\"n\": 3}\n{\"prise\": 1, \"at\": 0}\n\
                7\n{\n \"WHO\": \"\",\n \"at\": 1\n}";
    let csv = "at;n;who\r\n0;1;\r\n\r\n0;x;a\r\n0;\"2\n\";b;c\r\n;3;\r\n0\r\n0;1;2;3\n1;;\"\"\n0;1;\"open\n";
    for (text, bad) in [(json, &[3, 4, 6, 7, 8][..]), (csv, &[4, 5, 7, 8, 9, 11])] {
        let taken = bids().take_in(&file(text)).unwrap();
        assert_eq!(rows(&taken), ["1|NULL|1970-01-01T00:00:00", "NULL||1970-01-01T00:00:01"]);
        assert_eq!(places(&taken), bad);
        let error = bids().take_in(&Records::Pushed { format: Format::Bytes, bytes: text.into() }).unwrap_err();
        assert!(error.to_string().contains(&format!("line {}: 'x' does not fit the column n", bad[0])), "{error}");
    }
    let lenient = IntakeTarget { unknown_fields: UnknownFields::Ignore, ..bids() };
    let messages = ["[{\"at\": 0, \"more\": 1}, {\"at\": 1}]", "no\njson", "{\"more\": 1}"].map(Bytes::from).to_vec();
    let taken = lenient.take_in(&Records::Messages { format: Format::Json, messages }).unwrap();
    assert_eq!((rows(&taken).len(), places(&taken)), (2, vec![1, 2]));
    assert!(bids().take_in(&file("1,a,0\n")).unwrap_err().to_string().contains("its field '1'"));
}

#[test]
fn a_spelling_is_taken_only_where_the_file_leaves_no_doubt() {
    for (of, text, wanted, bad) in [
        (DataType::Decimal128(9, 2), "v;x\n1.250,40;\n2,5;\n", &["1250.40", "2.50"][..], &[][..]),
        (DataType::Float64, "v;x\n1.250;\n7;\n", &["7.0"], &[2]),
        (DataType::Float64, "v;x\n1.250;2,5\n", &["1250.0"], &[]),
        (DataType::Float64, "v;x\n1,5e-3;\n", &["0.0015"], &[]),
        (DataType::Float64, "v,x\n1.250,\n\"3,5\",\n", &["1.25"], &[3]),
        (DataType::Float64, "{\"v\": 1.125}\n{\"v\": \"3,5\"}", &["1.125"], &[2]),
        (DataType::Int64, "v,x\n\"1,000,000\",\n\"\",\n", &["1000000", "NULL"], &[]),
        (DataType::Date32, "v\n01/02/2026\n15/02/2026\n", &["2026-02-01", "2026-02-15"], &[]),
        (DataType::Date32, "v\n01/02/2026\n", &[], &[2]),
        (DataType::Utf8, "v\na;b\nc;d\n", &["a;b", "c;d"], &[]),
    ] {
        let taken = IntakeTarget { unknown_fields: UnknownFields::Ignore, ..target(&[("v", of)]) }
            .take_in(&file(text))
            .unwrap();
        assert_eq!(rows(&taken), wanted, "{text}");
        assert_eq!(places(&taken), bad, "{text}");
    }
}

#[test]
fn a_time_beyond_the_horizon_makes_its_record_bad() {
    for unit in [TimeUnit::Second, TimeUnit::Millisecond, TimeUnit::Microsecond, TimeUnit::Nanosecond] {
        let of = DataType::Timestamp(unit, None);
        let horizon = Some(Horizon { column: "at".into(), time_us: 10_000_000 });
        let to = IntakeTarget { horizon, ..target(&[("until", of.clone()), ("at", of)]) };
        let taken = to.take_in(&file("at,until\n11,0\n10,20\n")).unwrap();
        assert_eq!(rows(&taken), ["1970-01-01T00:00:20|1970-01-01T00:00:10"]);
        assert_eq!(places(&taken), [2]);
        assert!(taken.rejected[0].reason.contains("max_ahead"), "{taken:?}");
    }
}

#[test]
fn arrow_and_parquet_are_cast_by_name_without_loss() {
    let columns: [(&str, ArrayRef); 4] = [
        ("AT", Arc::new(TimestampNanosecondArray::from(vec![-1_000, 1, 0, 0]).with_timezone("+02:00"))),
        ("n", Arc::new(UInt64Array::from(vec![1, 2, 1 << 40, 4]))),
        ("x", Arc::new(Float64Array::from(vec![1.0, 2.0, 3.0, 4.5]))),
        ("day", Arc::new(StringArray::from(vec![Some("2026-01-31"), None, None, None]))),
    ];
    let batch = RecordBatch::try_from_iter(columns).unwrap();
    let mut stream = StreamWriter::try_new(Vec::new(), batch.schema_ref()).unwrap();
    let mut whole = FileWriter::try_new(Vec::new(), batch.schema_ref()).unwrap();
    let mut parquet = ArrowWriter::try_new(Vec::new(), batch.schema(), None).unwrap();
    stream.write(&batch).unwrap();
    whole.write(&batch).unwrap();
    parquet.write(&batch).unwrap();
    let stream = stream.into_inner().unwrap();
    let mut packed = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    packed.write_all(&stream).unwrap();
    let to = target(&[("n", DataType::Int32), ("x", DataType::Int64), ("day", DataType::Date32), ("at", TIME)]);
    assert!(to.take_in(&file(stream[..stream.len() - 20].to_vec())).is_err());
    for bytes in [stream, whole.into_inner().unwrap(), parquet.into_inner().unwrap(), packed.finish().unwrap()] {
        let taken = to.take_in(&file(bytes)).unwrap();
        assert_eq!(rows(&taken), ["1|1|2026-01-31|1969-12-31T23:59:59.999999"]);
        assert_eq!(places(&taken), [2, 3, 4]);
    }
}

#[test]
fn any_text_gives_rows_reasons_or_an_error_of_the_sender() {
    let pieces = [
        "{", "}", "[", "]", "\"", "\\", ":", ",", "\n", "\r", " ", "\"at\":", "\"n\":", "at,n\n", "1", "e", "-", ".",
        "é",
    ];
    let config = Config { cases: 1_000, failure_persistence: None, ..Config::default() };
    let mut runner = TestRunner::new_with_rng(config, TestRng::deterministic_rng(RngAlgorithm::ChaCha));
    let outcome = runner.run(&prop::collection::vec(prop::sample::select(pieces.to_vec()), 0..16), |pieces| {
        let bytes = Bytes::from(pieces.concat());
        for format in [Format::Json, Format::Csv] {
            let is_ours = |records| !matches!(bids().take_in(&records), Ok(_) | Err(Error::BadData { .. }));
            let is_bug = is_ours(Records::File { format, bytes: bytes.clone() });
            let message = bids().take_in(&Records::Messages { format, messages: vec![bytes.clone()] });
            prop_assert!(!is_bug && message.is_ok());
        }
        Ok(())
    });
    outcome.unwrap();
}

#[test]
fn the_parts_of_nested_columns_keep_bytes_and_nan() {
    let numbers = [Some(vec![Some(f32::NAN)]), None, Some(vec![Some(1.0), Some(0.5)]), Some(vec![Some(2.0)])];
    let lists: ArrayRef = Arc::new(LargeListArray::from_iter_primitive::<Float32Type, _, _>(numbers));
    let bytes: ArrayRef = Arc::new(BinaryArray::from_iter_values([b"\xff"; 4]));
    let pairs: ArrayRef = Arc::new(StructArray::try_from(vec![("B", bytes)]).unwrap());
    let batch = RecordBatch::try_from_iter([("l", lists), ("s", pairs)]).unwrap();
    let mut stream = StreamWriter::try_new(Vec::new(), &batch.schema()).unwrap();
    stream.write(&batch).unwrap();
    let sent = file(stream.into_inner().unwrap());
    let pair = vec![Field::new("a", DataType::Int8, true), Field::new("b", DataType::BinaryView, true)];
    let to = |item| target(&[("l", DataType::new_list(item, true)), ("s", DataType::Struct(pair.clone().into()))]);
    assert_eq!(rows(&to(DataType::Float64).take_in(&sent).unwrap())[..2], ["[NaN]|{a: , b: ff}", "NULL|{a: , b: ff}"]);
    assert_eq!(places(&to(DataType::Int8).take_in(&sent).unwrap()), [1, 3]);
}

#[test]
fn the_ends_of_the_calendar_in_other_zones_are_taken_as_postgres_prints_them() {
    let times = target(&[("at", DataType::Timestamp(TimeUnit::Microsecond, None))]);
    let sent = file("{\"at\":\"10000-01-01 04:59:59+00\"}\n{\"at\":\"0001-12-31 23:00:00+00 BC\"}\n");
    assert_eq!(rows(&times.take_in(&sent).unwrap()), ["+10000-01-01T04:59:59", "0000-12-31T23:00:00"]);
}

#[test]
fn far_timestamps_and_uuids_of_parquet_are_those_of_a_query() {
    let schema = "message m { required int96 at; required fixed_len_byte_array(16) who (UUID); }";
    let schema = Arc::new(parse_message_type(schema).unwrap());
    let mut parquet = SerializedFileWriter::new(Vec::new(), schema, Arc::default()).unwrap();
    let mut group = parquet.next_row_group().unwrap();
    let mut at = group.next_column().unwrap().unwrap();
    at.typed::<Int96Type>().write_batch(&[vec![0, 0, 5_373_484].into()], None, None).unwrap();
    at.close().unwrap();
    let mut who = group.next_column().unwrap().unwrap();
    who.typed::<FixedLenByteArrayType>().write_batch(&[vec![0x11_u8; 16].into()], None, None).unwrap();
    who.close().unwrap();
    group.close().unwrap();
    let taken = bids().take_in(&file(parquet.into_inner().unwrap())).unwrap();
    assert_eq!(rows(&taken), ["NULL|11111111-1111-1111-1111-111111111111|9999-12-31T00:00:00"]);
}
