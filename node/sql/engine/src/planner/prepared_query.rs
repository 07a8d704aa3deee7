//! Fixes what a query reads: its views, the versions of its tables and files, and the time.

use std::sync::Arc;

use arrow::array::AsArray;
use arrow::compute::cast;
use arrow::datatypes::{DataType, Field, Schema, SchemaRef};
use futures::future::BoxFuture;
use futures::{FutureExt, StreamExt, TryStreamExt, stream};
use shoal_arrow::answer_reader::read_frames;
use shoal_arrow::error::refuse_unknown_schemes;
use shoal_delta::AsOf;
use shoal_ports::TableFile;
use shoal_sql::{
    Session, StatementKind, TARGET_TABLE, TableName, TableVersion, ViewBody, is_database_url, table_folder, tables_of,
};
use shoal_tables::snapshot::{ByteSource, FileSnapshot};
use shoal_tables::spelling::{STORED_FORMATS, mark_documents};
use shoal_tables::table::{
    PathReference, SchemaCorrection, TABLE_FILES_MAX, TableSnapshot, expand_archives, split_archive_path,
};
use shoal_types::{Error, ErrorCode, Format, FragmentId, Query, QuerySource, Result, wire};

use super::Sink;
use super::live::{LiveLookup, LiveSnapshot};
use super::tables::delta_table::{FileSelection, delta_table_snapshot, refuse_lake_folder};
use super::tables::stored_options::apply_stored_options;
use super::tables::text_columns::DocumentOutputs;
use super::view_snapshot::ViewSnapshot;
use crate::catalog::{Catalog, CatalogEntry, CatalogTable, no_table};
use crate::front_end::{ParsedQuery, QueryDerivation, SqlQuery, TableRequest};
use crate::session::pool::settle_types;

/// The tables of a query that are looked up or opened at the same time.
const TABLES_AT_ONCE: usize = 8;

/// A query with everything fixed that its answer depends on.
pub(crate) struct PreparedQuery {
    pub source: QuerySource,
    /// How the query follows from an SQL source.
    pub derivation: QueryDerivation,
    pub parsed: Box<dyn ParsedQuery>,
    pub tables: Vec<TableSnapshot>,
    /// The sources and materialized views among its tables.
    pub live: Vec<LiveSnapshot>,
    /// The views of other front ends among its tables.
    pub views: Vec<ViewSnapshot>,
    /// The value of `now()`, in µs since the epoch.
    pub now_us: i64,
}

impl PreparedQuery {
    /// Hashes the inputs of planning: the query, the task memory, and the snapshots of tables and live names.
    pub(crate) fn cache_key(&self, task_memory_bytes: u64) -> Result<FragmentId> {
        let of = (&self.source, &self.derivation, task_memory_bytes, &self.tables, &self.live, &self.views);
        Ok(FragmentId::of(&wire::encode(&of)?))
    }

    /// Returns the file snapshots of all tables.
    pub(crate) fn snapshots(&self) -> impl Iterator<Item = &FileSnapshot> {
        let (tables, live) = (self.tables.iter().flat_map(|table| &table.snapshots), self.live.iter());
        tables.chain(live.flat_map(LiveSnapshot::files)).chain(self.views.iter().flat_map(ViewSnapshot::files))
    }
}

/// The files that [`TARGET_TABLE`] stands for.
pub(crate) type TargetFiles<'a> = (&'a CatalogTable, FileSelection<'a>);

