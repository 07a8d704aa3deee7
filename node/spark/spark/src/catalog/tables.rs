//! Tables and views: those of Shoal's catalogue, and the temporary views that hide them.

use std::iter::repeat;

use shoal_engine::CatalogChange;
use shoal_spark_plan::{
    FormatOptions, Plan, Query, RelationKind, SaveMode, StructField, Write, WriteTarget, error_class, spark_error,
};
use shoal_types::{Error, RequestId, Result};

use super::databases::database_name;
use super::{CATALOG, CatalogListing, Dropped, NamePattern, RequestForm};
use crate::answer::LocalTable;
use crate::runner::PlanRunner;
use crate::schema_text::comment;
use crate::session::{GLOBAL_DATABASE, ViewName};
use crate::tables::OVERWRITE_MODE;

const NOT_FOUND: &str = "TABLE_OR_VIEW_NOT_FOUND";

const TEMPORARY: &str = "TEMPORARY";

/// A row of `listTables`.
pub(crate) struct TableEntry {
    database: Option<String>,
    pub name: String,
    table_type: &'static str,
    comment: Option<String>,
}

impl TableEntry {
    fn temporary(name: String, is_global: bool) -> Self {
        Self { database: is_global.then(|| GLOBAL_DATABASE.into()), name, table_type: TEMPORARY, comment: None }
    }

    fn is_temporary(&self) -> bool {
        self.table_type == TEMPORARY
    }

    pub(super) fn is_view(&self) -> bool {
        self.is_temporary() || self.table_type == "VIEW"
    }
}

impl PlanRunner {
    pub(super) async fn list_tables(
        &self,
        database: Option<Vec<String>>,
        pattern: Option<String>,
        only_views: bool,
        form: RequestForm,
    ) -> Result<LocalTable> {
        let temporary = |is_global| {
            self.session.view_names(is_global).into_iter().map(move |name| TableEntry::temporary(name, is_global))
        };
        let mut entries = match database {
            Some(name) if database_name(&name)? == GLOBAL_DATABASE => temporary(true).collect(),
            Some(name) => self.stored_tables(&self.require_database(&name).await?).await?,
            None => self.stored_tables(&self.session.settings().database).await?,
        };
        entries.extend(temporary(false));
        let pattern = NamePattern::new(pattern.as_deref())?;
        entries.retain(|entry| pattern.matches(&entry.name) && (entry.is_view() || !only_views));
        if form == RequestForm::Method {
            return listing(&entries);
        }
        CatalogListing::of(entries.len())
            .text("namespace", entries.iter().map(|entry| entry.database.as_deref().unwrap_or_default()))
            .text(if only_views { "viewName" } else { "tableName" }, entries.iter().map(|entry| &entry.name))
            .flag("isTemporary", entries.iter().map(TableEntry::is_temporary))
            .table()
    }

    pub(super) async fn get_table(&self, name: &[String]) -> Result<LocalTable> {
        let written = name.last().cloned().unwrap_or_default();
        if self.session.is_view(name) {
            return listing(&[TableEntry::temporary(written, name.len() > 1)]);
        }
        let (database, table) = self.stored_name(name)?;
        let found = self.stored_tables(&database).await?.into_iter().find(|entry| entry.name == table);
        listing(&[TableEntry { name: written, ..found.ok_or_else(|| not_found(name))? }])
    }

    pub(super) async fn has_table(&self, name: &[String]) -> Result<bool> {
        if self.session.is_view(name) || self.is_defined(name).await {
            return Ok(true);
        }
        match self.table_fields(name).await {
            Err(error)
                if matches!(error_class(&crate::exception::message(&error)), Some(NOT_FOUND | "PATH_NOT_FOUND")) =>
            {
                Ok(false)
            }
            fields => fields.map(|_| true),
        }
    }

    pub(crate) async fn table_fields(&self, name: &[String]) -> Result<Vec<StructField>> {
        self.fields(&self.reading(name).await?).await
    }

    pub(super) async fn list_columns(&self, name: &[String], form: RequestForm) -> Result<LocalTable> {
        let fields = self.table_fields(name).await?;
        let partition = self.partition_fields(name, &fields).await?;
        if form == RequestForm::Statement {
            return describe(&fields, &partition);
        }
        CatalogListing::of(fields.len())
            .text("name", fields.iter().map(|field| &field.name))
            .optional_text("description", fields.iter().map(comment))
            .text("dataType", fields.iter().map(|field| field.data_type.to_string()))
            .flag("nullable", fields.iter().map(|field| field.is_nullable))
            .flag("isPartition", fields.iter().map(|field| partition.contains(&field)))
            .flag("isBucket", repeat(false))
            .flag("isCluster", repeat(false))
            .table()
    }

    pub(super) async fn drop_temporary_view(&self, name: &str, is_global: bool) -> bool {
        let written: Vec<_> = is_global.then(|| GLOBAL_DATABASE.to_owned()).into_iter().chain([name.into()]).collect();
        self.drop_temporary(&written).await
    }

    /// Both `DROP TABLE` and `DROP VIEW` take a temporary view first.
    pub(super) async fn drop_table(&self, name: &[String], if_exists: bool, kind: Dropped) -> Result<()> {
        if self.drop_temporary(name).await {
            return Ok(());
        }
        let (database, table) = self.stored_name(name)?;
        if database == GLOBAL_DATABASE {
            return if if_exists { Ok(()) } else { Err(not_found(name)) };
        }
        self.drop_stored(&database, &table, if_exists, kind).await?;
        self.forget_cached(name);
        Ok(())
    }

