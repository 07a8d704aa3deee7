//! `CREATE SOURCE`, `CREATE MATERIALIZED VIEW` and `CREATE SINK`. Each makes a definition, which the peer stores.

mod alter_source;
mod change_column;
mod records;
mod sink;
mod source;

use std::collections::BTreeMap;

use shoal_sql::{CreateLive, IfExists, LiveBody, QueryPart, ViewBody, duration_us};
use shoal_types::{Error, ErrorClass, Format, JobPlan, LiveDefinition, LiveKind, Result, is_remote_url};

pub(super) use self::alter_source::alter_source;
use self::source::errors_source;
use super::create_table::{claim_folder, name_is_taken};
use super::create_view::refuse_aliases;
use super::request::StatementRequest;
use crate::catalog::CatalogEntry;
use crate::views::define::define_view;

type Options = BTreeMap<String, String>;

pub(super) async fn plan(request: &StatementRequest<'_>, create: &CreateLive) -> Result<JobPlan> {
    let (name, store) = (request.name, request.catalog.live_store()?);
    let kind = match create.body {
        LiveBody::Source { .. } => LiveKind::Source,
        LiveBody::View { .. } => LiveKind::View,
        LiveBody::Sink { .. } => LiveKind::Sink,
    };
    check_statement(request, kind, create.if_exists)?;
    let mut definition = LiveDefinition::new(kind, request.text.trim());
    let replaces = match (request.catalog.entry(&name.folder).await?, create.if_exists) {
        (Some(CatalogEntry::Live(live)), IfExists::Keep) if live.definition.kind == kind => {
            return request.summary(None);
        }
        // It may be this statement's own: the store tells.
        (Some(CatalogEntry::Live(live)), IfExists::Fail) if live.definition.kind == kind && request.is_repeated() => {
            false
        }
        (Some(CatalogEntry::Live(live)), IfExists::Replace) if live.definition.kind == kind => {
            if request.is_repeated() && live.definition.statement == definition.statement {
                return request.summary(None);
            }
            true
        }
        (Some(entry), _) => return Err(name_is_taken(request, &entry)),
        (None, _) => claim_folder(request).await.map(|()| false)?,
    };
    let options = create.options.clone();
    match &create.body {
        LiveBody::Source { columns, watermark, primary_key, metadata } => {
            source::define(request, columns, watermark.as_ref(), primary_key, metadata, options, &mut definition)
                .await?;
        }
        LiveBody::View { emits_on_close, .. } => view(request, *emits_on_close, options, &mut definition).await?,
        LiveBody::Sink { input } => sink::define(request, input, options, &mut definition).await?,
    }
    if replaces {
        store.remove(&name.folder, kind, false).await?;
    }
    // The connector starts at once, and may meet a bad record.
    let errors = format!("{}.errors", name.folder);
    let has_errors = kind == LiveKind::Source && definition.connector().is_some();
    let has_new_errors = has_errors && store.create(&errors, errors_source(&errors, &definition)?).await?;
    match store.create(&name.folder, definition).await {
        Ok(is_new) if is_new || create.if_exists == IfExists::Keep => request.summary(None),
        Ok(_) => Err(Error::conflict(name.shown.clone(), "another statement has just created it")),
        Err(error) => {
            if has_new_errors && error.class() == ErrorClass::User {
                store.remove(&errors, LiveKind::Source, false).await?;
            }
            Err(error)
        }
    }
}

fn check_statement(request: &StatementRequest<'_>, kind: LiveKind, if_exists: IfExists) -> Result<()> {
    let folder = &request.name.folder;
    if is_remote_url(folder) || !folder.contains('/') || Format::of_name(folder) != Format::Bytes {
        let hint = "call it SCHEMA.NAME, as in live.bids, or 'live/bids', without the ending of a file";
        return Err(Error::invalid(format!("'{folder}' cannot be the name of a {kind}"), hint));
    }
    if shoal_sql::Parameters::decode(request.source)?.1.has_values() {
        return Err(Error::invalid(format!("a {kind} cannot have parameters"), "write the values into the statement"));
    }
    if if_exists == IfExists::Replace && kind != LiveKind::View {
        let what = format!("a {kind} cannot be replaced: it would lose its rows or its position");
        return Err(Error::invalid(what, format!("say so with DROP {} first", kind.keywords())));
    }
    Ok(())
}

async fn view(
    request: &StatementRequest<'_>,
    emits_on_close: bool,
    mut options: Options,
    view: &mut LiveDefinition,
) -> Result<()> {
    view.retention_ms = retention(&mut options)?;
    let primary_key = options.remove(LiveDefinition::PRIMARY_KEY);
    refuse_others(&options, "a materialized view", "retention and primary_key")?;
    let query = request.prepare(QueryPart::Rows, None).await?;
    refuse_aliases(request, &query)?;
    if query.live.iter().any(|live| live.reads(&request.name.folder)) {
        return Err(Error::invalid(format!("the view {} would read itself", request.name), "give it another name"));
    }
    if query.derivation.views.values().any(|body| matches!(body, ViewBody::Rows { .. })) {
        return Err(Error::invalid("a materialized view cannot read information_schema", "use CREATE VIEW"));
    }
    if let Some(other) = query.views.first() {
        let what =
            format!("a materialized view cannot read {}, which Spark has defined", other.reference.path.join("."));
        return Err(Error::invalid(what, "read its tables, or define it with CREATE VIEW here"));
    }
    Box::pin(define_view(request.catalog, &query, emits_on_close, primary_key.as_deref(), view)).await
}

fn retention(options: &mut Options) -> Result<Option<u64>> {
    match milliseconds(options, "retention")? {
        Some(0) => Err(Error::invalid("a retention of 0 would keep nothing", "leave it out to keep rows for ever")),
        ms => Ok(ms),
    }
}

fn milliseconds(options: &mut Options, name: &str) -> Result<Option<u64>> {
    let us = options.remove(name).map(|text| duration_us(&text, &format!("the option {name}"))).transpose()?;
    Ok(us.map(|us| us.unsigned_abs().div_ceil(1_000)))
}

fn refuse_others(options: &Options, what: &str, known: &str) -> Result<()> {
    let Some(name) = options.keys().next() else { return Ok(()) };
    Err(Error::invalid(format!("{what} has no option {name}"), format!("it has: {known}")))
}
