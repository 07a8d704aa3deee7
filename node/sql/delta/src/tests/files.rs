//! Types, statistics and partition values of new files.

use arrow::array::*;
use arrow::datatypes::TimeUnit;
use parquet::arrow::ArrowWriter;
use parquet::file::properties::WriterProperties;
use serde_json::{Value, json};
use shoal_types::ObjectName;

use super::*;

#[test]
fn a_storable_type_is_the_one_that_the_schema_gives_back() {
    let pair = |a, b| DataType::Struct(vec![Field::new("a", a, true), Field::new("b", b, true)].into());
    let zoned = |unit, zone: &str| DataType::Timestamp(unit, Some(zone.into()));
    let cases = [
        (DataType::Dictionary(Box::new(DataType::Int8), Box::new(DataType::Utf8View)), DataType::Utf8),
        (zoned(TimeUnit::Second, "+02:00"), zoned(TimeUnit::Microsecond, "UTC")),
        (DataType::new_large_list(DataType::UInt8, false), DataType::new_list(DataType::Int16, true)),
        (pair(DataType::Null, DataType::Decimal256(20, 2)), pair(DataType::Utf8, DataType::Decimal128(20, 2))),
    ];
    for (given, stored) in cases {
        assert_eq!(storable_type(&given).as_ref(), Some(&stored));
        let comment = std::collections::HashMap::from([("comment".to_owned(), "why".to_owned())]);
        let schema = Schema::new(vec![Field::new("c", stored, false).with_metadata(comment)]);
        assert_eq!(*TableMetadata::new("id", &schema, Vec::new()).unwrap().schema().unwrap(), schema);
    }
    assert_eq!(storable_type(&pair(DataType::Int8, DataType::Time32(TimeUnit::Second))), None);
    assert_eq!(storable_type(&DataType::Decimal256(39, 0)), None);
}

#[test]
fn a_table_that_other_engines_would_refuse_is_not_made() {
    let refusal = |names: &[&str], partitions: &[&str]| {
        let schema = Schema::new(names.iter().map(|name| Field::new(*name, DataType::Int8, true)).collect::<Vec<_>>());
        let partitions = partitions.iter().map(ToString::to_string).collect();
        TableMetadata::new("id", &schema, partitions).unwrap_err().to_string()
    };
    assert!(refusal(&["a", "A"], &[]).contains("twice"));
    assert!(refusal(&["a"], &["a"]).contains("at least one"));
    assert!(refusal(&["a"], &["b"]).contains("no such column"));
}

#[test]
fn bounds_are_true_or_absent() {
    let long = "z".repeat(300);
    let decimals = |values: [i128; 3]| Decimal128Array::from(values.to_vec()).with_precision_and_scale(30, 2).unwrap();
    let columns: [(&str, ArrayRef); 7] = [
        ("n", Arc::new(Int32Array::from(vec![Some(5), None, Some(-1)]))),
        ("x", Arc::new(Float64Array::from(vec![1.5, -2.0, 0.25]))),
        ("nan", Arc::new(Float64Array::from(vec![1.0, f64::NAN, 2.0]))),
        ("text", Arc::new(StringArray::from(vec!["a\"", &long, "b"]))),
        ("at", Arc::new(TimestampMicrosecondArray::from(vec![-1, 0, 1_001]).with_timezone("UTC"))),
        ("price", Arc::new(decimals([-5, 0, 1234]))),
        ("huge", Arc::new(decimals([0, 1, 10i128.pow(20) + 1]))),
    ];
    let batch = RecordBatch::try_from_iter(columns).unwrap();
    for group_rows in [1, 3] {
        let properties = WriterProperties::builder().set_max_row_group_row_count(Some(group_rows)).build();
        let mut writer = ArrowWriter::try_new(Vec::new(), batch.schema(), Some(properties)).unwrap();
        writer.write(&batch).unwrap();
        let mut found: Value = file_statistics(&writer.close().unwrap(), &batch.schema(), None).parse().unwrap();
        assert!(found["maxValues"]["text"].take().as_str().unwrap() >= long.as_str());
        let minimums = json!({ "n": -1, "x": -2.0, "text": "a\"", "at": "1969-12-31T23:59:59.999Z", "price": -0.05 });
        let maximums = json!({ "n": 5, "x": 1.5, "text": null, "at": "1970-01-01T00:00:00.002Z", "price": 12.34 });
        assert_eq!((&found["minValues"], &found["maxValues"]), (&minimums, &maximums));
        assert_eq!((&found["numRecords"], &found["nullCount"]["n"]), (&json!(3), &json!(1)));
    }
}

#[test]
fn partition_values_are_serialised_and_their_folders_are_valid_names() {
    let value = |column: &dyn Array| partition_value(column, 0).unwrap();
    assert_eq!(value(&Date32Array::from(vec![1])).unwrap(), "1970-01-02");
    assert_eq!(value(&TimestampSecondArray::from(vec![1])).unwrap(), "1970-01-01 00:00:01.000000");
    assert_eq!(value(&Float32Array::from(vec![f32::NEG_INFINITY])).unwrap(), "-Infinity");
    assert_eq!(value(&Int8Array::from(vec![None])), None);
    assert!(partition_value(&StringViewArray::from(vec![""]), 0).is_err());

    let folder = partition_folder(&["day".into(), ".r".into()], &[None, Some("a/b".into())]);
    assert_eq!(folder, "day=__HIVE_DEFAULT_PARTITION__/%2Er=a%2Fb/");
    for columns in [1, 5, 50] {
        let folder = partition_folder(&vec!["é".repeat(200); columns], &vec![Some("\n/..".repeat(500)); columns]);
        assert!(folder.split('/').all(|part| part.len() < 255));
        ObjectName::new(format!("shop/t/{folder}part-0.parquet")).unwrap();
    }
}
