//! Stored tables: what a name stands for, and the statements that write, maintain and describe them.
//!
//! A permanent view and a table with a location are definitions in the engine's catalogue. They are put into a plan
//! here, before it becomes a job.

mod change_feed;
mod convert;
mod create;
mod expand;
mod json_rows;
mod load_data;
mod maintenance;
mod partitions;
mod pinned_versions;
mod reports;
mod settings;
mod show;
mod writes;

use serde_json::Value;
use shoal_engine::{EntryFacts, EntryLookup, catalog_folder};
use shoal_spark_plan::{
    ExternalTable, Plan, RelationKind, StoredDefinition, StructField, TableAddress, TableCommand, spark_error,
};
use shoal_spark_resolver::plain_path;
use shoal_types::{Error, RequestId, Result, shown_url};

pub(crate) use self::pinned_versions::PinnedVersion;
pub(crate) use self::settings::is_delta_setting;
pub(crate) use self::writes::OVERWRITE_MODE;
use crate::answer::LocalTable;
use crate::catalog::not_found;
use crate::runner::PlanRunner;

/// The property of a table that a program has asked for in another format. Writes to it follow Spark's own rules.
const PROVIDER: &str = "spark.sql.sources.provider";

/// What a name or a folder holds.
enum StoredEntry {
    Missing,
    /// With its description, in the JSON of the log.
    Delta(Value),
    Defined(StoredDefinition),
    /// A view, an external table or a stream of Shoal's SQL.
    Other,
}

pub(crate) struct DeltaTable {
    pub folder: String,
    description: Value,
}

impl DeltaTable {
    fn property(&self, key: &str) -> Option<&str> {
        self.description["configuration"][key].as_str()
    }

    fn partition_fields<'f>(&self, all: &'f [StructField]) -> Vec<&'f StructField> {
        self.partition_columns().iter().filter_map(|key| all.iter().find(|field| field.name == *key)).collect()
    }

    fn partition_columns(&self) -> Vec<String> {
        serde_json::from_value(self.description["partitionColumns"].clone()).unwrap_or_default()
    }
}

impl PlanRunner {
    pub(crate) async fn table_command(
        &self,
        plan: Plan,
        (table, command): (TableAddress, TableCommand),
        request: RequestId,
    ) -> Result<LocalTable> {
        use TableCommand::*;
        match command {
            Optimize { conditions, z_order } => self.optimize(&table, conditions, &z_order, request).await,
            LoadData { path, mode, partition } => {
                self.load_data(plan, (&table, partition), (path, mode), request).await
            }
            DeletePartitions { partitions, if_exists } => {
                self.delete_partitions(table, partitions, if_exists, request).await
            }
            Vacuum { retain_hours, is_dry_run } => self.vacuum(&table, retain_hours, is_dry_run, request).await,
            Restore { version } => self.restore(&table, version, request).await,
            Clone { source, version, mode, has_rows } => {
                self.clone_table((&table, mode), (&source, version), has_rows, request).await
            }
            Convert { partition_by } => Box::pin(self.convert_to_delta(&table, partition_by, request)).await,
            History { limit } => self.history(&table, limit).await,
            Detail => self.detail(&table).await,
            DescribeExtended => self.describe_extended(&table).await,
            ShowColumns => self.show_columns(&table).await,
            ShowPartitions => self.show_partitions(&table).await,
            ShowProperties { key } => self.show_properties(&table, key).await,
            ShowCreate => self.show_create(&table).await,
            ShowExtended { pattern } => self.show_extended(table.to_name(), pattern).await,
            RedefineView(view) => self.redefine_view(plan, &table, view, request).await,
            RenameView(to) => self.rename_view(&table, to, request).await,
            CreateView(view) => self.create_permanent_view(plan, &table, view, request).await,
        }
    }

