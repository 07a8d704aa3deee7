//! `CREATE TABLE` without a query, the names of locations, and permanent views.

use serde_json::json;
use shoal_engine::{EntryFacts, ForeignDefinition};
use shoal_runtime::DescriptionDetail;
use shoal_spark_plan::table_option::{COMMENT, HIVE_PROPERTY, NOT_NULL, OPERATION, PROPERTY, REPLACES, SIZED_TYPE};
use shoal_spark_plan::{
    CreateTable, ExternalTable, FormatOptions, PermanentView, Plan, Query, RelationKind, SaveMode, StoredDefinition,
    StructField, TableAddress, TableChange, ViewSettings, Write, WriteTarget, error_class, spark_error, unsupported,
};
use shoal_spark_resolver::external_rows;
use shoal_types::{RequestId, Result};

use super::settings::is_about_protocol;
use super::writes::PATH;
use super::{DeltaTable, StoredEntry, already_exists, folder_at};
use crate::answer::LocalTable;
use crate::catalog::{not_found, quoted_text};
use crate::exception::message;
use crate::runner::PlanRunner;

impl PlanRunner {
    /// Names the rows at a location, or else writes no rows to a new table.
    pub(crate) async fn create_table(&self, table: CreateTable, request: RequestId) -> Result<()> {
        let CreateTable { name, schema, format, location, partition_by, mut options, mode, must_exist } = table;
        options.extend(location.map(|path| (PATH.into(), path)));
        let operation = if mode == SaveMode::Overwrite { "CREATE OR REPLACE TABLE" } else { "CREATE TABLE" };
        options.extend([(REPLACES.into(), String::new()), (OPERATION.into(), operation.into())]);
        let target = WriteTarget::Table { name: name.clone(), must_exist: false };
        let mut write = Write { target, format, mode, partition_by, options };
        let folder = self.folder_of(&TableAddress::of(name.clone()))?;
        match (self.entry(&folder).await?, write.options.get(PATH).map(|path| folder_at(path))) {
            (StoredEntry::Missing, _) if must_exist => return Err(not_found(&name)),
            _ if mode == SaveMode::Overwrite => {}
            (StoredEntry::Missing, Some(path)) => {
                if let Some(table) = Box::pin(self.rows_at(path, write.clone(), schema.as_deref())).await? {
                    return self.name_location(&folder, table, write.options.remove(COMMENT), false).await;
                }
            }
            (StoredEntry::Missing, _) => {}
            _ if mode == SaveMode::Ignore => return Ok(()),
            // The folder has that name by itself.
            (entry, Some(path)) if self.is_same_table(&entry, &path).await? => {
                return Box::pin(self.rows_at(path, write, schema.as_deref())).await.map(drop);
            }
            _ => return Err(already_exists(&name)),
        }
        let Some(columns) = &schema else {
            return Err(spark_error("UNABLE_TO_INFER_SCHEMA", "A table without a query or files needs its columns."));
        };
        if self.format_of(&write) == "delta" {
            let required = columns.iter().filter(|column| !column.is_nullable);
            write.options.extend(required.map(|column| (format!("{NOT_NULL}{}", column.name), String::new())));
        }
        let mut plan = Plan::default();
        let input = plan.add(RelationKind::Local { streams: Vec::new(), schema })?;
        Box::pin(self.write_rows(plan, input, write, request)).await.map(drop)
    }

