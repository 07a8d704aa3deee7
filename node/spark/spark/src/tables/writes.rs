//! Finds where the rows of a write go: into the folder of a name, or to the location that it stands for.

use arrow::array::{AsArray, RecordBatch};
use arrow::datatypes::Int64Type;
use shoal_spark_plan::table_option::{COMMENT, HIVE_PROPERTY, PROPERTY};
use shoal_spark_plan::{
    Expression, ExternalTable, Plan, Query, RelationId, RelationKind, SaveMode, StoredDefinition, TableAddress, Write,
    WriteTarget, spark_error, unsupported,
};
use shoal_spark_resolver::hive_lines;
use shoal_types::{RequestId, Result, shown_url};

use super::json_rows::counts;
use super::settings::add_delta_settings;
use super::{PROVIDER, StoredEntry, already_exists, folder_at, is_view};
use crate::command::CommandOutcome;
use crate::runner::PlanRunner;

/// The option by which the resolver takes another folder for a name.
pub(super) const PATH: &str = "path";

pub(crate) const OVERWRITE_MODE: &str = "partitionoverwritemode";

/// The property in which a table of Spark's own formats keeps that option.
const OWN_OVERWRITE_MODE: &str = "spark.sql.sources.partitionOverwriteMode";

impl PlanRunner {
    /// Runs a write. A change of rows answers with their counts.
    pub(crate) async fn write_rows(
        &self,
        plan: Plan,
        input: RelationId,
        write: Write,
        request: RequestId,
    ) -> Result<CommandOutcome> {
        if let (WriteTarget::Table { name, must_exist: false }, Some(path)) = (&write.target, write.options.get(PATH)) {
            let (table, path) = (TableAddress::of(name.clone()), folder_at(path));
            let folder = self.folder_of(&table)?;
            let is_plain = |entry: &StoredEntry| matches!(entry, StoredEntry::Defined(StoredDefinition::External(it)) if !it.is_delta());
            match (self.entry(&folder).await?, write.mode) {
                _ if matches!(table, TableAddress::Path(_)) => {}
                (StoredEntry::Missing, _) => {
                    return self.write_external((plan, input), write, (&folder, path), request).await;
                }
                (entry, SaveMode::Overwrite) if is_plain(&entry) => {
                    return self.write_external((plan, input), write, (&folder, path), request).await;
                }
                (_, SaveMode::Ignore) => return Ok(CommandOutcome::Done),
                (_, SaveMode::ErrorIfExists) => return Err(already_exists(name)),
                _ => {}
            }
        }
        let operation = if let WriteTarget::Change(change) = &write.target { change.operation() } else { "" };
        let summary = self.run(&self.writing(plan, input, write).await?, Some(request)).await?.collect().await?;
        let [inserted, updated, deleted] = ["inserted", "updated", "deleted"].map(|name| number_in(&summary, name));
        let all = [
            ("num_affected_rows", inserted + updated + deleted),
            ("num_updated_rows", updated),
            ("num_deleted_rows", deleted),
            ("num_inserted_rows", inserted),
        ];
        match operation {
            "" => Ok(CommandOutcome::Done),
            "MERGE" => counts(&all).map(CommandOutcome::Rows),
            _ => counts(&all[..1]).map(CommandOutcome::Rows),
        }
    }

    /// Makes the query of a write, with the location of its table and the session's settings for Delta.
    pub(crate) async fn writing(&self, mut plan: Plan, mut input: RelationId, mut write: Write) -> Result<Query> {
        match &write.target {
            // A temporary view hides the table of its name, except from a statement that creates one.
            WriteTarget::Insert { name, .. } | WriteTarget::Table { name, must_exist: true }
                if self.session.is_view(name) =>
            {
                let message = format!("`{}` is a temporary view, and only a table can be changed.", name.join("."));
                return Err(spark_error("EXPECT_TABLE_NOT_VIEW.NO_ALTERNATIVE", message));
            }
            WriteTarget::Insert { name, .. } | WriteTarget::Table { name, .. } => {
                if let Some(files) = self.locate(name.clone(), &mut write).await? {
                    input = Box::pin(self.fit_to_files(&mut plan, input, &mut write, files)).await?;
                }
            }
            WriteTarget::Change(change) => {
                write.options.insert(PATH.into(), self.delta_table(&change.target.table).await?.folder);
            }
            WriteTarget::Path(_) | WriteTarget::Unnamed => {}
        }
        if self.format_of(&write) == "delta" {
            add_delta_settings(&mut write.options, &self.session.state().config);
        }
        let write = self.session.state().config.with_codec(write);
        self.query(plan, input, Some(write)).await
    }

    pub(super) fn format_of(&self, write: &Write) -> String {
        write.format.clone().unwrap_or_else(|| self.session.settings().default_format)
    }

