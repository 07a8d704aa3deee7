//! Parquet files that are not alike, as one table.

use std::sync::Arc;

use arrow::array::{
    ArrayRef, Float64Array, Int32Array, Int64Array, RecordBatch, StringArray, StructArray, UInt64Array,
};
use arrow::datatypes::{DataType, Field};
use bytes::Bytes;
use parquet::arrow::ArrowWriter;
use parquet::basic::Encoding;
use parquet::data_type::{Int96, Int96Type};
use parquet::file::properties::WriterProperties;
use parquet::file::writer::SerializedFileWriter;
use parquet::schema::parser::parse_message_type;
use shoal_types::Error;

use super::mesh::{Answer, Mesh};
use shoal_engine::EngineConfig;

pub(super) fn file(columns: Vec<(&str, ArrayRef)>) -> Bytes {
    let batch = RecordBatch::try_from_iter(columns).unwrap();
    // A row group for every two rows.
    let properties = WriterProperties::builder().set_max_row_group_row_count(Some(2)).build();
    let mut writer = ArrowWriter::try_new(Vec::new(), batch.schema(), Some(properties)).unwrap();
    writer.write(&batch).unwrap();
    writer.into_inner().unwrap().into()
}

fn ints(values: impl Into<Vec<i64>>) -> ArrayRef {
    Arc::new(Int64Array::from(values.into()))
}

async fn answer(mesh: &Arc<Mesh>, sql: &str) -> String {
    let answer = mesh.sql(sql).await.unwrap();
    let batches = answer.batches.iter().map(|batch| {
        let mut text = arrow::csv::WriterBuilder::new().with_header(false).build(Vec::new());
        text.write(batch).unwrap();
        String::from_utf8(text.into_inner()).unwrap()
    });
    batches.collect::<String>().trim_end().replace('\n', " ")
}

#[tokio::test]
async fn the_greatest_of_files_with_other_types_is_that_of_all() {
    let mesh = Mesh::new(2);
    mesh.put("t/a.parquet", file(vec![("x", Arc::new(Int32Array::from(vec![5, 100])))]));
    mesh.put("t/b.parquet", file(vec![("x", ints([7, 8])), ("y", ints([1, 2]))]));
    mesh.put("t/c.parquet", file(vec![("y", ints([0]))]));
    assert_eq!(
        answer(&mesh, "SELECT max(x), min(x), count(x), count(*), min(y) FROM 't/*.parquet'").await,
        "100,5,4,5,0"
    );
    mesh.put("t/d.parquet", file(vec![("x", Arc::new(Float64Array::from(vec![0.5])))]));
    assert_eq!(answer(&mesh, "SELECT max(x), min(x), sum(x) FROM 't/*.parquet'").await, "100.0,0.5,120.5");
    mesh.put("t/e.parquet", file(vec![("x", ints([(1 << 53) + 1]))]));
    let Err(Error::Invalid { what, .. }) = mesh.sql("SELECT max(x) FROM 't/*.parquet'").await else { panic!() };
    assert!(what.contains("t/e.parquet 9007199254740993"), "{what}");
    mesh.put("t/e.parquet", file(vec![("x", Arc::new(UInt64Array::from(vec![u64::MAX])))]));
    assert_eq!(answer(&mesh, "SELECT max(x) FROM 't/[be].parquet'").await, u64::MAX.to_string());
}

#[tokio::test]
async fn nan_is_the_greatest_whatever_the_statistics_say() {
    let mesh = Mesh::new(1);
    let values = vec![f64::NAN, 1.0, 2.0, 3.0, 1.0, f64::NAN];
    mesh.put("t/a.parquet", file(vec![("x", Arc::new(Float64Array::from(values))), ("id", ints([1, 2, 3, 4, 5, 6]))]));
    assert_eq!(answer(&mesh, "SELECT max(x) FROM 't/a.parquet'").await, "NaN");
    assert_eq!(answer(&mesh, "SELECT id FROM 't/a.parquet' WHERE x > 2 ORDER BY id").await, "1 4 6");
    assert_eq!(answer(&mesh, "SELECT x FROM 't/a.parquet' ORDER BY id").await, "NaN 1.0 2.0 3.0 1.0 NaN");
}