    pub(super) async fn drop_stored(&self, database: &str, table: &str, if_exists: bool, kind: Dropped) -> Result<()> {
        let (schema, name) = (database.to_owned(), table.to_owned());
        let source = match kind {
            Dropped::View => CatalogChange::DropView { schema, name, if_exists }.to_source(false)?,
            Dropped::Table { purges } => CatalogChange::DropTable { schema, name, if_exists }.to_source(purges)?,
        };
        self.run_change(source, format!("drop {database}.{table}")).await.map_err(|error| match error {
            Error::NotFound { .. } => not_found(&[database.into(), table.into()]),
            error => error,
        })
    }

    /// Replaces a table's rows by none of them.
    pub(super) async fn truncate_table(&self, name: Vec<String>, request: RequestId) -> Result<()> {
        let mut plan = Plan::default();
        let input = plan.add(RelationKind::Table { name: name.clone(), options: FormatOptions::new() })?;
        let input = plan.add(RelationKind::Limit { input, rows: 0 })?;
        let target = WriteTarget::Insert { name, columns: Vec::new(), partition: Vec::new() };
        let (mode, partition_by, options) = (SaveMode::Overwrite, Vec::new(), FormatOptions::new());
        let write = Write { target, format: None, mode, partition_by, options };
        let mut query = self.writing(plan, input, write).await?;
        if matches!(query.write, Some(Write { target: WriteTarget::Path(_), .. })) {
            let what = "TRUNCATE TABLE is not allowed on the plain files of an external table.";
            return Err(spark_error("UNSUPPORTED_FEATURE.TABLE_OPERATION", what));
        }
        query.write.iter_mut().for_each(|write| _ = write.options.insert(OVERWRITE_MODE.into(), "static".into()));
        self.run(&query, Some(request)).await?.collect().await.map(drop)
    }

    pub(crate) async fn stored_tables(&self, database: &str) -> Result<Vec<TableEntry>> {
        let sql = "SELECT table_schema, table_name, table_type, comment FROM information_schema.tables ORDER BY 2";
        let entry = |row: Vec<Option<String>>| {
            let [schema, name, table_type, comment] = row.try_into().ok()?;
            let table_type = match table_type?.as_str() {
                "BASE TABLE" => "MANAGED",
                "VIEW" | "MATERIALIZED VIEW" => "VIEW",
                _ => "EXTERNAL",
            };
            Some(TableEntry {
                database: Some(schema.filter(|schema| schema == database)?),
                name: name?,
                table_type,
                comment,
            })
        };
        Ok(self.look_up(sql).await?.into_iter().filter_map(entry).collect())
    }

    pub(super) async fn reading(&self, name: &[String]) -> Result<Query> {
        let mut plan = Plan::default();
        let root = plan.add(RelationKind::Table { name: name.to_vec(), options: FormatOptions::new() })?;
        self.query(plan, root, None).await
    }

    async fn drop_temporary(&self, name: &[String]) -> bool {
        let cache = self.cache_of_view(name).await;
        let is_dropped = ViewName::of(name).is_some_and(|name| self.session.drop_view(&name));
        self.release_cache_of_view(name, cache).await;
        is_dropped
    }

    /// Returns the database and the table.
    pub(crate) fn stored_name(&self, name: &[String]) -> Result<(String, String)> {
        match name {
            [] => Err(not_found(name)),
            [table] => Ok((self.session.settings().database, table.to_lowercase())),
            [database @ .., table] => Ok((database_name(database)?, table.to_lowercase())),
        }
    }
}

/// Returns the answer of `DESCRIBE`.
pub(crate) fn describe(fields: &[StructField], partition: &[&StructField]) -> Result<LocalTable> {
    let row = |field: &StructField| (field.name.clone(), field.data_type.to_string(), comment(field));
    let mut rows: Vec<_> = fields.iter().map(row).collect();
    if !partition.is_empty() {
        rows.push(("# Partition Information".into(), String::new(), Some(String::new())));
        rows.push(("# col_name".into(), "data_type".into(), Some("comment".into())));
        rows.extend(partition.iter().copied().map(row));
    }
    CatalogListing::of(rows.len())
        .text("col_name", rows.iter().map(|row| &row.0))
        .text("data_type", rows.iter().map(|row| &row.1))
        .optional_text("comment", rows.iter().map(|row| row.2.as_ref()))
        .table()
}

fn listing(entries: &[TableEntry]) -> Result<LocalTable> {
    CatalogListing::of(entries.len())
        .text("name", entries.iter().map(|entry| &entry.name))
        .optional_text("catalog", entries.iter().map(|entry| (!entry.is_temporary()).then_some(CATALOG)))
        .namespace(entries.iter().map(|entry| Some(entry.database.as_deref())))
        .optional_text("description", entries.iter().map(|entry| entry.comment.as_ref()))
        .text("tableType", entries.iter().map(|entry| entry.table_type))
        .flag("isTemporary", entries.iter().map(TableEntry::is_temporary))
        .table()
}

pub(crate) fn not_found(name: &[String]) -> Error {
    spark_error(NOT_FOUND, format_args!("The table or view `{}` cannot be found.", name.join("`.`")))
}
