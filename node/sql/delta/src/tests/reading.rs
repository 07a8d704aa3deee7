//! Snapshots, checkpoints, time travel and the logs of other writers.

use std::sync::atomic::Ordering::SeqCst;

use serde_json::{Value, json};
use shoal_types::ErrorClass;

use super::*;

/// A table of one column that another engine wrote.
fn foreign(features: &[&str], properties: Value, column_metadata: Value, files: &[Value]) -> Table {
    let table = Table::absent();
    let for_readers = ["columnMapping", "deletionVectors", "futureReading"];
    let for_readers: Vec<_> = features.iter().filter(|feature| for_readers.contains(feature)).collect();
    let column = json!({ "name": "n", "type": "long", "nullable": true, "metadata": column_metadata });
    let head = [
        json!({ "protocol": {
            "minReaderVersion": 3, "minWriterVersion": 7, "readerFeatures": for_readers, "writerFeatures": features,
        }}),
        json!({ "metaData": {
            "id": "id", "format": { "provider": "parquet", "options": {} }, "partitionColumns": [],
            "schemaString": json!({ "type": "struct", "fields": [column] }).to_string(), "configuration": properties,
        }}),
    ];
    table.store.put(&table.log.entry_name(0), crate::transaction::json_lines([&head, files].concat()));
    table
}

fn add(path: &str, vector: Value) -> Value {
    json!({ "add": {
        "path": path, "size": 4, "partitionValues": {}, "modificationTime": 1, "dataChange": true,
        "stats": r#"{"numRecords":40}"#, "deletionVector": vector,
    }})
}

#[tokio::test]
async fn an_unchanged_table_costs_two_calls_and_no_table_one() {
    let table = Table::absent();
    assert!(table.log.latest(&table.cache).await.unwrap().is_none());
    assert_eq!(table.store.calls.load(SeqCst), 1);
    table.commit(&creation("create"), &["k=a%2Fb c/é+"]).await.unwrap();
    table.append("b").await;
    assert_eq!(table.paths().await, ["k=a%2Fb c/é+", "b"]);
    table.store.calls.store(0, SeqCst);
    let snapshot = table.latest().await;
    assert_eq!(table.store.calls.load(SeqCst), 2);
    assert_eq!(table.log.locate(&snapshot, &snapshot.files).await.unwrap().len(), 2);
}

#[tokio::test]
async fn a_failure_of_the_store_keeps_its_class() {
    let table = Table::with_files(&["a"]).await;
    for calls in 0..3 {
        table.store.fail_after(calls);
        assert_eq!(table.log.latest(&SnapshotCache::default()).await.unwrap_err().class(), ErrorClass::Retry);
    }
}

#[tokio::test]
async fn a_checkpoint_stands_for_the_entries_before_it() {
    let (table, mut create) = (Table::absent(), creation("create"));
    create.metadata.as_mut().unwrap().properties.insert("delta.checkpointInterval".into(), "3".into());
    table.commit(&create, &["a"]).await.unwrap();
    table.append("b").await;
    table.commit(&table.begin("delete", Isolation::ReadsTable, &["a"]).await, &[]).await.unwrap();
    table.append("c").await;
    assert!(table.store.names().contains(&"b/t/_delta_log/_last_checkpoint".into()));
    table.store.files.lock().retain(|name, _| !name.ends_with(".json"));
    assert_eq!(table.append("d").await, 4);
    assert_eq!(table.paths().await, ["b", "c", "d"]);
    let snapshot = table.latest().await;
    assert_eq!(snapshot.files[0].live_rows, Some(3));
    assert_eq!(table.log.unreferenced_files(&snapshot, 0, 0).await.unwrap()[0].file.name, "b/t/a");
    let error = table.log.as_of(&table.cache, AsOf::Version(1)).await.unwrap_err();
    assert!(error.to_string().contains("the earliest is 3"), "{error}");
}