/// Such a peer loads the footer in a task, and must not skip pages by the bounds in their index either.
#[tokio::test]
async fn nan_is_the_greatest_at_peers_that_have_not_planned_the_query() {
    let mesh = Mesh::with(3, |config| EngineConfig { scan_bytes_target: 1, ..config });
    for name in 0..6 {
        let values = Arc::new(Float64Array::from(vec![f64::NAN, 1.0, 2.0, 3.0, 1.0, f64::NAN]));
        let nested = StructArray::try_from(vec![("id", ints([1, 2, 3, 4, 5, 6]))]).unwrap();
        mesh.put(&format!("t/{name}.parquet"), file(vec![("x", values), ("s", Arc::new(nested))]));
    }
    assert_eq!(answer(&mesh, "SELECT sum(s.id) FROM 't/*.parquet' WHERE x > 2").await, "66");
}

#[tokio::test]
async fn nested_fields_that_some_files_lack_are_null() {
    let nested = |fields: Vec<(&str, ArrayRef)>| -> ArrayRef {
        let field =
            |(name, values): (&str, ArrayRef)| (Arc::new(Field::new(name, values.data_type().clone(), true)), values);
        Arc::new(StructArray::from(fields.into_iter().map(field).collect::<Vec<_>>()))
    };
    let text = |text: &str| -> ArrayRef { Arc::new(StringArray::from(vec![text])) };
    let mesh = Mesh::new(2);
    mesh.put("t/1.parquet", file(vec![("id", ints([1])), ("u", nested(vec![("name", text("Ada"))]))]));
    let u = nested(vec![("team", text("red")), ("name", text("Ivo"))]);
    mesh.put("t/2.parquet", file(vec![("u", u), ("id", ints([2]))]));
    let sql = "SELECT id, u['name'], u['team'] FROM 't/*.parquet' ORDER BY id";
    assert_eq!(answer(&mesh, sql).await, "1,Ada, 2,Ivo,red");
    assert_eq!(answer(&mesh, "SELECT id FROM 't/*.parquet' WHERE u['team'] = 'red'").await, "2");
    mesh.put("t/3.parquet", file(vec![("id", text("three"))]));
    let Err(Error::Invalid { what, .. }) = mesh.sql("SELECT id FROM 't/*.parquet'").await else { panic!() };
    assert!(what.contains("VARCHAR in t/3.parquet and BIGINT in t/1.parquet"), "{what}");
}

/// A file with times as Spark writes them: days since the Julian one, and nanoseconds.
fn int96(days: &[i32]) -> Bytes {
    let schema = Arc::new(parse_message_type("message spark { required int96 t; }").unwrap());
    let mut writer = SerializedFileWriter::new(Vec::new(), schema, Arc::default()).unwrap();
    let mut group = writer.next_row_group().unwrap();
    let mut column = group.next_column().unwrap().unwrap();
    const JULIAN_DAY_OF_1970: i32 = 2_440_588;
    let value = |day: &i32| Int96::from(vec![0, 0, (day + JULIAN_DAY_OF_1970) as u32]);
    let values: Vec<_> = days.iter().map(value).collect();
    column.typed::<Int96Type>().write_batch(&values, None, None).unwrap();
    column.close().unwrap();
    group.close().unwrap();
    writer.into_inner().unwrap().into()
}

