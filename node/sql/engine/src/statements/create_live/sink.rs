//! The definition of a sink.

use shoal_sql::TableName;
use shoal_types::{Error, LiveDefinition, LiveKind, LiveRef, ObjectName, Result};

use super::Options;
use crate::catalog::CatalogEntry;
use crate::statements::request::StatementRequest;

pub(super) async fn define(
    request: &StatementRequest<'_>,
    input: &TableName,
    options: Options,
    sink: &mut LiveDefinition,
) -> Result<()> {
    let entry = request.catalog.require(input).await?;
    let live = match &entry {
        CatalogEntry::Live(live) if live.definition.is_append_only() => live,
        CatalogEntry::Live(live) if live.definition.kind != LiveKind::Sink && live.definition.has_primary_key() => live,
        CatalogEntry::Live(live) if live.definition.kind == LiveKind::View => {
            return Err(Error::invalid(
                format!("a sink cannot read the materialized view {input}: its rows change, and have no known key"),
                "name the columns that tell its rows apart: CREATE OR REPLACE MATERIALIZED VIEW … WITH (primary_key = 'a, b') AS …; \
                 windows, an interval join and first rows need none with EMIT ON WINDOW CLOSE",
            ));
        }
        _ => {
            let what = format!("a sink cannot read the {} {input}: its rows are not only appended", entry.kind());
            return Err(Error::invalid(what, "name a source or a materialized view"));
        }
    };
    if !options.contains_key("connector") {
        return Err(Error::invalid(
            "a sink needs a connector",
            "for example: WITH (connector = 'http', url = 'https://…')",
        ));
    }
    sink.inputs = vec![LiveRef { name: ObjectName::new(input.folder.as_str())?, id: live.id }];
    (sink.schema, sink.columns) = (live.definition.schema.clone(), live.definition.columns.clone());
    sink.options = options;
    if sink.has_primary_key() {
        let hint = "it has the key of what it reads: create the view WITH (primary_key = '…')";
        return Err(Error::invalid("a sink has no option primary_key", hint));
    }
    if let Some(key) = live.definition.primary_key() {
        sink.set_primary_key(&key);
    }
    refuse_earlier_rows(request, sink).await
}

/// A new sink does not know what an earlier one wrote. It would add those rows again, or leave deleted ones.
async fn refuse_earlier_rows(request: &StatementRequest<'_>, sink: &mut LiveDefinition) -> Result<()> {
    if !sink.connector().is_some_and(|connector| connector.eq_ignore_ascii_case("delta")) {
        return Ok(());
    }
    let keeps_rows = sink.options.remove("keep_rows").map_or(Ok(false), |text| text.to_ascii_lowercase().parse());
    let keeps_rows = keeps_rows.map_err(|_| Error::invalid("the option keep_rows is 'true' or 'false'", ""))?;
    // The rows may be those of this very sink.
    let is_created = request.is_repeated() && request.catalog.entry(&request.name.folder).await?.is_some();
    let Some(table) = sink.options.get("table").filter(|_| !keeps_rows && !is_created) else { return Ok(()) };
    let path = if table.contains('/') { table.clone() } else { table.replacen('.', "/", 1) };
    let folder = path.trim_start_matches("shoal://").trim_end_matches('/');
    if !matches!(request.catalog.entry(folder).await?, Some(CatalogEntry::Table(it)) if !it.snapshot.files.is_empty()) {
        return Ok(());
    }
    let name = TableName::of_folder(folder);
    let danger = match sink.has_primary_key() {
        true => "would never remove those that its input no longer has",
        false => "starts at the oldest row of its input, so the table could get rows twice",
    };
    Err(Error::invalid(
        format!("the table {name} has rows, and a new sink {danger}"),
        format!("empty it with DELETE FROM {}, or add keep_rows = 'true' if its rows are to stay", name.as_sql()),
    ))
}