    /// Returns the table that a location has already, and checks what a statement declares of it.
    async fn rows_at(
        &self,
        path: String,
        mut write: Write,
        schema: Option<&[StructField]>,
    ) -> Result<Option<ExternalTable>> {
        let entry = self.entry(&path).await?;
        if matches!(entry, StoredEntry::Delta(_)) {
            write.format.get_or_insert_with(|| "delta".into());
        }
        let mut table = self.external_table(&mut write, path)?;
        table.schema = schema.filter(|_| !table.is_delta()).map(<[_]>::to_vec);
        let found = match self.fields(&self.reading_location(&table).await?).await {
            Err(error) if schema.is_some() && error_class(&message(&error)) == Some("PATH_NOT_FOUND") => {
                return Ok(None);
            }
            found => found?,
        };
        let StoredEntry::Delta(description) = entry else { return Ok(Some(table)) };
        let stored = DeltaTable { folder: table.path.clone(), description };
        let outline =
            |all: &[StructField]| Vec::from_iter(all.iter().map(|it| (it.name.to_lowercase(), it.data_type.sql())));
        let mut properties = write.options.iter().filter_map(|(key, value)| Some((key.strip_prefix(PROPERTY)?, value)));
        let (class, what) = if schema.is_some_and(|schema| outline(schema) != outline(&found)) {
            ("DELTA_CREATE_TABLE_SCHEME_MISMATCH", "columns")
        } else if !table.partition_by.is_empty() && table.partition_by != stored.partition_columns() {
            ("DELTA_CREATE_TABLE_WITH_DIFFERENT_PARTITIONING", "partition columns")
        } else if properties.any(|(key, value)| !is_about_protocol(key) && stored.property(key) != Some(value)) {
            ("DELTA_CREATE_TABLE_WITH_DIFFERENT_PROPERTY", "properties")
        } else {
            return Ok(Some(table));
        };
        Err(spark_error(class, format!("The Delta table at that location has other {what}. Leave them out.")))
    }

    /// Turns the write of a new table into one to its location. Returns its definition, without columns.
    pub(super) fn external_table(&self, write: &mut Write, path: String) -> Result<ExternalTable> {
        write.options.remove(PATH);
        write.target = WriteTarget::Path(path.clone());
        let (format, partition_by) = (self.format_of(write), write.partition_by.clone());
        let is_hive = write.options.remove(&format!("{PROPERTY}{HIVE_PROPERTY}")).is_some();
        let mut table = ExternalTable { format, path, partition_by, is_hive, ..ExternalTable::default() };
        if !table.is_delta() {
            if write.mode == SaveMode::Overwrite && write.options.contains_key(REPLACES) {
                return Err(unsupported("REPLACE TABLE for plain files", "drop the table, and create it anew"));
            }
            write
                .options
                .retain(|key, _| ![COMMENT, OPERATION, REPLACES, SIZED_TYPE].iter().any(|it| key.starts_with(it)));
            if write.options.keys().any(|key| key.starts_with(char::is_uppercase)) {
                return Err(unsupported(
                    "properties, defaults and generated columns for plain files",
                    "say USING delta",
                ));
            }
            table.overwrite_mode = write.options.get(super::OVERWRITE_MODE).map(|mode| mode.to_lowercase());
            table.options.clone_from(&write.options);
            let is_of_writer =
                |key: &str| ["codec", "maxrecordsperfile", "overwriteschema", "partitionoverwritemode"].contains(&key);
            table.options.retain(|key, _| !is_of_writer(key));
        }
        Ok(table)
    }

    /// Stores the name of a location. Plain files keep the columns that they have now.
    pub(super) async fn name_location(
        &self,
        folder: &str,
        mut table: ExternalTable,
        comment: Option<String>,
        replaces: bool,
    ) -> Result<()> {
        if self.is_same_table(&self.entry(folder).await?, &table.path).await? {
            return Ok(());
        }
        if !table.is_delta() {
            let query = self.reading_location(&table).await?;
            let mut columns = self.fields(&query).await?;
            if table.partition_by.is_empty() {
                let files = self.describe(&query, DescriptionDetail::Files).await?.files;
                let folders = files.iter().take(1).flat_map(|file| file.trim_start_matches(&table.path).split('/'));
                table.partition_by = folders.filter_map(|folder| Some(folder.split_once('=')?.0.to_owned())).collect();
                table.partition_by.retain(|key| columns.iter().any(|column| column.name == *key));
            }
            columns
                .sort_by_key(|column| table.partition_by.iter().position(|it| it.eq_ignore_ascii_case(&column.name)));
            table.schema = Some(columns);
        }
        let clauses = format!("USING {} LOCATION {}", table.format, quoted_text(&table.path));
        let (is_opaque, content) = (!table.is_delta(), json!(StoredDefinition::External(table)).to_string());
        let folder = folder.to_owned();
        self.define(
            ForeignDefinition { folder, clauses, is_opaque, is_external: true, comment, content, replaces },
            None,
        )
        .await
    }

