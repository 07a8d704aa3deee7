//! The key `stored_files` of `POST /v1/run`: objects that go along with a program.
//!
//! A client that uses a large file in many jobs stores it once. Each peer fetches it once.

use bytes::Bytes;
use serde::Deserialize;
use serde_json::{Map, Value};
use shoal_runtime::Peer;
use shoal_types::{Error, ObjectName, ProgramFile, Result};

const KEY: &str = "stored_files";

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct StoredFile {
    /// Where it lies below the working directory.
    name: String,
    object: String,
    #[serde(default)]
    executable: bool,
    #[serde(default)]
    replaceable: bool,
}

/// Splits the first line of a request into the rest of it, and the files that the key names.
pub(super) async fn split_off(line: Bytes, peer: &Peer) -> Result<(Bytes, Vec<ProgramFile>)> {
    // The parser of the rest reports any other fault of the line.
    let mut keys: Map<String, Value> = serde_json::from_slice(&line).unwrap_or_default();
    let Some(named) = keys.remove(KEY) else { return Ok((line, Vec::new())) };
    let named: Vec<StoredFile> = serde_json::from_value(named).map_err(|error| {
        let hint = r#"each has a name and an object: [{"name": "model.bin", "object": "models/7.bin"}]"#;
        Error::invalid(format!("'{KEY}' is no list of files: {error}"), hint)
    })?;
    let mut files = Vec::new();
    for file in named {
        let content = peer.stat(ObjectName::new(&file.object)?).await?;
        let (is_executable, is_replaceable) = (file.executable, file.replaceable);
        files.push(ProgramFile { path: file.name, is_executable, is_replaceable, content });
    }
    Ok((Value::Object(keys).to_string().into(), files))
}