impl Catalog<'_> {
    /// Parses a query of any front end, and takes snapshots of its tables.
    pub(crate) async fn prepare_source(&self, source: &QuerySource) -> Result<PreparedQuery> {
        match SqlQuery::FRONT_ENDS.contains(&source.front_end.as_str()) {
            true => Ok(self.prepare_sql(source, QueryDerivation::default(), None).await?.0),
            false => self.prepare_settled(source, self.planner.front_ends.parse(source)?).await,
        }
    }

    /// Parses a query of an SQL statement, resolves its views, and takes snapshots of its tables.
    pub(crate) async fn prepare_sql(
        &self,
        source: &QuerySource,
        mut derivation: QueryDerivation,
        target: Option<TargetFiles<'_>>,
    ) -> Result<(PreparedQuery, StatementKind)> {
        derivation.asks_for_pivot_values = true;
        // Each round finds the views that those of the last one read. Inlining bounds their depth.
        loop {
            let (mut parsed, kind) = Box::pin(self.derive_with_macros(source, &mut derivation)).await?;
            let known = derivation.views.len();
            let requests = parsed.tables().iter().filter(|request| request.may_be_view());
            let named: Vec<_> = requests
                .filter_map(|request| Some((request.reference.path.clone(), self.folder_of(request)?)))
                .collect();
            let lookups = named.iter().map(|(_, folder)| self.view_body(folder)).collect();
            let bodies = several_at_once(lookups).await?;
            for ((path, _), body) in named.iter().zip(&bodies) {
                self.refuse_hidden_table(path, body.as_ref())?;
            }
            derivation.views.extend(named.into_iter().zip(bodies).filter_map(|((path, _), body)| Some((path, body?))));
            if derivation.views.len() == known {
                if let (Some(needs), None) = (&parsed.catalog_needs, &derivation.catalog) {
                    derivation.catalog = Some(self.facts(needs).await?);
                    parsed.catalog = derivation.catalog.clone().map(Arc::new);
                }
                if !parsed.gives_pivot_values {
                    derivation.asks_for_pivot_values = false;
                    return Ok((PreparedQuery { derivation, ..self.prepare(source, parsed, target).await? }, kind));
                }
                let values = Box::pin(self.pivot_values(source, derivation.clone(), parsed)).await?;
                derivation.pivot_values.push(values);
            }
        }
    }

    /// Runs the query that tells the columns of a PIVOT.
    async fn pivot_values(
        &self,
        source: &QuerySource,
        derivation: QueryDerivation,
        parsed: Box<SqlQuery>,
    ) -> Result<Vec<String>> {
        let query = PreparedQuery { derivation, ..self.prepare(source, parsed, None).await? };
        let job = self.planner.plan_job(&query, Query::TASK_MEMORY_BYTES, self.planning, Sink::Answer).await?.job;
        let mut values = Vec::new();
        for batch in read_frames(self.planning.evaluate(job).await?)?.1 {
            let texts = cast(batch.column(0), &DataType::Utf8).map_err(|error| Error::bug(error.to_string()))?;
            values.extend(texts.as_string::<i32>().iter().flatten().map(str::to_owned));
        }
        values.sort_unstable();
        Ok(values)
    }

    /// Parses a query, and adds the stored macros that it calls to `derivation`.
    async fn derive_with_macros(
        &self,
        source: &QuerySource,
        derivation: &mut QueryDerivation,
    ) -> Result<(Box<SqlQuery>, StatementKind)> {
        loop {
            let mut macros = derivation.macros();
            let derived = SqlQuery::derive_with(source, derivation, &mut macros);
            let (missing, known) = (macros.missing, derivation.views.len());
            let found = several_at_once(missing.iter().map(|name| self.read_trusted_macro(name)).collect()).await?;
            let found =
                missing.iter().zip(found).filter_map(|(name, it)| Some((name.key(), ViewBody::Definition(it?))));
            derivation.views.extend(found);
            if derivation.views.len() == known {
                return derived;
            }
        }
    }

    /// A view would read a temporary table or a data frame in the place of the stored table of that name.
    fn refuse_hidden_table(&self, view: &[String], body: Option<&ViewBody>) -> Result<()> {
        let Some(ViewBody::Definition(sql)) = body else { return Ok(()) };
        tables_of(sql).iter().find(|table| self.planning.alias_target(table).is_some()).map_or(Ok(()), |table| {
            let what = format!("the temporary {table} would hide the table that the view {} reads", view.join("."));
            Err(Error::invalid(what, "give the temporary one another name"))
        })
    }

    /// Takes snapshots of the files of a query's tables.
    pub(crate) async fn prepare(
        &self,
        source: &QuerySource,
        parsed: Box<dyn ParsedQuery>,
        mut target: Option<TargetFiles<'_>>,
    ) -> Result<PreparedQuery> {
        let patterns = parsed.tables().iter().flat_map(|table| &table.reference.patterns);
        refuse_unknown_schemes(patterns.map(String::as_str).filter(|pattern| !is_database_url(pattern)))?;
        let lookup = LiveLookup::new(self.planner.corrections.of(&Session::default().adopt(source)?));
        let lookups = parsed.tables().iter().map(|request| Box::pin(self.live_table(request, &lookup))).collect();
        let live = several_at_once(lookups).await?;
        let views = self.views_among(parsed.tables()).await?;
        let mut lookups = Vec::with_capacity(parsed.tables().len());
        for (request, live) in parsed.tables().iter().zip(&live) {
            if live.is_some() || views.iter().any(|view| view.reference.path == request.reference.path) {
                continue;
            }
            let target = target.take_if(|_| request.reference.path == [TARGET_TABLE]);
            let corrections = &lookup.corrections;
            lookups.push(async move {
                if let Some(table) = Box::pin(self.table_at_database_url(request)).await? {
                    return Ok(Some(table));
                }
                match &request.optional {
                    Some(wanted) => Box::pin(self.optional_table(request, wanted)).await,
                    None => self.table_snapshot(request, target, corrections).await.map(Some),
                }
            });
        }
        let tables = several_at_once(lookups).await?.into_iter().flatten().collect();
        let (source, derivation) = (source.clone(), QueryDerivation::default());
        let (live, now_us) = (live.into_iter().flatten().collect(), self.now_us());
        let mut query = PreparedQuery { source, derivation, parsed, tables, live, views, now_us };
        Box::pin(self.planner.skip_remote_partitions(&mut query, self.planning)).await;
        Ok(query)
    }

    fn views_among<'a>(&'a self, requests: &'a [TableRequest]) -> BoxFuture<'a, Result<Vec<ViewSnapshot>>> {
        let lookups = requests.iter().map(|request| self.view_snapshot(request)).collect();
        async { Ok(several_at_once(lookups).await?.into_iter().flatten().collect()) }.boxed()
    }

    pub(crate) async fn table_snapshot(
        &self,
        request: &TableRequest,
        target: Option<TargetFiles<'_>>,
        corrections: &[SchemaCorrection],
    ) -> Result<TableSnapshot> {
        let stored = match target {
            Some((table, files)) => Some((table.clone(), files)),
            None => self.stored_table(request).await?.map(|table| (table, FileSelection::default())),
        };
        match stored {
            Some((CatalogTable { log, snapshot }, files)) => {
                let table =
                    delta_table_snapshot(&log, &snapshot, request.reference.clone(), files, self.planning).await?;
                let corrections = corrections.iter().filter(|it| it.file == STORED_FORMATS).cloned().collect();
                Ok(TableSnapshot { corrections, ..table })
            }
            None => match Box::pin(self.iceberg_table(request)).await? {
                Some(table) => Ok(table),
                None => snapshot_files(request, self, corrections).await,
            },
        }
    }

    /// Returns the columns of a query without running it. Those of `jsonb` are marked in their metadata.
    pub(crate) async fn schema_of(&self, query: &PreparedQuery) -> Result<SchemaRef> {
        let source = ByteSource::Planning(Arc::clone(self.planning));
        let (state, _, plan) = self.planner.logical_plan(query, source, None).await?;
        let schema = settle_types(&state, plan)?.schema().as_arrow().clone();
        let mut fields: Vec<Field> = schema.fields().iter().map(|field| Field::clone(field)).collect();
        for at in state.config().get_extension::<DocumentOutputs>().iter().flat_map(|documents| &documents.0) {
            fields.get_mut(*at).into_iter().for_each(mark_documents);
        }
        Ok(Arc::new(Schema::new_with_metadata(fields, schema.metadata)))
    }

    /// Returns the folder in which a request may find a table or a view.
    pub(crate) fn folder_of(&self, request: &TableRequest) -> Option<String> {
        let [pattern] = &request.reference.patterns[..] else { return None };
        let (pattern, folder) = match self.planning.alias_target(pattern) {
            Some(target) => (target.clone(), table_folder(&[target])),
            None => (pattern.clone(), request.folder.clone()),
        };
        // A query of one file pays for no lookup.
        let is_file = folder.as_ref() == Some(&pattern) && Format::of_name(&pattern) != Format::Bytes;
        folder.filter(|_| request.is_delta || !is_file)
    }

    /// Returns the Delta table that a request names, in the version that it asks for.
    async fn stored_table(&self, request: &TableRequest) -> Result<Option<CatalogTable>> {
        let table = match self.folder_of(request).filter(|_| request.iceberg.is_none()) {
            Some(folder) => match self.table_in(&folder, request.version).await? {
                None if self.is_overridden(&folder) => return Err(no_table(&TableName::of_folder(&folder))),
                table => table,
            },
            None => None,
        };
        if table.is_none() && request.is_delta && request.version.is_none() {
            let what = format!("there is no Delta table {}", request.reference.patterns.join(", "));
            return Err(Error::not_found(
                what,
                "only a table has versions, not a view or plain files; see SHOW TABLES",
            )
            .with_code(ErrorCode::UndefinedFile));
        }
        Ok(table)
    }

    pub(crate) async fn table_in(&self, folder: &str, version: Option<TableVersion>) -> Result<Option<CatalogTable>> {
        let as_of = match version {
            Some(TableVersion::Number(number)) => AsOf::Version(number),
            Some(TableVersion::Time(ms)) => AsOf::TimestampMs(ms),
            None => {
                return Ok(match self.entry(folder).await? {
                    Some(CatalogEntry::Table(table)) => Some(table),
                    Some(CatalogEntry::View(..) | CatalogEntry::Live(_)) | None => None,
                });
            }
        };
        let log = self.log(folder)?;
        Ok(log.as_of(&self.planner.delta_snapshots, as_of).await?.map(|snapshot| CatalogTable { log, snapshot }))
    }
}

