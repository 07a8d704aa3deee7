//! The top K rows, and the thresholds that skip the others.

use std::sync::Arc;

use arrow::array::{ArrayRef, Float64Array, Int64Array, RecordBatch, StringArray};
use parquet::arrow::ArrowWriter;
use parquet::file::properties::WriterProperties;

use super::mesh::{Answer, Mesh};
use shoal_engine::EngineConfig;

const ROWS: u64 = 3_000;

/// Returns a file whose keys have ties and a few NULLs, and whose floats have both NaNs and both zeros.
fn wide_file() -> Vec<u8> {
    let random = |seed: u64| {
        (0..ROWS).map(move |row| (row + seed * ROWS).wrapping_mul(0x9e37_79b9_7f4a_7c15).wrapping_pow(3) >> 40)
    };
    let float = |(row, value): (usize, u64)| match row % 1_000 {
        1 => None,
        2 => Some(f64::NAN),
        3 => Some(-f64::NAN),
        4 | 5 => Some(-0.0),
        6 => Some(0.0),
        _ => Some((value % 700 + 1) as f64 / 4.0),
    };
    let numbers = random(1).enumerate().map(|(row, value)| (row % 800 > 0).then_some(value as i64 % 500));
    let texts = |seed| Arc::new(StringArray::from_iter_values(random(seed).map(|value| format!("text {value}"))));
    let columns: [(&str, ArrayRef); 7] = [
        ("id", Arc::new(Int64Array::from_iter_values(0..ROWS as i64))),
        ("n", Arc::new(numbers.collect::<Int64Array>())),
        ("x", Arc::new(random(2).enumerate().map(float).collect::<Float64Array>())),
        ("a", texts(3)),
        ("b", texts(4)),
        ("c", texts(5)),
        ("d", texts(6)),
    ];
    let batch = RecordBatch::try_from_iter(columns).unwrap();
    let properties = WriterProperties::builder().set_max_row_group_row_count(Some(500)).build();
    let mut writer = ArrowWriter::try_new(Vec::new(), batch.schema(), Some(properties)).unwrap();
    writer.write(&batch).unwrap();
    writer.into_inner().unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_threshold_changes_no_row_of_a_top_k() {
    let with = Mesh::with(1, |config| EngineConfig { column_cache_bytes: 0, ..config });
    let without = Mesh::with(1, |config| EngineConfig { column_cache_bytes: 0, scan_bytes_target: 1 << 30, ..config });
    for mesh in [&with, &without] {
        mesh.put("data/t.parquet", wide_file());
    }
    let read = |answer: &Answer| {
        answer.reports.iter().map(|report| report.scanned_local_bytes + report.scanned_remote_bytes).sum::<u64>()
    };
    for (rest, reads_little) in [
        ("ORDER BY id DESC LIMIT 3", true),
        ("WHERE a LIKE '%xt 1%' ORDER BY id LIMIT 5", true),
        ("WHERE a LIKE '%xt 12%' ORDER BY id DESC LIMIT 35", false),
        ("WHERE id % 1000 = 999 ORDER BY id LIMIT 2", false),
        ("ORDER BY n, id LIMIT 7 OFFSET 4", false),
        ("ORDER BY n DESC NULLS FIRST, id LIMIT 9", false),
        ("ORDER BY n NULLS FIRST, id LIMIT 2", false),
        ("ORDER BY x, id LIMIT 2", false),
        ("ORDER BY x DESC NULLS LAST, id LIMIT 4", false),
        ("ORDER BY x DESC NULLS LAST, id LIMIT 12", false),
        ("ORDER BY a DESC, id LIMIT 5", false),
        ("WHERE n > 250 ORDER BY x, id LIMIT 20", false),
        ("WHERE id < 4 ORDER BY n, id LIMIT 10", false),
    ] {
        let sql = format!("SELECT * FROM 'data/t.parquet' {rest}");
        let (found, expected) = (with.sql(&sql).await.unwrap(), without.sql(&sql).await.unwrap());
        assert_eq!(found.text(), expected.text(), "{sql}");
        assert!(!reads_little || read(&found) * 2 < read(&expected), "{sql}");
    }
}

/// The last stages of these queries have the same plan, which a peer decodes once.
#[tokio::test(flavor = "multi_thread")]
async fn queries_that_run_together_share_no_threshold() {
    let mesh = Mesh::with(1, |config| EngineConfig { shuffle_bytes_target: 8 << 10, ..config });
    mesh.put("data/t.parquet", wide_file());
    let first_ids = async |from: u64| {
        let sql =
            format!("SELECT id, count(*) FROM 'data/t.parquet' WHERE id >= {from} GROUP BY id ORDER BY id LIMIT 2");
        let answer = mesh.sql(&sql).await.unwrap();
        assert_eq!(answer.lines(), [format!("{from},1"), format!("{},1", from + 1)]);
        let [.., sorting, _] = &answer.plan.stages[..] else { panic!("the query has one stage") };
        let reports = answer.reports.iter().rev().skip(1).take(sorting.partitions as usize);
        assert!(reports.flat_map(|report| &report.rows).all(|rows| *rows == 2), "each task keeps its own top rows");
    };
    futures::future::join_all((0..16).map(|query| first_ids(query * 10))).await;
}