#[tokio::test]
async fn earlier_versions_are_found_by_number_and_time() {
    let table = Table::with_files(&["a"]).await;
    for path in ["b", "c", "d"] {
        table.append(path).await;
    }
    let files = async |as_of| table.log.as_of(&table.cache, as_of).await.ok().map(|found| found.unwrap().files.len());
    for entry in table.log.history(usize::MAX).await.unwrap() {
        let count = entry.version as usize + 1;
        assert_eq!(files(AsOf::Version(entry.version)).await, Some(count));
        assert_eq!(files(AsOf::TimestampMs(entry.timestamp_ms)).await, Some(count));
        assert_eq!(files(AsOf::TimestampMs(entry.timestamp_ms - 1)).await, (count > 1).then_some(count - 1));
    }
    assert_eq!(files(AsOf::Version(4)).await, None);

    table.store.files.lock().remove("b/t/a");
    let old = table.log.as_of(&table.cache, AsOf::Version(0)).await.unwrap().unwrap();
    let error = table.log.locate(&old, &old.files).await.unwrap_err();
    assert!(error.to_string().contains("b/t/a") && error.hint().contains("VACUUM"), "{error}");
}

#[tokio::test]
async fn a_deletion_vector_is_read_and_removed_with_its_file() {
    let vector = json!({
        "storageType": "i", "pathOrInlineDv": "^Bg9^0rr910000000000iXQKl0rr91000f55c8Xg0@@D72lkbi5=-{L",
        "sizeInBytes": 44, "cardinality": 6,
    });
    let table = foreign(&["deletionVectors"], json!({}), json!({}), &[add("s3://b/t/a", vector)]);
    let snapshot = table.latest().await;
    assert_eq!(snapshot.files[0].live_rows, Some(34));
    assert_eq!(table.log.deleted_rows(&snapshot.files).await.unwrap(), [[3..5, 7..8, 11..12, 18..19, 29..30]]);
    table.commit(&table.begin("update", Isolation::ReadsTable, &["a"]).await, &["b"]).await.unwrap();
    assert_eq!(table.paths().await, ["b"]);
}

#[tokio::test]
async fn what_is_not_read_is_refused_by_name() {
    let future = foreign(&["futureReading"], json!({}), json!({}), &[]);
    let clone = foreign(&[], json!({}), json!({}), &[add("s3://b/other/a", Value::Null)]);
    for (table, name) in [(future, "futureReading"), (clone, "absolute path")] {
        let error = table.log.latest(&table.cache).await.unwrap_err();
        assert!(error.to_string().contains(name), "{error}");
    }
}

#[tokio::test]
async fn only_features_in_use_stop_a_writer() {
    let mapped = json!({ "delta.columnMapping.id": 1, "delta.columnMapping.physicalName": "col-1" });
    for (feature, properties, column) in [
        ("columnMapping", json!({ "delta.columnMapping.mode": "name" }), mapped),
        ("checkConstraints", json!({ "delta.constraints.positive": "n > 0" }), json!({})),
        ("generatedColumns", json!({}), json!({ "delta.generationExpression": "1" })),
        ("changeDataFeed", json!({ "delta.enableChangeDataFeed": "true" }), json!({})),
    ] {
        assert_eq!(foreign(&[feature], properties, column, &[]).latest().await.check_writable(true), Ok(()));
    }
    let cases = [
        ("futureWriting", json!({}), json!({}), "futureWriting", false),
        ("appendOnly", json!({ "delta.appendOnly": "true" }), json!({}), "append-only", true),
    ];
    for (feature, properties, column, named, may_append) in cases {
        let snapshot = foreign(&[feature], properties, column, &[]).latest().await;
        assert!(snapshot.check_writable(true).unwrap_err().to_string().contains(named), "{feature}");
        assert_eq!(snapshot.check_writable(false).is_ok(), may_append, "{feature}");
        let unused = foreign(&[feature], json!({}), json!({}), &[]).latest().await;
        assert_eq!(unused.check_writable(true).is_ok(), feature != "futureWriting", "{feature}");
    }
}