    /// Gives a write the format and the path of its table. Returns that table if it is plain files.
    async fn locate(&self, name: Vec<String>, write: &mut Write) -> Result<Option<ExternalTable>> {
        let (table, given) = (TableAddress::of(name.clone()), write.options.remove(PATH).map(|path| folder_at(&path)));
        let Ok(folder) = self.folder_of(&table) else { return Ok(None) };
        let only_creates = matches!(write.mode, SaveMode::ErrorIfExists | SaveMode::Ignore);
        let replaces =
            write.mode == SaveMode::Overwrite && matches!(write.target, WriteTarget::Table { must_exist: false, .. });
        let location = match self.entry(&folder).await? {
            _ if matches!(table, TableAddress::Path(_)) => ExternalTable::delta(folder),
            StoredEntry::Defined(StoredDefinition::External(it)) if !only_creates => it,
            StoredEntry::Defined(_) if !only_creates => return Err(is_view(&name)),
            entry => {
                if let Some(path) = given
                    && !self.is_same_table(&entry, &path).await?
                {
                    return Err(other_location(&folder));
                }
                let is_new = replaces || matches!(entry, StoredEntry::Missing);
                let own_mode = write.options.get(OVERWRITE_MODE).filter(|_| is_new).map(|mode| mode.to_lowercase());
                set_overwrite_mode(write, &entry);
                if matches!(entry, StoredEntry::Delta(it) if it["configuration"][PROVIDER].is_null() && !replaces) {
                    write.format.get_or_insert_with(|| "delta".into());
                }
                let format = self.format_of(write);
                if ["parquet", "orc", "avro", "csv", "json", "hive"].contains(&format.as_str()) {
                    for key in [ExternalTable::FIELD_DELIMITER, ExternalTable::NULL_TEXT] {
                        let value = write.options.remove(key);
                        write.options.extend(value.map(|value| (format!("{PROPERTY}{key}"), value)));
                    }
                    write.options.extend(own_mode.map(|mode| (format!("{PROPERTY}{OWN_OVERWRITE_MODE}"), mode)));
                    write.options.insert(format!("{PROPERTY}{PROVIDER}"), format);
                    write.format = Some("parquet".into());
                }
                return Ok(None);
            }
        };
        if given.is_some_and(|path| path != location.path) {
            return Err(other_location(&location.path));
        }
        if *write.format.get_or_insert_with(|| location.format.clone()) != location.format {
            let what = format!("The table `{}` has the format {}.", name.join("."), location.format);
            return Err(spark_error("INVALID_OPTIONS", what));
        }
        if location.is_delta() {
            if is_insert_overwrite(write) {
                set_overwrite_mode(write, &self.entry(&location.path).await?);
            }
            write.options.insert(PATH.into(), location.path);
            return Ok(None);
        }
        if replaces {
            let remedy = "give the option path, or drop the table first";
            return Err(unsupported("replacing a table that has a location by one that has none", remedy));
        }
        Ok(Some(location))
    }

    /// Turns a write to a table of plain files into one to their folder, of the table's columns.
    async fn fit_to_files(
        &self,
        plan: &mut Plan,
        mut input: RelationId,
        write: &mut Write,
        table: ExternalTable,
    ) -> Result<RelationId> {
        let (schema, mut settings) = (table.schema.clone().unwrap_or_default(), self.session.settings());
        if let Some(mode) = table.overwrite_mode.clone().filter(|_| is_insert_overwrite(write)) {
            settings.overwrites_partitions = mode == "dynamic";
            write.options.insert(OVERWRITE_MODE.into(), mode);
        }
        let given = self.fields(&self.query(plan.clone(), input, None).await?).await?;
        let mut names: Vec<_> = given.into_iter().map(|field| field.name).collect();
        let mut needed = schema.len();
        if let WriteTarget::Insert { columns, partition, .. } = &write.target {
            let is_key = |name: &String| table.partition_by.iter().any(|key| settings.same_name(key, name));
            if let Some((name, _)) = partition.iter().find(|(name, _)| !is_key(name)) {
                return Err(spark_error("NON_PARTITION_COLUMN", format!("`{name}` is no partition column.")));
            }
            let is_open = |name: &String| !partition.iter().any(|(fixed, _)| settings.same_name(fixed, name));
            let (has_open, is_hive) =
                (table.partition_by.iter().any(is_open), table.is_hive || table.format == ExternalTable::HIVE);
            if write.mode != SaveMode::Append && (!partition.is_empty() || is_hive && has_open) {
                let what = "overwriting named partitions of plain files that may get no rows";
                if has_open && !is_hive && !settings.overwrites_partitions {
                    return Err(unsupported(what, "set partitionOverwriteMode to dynamic, which leaves those alone"));
                }
                // A dynamic overwrite does the same, if it brings rows to the one partition that is named.
                if !has_open && !self.has_rows(plan.clone(), input).await? {
                    return Err(unsupported(what, "remove the folder of that partition"));
                }
                write.options.insert(OVERWRITE_MODE.into(), "dynamic".into());
            }
            let open = schema.iter().map(|field| field.name.clone()).filter(is_open);
            needed = names.len() + partition.len();
            names = if columns.is_empty() { open.collect() } else { columns.clone() };
            input = plan.add(RelationKind::ToDf { input, names: names.clone() })?;
            for (name, value) in partition {
                let column = schema.iter().find(|field| settings.same_name(&field.name, name));
                let aliases =
                    Vec::from_iter(column.map(|it| Expression::cast(value.clone(), it.data_type.clone()).alias(name)));
                input = plan.add(RelationKind::WithColumns { input, aliases })?;
                names.push(name.clone());
            }
        }
        if names.len() != needed || !names.iter().all(|name| schema.iter().any(|it| settings.same_name(&it.name, name)))
        {
            let what = format!("The data does not have the table's columns: {}.", crate::schema_text::ddl(&schema));
            return Err(spark_error("INSERT_COLUMN_ARITY_MISMATCH", what));
        }
        (write.target, write.partition_by) = (WriteTarget::Path(table.path.clone()), table.partition_by.clone());
        write.options.extend(table.options.clone());
        encode_rows(&table, plan.add(RelationKind::ToSchema { input, schema })?, plan, write)
    }

