//! `SHOW TABLES`: the tables, views, files and folders that a query can read by name.

use std::collections::BTreeMap;
use std::sync::Arc;

use arrow::array::{Int64Array, RecordBatch, StringArray};
use arrow::compute::{filter_record_batch, like};
use shoal_delta::walk_folder;
use shoal_ports::{Planning, StoredFile, TableFile, TableSource};
use shoal_sql::TableName;
use shoal_types::{Error, ErrorCode, Format, Result};

use super::request::batch;
use crate::catalog::{Catalog, CatalogEntry};

/// Lists the tables below a prefix whose names match a `LIKE` pattern.
pub(super) async fn rows(below: Option<&str>, pattern: Option<&str>, catalog: &Catalog<'_>) -> Result<RecordBatch> {
    let stored = stored_tables(below, catalog).await?;
    let is_literal = |below: &str| !below.contains("://") && !below.contains(['*', '?', '[', '{']);
    let mut tables = match catalog.planning.live_store().is_some() && below.is_none_or(is_literal) {
        true => plain_objects(below, catalog, &stored).await?,
        false => plain_tables(below, catalog.planning, &stored).await?,
    };
    tables.extend(stored.into_iter().map(|(folder, entry)| (TableName::of_folder(&folder).shown, entry)));
    if let (Some(below), true) = (below, tables.is_empty()) {
        return Err(Error::not_found(
            format!("there is no table below '{below}'"),
            "see what there is with: SHOW TABLES",
        )
        .with_code(ErrorCode::UndefinedTable));
    }
    let rows = entry_rows(tables.into_iter().collect())?;
    let Some(pattern) = pattern else { return Ok(rows) };
    like(rows.column(0), &StringArray::new_scalar(pattern))
        .and_then(|matches| filter_record_batch(&rows, &matches))
        .map_err(|error| {
            Error::invalid(format!("LIKE '{pattern}' is not understood: {error}"), "% is any text, _ any letter")
        })
}

/// One row of `SHOW TABLES`: a file or a folder.
#[derive(Debug, Default, PartialEq, Eq)]
struct TableEntry {
    formats: Vec<&'static str>,
    files: i64,
    bytes: i64,
}

/// Lists the tables and views of the catalogue by their folders: those in `below`, or else in all schemas.
async fn stored_tables(below: Option<&str>, catalog: &Catalog<'_>) -> Result<BTreeMap<String, TableEntry>> {
    let folders = match below {
        Some(below) => vec![below.trim_end_matches('/').to_owned()],
        None => [String::new()].into_iter().chain(catalog.folders("").await?).collect(),
    };
    let mut listed = BTreeMap::new();
    for folder in folders {
        for (name, entry) in catalog.entries_in(&folder).await? {
            let (format, files) = match &entry {
                CatalogEntry::Table(table) => ("delta", &table.snapshot.files[..]),
                CatalogEntry::View(view, _) => (if view.is_external { "external" } else { "view" }, &[][..]),
                CatalogEntry::Live(live) => {
                    let (files, bytes) = (live.contents().count() as i64, live.stand_in().bytes.cast_signed());
                    listed.insert(format!("{folder}/{name}"), TableEntry { formats: vec![entry.kind()], files, bytes });
                    continue;
                }
            };
            let bytes = files.iter().map(|file| file.bytes).sum::<u64>().cast_signed();
            let name = if folder.is_empty() { name } else { format!("{folder}/{name}") };
            listed.insert(name, TableEntry { formats: vec![format], files: files.len() as i64, bytes });
        }
    }
    Ok(listed)
}

/// Like [`plain_tables`], for the mesh. It does not go through the files and logs of `stored` tables.
async fn plain_objects(
    below: Option<&str>,
    catalog: &Catalog<'_>,
    stored: &BTreeMap<String, TableEntry>,
) -> Result<BTreeMap<String, TableEntry>> {
    let (folders, prefix, depth) = match below.map(|below| below.trim_end_matches('/')) {
        Some(below) => (vec![below.to_owned()], format!("{below}/"), 1),
        None => (catalog.folders("").await?, String::new(), 2),
    };
    let is_hidden = |name: &str| name.rsplit('/').next().is_some_and(TableFile::is_hidden);
    let is_skipped = |folder: &str| stored.contains_key(folder) || is_hidden(folder);
    let mut listed = BTreeMap::new();
    let mut note = |StoredFile { file, .. }: StoredFile| {
        let is_live = file.manifest().is_some_and(|manifest| manifest.live_kind().is_some());
        if !is_live && !is_hidden(&file.name) && format_of(&file) != Format::Bytes {
            add_file(&mut listed, &file, &prefix, depth);
        }
    };
    for folder in folders.iter().filter(|folder| !stored.contains_key(*folder)) {
        walk_folder(&**catalog.store()?, folder, None, &is_skipped, &mut note).await?;
    }
    Ok(listed)
}