#[tokio::test]
async fn times_of_spark_reach_beyond_the_year_2262() {
    let mesh = Mesh::new(1);
    // The days of 9999-12-31 and 0001-01-01.
    mesh.put("t/s.parquet", int96(&[2_932_896, 0, -719_162]));
    let sql = "SELECT cast(max(t) AS DATE), cast(min(t) AS DATE), count(t) FROM 't/s.parquet'";
    assert_eq!(answer(&mesh, sql).await, "9999-12-31,0001-01-01,3");
    for (filter, rows) in [
        ("t > '2300-01-01'", "1"),
        ("t = DATE '9999-12-31'", "1"),
        ("TIMESTAMP '9999-12-31 00:00:00' > t", "2"),
        ("t BETWEEN '1970-01-01' AND '9999-12-31'", "2"),
        ("t IN ('9999-12-31', '1970-01-01')", "2"),
    ] {
        assert_eq!(
            answer(&mesh, &format!("SELECT count(*) FROM 't/s.parquet' WHERE {filter}")).await,
            rows,
            "{filter}"
        );
    }
}

#[tokio::test]
async fn names_of_directories_are_columns_and_filters_on_them_leave_files_out() {
    let mesh = Mesh::new(2);
    for (at, month) in ["2025/month=12", "2026/month=01", "2026/month=02"].into_iter().enumerate() {
        mesh.put(&format!("s/year={month}/p.parquet"), file(vec![("v", ints([at as i64]))]));
    }
    let table = "'s/**/*.parquet'";
    let all = format!("SELECT * FROM {table} ORDER BY v");
    assert_eq!(answer(&mesh, &all).await, "0,2025,12 1,2026,01 2,2026,02");
    let some = format!("SELECT month, sum(v) FROM {table} WHERE year = 2026 GROUP BY month ORDER BY month");
    assert_eq!(answer(&mesh, &some).await, "01,1 02,2");
    let one = mesh.sql(&format!("SELECT v FROM {table} WHERE year > 2025 AND month = '01'")).await.unwrap();
    assert_eq!((one.rows(), one.plan.stages[0].chunks.iter().flatten().count() < 3), (1, true));
    assert_eq!(answer(&mesh, &format!("SELECT count(*) FROM {table} WHERE year = 1999")).await, "0");
    assert_eq!(answer(&mesh, &format!("SELECT max(year), min(month) FROM {table}")).await, "2026,01");
    // What every file has itself is read from there.
    mesh.put("o/v=7/p.parquet", file(vec![("v", ints([1]))]));
    let own = mesh.sql("SELECT * FROM 'o/v=7/p.parquet'").await.unwrap();
    assert_eq!((own.schema.fields().len(), own.schema.field(0).data_type()), (1, &DataType::Int64));
}

#[tokio::test]
async fn columns_are_read_once_and_give_the_same_rows() {
    let values = |at: i64| (at * 7919 % 1009) as f64 / 7.0;
    let batch = RecordBatch::try_from_iter([
        ("id", ints((0..50_000).collect::<Vec<_>>())),
        ("x", Arc::new((0..50_000).map(values).collect::<Float64Array>()) as ArrayRef),
        ("s", Arc::new(StringArray::from_iter_values((0..50_000).map(|at| format!("text {}", at % 97))))),
    ]);
    let properties = WriterProperties::builder()
        .set_max_row_group_row_count(Some(20_000))
        .set_data_page_row_count_limit(1000)
        .build();
    let mut writer = ArrowWriter::try_new(Vec::new(), batch.as_ref().unwrap().schema(), Some(properties)).unwrap();
    writer.write(&batch.unwrap()).unwrap();
    let file = Bytes::from(writer.into_inner().unwrap());

    let without = Mesh::with(1, |config| EngineConfig { column_cache_bytes: 0, ..config });
    let with = Mesh::new(1);
    for mesh in [&without, &with] {
        mesh.put("t/a.parquet", file.clone());
    }
    let read = |answer: &Answer| {
        answer.reports.iter().map(|report| report.scanned_local_bytes + report.scanned_remote_bytes).sum::<u64>()
    };
    for (sql, are_whole) in [
        ("SELECT s, sum(x), avg(x) FROM 't/a.parquet' GROUP BY s", true),
        ("SELECT sum(x), max(s) FROM 't/a.parquet' WHERE id BETWEEN 2000 AND 49000", true),
        ("SELECT id + 1 AS next, s FROM 't/a.parquet' WHERE x > 100 AND id > 49000", false),
    ] {
        let expected = without.sql(sql).await.unwrap();
        assert!(read(&expected) > 0);
        for _ in 0..2 {
            assert_eq!(with.sql(sql).await.unwrap().fingerprint, expected.fingerprint, "{sql}");
        }
        let again = with.sql(sql).await.unwrap();
        assert_eq!(again.fingerprint, expected.fingerprint, "{sql}");
        assert_eq!(read(&again) == 0, are_whole, "{sql}");
    }
}