/// Awaits a step for each table, several at a time, since each may wait for another store. The first error in their
/// order wins.
pub(crate) async fn several_at_once<T>(mut steps: Vec<impl Future<Output = Result<T>>>) -> Result<Vec<T>> {
    // A buffer yields at each wait, and so wakes another thread.
    if steps.len() == 1
        && let Some(step) = steps.pop()
    {
        return Ok(vec![Box::pin(step).await?]);
    }
    stream::iter(steps).buffered(TABLES_AT_ONCE).try_collect().await
}

async fn snapshot_files(
    request: &TableRequest,
    catalog: &Catalog<'_>,
    corrections: &[SchemaCorrection],
) -> Result<TableSnapshot> {
    let (planning, mut reference) = (catalog.planning, request.reference.clone());
    // For each pattern, `members` has the number of its files and the names that it wants of zips.
    let (mut files, mut members) = (Vec::new(), Vec::new());
    for pattern in &mut reference.patterns {
        let (mut found, mut wanted) = (files_named(pattern, catalog).await, String::new());
        if let (Err(_), Some((archives, within))) = (&found, split_archive_path(pattern))
            && let Ok(archives) = files_named(archives, catalog).await
        {
            (found, wanted) = (Ok(archives), within.to_owned());
        }
        // `schema.table` also stands for the plain files in that folder.
        let in_schema = request.folder.as_ref().filter(|_| request.reference.path.len() > 1);
        for fallback in request.fallback.iter().chain(in_schema) {
            if !matches!(found, Err(Error::NotFound { .. })) {
                break;
            }
            match files_named(fallback, catalog).await {
                Ok(others) => {
                    pattern.clone_from(fallback);
                    found = Ok(others);
                }
                // The files may exist.
                Err(error @ Error::NoQuorum { .. }) => return Err(error),
                Err(_) => {}
            }
        }
        if matches!(found, Err(Error::NotFound { .. }))
            && in_schema.is_some()
            && Format::of_name(pattern) == Format::Bytes
        {
            return Err(Error::not_found(
                format!("there is no table {pattern}"),
                "see what there is with: SHOW TABLES",
            )
            .with_code(ErrorCode::UndefinedTable));
        }
        let found = found?;
        // A name that stands for a file means no folder of that name.
        if !catalog.is_plain_folder(pattern)
            && planning.alias_target(pattern).is_none_or(|target| Format::of_name(&target) == Format::Bytes)
        {
            refuse_lake_folder(pattern, &found, planning).await?;
        }
        members.push((found.len(), wanted));
        files.extend(found);
    }
    check_file_count(&reference, files.len())?;
    apply_stored_options(&mut reference, &files)?;
    let (mut files, mut snapshots) = (files.into_iter(), Vec::new());
    let source = ByteSource::Planning(Arc::clone(planning));
    for (count, wanted) in members {
        let found = files.by_ref().take(count).map(FileSnapshot::new).collect::<Result<Vec<_>>>()?;
        snapshots.extend(expand_archives(found, &wanted, reference.kind, &source).await?);
    }
    let corrections = corrections
        .iter()
        .filter(|it| it.file == STORED_FORMATS || snapshots.iter().any(|snapshot| snapshot.key == it.file))
        .cloned()
        .collect();
    Ok(TableSnapshot { reference, snapshots, corrections, delta: None, skipped: Vec::new(), database: None })
}

pub(super) fn check_file_count(reference: &PathReference, count: usize) -> Result<()> {
    if count > TABLE_FILES_MAX {
        let patterns = reference.patterns.join(", ");
        return Err(Error::invalid(
            format!("'{patterns}' stands for {count} files; a table has at most {TABLE_FILES_MAX}"),
            "name fewer of them, or put them together into larger ones",
        ));
    }
    Ok(())
}

async fn files_named(pattern: &str, catalog: &Catalog<'_>) -> Result<Vec<TableFile>> {
    let found = catalog.resolve_files(pattern).await?;
    if found.is_empty() {
        return Err(Error::not_found(
            format!("there is nothing named '{pattern}'"),
            "see what there is with: shoal ls",
        )
        .with_code(ErrorCode::UndefinedFile));
    }
    Ok(found)
}