/// The patterns that are listed first: files, and files one folder down.
const LOCAL_PATTERNS: [&str; 2] = ["*", "*/*"];

/// Lists local files or the mesh's objects by name. Files in a subfolder count as one table, under the folder's
/// name.
async fn plain_tables(
    below: Option<&str>,
    planning: &Arc<dyn Planning>,
    stored: &BTreeMap<String, TableEntry>,
) -> Result<BTreeMap<String, TableEntry>> {
    let prefix = below.map_or_else(String::new, |below| format!("{}/", below.trim_end_matches('/')));
    let mut files: Vec<TableFile> = Vec::new();
    let mut patterns: Vec<String> = LOCAL_PATTERNS.iter().map(|pattern| format!("{prefix}{pattern}")).collect();
    // In the mesh, the first part of a name is its bucket, and a listing costs the same for any depth.
    patterns.push(format!("{prefix}*/*/**"));
    let mut depth = 1;
    for pattern in patterns {
        let is_deep = pattern.ends_with("**");
        if is_deep && files.iter().any(|file| matches!(file.source, TableSource::Local { .. })) {
            break;
        }
        match planning.resolve(pattern).await {
            Ok(found) => files.extend(found),
            Err(Error::NotFound { .. }) => {}
            Err(error) => return Err(error),
        }
    }
    // A file that a query cannot read by name is not a table.
    files.retain(|file| format_of(file) != Format::Bytes);
    files.retain(|file| !file.name.match_indices('/').any(|(end, _)| stored.contains_key(&file.name[..end])));
    if below.is_none() && files.iter().any(|file| file.manifest().is_some()) {
        depth = 2;
    }
    let mut listed = BTreeMap::new();
    files.iter().for_each(|file| add_file(&mut listed, file, &prefix, depth));
    Ok(listed)
}

/// Counts a file under the first `depth` parts of its name behind `prefix`.
fn add_file(listed: &mut BTreeMap<String, TableEntry>, file: &TableFile, prefix: &str, depth: usize) {
    let (format, bytes) = (format_of(file), bytes_of(file));
    let rest = file.name.strip_prefix(prefix).unwrap_or(&file.name);
    let parts: Vec<&str> = rest.split('/').collect();
    let name = match parts.len() > depth {
        true => format!("{prefix}{}/", parts[..depth].join("/")),
        false => file.name.clone(),
    };
    let entry = listed.entry(name).or_default();
    entry.files += 1;
    entry.bytes = entry.bytes.saturating_add(i64::try_from(bytes).unwrap_or(i64::MAX));
    if !entry.formats.contains(&format.as_str()) {
        entry.formats.push(format.as_str());
    }
}

fn format_of(file: &TableFile) -> Format {
    file.manifest().map_or_else(|| Format::of_name(&file.name), |manifest| manifest.format)
}

fn bytes_of(file: &TableFile) -> u64 {
    match &file.source {
        TableSource::Object(_, manifest) => manifest.bytes,
        TableSource::Local { bytes, .. } => *bytes,
        TableSource::Remote(file) => file.bytes,
    }
}

fn entry_rows(tables: Vec<(String, TableEntry)>) -> Result<RecordBatch> {
    let names = StringArray::from_iter_values(tables.iter().map(|(name, _)| name));
    let formats = StringArray::from_iter_values(tables.iter().map(|(_, listed)| listed.formats.join(", ")));
    let files = Int64Array::from_iter_values(tables.iter().map(|(_, listed)| listed.files));
    let bytes = Int64Array::from_iter_values(tables.iter().map(|(_, listed)| listed.bytes));
    batch([
        ("name", Arc::new(names)),
        ("format", Arc::new(formats)),
        ("files", Arc::new(files)),
        ("bytes", Arc::new(bytes)),
    ])
}
