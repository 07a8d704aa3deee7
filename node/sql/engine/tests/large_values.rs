//! Files that are small when stored and large when decoded, on a peer with little memory.

use std::sync::Arc;

use arrow::array::{
    ArrayRef, DictionaryArray, Int32Array, Int64Array, ListArray, RecordBatch, RunArray, StringArray, StringViewArray,
};
use arrow::buffer::OffsetBuffer;
use arrow::datatypes::Field;
use parquet::arrow::ArrowWriter;
use parquet::basic::{Compression, ZstdLevel};
use parquet::file::properties::WriterProperties;
use zip::CompressionMethod;

use super::blocks::arrow_stream;
use super::compressed::packed;
use super::mesh::Mesh;
use shoal_engine::EngineConfig;

fn small_peer() -> Arc<Mesh> {
    Mesh::with(1, |config| EngineConfig { working_memory_bytes: 16 << 20, ..config })
}

async fn check_answer(name: &str, file: Vec<u8>, columns: &str, wanted: &str) {
    let mesh = small_peer();
    mesh.put(name, file);
    // The second run finds columns in the cache.
    for _ in 0..2 {
        let text = mesh.sql(&format!("SELECT {columns} FROM '{name}'")).await.unwrap().text();
        assert!(text.contains(&format!("| {wanted} ")), "{name}: {text}");
    }
}

async fn check_refusal(name: &str, file: Vec<u8>, wanted: &str) {
    let mesh = small_peer();
    mesh.put(name, file);
    let error = mesh.sql(&format!("SELECT * FROM '{name}'")).await.err().unwrap();
    assert!(error.to_string().contains(wanted), "{name}: {error}");
}

fn one_column(values: ArrayRef) -> RecordBatch {
    RecordBatch::try_from_iter([("v", values)]).unwrap()
}

fn parquet(batch: &RecordBatch, has_dictionary: bool) -> Vec<u8> {
    let options = WriterProperties::builder().set_compression(Compression::ZSTD(ZstdLevel::default()));
    let options = options.set_dictionary_enabled(has_dictionary).build();
    let mut writer = ArrowWriter::try_new(Vec::new(), batch.schema(), Some(options)).unwrap();
    writer.write(batch).unwrap();
    writer.into_inner().unwrap()
}

#[tokio::test]
async fn large_parquet_values_come_in_short_batches_that_line_up_with_cached_columns() {
    let texts = StringViewArray::from_iter_values(std::iter::repeat_n("x".repeat(1 << 16), 1000));
    let ids = Int64Array::from_iter_values(0..1000);
    let batch = RecordBatch::try_from_iter([("id", Arc::new(ids) as ArrayRef), ("v", Arc::new(texts))]).unwrap();
    let mesh = Mesh::with(1, |config| EngineConfig { column_cache_bytes: 256 << 20, ..config });
    mesh.put("b/t.parquet", parquet(&batch, false));
    for (sql, wanted) in [
        ("SELECT sum(id) FROM 'b/t.parquet' WHERE id % 2 = 0", "249500"),
        ("SELECT sum(id + octet_length(v)) FROM 'b/t.parquet'", "66035500"),
        ("SELECT sum(id + octet_length(v)) FROM 'b/t.parquet' WHERE id % 900 = 899", "66435"),
    ] {
        let text = mesh.sql(sql).await.unwrap().text();
        assert!(text.contains(wanted), "{sql}: {text}");
    }
}

#[tokio::test]
async fn a_parquet_page_beyond_the_memory_of_tasks_is_refused() {
    let text = StringViewArray::from_iter_values(["x".repeat(150 << 20)]);
    check_refusal("b/t.parquet", parquet(&one_column(Arc::new(text)), false), "the limit is 144 MiB").await;
}

#[tokio::test]
async fn arrow_runs_are_unpacked_in_parts_and_nested_dictionaries_are_measured() {
    let runs = RunArray::try_new(&Int32Array::from(vec![5_000_000, 9_000_000]), &Int64Array::from(vec![1, 2])).unwrap();
    check_answer("b/t.arrows", arrow_stream(&one_column(Arc::new(runs)), None), "sum(v)", "13000000").await;

    let entries = Arc::new(StringArray::from(vec!["x".repeat(1 << 20)]));
    let items: ArrayRef = Arc::new(DictionaryArray::new(Int32Array::from(vec![0; 8000]), entries));
    let item = Arc::new(Field::new_list_field(items.data_type().clone(), true));
    let lists = ListArray::new(item, OffsetBuffer::from_lengths([8000]), items, None);
    check_refusal("b/t.arrows", arrow_stream(&one_column(Arc::new(lists)), None), "more than 128 MiB").await;
}

