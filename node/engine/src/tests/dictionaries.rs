//! Files whose columns are stored as dictionaries or runs.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, ListArray, MapArray, RecordBatch, StringArray, StructArray};
use arrow::buffer::OffsetBuffer;
use arrow::compute::cast;
use arrow::datatypes::{DataType, Field};
use arrow::ipc::writer::StreamWriter;
use parquet::arrow::ArrowWriter;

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
        let mesh = Mesh::with(3, |config| crate::EngineConfig { scan_bytes_target: 500, ..config });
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
