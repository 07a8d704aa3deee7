//! `CREATE VIEW`, `CREATE EXTERNAL TABLE` and `CREATE SCHEMA`: each writes one small file.

use std::collections::BTreeMap;

use bytes::Bytes;
use shoal_sql::{CreateView, IfExists, Parameters, QueryPart, SessionSettings, TEMPORARY_SCHEMA, table_folder};
use shoal_types::{Error, ErrorCode, JobPlan, Result, is_remote_url};

use super::create_table::{claim_folder, name_is_taken};
use super::repeated::is_written;
use super::request::StatementRequest;
use crate::catalog::{CatalogEntry, SCHEMA_FILE, ViewDefinition};
use crate::front_end::SqlQuery;
use crate::planner::PreparedQuery;

pub(super) async fn view(request: &StatementRequest<'_>, create: &CreateView) -> Result<JobPlan> {
    let (name, store) = (request.name, request.catalog.store()?);
    if is_remote_url(&name.folder) {
        let hint = "call it SCHEMA.NAME; its query or LOCATION may name URLs";
        return Err(Error::invalid("a view or an external table cannot be kept at a URL", hint));
    }
    let (_, parameters) = Parameters::decode(request.source)?;
    if parameters.has_values() {
        return Err(Error::invalid("a view cannot have parameters", "write the values into its query"));
    }
    match (request.catalog.entry(&name.folder).await?, create.if_exists) {
        (Some(CatalogEntry::View(view, _)), _) if view.created_by.as_ref() == Some(&request.id) => {
            return request.summary(None);
        }
        (Some(CatalogEntry::View(..)), IfExists::Keep) => return request.summary(None),
        (Some(CatalogEntry::View(..)), IfExists::Replace) => {}
        (Some(entry), _) => return Err(name_is_taken(request, &entry)),
        (None, _) => claim_folder(request).await?,
    }
    let query = request.prepare(QueryPart::Rows, None).await?;
    let apart = || query.views.iter().flat_map(|view| view.with_nested());
    let paths = apart().flat_map(|view| view.derivation.views.keys().chain([&view.reference.patterns]));
    if paths.chain(query.derivation.views.keys()).any(|path| table_folder(path).as_ref() == Some(&name.folder)) {
        return Err(Error::invalid(
            format!("the view {name} would read itself"),
            "define it over tables or other views",
        ));
    }
    refuse_aliases(request, &query)?;
    // A view that cannot be planned is refused now, and not when somebody reads it.
    request.schema_of(&query).await?;
    let (statement, comment) = (request.text.trim().to_owned(), create.comment.clone());
    let (is_external, created_by) = (create.is_external, Some(request.id.clone()));
    let settings = parameters.settings().and_then(|settings| kept_settings(request, settings));
    let outer_references = request.catalog.outer_references(&query, &statement).await?;
    let view = ViewDefinition {
        awaits_decision: false,
        statement,
        is_external,
        comment,
        column_comments: BTreeMap::new(),
        created_by,
        settings,
        foreign: None,
        is_opaque: false,
        outer_references,
    };
    let (file, content) = (ViewDefinition::file_name(&name.folder), view.to_bytes()?);
    if create.if_exists == IfExists::Replace || request.catalog.is_private(&name.folder) {
        request.catalog.replace_view(&name.folder, &view).await?;
    } else if !store.create(&file, content.clone()).await?
        && create.if_exists == IfExists::Fail
        && !is_written(request, &file, &content).await?
    {
        return Err(Error::conflict(name.shown.clone(), "another statement has just created it"));
    }
    request.summary(None)
}

/// Returns what a view needs of its session's settings.
fn kept_settings(request: &StatementRequest<'_>, settings: &SessionSettings) -> Option<SessionSettings> {
    let (macros, mut settings) = (&settings.macros, settings.of_definition());
    if request.catalog.temporary_name(&request.name.folder).is_some() {
        settings.macros.clone_from(macros);
        return Some(settings);
    }
    settings.found_in.retain(|_, schema| schema != TEMPORARY_SCHEMA);
    Some(settings).filter(|settings| *settings != SessionSettings::default())
}

/// Refuses a query that is to be stored, and reads a table that only this statement has.
pub(super) fn refuse_aliases(request: &StatementRequest<'_>, query: &PreparedQuery) -> Result<()> {
    let (catalog, tables) = (request.catalog, query.parsed.tables());
    let mut macros = query.derivation.macros();
    SqlQuery::derive_with(&query.source, &query.derivation, &mut macros)?;
    if let Some(name) = macros.temporary.filter(|_| catalog.temporary_name(&request.name.folder).is_none()) {
        return Err(super::macros::lasts_for_session(&name));
    }
    let views = query.derivation.views.keys().filter_map(|path| table_folder(path));
    let mut folders = tables.iter().filter_map(|table| table.folder.clone()).chain(views);
    let temporary = folders.find_map(|folder| catalog.temporary_name(&folder).map(str::to_owned));
    let mut patterns = tables.iter().flat_map(|table| &table.reference.patterns);
    let alias = patterns.find(|table| catalog.planning.alias_target(table).is_some());
    match alias.or(temporary.as_ref().filter(|_| catalog.temporary_name(&request.name.folder).is_none())) {
        Some(table) => Err(Error::invalid(
            format!("{table} lasts for this statement only, or its script"),
            "store it with CREATE TABLE SCHEMA.NAME",
        )),
        None => Ok(()),
    }
}

pub(super) async fn schema(request: &StatementRequest<'_>, if_not_exists: bool) -> Result<JobPlan> {
    let name = request.name;
    let has_tables = !request.catalog.entries_in(&name.folder).await?.is_empty();
    let file = format!("{}/{SCHEMA_FILE}", name.folder);
    let content = schema_definition(&request.id);
    let is_new = !has_tables
        && match request.catalog.is_in_transaction() {
            true => !request.catalog.is_schema_created(&name.folder).await?,
            false => request.catalog.store()?.create(&file, content.clone()).await?,
        };
    if is_new {
        request.catalog.with_transaction(|it| it.changes.schemas.insert(name.folder.clone(), true));
    }
    if !is_new && !if_not_exists && !is_written(request, &file, &content).await? {
        return Err(Error::invalid(format!("the schema {name} exists already"), "say CREATE SCHEMA IF NOT EXISTS")
            .with_code(ErrorCode::DuplicateSchema));
    }
    request.summary(None)
}

/// The content of the file of a schema that the transaction `id` creates.
pub(super) fn schema_definition(id: &str) -> Bytes {
    format!("{}\n", serde_json::json!({ "created_by": id })).into()
}