    /// Finds the Delta table that a statement is about, also behind a location or a temporary view of all its rows.
    pub(crate) async fn delta_table(&self, table: &TableAddress) -> Result<DeltaTable> {
        let mut table = self.behind_view(table)?;
        loop {
            let (folder, name) = (self.folder_of(&table)?, table.to_name());
            return match (self.entry(&folder).await?, &table) {
                (StoredEntry::Delta(description), _) => Ok(DeltaTable { folder, description }),
                (StoredEntry::Missing, TableAddress::Name(_)) => Err(not_found(&name)),
                (StoredEntry::Defined(StoredDefinition::External(it)), TableAddress::Name(_)) if it.is_delta() => {
                    table = TableAddress::Path(it.path);
                    continue;
                }
                (StoredEntry::Defined(StoredDefinition::View { .. }), _) => Err(is_view(&name)),
                _ => Err(no_delta_table(&folder)),
            };
        }
    }

    /// Whether a name is a view or has a location, even if what it reads is gone.
    pub(crate) async fn is_defined(&self, name: &[String]) -> bool {
        let Ok(folder) = self.folder_of(&TableAddress::Name(name.to_vec())) else { return false };
        matches!(self.facts(&folder, 0).await, Ok(EntryFacts::View { .. }))
    }

    fn behind_view(&self, table: &TableAddress) -> Result<TableAddress> {
        let (name, mut bound) = (table.to_name(), Plan::default());
        if !self.session.is_view(&name) {
            return Ok(table.clone());
        }
        let mut at = bound.add(RelationKind::Table { name: name.clone(), options: Default::default() })?;
        self.session.bind(&mut bound)?;
        let mut within = &bound;
        loop {
            match &within[at].kind {
                RelationKind::View { plan, root, .. } => (within, at) = (plan, *root),
                RelationKind::Same { input } | RelationKind::Alias { input, .. } => at = *input,
                RelationKind::Hint { input, .. } => at = *input,
                RelationKind::Table { name, options } if options.is_empty() => {
                    return Ok(TableAddress::of(name.clone()));
                }
                RelationKind::Read(read)
                    if let [path] = &read.paths[..]
                        && *read == ExternalTable::delta(path.clone()).reader(&Default::default()) =>
                {
                    return Ok(TableAddress::Path(path.clone()));
                }
                _ => return Err(is_view(&name)),
            }
        }
    }

    fn folder_of(&self, table: &TableAddress) -> Result<String> {
        match table {
            TableAddress::Name(name) => {
                self.stored_name(name).and_then(|(database, it)| catalog_folder(&database, &it))
            }
            TableAddress::Path(path) => Ok(folder_at(path)),
        }
    }

    async fn entry(&self, folder: &str) -> Result<StoredEntry> {
        Ok(match self.facts(folder, 0).await? {
            EntryFacts::Missing => StoredEntry::Missing,
            EntryFacts::Table { description, .. } => StoredEntry::Delta(description),
            EntryFacts::View { foreign: Some(text), .. } => {
                StoredEntry::Defined(serde_json::from_str(&text).map_err(|error| {
                    Error::invalid(
                        format!("the definition of '{folder}' cannot be read: {error}"),
                        "drop it, and create it anew",
                    )
                })?)
            }
            EntryFacts::View { .. } | EntryFacts::Live => StoredEntry::Other,
        })
    }

    async fn facts(&self, folder: &str, commits: usize) -> Result<EntryFacts> {
        self.peer.ask(EntryLookup { folder: folder.into(), commits, changes: None }).await
    }
}

fn folder_at(path: &str) -> String {
    plain_path(path).trim_end_matches('/').into()
}

fn is_view(name: &[String]) -> Error {
    let what = format!("`{}` is a view, and this needs a table.", name.join("."));
    spark_error("EXPECT_TABLE_NOT_VIEW.NO_ALTERNATIVE", what)
}

fn no_delta_table(folder: &str) -> Error {
    spark_error("DELTA_MISSING_DELTA_TABLE", format_args!("`{}` is not a Delta table.", shown_url(folder)))
}

fn already_exists(name: &[String]) -> Error {
    spark_error(
        "TABLE_OR_VIEW_ALREADY_EXISTS",
        format_args!("The table or view `{}` already exists.", name.join("`.`")),
    )
}