    pub(super) async fn create_permanent_view(
        &self,
        plan: Plan,
        name: &TableAddress,
        PermanentView { input, text, columns, comment, mode }: PermanentView,
        request: RequestId,
    ) -> Result<LocalTable> {
        let is_temporary =
            |kind: &RelationKind| matches!(kind, RelationKind::Table { name, .. } if self.session.is_view(name));
        if plan.relations().any(|(_, it)| is_temporary(&it.kind)) || !self.session.functions_of(&plan)?.is_empty() {
            let what = "A permanent view cannot use a temporary view or function. Make it a TEMPORARY VIEW too.";
            return Err(spark_error("INVALID_TEMP_OBJ_REFERENCE", what));
        }
        let (folder, replaces) = (self.folder_of(name)?, mode == SaveMode::Overwrite);
        match (self.entry(&folder).await?, mode) {
            (StoredEntry::Missing, _) | (_, SaveMode::Overwrite) => {}
            (_, SaveMode::Ignore) => return Ok(LocalTable::default()),
            _ => return Err(already_exists(&name.to_name())),
        }
        let fields = self.fields(&self.query(plan, input, None).await?).await?;
        let given: Vec<_> = fields.iter().map(|field| field.name.clone()).collect();
        let own = if columns.is_empty() { given.clone() } else { columns };
        if own.len() != given.len() {
            let what = format!("The view has {} columns, and its query {}.", own.len(), given.len());
            return Err(spark_error("CREATE_VIEW_COLUMN_ARITY_MISMATCH", what));
        }
        for names in [&given, &own] {
            if let Some(at) =
                (0..names.len()).find(|at| names[..*at].iter().any(|it| it.eq_ignore_ascii_case(&names[*at])))
            {
                let what = format!("The column `{}` already exists. Give it an alias.", names[at]);
                return Err(spark_error("COLUMN_ALREADY_EXISTS", what));
            }
        }
        let (clauses, author) = (format!("AS {text}"), self.session.settings());
        let (columns, settings) = (given.into_iter().zip(own).collect(), Some(ViewSettings::of(&author)));
        let view = StoredDefinition::View { query: text, database: author.database, columns, fields, settings };
        // This finds parameters, and a view that would read itself.
        self.expand_definition(&folder, &view, &FormatOptions::new(), &mut Default::default()).await?;
        let content = json!(view).to_string();
        let view =
            ForeignDefinition { folder, clauses, is_opaque: true, is_external: false, comment, content, replaces };
        self.define(view, Some(request)).await.map(|()| LocalTable::default())
    }

    pub(super) async fn redefine_view(
        &self,
        plan: Plan,
        name: &TableAddress,
        mut view: PermanentView,
        request: RequestId,
    ) -> Result<LocalTable> {
        view.comment = self.require_stored_view(name).await?;
        self.create_permanent_view(plan, name, view, request).await
    }

    pub(super) async fn rename_view(
        &self,
        name: &TableAddress,
        to: Vec<String>,
        request: RequestId,
    ) -> Result<LocalTable> {
        self.require_stored_view(name).await?;
        self.alter_table(&name.to_name(), TableChange::Rename(to), request).await.map(|()| LocalTable::default())
    }

    /// Refuses a name that `ALTER VIEW` may not change. Returns the comment of the view.
    async fn require_stored_view(&self, name: &TableAddress) -> Result<Option<String>> {
        if self.session.is_view(&name.to_name()) {
            return Err(unsupported("ALTER VIEW of a temporary view", "say CREATE OR REPLACE TEMPORARY VIEW"));
        }
        match self.facts(&self.folder_of(name)?, 0).await? {
            EntryFacts::Missing => Err(not_found(&name.to_name())),
            EntryFacts::View { comment, is_external: false, .. } => Ok(comment),
            _ => Err(spark_error(
                "EXPECT_VIEW_NOT_TABLE.NO_ALTERNATIVE",
                "ALTER VIEW needs a view. ALTER TABLE changes a table.",
            )),
        }
    }

    async fn reading_location(&self, table: &ExternalTable) -> Result<Query> {
        let mut plan = Plan::default();
        let root = external_rows(table, &FormatOptions::new(), &mut plan)?;
        self.query(plan, root, None).await
    }

    async fn define(&self, definition: ForeignDefinition, request: Option<RequestId>) -> Result<()> {
        let title = format!("Spark: create {}", definition.folder);
        let source = definition.to_source()?;
        let request = request.or_else(|| self.request_for(&source));
        self.submit(source, &title, request).await?.collect().await.map(drop)
    }
}