#[cfg(feature = "avro")]
#[tokio::test]
async fn avro_rows_are_measured_before_they_are_decoded() {
    use super::blocks::avro_file;

    let fixed = |size: usize| format!(r#"["null",{{"type":"fixed","name":"f","size":{size}}}]"#);
    check_answer("b/t.avro", avro_file(&fixed(1 << 20), "null", 100, &[0; 100]), "count(*) + count(v)", "100").await;
    check_refusal("b/t.avro", avro_file(&fixed(1 << 30), "null", 100, &[0; 100]), "a row takes more than").await;
    let nulls = avro_file(r#"{"type":"array","items":"null"}"#, "null", 1, b"\xfe\xff\xff\xff\x0f\0");
    check_refusal("b/t.avro", nulls, "a row takes more than").await;
    check_refusal("b/t.avro", avro_file(r#""long""#, "null", 1 << 40, &[2]), "fewer rows than it says").await;
}

#[tokio::test]
async fn empty_json_objects_count_with_all_members_of_their_type() {
    let members: Vec<String> = (0..900).map(|at| format!(r#""m{at}":1"#)).collect();
    let row = |empty: usize| format!("{{\"v\":[{{{}}}{}]}}\n", members.join(","), ",{}".repeat(empty));
    check_refusal("b/t.json", row(100_000).into_bytes(), "the arrays of an object take more than 64 MiB").await;
}

#[tokio::test]
async fn a_csv_record_of_millions_of_empty_fields_is_refused() {
    let text = ["a,b\n".repeat(1 << 19), ",".repeat(5 << 20)].concat();
    check_refusal("b/t.csv.gz", packed("gz", text.as_bytes()).await, "a record has more than").await;
}

#[tokio::test]
#[ignore = "slow: a very large workbook"]
async fn a_shared_text_of_a_workbook_counts_for_each_of_its_cells() {
    let link = |kind: &str, target: &str| {
        let kind = format!("http://schemas.openxmlformats.org/officeDocument/2006/relationships/{kind}");
        format!("<Relationships><Relationship Id='r1' Type='{kind}' Target='{target}'/></Relationships>")
    };
    let workbook = |columns: usize, rows: usize| {
        let row = format!("<row>{}</row>", "<c t='s'><v>0</v></c>".repeat(columns));
        let sheet = format!("<worksheet><sheetData>{}</sheetData></worksheet>", row.repeat(rows));
        let shared = format!("<sst><si><t>{}</t></si></sst>", "x".repeat(1 << 20));
        let parts: [(&str, &[u8]); 5] = [
            ("_rels/.rels", &link("officeDocument", "xl/workbook.xml").into_bytes()),
            ("xl/_rels/workbook.xml.rels", &link("worksheet", "worksheets/s.xml").into_bytes()),
            ("xl/workbook.xml", b"<workbook><sheets><sheet name='s' sheetId='1' r:id='r1'/></sheets></workbook>"),
            ("xl/sharedStrings.xml", shared.as_bytes()),
            ("xl/worksheets/s.xml", sheet.as_bytes()),
        ];
        super::zipped::zip(CompressionMethod::DEFLATE, &parts)
    };
    check_refusal("b/t.xlsx", workbook(16_000, 1), "a row has more than 16 MiB").await;
    check_refusal("b/t.xlsx", workbook(10, 50), "the first rows of a sheet have more than 128 MiB").await;
}

#[tokio::test]
async fn a_window_that_copies_long_lists_is_refused() {
    let sql = "SELECT max(l[i + 1]) FROM (SELECT i, array_agg(i) OVER () AS l FROM range(200000) r (i))";
    let error = small_peer().sql(sql).await.err().unwrap();
    assert!(error.to_string().contains("a window makes more than"), "{error}");
}
