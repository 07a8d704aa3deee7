//! Files whose columns are stored as dictionaries or runs.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, Int64Array, ListArray, MapArray, RecordBatch, StringArray, StructArray};
use arrow::buffer::OffsetBuffer;
use arrow::compute::cast;
use arrow::datatypes::{DataType, Field};
use arrow::ipc::writer::StreamWriter;
use parquet::arrow::ArrowWriter;
use parquet::file::properties::WriterProperties;

use super::mesh::Mesh;

const ROWS: usize = 60;

/// Returns words in this type: as a column, and within a list, a struct and a map. Each file has other words.
fn rows(file: usize, of: &DataType) -> RecordBatch {
    let words: StringArray = (0..ROWS).map(|at| (at % 7 > 0).then(|| format!("word {}", at / 2 % 5 + file))).collect();
    let words = cast(&words, of).unwrap();
    let item = Arc::new(Field::new("item", of.clone(), true));
    let list = ListArray::new(Arc::clone(&item), OffsetBuffer::from_lengths([1; ROWS]), Arc::clone(&words), None);
    let keys: ArrayRef = Arc::new(StringArray::from(vec!["key"; ROWS]));
    let entries = StructArray::from(vec![
        (Arc::new(Field::new("key", DataType::Utf8, false)), keys),
        (Arc::new(Field::new("value", of.clone(), true)), Arc::clone(&words)),
    ]);
    let entry = Arc::new(Field::new("entries", entries.data_type().clone(), false));
    let columns: [(&str, ArrayRef); 4] = [
        ("l", Arc::new(list)),
        ("s", Arc::new(StructArray::from(vec![(item, Arc::clone(&words))]))),
        ("m", Arc::new(MapArray::new(entry, OffsetBuffer::from_lengths([1; ROWS]), entries, None, false))),
        ("w", words),
    ];
    RecordBatch::try_from_iter_with_nullable(columns.map(|(name, values)| (name, values, true))).unwrap()
}

fn encode(rows: &RecordBatch, format: &str) -> Vec<u8> {
    if format == "parquet" {
        let mut writer = ArrowWriter::try_new(Vec::new(), rows.schema(), None).unwrap();
        writer.write(rows).unwrap();
        return writer.into_inner().unwrap();
    }
    let mut writer = StreamWriter::try_new(Vec::new(), rows.schema_ref()).unwrap();
    writer.write(rows).unwrap();
    writer.into_inner().unwrap()
}

#[tokio::test]
async fn tables_with_dictionaries_at_any_depth_run_on_all_peers() {
    let answer = async |format: &str, of: &DataType| {
        let mesh = Mesh::with(3, |config| shoal_engine::EngineConfig { scan_bytes_target: 500, ..config });
        (0..4).for_each(|file| mesh.put(&format!("b/{file}.{format}"), encode(&rows(file, of), format)));
        let sql = format!(
            "SELECT w, l, s, m['key'] AS v, count(*) FROM 'b/*.{format}' WHERE s.item IS DISTINCT FROM 'word 3' \
             GROUP BY ALL ORDER BY w"
        );
        let answer = mesh.sql(&sql).await.unwrap();
        assert!(answer.plan.stages[0].partitions > 1, "{of} in {format}");
        assert_eq!((answer.rows(), answer.table().column(0).null_count()), (8, 1));
        answer.text()
    };
    let dictionary = DataType::Dictionary(Box::new(DataType::Int8), Box::new(DataType::Utf8));
    let [ends, values] = [Field::new("run_ends", DataType::Int32, false), Field::new("values", DataType::Utf8, true)];
    let runs = DataType::RunEndEncoded(ends.into(), values.into());
    let expected = answer("parquet", &DataType::Utf8).await;
    for (format, of) in [("parquet", &dictionary), ("arrow", &dictionary), ("arrow", &runs)] {
        assert_eq!(answer(format, of).await, expected, "{of} in {format}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn groups_are_the_same_whether_parquet_has_dictionaries_or_not() {
    let words: StringArray =
        (0..30_000).map(|at| (at % 11 > 0).then(|| "word ".repeat(at * at % 7 + at / 9000))).collect();
    let numbers = |of: fn(i64) -> i64| Arc::new(Int64Array::from_iter_values((0..30_000).map(of))) as ArrayRef;
    let columns = [("w", Arc::new(words) as ArrayRef), ("k", numbers(|at| at * 7 % 300)), ("n", numbers(|at| at))];
    let (rows, mesh) = (RecordBatch::try_from_iter(columns).unwrap(), Mesh::with(1, |config| config));
    for (name, has_dictionaries) in [("coded/t.parquet", true), ("plain/t.parquet", false)] {
        let properties = WriterProperties::builder()
            .set_dictionary_enabled(has_dictionaries)
            .set_max_row_group_row_count(Some(13_000));
        let mut writer = ArrowWriter::try_new(Vec::new(), rows.schema(), Some(properties.build())).unwrap();
        writer.write(&rows).unwrap();
        mesh.put(name, writer.into_inner().unwrap());
    }
    for sql in [
        "SELECT w, sum(n) FROM t GROUP BY w",
        "SELECT w, k, count(*) FILTER (WHERE n % 3 = 0) FROM t GROUP BY w, k",
        "SELECT DISTINCT k, w FROM t",
        "SELECT w, max(w), min(k) FROM t GROUP BY w",
        "SELECT k, count(DISTINCT w), sum(n) FROM t WHERE n % 9 > 0 AND (n < 9000 OR n > 14000) GROUP BY k",
        "SELECT w, n, count(*) FROM t WHERE k < 9 GROUP BY w, n",
    ] {
        let of = |folder| sql.replace(" FROM t", &format!(" FROM '{folder}/t.parquet'"));
        let (coded, plain) = (mesh.sql(&of("coded")).await.unwrap(), mesh.sql(&of("plain")).await.unwrap());
        assert_eq!(coded.fingerprint, plain.fingerprint, "{sql}");
    }
}
