//! Scans of Delta tables whose logs are written by hand.

use std::ops::Range;
use std::sync::Arc;

use arrow::array::{
    Array, ArrayRef, AsArray, Float64Array, Int32Array, Int64Array, RecordBatch, StringArray, StructArray,
};
use arrow::datatypes::{Field, Int64Type, Schema};
use arrow::util::display::array_value_to_string;
use parquet::arrow::{ArrowWriter, PARQUET_FIELD_ID_META_KEY};
use parquet::file::properties::WriterProperties;
use serde_json::{Value, json};

use super::mesh::Mesh;

/// An inline deletion vector of the rows 3, 4, 7, 11, 18 and 29, as in the tests of other engines.
const SIX_ROWS: &str = "^Bg9^0rr910000000000iXQKl0rr91000f55c8Xg0@@D72lkbi5=-{L";

fn column(name: &str, data_type: impl Into<Value>) -> Value {
    json!({ "name": name, "type": data_type.into(), "nullable": true, "metadata": {} })
}

/// Puts a data file into `b/t` and returns its `add`, with the members of `more`.
fn add(mesh: &Mesh, path: &str, batch: &RecordBatch, group_rows: usize, more: Value) -> Value {
    let properties = WriterProperties::builder().set_max_row_group_row_count(Some(group_rows)).build();
    let mut writer = ArrowWriter::try_new(Vec::new(), batch.schema(), Some(properties)).unwrap();
    writer.write(batch).unwrap();
    let bytes = writer.into_inner().unwrap();
    let mut add =
        json!({ "path": path, "size": bytes.len(), "partitionValues": {}, "modificationTime": 1, "dataChange": true });
    add.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
    mesh.put(&format!("b/t/{path}"), bytes);
    json!({ "add": add })
}

fn put_log(mesh: &Mesh, columns: &[Value], partitions: &[&str], mapping: &str, adds: &[Value]) {
    let features = ["columnMapping", "deletionVectors", "typeWidening"];
    let protocol =
        json!({ "minReaderVersion": 3, "minWriterVersion": 7, "readerFeatures": features, "writerFeatures": features });
    let metadata = json!({
        "id": "id", "format": { "provider": "parquet", "options": {} }, "partitionColumns": partitions,
        "schemaString": json!({ "type": "struct", "fields": columns }).to_string(),
        "configuration": { "delta.columnMapping.mode": mapping },
    });
    let head = [json!({ "protocol": protocol }), json!({ "metaData": metadata })];
    let lines: Vec<_> = head.iter().chain(adds).map(Value::to_string).collect();
    mesh.put(&format!("b/t/_delta_log/{:020}.json", 0), lines.join("\n"));
}

fn numbers(range: Range<i64>) -> RecordBatch {
    RecordBatch::try_from_iter([("n", Arc::new(Int64Array::from_iter_values(range)) as ArrayRef)]).unwrap()
}

/// The answer's rows, with `|` between values and `;` between rows.
async fn rows(mesh: &Arc<Mesh>, sql: &str) -> String {
    let table = mesh.sql(sql).await.unwrap().table();
    let row =
        |row| table.columns().iter().map(|column| array_value_to_string(column, row).unwrap()).collect::<Vec<_>>();
    (0..table.num_rows()).map(|at| row(at).join("|")).collect::<Vec<_>>().join(";")
}

#[tokio::test]
async fn the_log_gives_files_columns_and_partition_values() {
    let mesh = Mesh::new(2);
    let columns = [column("day", "date"), column("n", "decimal(22,1)"), column("later", "string")];
    put_log(&mesh, &columns, &["day"], "none", &[]);
    assert_eq!(rows(&mesh, "SELECT count(*), max(later) FROM 'b/t'").await, "0|");

    add(&mesh, "never-committed.parquet", &numbers(7..9), 9, json!({}));
    let file = |path, n, day: &str| add(&mesh, path, &numbers(n), 9, json!({ "partitionValues": { "day": day } }));
    put_log(&mesh, &columns, &["day"], "none", &[file("a", 1..2, "2026-01-31"), file("b", 2..3, "")]);
    assert_eq!(rows(&mesh, "SELECT * FROM 'b/t'").await, "2026-01-31|1.0|;|2.0|");
    assert_eq!(rows(&mesh, "SELECT n FROM 'b/t' WHERE day IS NULL").await, "2.0");

    put_log(&mesh, &columns, &["day"], "none", &[file("a", 1..2, "someday")]);
    assert!(mesh.sql("SELECT * FROM 'b/t'").await.err().unwrap().to_string().contains("'day'"));
}