#[tokio::test]
async fn settings_count_in_any_capitals() {
    let mapped = json!({ "delta.columnMapping.id": 1, "delta.columnMapping.physicalName": "col-1" });
    let mapping = async |mode: &str| {
        let table = foreign(&["columnMapping"], json!({ "delta.columnMapping.mode": mode }), mapped.clone(), &[]);
        table.latest().await.column_mapping()
    };
    assert_eq!((mapping("NAME").await, mapping("Id").await), (Ok(ColumnMapping::Name), Ok(ColumnMapping::Id)));
    assert!(mapping("other").await.unwrap_err().to_string().contains("'other'"));
    let properties = json!({ "DELTA.APPENDONLY": "True", "Delta.Constraints.positive": "n > 0" });
    let snapshot = foreign(&[], properties, json!({}), &[]).latest().await;
    assert!(snapshot.check_writable(true).is_err());
    assert_eq!(snapshot.metadata.checks(), [("positive".into(), "n > 0".into())]);
    let properties = json!({ "delta.deletedfileretentionduration": "INTERVAL 1 Day 30 MINUTES" });
    assert_eq!(foreign(&[], properties, json!({}), &[]).latest().await.metadata.file_retention_ms(), Ok(88_200_000));
}

#[test]
fn all_spellings_of_a_path_are_one() {
    let log = Table::absent().log;
    for uri in ["k=1/a", "./k=1/a", "k=1//a", "k=2/../k%3D1/a", "../t/k=1/a", "S3A://b/t/./k=1/a", "file:///b/t/k=1/a"]
    {
        assert_eq!(log.decode_path(uri).unwrap(), "k=1/a", "{uri}");
    }
    for uri in ["../other/a", "s3://b/t/../other/a", "s3://b/tt/a", "."] {
        assert!(log.decode_path(uri).is_err(), "{uri}");
    }
}

#[tokio::test]
async fn vacuum_refuses_unless_it_can_show_what_is_unused() {
    let unused = async |features: &[&str], names: &[&str]| {
        let table = foreign(features, json!({}), json!({}), &[add("./a.parquet", Value::Null)]);
        names.iter().for_each(|name| table.store.put(&format!("b/t/{name}"), "x"));
        let files = table.log.unreferenced_files(&*table.latest().await, 0, 0).await;
        files.map(|files| files.into_iter().map(|it| it.file.name).collect::<Vec<_>>()).map_err(|it| it.to_string())
    };
    let others = ["i=1/metadata/v1.metadata.json", "i=1/x.parquet", "h=1/.hoodie/hoodie.properties", "h=1/x.parquet"];
    let names = [&others[..], &["a.parquet", "_change_data/k=1/c.parquet"]].concat();
    assert_eq!(unused(&[], &names).await.unwrap(), ["b/t/_change_data/k=1/c.parquet"]);
    assert!(unused(&["futureWriting"], &["a.parquet"]).await.unwrap_err().contains("futureWriting"));
    assert!(unused(&[], &["A.parquet"]).await.unwrap_err().contains("does not exist"));
    assert!(unused(&[], &["a.parquet", "metadata/v1.metadata.json"]).await.unwrap_err().contains("Iceberg"));
}

#[tokio::test]
async fn vacuum_spares_what_a_restore_adds_meanwhile_and_the_files_of_an_outer_table() {
    let table = Table::with_files(&["k=1/a.parquet"]).await;
    let first = table.latest().await;
    table.commit(&table.begin("delete", Isolation::ReadsTable, &["k=1/a.parquet"]).await, &[]).await.unwrap();
    let (empty, mut restore) = (table.latest().await, table.begin("restore", Isolation::Replaces, &[]).await);
    let unused = table.log.unreferenced_files(&empty, 0, u64::MAX).await.unwrap();
    table.log.plan_restore(&mut restore, &empty, &first).await.unwrap();
    table.commit(&restore, &[]).await.unwrap();
    assert_eq!((unused.len(), table.log.vacuum(&empty, &unused).await.unwrap().len()), (1, 0));
    assert_eq!(table.latest().await.files, first.files);

    let inner = DeltaLog::new(table.store.clone(), "b/t/k=1");
    inner.commit(&creation("inner"), &[], &[]).await.unwrap();
    let snapshot = inner.latest(&table.cache).await.unwrap().unwrap();
    assert!(inner.unreferenced_files(&snapshot, 0, u64::MAX).await.unwrap().is_empty());
}