    async fn has_rows(&self, mut plan: Plan, input: RelationId) -> Result<bool> {
        let first = plan.add(RelationKind::Limit { input, rows: 1 })?;
        let rows = self.run(&self.query(plan, first, None).await?, None).await?.collect().await?;
        Ok(rows.iter().any(|batch| batch.num_rows() > 0))
    }

    /// Writes rows to a path, and then gives it a name.
    async fn write_external(
        &self,
        (mut plan, input): (Plan, RelationId),
        mut write: Write,
        (folder, path): (&str, String),
        request: RequestId,
    ) -> Result<CommandOutcome> {
        self.peer.caller().check_write(folder)?;
        let (comment, replaces) = (write.options.get(COMMENT).cloned(), write.mode == SaveMode::Overwrite);
        // The name is free, so rows at the path are not the table that `IF NOT EXISTS` asks about.
        if write.mode == SaveMode::Ignore {
            write.mode = SaveMode::ErrorIfExists;
        }
        let mut table = self.external_table(&mut write, path)?;
        if !table.is_delta() {
            if table.path == folder {
                return Err(unsupported("plain files in the folder of their own name", "choose another name or path"));
            }
            table.schema = Some(self.fields(&self.query(plan.clone(), input, None).await?).await?);
        }
        let input = encode_rows(&table, input, &mut plan, &mut write)?;
        self.run(&self.writing(plan, input, write).await?, Some(request)).await?.collect().await?;
        Box::pin(self.name_location(folder, table, comment, replaces)).await.map(|()| CommandOutcome::Done)
    }

    /// Whether a path is another way to the Delta table of an entry.
    pub(super) async fn is_same_table(&self, entry: &StoredEntry, path: &str) -> Result<bool> {
        let StoredEntry::Delta(named) = entry else { return Ok(false) };
        Ok(matches!(self.entry(path).await?, StoredEntry::Delta(found) if found == *named))
    }
}

/// Gives an `INSERT OVERWRITE` the mode that its table and its clause decide, whatever the session says. A partition
/// that is named in full is replaced even by no rows, and a table of Hive keeps those that get none.
fn set_overwrite_mode(write: &mut Write, entry: &StoredEntry) {
    let (WriteTarget::Insert { partition, .. }, SaveMode::Overwrite, StoredEntry::Delta(table)) =
        (&write.target, write.mode, entry)
    else {
        return;
    };
    let (properties, keys) = (&table["configuration"], table["partitionColumns"].as_array().map_or(0, Vec::len));
    let is_hive = !properties[HIVE_PROPERTY].is_null() || properties[PROVIDER] == ExternalTable::HIVE;
    let own = is_hive.then_some("dynamic").or(properties[OWN_OVERWRITE_MODE].as_str());
    let mode = if partition.len() >= keys { Some("static") } else { own };
    if let Some(mode) = mode.filter(|_| !write.options.contains_key("replacewhere")) {
        write.options.insert(OVERWRITE_MODE.into(), mode.into());
    }
}

fn is_insert_overwrite(write: &Write) -> bool {
    matches!(write.target, WriteTarget::Insert { .. }) && write.mode == SaveMode::Overwrite
}

/// Makes a write of Hive's text one of lines. The resolver encodes all other formats.
fn encode_rows(table: &ExternalTable, input: RelationId, plan: &mut Plan, write: &mut Write) -> Result<RelationId> {
    if table.format != ExternalTable::HIVE {
        return Ok(input);
    }
    write.format = Some("text".into());
    write.options.retain(|key, _| !table.options.contains_key(key));
    hive_lines(table, input, plan)
}

/// Returns a number in the engine's answer to a write.
pub(super) fn number_in(summary: &[RecordBatch], column: &str) -> i64 {
    let columns = summary.iter().filter_map(|batch| batch.column_by_name(column)?.as_primitive_opt::<Int64Type>());
    columns.flatten().flatten().sum()
}

fn other_location(own: &str) -> shoal_types::Error {
    let what = format!("The location of the table is {}, and not the given path.", shown_url(own));
    spark_error("DELTA_TABLE_LOCATION_MISMATCH", what)
}
