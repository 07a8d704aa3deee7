//! The targets that read a Delta or Iceberg table with one changed file of metadata, and their seeds.

use std::sync::LazyLock;

use serde_json::json;

use crate::files::{avro_bytes, avro_file, parquet_seeds};
use crate::queries::Folder;

const QUERY: &str = "SELECT * FROM '@' WHERE n > 0";

static DATA_FILE: LazyLock<Vec<u8>> = LazyLock::new(|| parquet_seeds().remove(0));

fn read(files: &[(&str, &[u8])]) -> bool {
    let data_file = DATA_FILE.as_slice();
    let folder = Folder::new();
    folder.put("d.parquet", data_file)
        && files.iter().all(|(path, bytes)| folder.put(path, bytes))
        && folder.query(QUERY)
}

fn read_delta(entry: &[u8]) -> bool {
    read(&[("_delta_log/00000000000000000000.json", entry)])
}

pub(super) fn delta_log(entry: &[u8]) {
    read_delta(entry);
}

pub(super) fn delta_seeds() -> Vec<Vec<u8>> {
    let field = |name, of| json!({"name": name, "type": of, "nullable": true, "metadata": {}});
    let list = json!({"type": "array", "elementType": "integer", "containsNull": true});
    let fields = [field("n", json!("long")), field("l", list), field("p", json!("decimal(5,2)"))];
    let statistics = json!({"numRecords": 2, "minValues": {"n": -2}, "maxValues": {"n": 1}, "nullCount": {"n": 0}});
    let actions = [
        json!({"protocol": {"minReaderVersion": 1, "minWriterVersion": 2}}),
        json!({"metaData": {
            "id": "t", "format": {"provider": "parquet", "options": {}}, "partitionColumns": ["p"], "configuration": {},
            "schemaString": json!({"type": "struct", "fields": fields}).to_string(),
        }}),
        json!({"add": {
            "path": "d.parquet", "partitionValues": {"p": "1.50"}, "size": DATA_FILE.len(), "modificationTime": 1,
            "dataChange": true, "stats": statistics.to_string(),
        }}),
    ];
    let entry = actions.map(|action| format!("{action}\n")).concat().into_bytes();
    assert!(read_delta(&entry));
    vec![entry]
}

fn read_iceberg(metadata: &[u8], manifest: &[u8]) -> bool {
    let list = avro_file(r#"{"name":"manifest_path","type":"string"}"#, &avro_bytes(b"t/metadata/manifest"));
    read(&[("metadata/v1.metadata.json", metadata), ("metadata/list", &list), ("metadata/manifest", manifest)])
}

pub(super) fn iceberg_metadata(metadata: &[u8]) {
    read_iceberg(metadata, &manifest());
}

pub(super) fn iceberg_manifest(manifest: &[u8]) {
    read_iceberg(&metadata(), manifest);
}

pub(super) fn metadata_seeds() -> Vec<Vec<u8>> {
    assert!(read_iceberg(&metadata(), &manifest()));
    vec![metadata()]
}

pub(super) fn manifest_seeds() -> Vec<Vec<u8>> {
    vec![manifest()]
}

fn metadata() -> Vec<u8> {
    let field = |id, name, of| json!({"id": id, "name": name, "type": of, "required": false});
    let list = json!({"type": "list", "element-id": 4, "element": "int", "element-required": false});
    let names = json!([{"field-id": 1, "names": ["n"]}, {"field-id": 2, "names": ["l"]}]);
    let fields = [field(1, "n", json!("long")), field(2, "l", list), field(3, "p", json!("decimal(5, 2)"))];
    let metadata = json!({
        "format-version": 2, "location": "t", "last-updated-ms": 1, "current-schema-id": 0, "current-snapshot-id": 5,
        "schemas": [{"type": "struct", "schema-id": 0, "fields": fields}],
        "partition-specs": [{"spec-id": 0, "fields": [{"source-id": 3, "transform": "identity"}]}],
        "properties": {"schema.name-mapping.default": names.to_string()},
        "snapshots": [{"snapshot-id": 5, "timestamp-ms": 1, "schema-id": 0, "manifest-list": "t/metadata/list"}],
    });
    metadata.to_string().into_bytes()
}

fn manifest() -> Vec<u8> {
    let fields = r#"{"name":"status","type":"int"},{"name":"data_file","type":{"type":"record","name":"f","fields":[
        {"name":"file_path","type":"string"},{"name":"file_format","type":"string"},{"name":"record_count","type":"long"},
        {"name":"partition","type":{"type":"record","name":"p","fields":[{"name":"p","type":["null","bytes"]}]}},
        {"name":"upper_bounds","type":{"type":"array","items":{"type":"record","name":"b","fields":[
            {"name":"key","type":"int"},{"name":"value","type":"bytes"}]}}}]}}"#;
    let file = [avro_bytes(b"t/d.parquet"), avro_bytes(b"PARQUET")].concat();
    let bounds = [&[2, 2][..], &avro_bytes(&1_i64.to_le_bytes()), &[0]].concat();
    avro_file(fields, &[&[2][..], &file, &[4, 2, 2, 15], &bounds].concat())
}