#[tokio::test]
async fn a_damaged_number_of_string_lengths_is_refused() {
    let batch = RecordBatch::try_from_iter([("s", Arc::new(StringArray::from(vec!["a", "bc", "def"])) as _)]).unwrap();
    let properties = WriterProperties::builder().set_dictionary_enabled(false).set_encoding(Encoding::DELTA_BYTE_ARRAY);
    let mut writer = ArrowWriter::try_new(Vec::new(), batch.schema(), Some(properties.build())).unwrap();
    writer.write(&batch).unwrap();
    let (mut file, mesh) = (writer.into_inner().unwrap(), Mesh::new(1));
    mesh.put("b/sound.parquet", file.clone());
    assert_eq!(answer(&mesh, "FROM 'b/sound.parquet'").await, "a bc def");
    // The header of the lengths ends with their number. That becomes 2^48.
    let at = file.windows(4).position(|header| header == b"\x80\x01\x04\x03").unwrap() + 3;
    file[at..at + 8].copy_from_slice(b"\x80\x80\x80\x80\x80\x80\x40\x00");
    mesh.put("b/damaged.parquet", file);
    let error = mesh.sql("FROM 'b/damaged.parquet'").await.err().unwrap();
    assert!(error.to_string().contains("lengths of a page's strings are damaged"), "{error}");
    let error = mesh.sql("FROM 'b/*.parquet'").await.err().unwrap();
    assert!(matches!(&error, Error::BadData { object, .. } if object == "b/damaged.parquet"), "{error:?}");
}

#[tokio::test]
async fn the_row_groups_count_where_the_footer_says_no_rows() {
    let mut bytes = file(vec![("v", ints([1, 2, 4]))]).to_vec();
    // The file's number of rows, before the list of its two row groups.
    let rows = memchr::memmem::find(&bytes, b"\x16\x06\x19\x2c").unwrap();
    bytes[rows + 1] = 0;
    super::csv::check(&[("b/t.parquet", &bytes)], "SELECT count(*), sum(v) FROM 'b/t.parquet'", &["3,7"]).await;
}

#[tokio::test]
async fn uuids_are_text_and_a_row_group_may_be_empty() {
    let schema = Arc::new(parse_message_type("message m { required fixed_len_byte_array(16) id (UUID); }").unwrap());
    let mut writer = SerializedFileWriter::new(Vec::new(), schema, Arc::default()).unwrap();
    for values in [vec![], vec![vec![0xab; 16].into()]] {
        let mut group = writer.next_row_group().unwrap();
        let mut column = group.next_column().unwrap().unwrap();
        column.typed::<parquet::data_type::FixedLenByteArrayType>().write_batch(&values, None, None).unwrap();
        column.close().unwrap();
        group.close().unwrap();
    }
    let (bytes, sql) = (writer.into_inner().unwrap(), "SELECT id FROM 'b/t.parquet' WHERE id LIKE 'ab%'");
    super::csv::check(&[("b/t.parquet", &bytes)], sql, &["abababab-abab-abab-abab-abababababab"]).await;
}