#[tokio::test]
async fn statistics_skip_files_but_hide_no_row() {
    let mesh = Mesh::new(2);
    let columns: [(&str, ArrayRef); 3] = [
        ("n", Arc::new(Int64Array::from(vec![1, 2]))),
        ("x", Arc::new(Float64Array::from(vec![1.0, f64::NAN]))),
        ("s", Arc::new(StringArray::from(vec!["a", "truncated"]))),
    ];
    let loose = json!({
        "numRecords": 2, "minValues": { "n": 0, "x": 1.0, "s": "a" }, "maxValues": { "n": 5, "x": 1.0, "s": "trunc" },
    });
    let loose = json!({ "stats": loose.to_string() });
    let near = add(&mesh, "a", &RecordBatch::try_from_iter(columns).unwrap(), 9, loose);
    let columns = [column("n", "long"), column("x", "double"), column("s", "string")];
    put_log(&mesh, &columns, &[], "none", std::slice::from_ref(&near));
    assert_eq!(rows(&mesh, "SELECT min(n), max(n), max(s) FROM 'b/t'").await, "1|2|truncated");
    assert_eq!(rows(&mesh, "SELECT n FROM 'b/t' WHERE x > 7 AND s = 'truncated'").await, "2");

    let far = json!({ "stats": r#"{"numRecords":1,"minValues":{"n":100},"maxValues":{"n":100}}"# });
    put_log(&mesh, &columns, &[], "none", &[near, add(&mesh, "b", &numbers(100..101), 9, far)]);
    mesh.put("b/t/b", "a scan that reads this file fails");
    assert_eq!(rows(&mesh, "SELECT sum(n) FROM 'b/t' WHERE n < 100").await, "3");
    assert!(mesh.sql("SELECT sum(n) FROM 'b/t' WHERE n <= 100").await.is_err());
}

#[tokio::test]
async fn a_deletion_vector_hides_rows_in_any_row_group_and_task() {
    let vector = json!({ "storageType": "i", "pathOrInlineDv": SIX_ROWS, "sizeInBytes": 44, "cardinality": 6 });
    // A task has one row group, several, or the whole file.
    for (group_rows, scan_bytes_target) in [(4, 1), (2, 400), (100, 1 << 20)] {
        let mesh = Mesh::with(3, |config| shoal_engine::EngineConfig { scan_bytes_target, ..config });
        let more = json!({ "deletionVector": vector, "stats": r#"{"numRecords":40}"# });
        put_log(&mesh, &[column("n", "long")], &[], "none", &[add(&mesh, "a", &numbers(0..40), group_rows, more)]);
        let answer = mesh.sql("SELECT n FROM 'b/t' ORDER BY n").await.unwrap();
        let kept: Vec<_> = (0..40).filter(|n| ![3, 4, 7, 11, 18, 29].contains(n)).collect();
        assert_eq!(answer.table().column(0).as_primitive::<Int64Type>().values(), &kept);
        assert!(!answer.is_whole());
        assert_eq!(answer.plan.stages[0].partitions > 1, group_rows < 40);
        assert_eq!(rows(&mesh, "SELECT count(*) FROM 'b/t'").await, "34");
        assert_eq!(rows(&mesh, "SELECT count(*) FROM 'b/t' WHERE random() < 2").await, "34");
    }
}

#[tokio::test]
async fn mapped_columns_are_found_by_physical_name_or_id() {
    let mapped = |name: &str, data_type: Value, id: u8| {
        let metadata = json!({ "delta.columnMapping.id": id, "delta.columnMapping.physicalName": format!("c{id}") });
        json!({ "name": name, "type": data_type, "nullable": true, "metadata": metadata })
    };
    let inner = [mapped("added", json!("string"), 5), mapped("inner", json!("long"), 4)];
    let columns = [
        mapped("key", json!("integer"), 1),
        mapped("c3", json!("long"), 2),
        mapped("outer", json!({ "type": "struct", "fields": inner }), 3),
    ];
    for mode in ["name", "id"] {
        let field = |id: u8, values: &dyn Array| {
            let (name, its_id) = if mode == "name" { (id, 9 - id) } else { (9 - id, id) };
            let id = std::collections::HashMap::from([(PARQUET_FIELD_ID_META_KEY.to_owned(), its_id.to_string())]);
            Arc::new(Field::new(format!("c{name}"), values.data_type().clone(), true).with_metadata(id))
        };
        let number = |n| Arc::new(Int32Array::from(vec![n])) as ArrayRef;
        let outer = StructArray::from(vec![(field(4, &number(4)), number(4))]);
        let schema = Arc::new(Schema::new(vec![field(3, &outer), field(2, &number(2))]));
        let batch = RecordBatch::try_new(schema, vec![Arc::new(outer), number(2)]).unwrap();
        let mesh = Mesh::new(2);
        let file = add(&mesh, "a", &batch, 9, json!({ "partitionValues": { "c1": "1" } }));
        put_log(&mesh, &columns, &["key"], mode, &[file]);
        let sql = "SELECT key, c3, t.\"outer\"['inner'], t.\"outer\"['added'] IS NULL FROM 'b/t' t WHERE c3 = 2";
        assert_eq!(rows(&mesh, sql).await, "1|2|4|true", "{mode}");
    }
}

#[tokio::test]
async fn the_files_of_a_lake_table_are_read_only_when_they_are_named() {
    for (marker, named) in [
        ("_delta_log/0.json", "'b/t'"),
        (".hoodie/hoodie.properties", "Hudi"),
        ("metadata/v1.metadata.json", "Iceberg"),
    ] {
        let mesh = Mesh::new(1);
        let folder = if named == "Iceberg" { "data/k=1" } else { "k=1" };
        add(&mesh, &format!("{folder}/a.parquet"), &numbers(0..3), 9, json!({}));
        assert_eq!(rows(&mesh, "SELECT count(*) FROM 'b/**/*.parquet'").await, "3");
        mesh.put(&format!("b/t/{marker}"), "{}");
        for glob in ["b/**/*.parquet", "b/t/**/*.parquet"] {
            let error = mesh.sql(&format!("SELECT * FROM '{glob}'")).await.err().unwrap();
            assert!(error.to_string().contains(named), "{error}");
        }
        for file in ["*.parquet", "a.parquet"] {
            assert_eq!(rows(&mesh, &format!("SELECT count(*) FROM 'b/t/{folder}/{file}'")).await, "3");
        }
    }
}

#[tokio::test]
async fn a_lost_file_fails_only_what_needs_it_and_can_be_given_up() {
    let mesh = Mesh::new(2);
    let of_part = |part: &str| json!({ "partitionValues": { "p": part }, "stats": r#"{"numRecords":2}"# });
    let elsewhere = Mesh::new(1);
    let adds = [("1", &mesh), ("2", &elsewhere), ("3", &elsewhere)]
        .map(|(part, place)| add(place, &format!("p={part}/a.parquet"), &numbers(0..2), 9, of_part(part)));
    put_log(&mesh, &[column("p", "long"), column("n", "long")], &["p"], "none", &adds);
    assert_eq!(rows(&mesh, "SELECT sum(n) FROM b.t WHERE p = 1").await, "1");
    for sql in
        ["SELECT count(*) FROM b.t", "DELETE FROM b.t WHERE n = 0", "UPDATE b.t SET n = 0 WHERE p = 2", "VACUUM b.t"]
    {
        let error = mesh.sql(sql).await.err().unwrap();
        assert!(error.to_string().contains("p=2/a.parquet") && error.hint().contains("FSCK"), "{sql}: {error}");
    }
    assert_eq!(rows(&mesh, "DELETE FROM b.t WHERE p = 2").await, "b.t|1|0|0|2");
    for sql in ["FSCK REPAIR TABLE b.t DRY RUN", "FSCK REPAIR TABLE 'b/t'"] {
        assert_eq!(rows(&mesh, sql).await, "b/t/p=3/a.parquet|2");
    }
    assert_eq!(rows(&mesh, "SELECT count(*), sum(n) FROM b.t").await, "2|1");
}

#[tokio::test]
async fn a_count_of_null_lists_skips_no_file() {
    let mesh = Mesh::new(1);
    let lists = arrow::array::ListArray::from_iter_primitive::<Int64Type, _, _>([Some(vec![]), Some(vec![None])]);
    let batch = RecordBatch::try_from_iter([("l", Arc::new(lists) as ArrayRef)]).unwrap();
    let file = add(&mesh, "a.parquet", &batch, 9, json!({ "stats": r#"{"numRecords":2,"nullCount":{"l":2}}"# }));
    let list = json!({ "type": "array", "elementType": "long", "containsNull": true });
    put_log(&mesh, &[column("l", list)], &[], "none", &[file]);
    assert_eq!(rows(&mesh, "SELECT count(*) FROM b.t WHERE l IS NOT NULL").await, "2");
}

#[tokio::test]
async fn a_restored_file_keeps_its_deletion_vector_and_a_dropped_table_is_listed() {
    let mesh = Mesh::new(1);
    let vector = json!({ "storageType": "i", "pathOrInlineDv": SIX_ROWS, "sizeInBytes": 44, "cardinality": 6 });
    let file = add(&mesh, "a.parquet", &numbers(0..40), 9, json!({ "deletionVector": vector }));
    put_log(&mesh, &[column("n", "long")], &[], "none", &[file]);
    for sql in ["TRUNCATE b.t", "RESTORE b.t VERSION AS OF 0", "DROP TABLE b.t"] {
        mesh.sql(sql).await.unwrap();
    }
    let listed = rows(&mesh, "SHOW DROPPED TABLES").await;
    assert!(listed.starts_with("b.t|") && listed == rows(&mesh, "SHOW TABLES DROPPED IN b").await, "{listed}");
    mesh.sql(&format!("UNDROP TABLE b.t WITH ID '{}'", listed.rsplit('|').next().unwrap())).await.unwrap();
    assert_eq!(rows(&mesh, "SELECT count(n) FROM b.t").await, "34");
    assert_eq!(rows(&mesh, "SHOW DROPPED TABLES").await, "");
}

#[tokio::test]
async fn a_query_of_many_files_gets_all_that_any_of_its_scans_needs() {
    let mesh = Mesh::new(2);
    let file = |n: i64| {
        let stats = json!({ "numRecords": 1, "minValues": { "n": n }, "maxValues": { "n": n } });
        let more = json!({ "stats": stats.to_string(), "partitionValues": { "p": (n % 50).to_string() } });
        add(&mesh, &format!("{n:03}"), &numbers(n..n + 1), 9, more)
    };
    let files: Vec<_> = (0..200).map(file).collect();
    put_log(&mesh, &[column("n", "long"), column("p", "long")], &["p"], "none", &files);
    for (sql, expected) in [
        ("SELECT n, p FROM b.t WHERE n = 57", "57|7"),
        ("SELECT sum(n) FROM b.t WHERE p = 1 AND n > 100", "252"),
        ("SELECT count(*) FROM b.t WHERE n > 200", "0"),
        ("SELECT n FROM b.t WHERE n = 1 UNION ALL SELECT n FROM b.t WHERE n = 199 ORDER BY n", "1;199"),
        ("SELECT n, (SELECT count(*) FROM b.t) FROM b.t WHERE n = 3", "3|200"),
        ("SELECT max(b.n) FROM b.t a JOIN b.t b ON a.p = b.p WHERE a.n = 3", "153"),
    ] {
        assert_eq!(rows(&mesh, sql).await, expected, "{sql}");
    }
    mesh.put(&format!("b/t/_delta_log/{:020}.json", 1), file(201).to_string());
    assert_eq!(rows(&mesh, "SELECT n FROM b.t WHERE n > 200").await, "201");
}

#[tokio::test]
async fn the_values_of_a_small_table_rule_out_partitions() {
    let with_tables = async || {
        let mesh = Mesh::new(2);
        mesh.sql("CREATE TABLE b.sales PARTITIONED BY (day) AS SELECT value AS id, nullif(value % 8, 0)::INT AS day FROM range(80)").await.unwrap();
        mesh.sql(
            "CREATE TABLE b.days AS FROM (VALUES (6, true), (7, true), (2, false), (NULL, true)) AS t (day, is_new)",
        )
        .await
        .unwrap();
        mesh
    };
    let mesh = with_tables().await;
    let kept = |name: &String| !name.contains("/day=") || name.contains("/day=6/") || name.contains("/day=7/");
    let new = "(FROM b.days WHERE is_new) AS d";
    let unpruned = [
        (format!("SELECT count(*) FROM b.sales s LEFT JOIN {new} USING (day)"), "80"),
        (format!("SELECT count(*) FROM b.sales s FULL JOIN {new} USING (day)"), "81"),
        (format!("SELECT count(*) FROM b.sales s WHERE NOT EXISTS (FROM {new} WHERE d.day = s.day)"), "60"),
        (format!("SELECT count(*) FROM b.sales s JOIN {new} ON d.day IS NOT DISTINCT FROM s.day"), "30"),
        (format!("SELECT count(*) FROM (FROM b.sales ORDER BY id LIMIT 8) s JOIN {new} USING (day)"), "2"),
        ("SELECT max(day) FROM b.sales WHERE id < 3".to_owned(), "2"),
        ("SELECT min(day), max(day), count(*) FROM b.sales".to_owned(), "1|7|80"),
        ("SELECT min(day), max(day) FROM b.sales".to_owned(), "1|7"),
    ];
    for (sql, expected) in unpruned {
        assert_eq!(rows(&mesh, &sql).await, expected, "{sql}");
    }
    // The peers of the first mesh remember where its files are.
    let mesh = with_tables().await;
    mesh.names().iter().filter(|name| !kept(name)).for_each(|name| mesh.lose(name));
    assert!(mesh.sql("SELECT sum(id) FROM b.sales").await.is_err());
    let pruned = [
        (format!("SELECT sum(id) FROM b.sales JOIN {new} USING (day)"), "850"),
        (format!("SELECT count(*), sum(id) FROM {new} LEFT JOIN b.sales USING (day)"), "21|850"),
        (format!("SELECT count(*) FROM {new} WHERE NOT EXISTS (FROM b.sales s WHERE d.day = s.day)"), "1"),
        ("SELECT sum(id) FROM b.sales WHERE day IN (SELECT day + 5 FROM b.days)".to_owned(), "430"),
        ("SELECT count(id) FROM b.sales WHERE day IN (SELECT day FROM b.days WHERE day % 9 = 8)".to_owned(), "0"),
        ("SELECT max(day) FROM b.sales".to_owned(), "7"),
        ("DELETE FROM b.sales WHERE day = 7".to_owned(), "b.sales|1|0|0|10"),
        ("SELECT max(day) FROM b.sales".to_owned(), "6"),
        (
            format!("MERGE INTO b.sales s USING {new} ON s.day = d.day AND id = 6 WHEN MATCHED THEN DELETE"),
            "b.sales|2|0|0|1",
        ),
    ];
    for (sql, expected) in pruned {
        assert_eq!(rows(&mesh, &sql).await, expected, "{sql}");
    }
}
