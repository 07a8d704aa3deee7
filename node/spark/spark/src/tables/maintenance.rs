//! `OPTIMIZE`, `VACUUM`, `RESTORE` and `CLONE`, as the same statements of Shoal's SQL. They hold only constants.

use arrow::array::{AsArray, RecordBatch};
use arrow::temporal_conversions::timestamp_ms_to_datetime;
use serde_json::{Value, json};
use shoal_engine::TableVersion;
use shoal_spark_plan::{
    Expression, FormatOptions, SaveMode, StoredDefinition, StructField, TableAddress, spark_error, unsupported,
};
use shoal_spark_resolver::table_version;
use shoal_types::{Error, ErrorCode, QuerySource, RequestId, Result, shown_url};

use super::json_rows::{counts, json_rows};
use super::partitions::{find_key, joined};
use super::writes::number_in;
use super::{DeltaTable, StoredEntry};
use crate::answer::LocalTable;
use crate::catalog::{quoted, quoted_text};
use crate::runner::PlanRunner;

const RETENTION_CHECK: &str = "spark.databricks.delta.retentionDurationCheck.enabled";

/// A statement looks for its own commit among so many of the latest.
const RECENT_COMMITS: usize = 16;

impl PlanRunner {
    pub(super) async fn optimize(
        &self,
        table: &TableAddress,
        conditions: Vec<Expression>,
        z_order: &[Vec<String>],
        request: RequestId,
    ) -> Result<LocalTable> {
        let (stored, columns) = (self.delta_table(table).await?, self.table_fields(&table.to_name()).await?);
        let (keys, mut clauses) = (stored.partition_fields(&columns), String::new());
        let order = z_order.iter().map(|name| order_column(name, &columns, &keys)).collect::<Result<Vec<_>>>()?;
        if !conditions.is_empty() {
            let chosen = self.matching_partitions(table, &keys, joined("and", conditions)).await?;
            clauses = format!("WHERE {} ", chosen.as_deref().unwrap_or("false"));
        }
        if !order.is_empty() {
            clauses += &format!("ZORDER BY ({})", order.join(", "));
        }
        let DeltaTable { folder, description } = stored;
        let summary = self.run_statement("OPTIMIZE", &folder, &clauses, request).await?;
        let is_new = description["version"] != number_in(&summary, "version");
        let metrics = if is_new { self.metrics_of(&folder, &summary).await? } else { Value::Null };
        let [added, removed] = ["numAddedFiles", "numRemovedFiles"].map(|key| count(&metrics[key]));
        json_rows(
            "path string, metrics struct<numFilesAdded: bigint, numFilesRemoved: bigint>",
            &[json!({ "path": folder, "metrics": { "numFilesAdded": added, "numFilesRemoved": removed } })],
        )
    }

    pub(super) async fn vacuum(
        &self,
        table: &TableAddress,
        retain_hours: Option<f64>,
        is_dry_run: bool,
        request: RequestId,
    ) -> Result<LocalTable> {
        let folder = self.delta_table(table).await?.folder;
        let is_forced =
            self.session.state().config.given(RETENTION_CHECK).is_some_and(|it| it.eq_ignore_ascii_case("false"));
        let retain = retain_hours.map(|hours| format!("RETAIN {hours} HOURS{}", if is_forced { " FORCE" } else { "" }));
        let clauses = retain.unwrap_or_default() + if is_dry_run { " DRY RUN" } else { "" };
        let files = self.run_statement("VACUUM", &folder, &clauses, request).await.map_err(|error| match error {
            short if short.is(ErrorCode::ShortRetention) => Error::invalid(
                format!("[DELTA_VACUUM_RETENTION_PERIOD_TOO_SHORT] {short}"),
                format!("if nothing else uses the table now, set {RETENTION_CHECK} to false"),
            )
            .with_code(ErrorCode::ShortRetention),
            other => other,
        })?;
        let files = files.iter().filter_map(|batch| batch.column(0).as_string_opt::<i32>()).flatten().flatten();
        let paths = if is_dry_run { files.collect() } else { vec![folder.as_str()] };
        json_rows("path string", &Vec::from_iter(paths.into_iter().map(|path| json!({ "path": path }))))
    }

    pub(super) async fn restore(
        &self,
        table: &TableAddress,
        version: FormatOptions,
        request: RequestId,
    ) -> Result<LocalTable> {
        let (folder, clause) = (self.delta_table(table).await?.folder, format!("TO {}", self.as_of(version)?));
        let summary = self.run_statement("RESTORE TABLE", &folder, &clause, request).await?;
        let (metrics, after) = (self.metrics_of(&folder, &summary).await?, self.delta_table(table).await?.description);
        counts(&[
            ("table_size_after_restore", count(&after["sizeInBytes"])),
            ("num_of_files_after_restore", count(&after["numFiles"])),
            ("num_removed_files", count(&metrics["numRemovedFiles"])),
            ("num_restored_files", count(&metrics["numRestoredFiles"])),
        ])
    }

    pub(super) async fn clone_table(
        &self,
        (table, mode): (&TableAddress, SaveMode),
        (source, version): (&TableAddress, FormatOptions),
        has_rows: bool,
        request: RequestId,
    ) -> Result<LocalTable> {
        let verb = match mode {
            SaveMode::Overwrite => "CREATE OR REPLACE TABLE",
            SaveMode::Ignore => "CREATE TABLE IF NOT EXISTS",
            _ => "CREATE TABLE",
        };
        let source = quoted_text(&self.delta_table(source).await?.folder);
        let clauses = format!("{} {source} {}", if has_rows { "CLONE" } else { "LIKE" }, self.as_of(version)?);
        let mut folder = self.folder_of(table)?;
        if let StoredEntry::Defined(StoredDefinition::External(it)) = self.entry(&folder).await?
            && it.is_delta()
            && mode == SaveMode::Overwrite
        {
            folder = it.path;
        }
        self.run_statement(verb, &folder, &clauses, request).await.map(|_| LocalTable::default())
    }

    pub(crate) async fn run_statement(
        &self,
        verb: &str,
        folder: &str,
        clauses: &str,
        request: RequestId,
    ) -> Result<Vec<RecordBatch>> {
        let source = QuerySource::sql(&format!("{verb} {} {clauses}", quoted_text(folder)));
        let title = format!("Spark: {} {}", verb.to_lowercase(), shown_url(folder));
        let answer = self.submit(source, &title, Some(request)).await?.collect().await;
        self.session.table_changed(folder);
        answer
    }

    /// A time is read in the session's zone.
    fn as_of(&self, version: FormatOptions) -> Result<String> {
        Ok(match table_version(version, &self.session.settings())? {
            None => String::new(),
            Some(TableVersion::Number(number)) => format!("VERSION AS OF {number}"),
            Some(TableVersion::Time(ms)) => {
                format!("TIMESTAMP AS OF '{}'", timestamp_ms_to_datetime(ms).unwrap_or_default())
            }
        })
    }

    async fn metrics_of(&self, folder: &str, summary: &[RecordBatch]) -> Result<Value> {
        let commits = self.commits(folder, RECENT_COMMITS).await?;
        let own = commits.iter().find(|commit| commit["version"] == number_in(summary, "version"));
        Ok(own.map(|commit| commit["operationMetrics"].clone()).unwrap_or_default())
    }
}

/// Checks a column of `ZORDER BY`, and quotes it.
fn order_column(name: &[String], columns: &[StructField], keys: &[&StructField]) -> Result<String> {
    let [name] = name else { return Err(unsupported("ZORDER BY a field within a column", "")) };
    if find_key(keys, name).is_ok() {
        return Err(spark_error("DELTA_ZORDERING_ON_PARTITION_COLUMN", format!("`{name}` is a partition column.")));
    }
    let missing = || spark_error("DELTA_ZORDERING_COLUMN_DOES_NOT_EXIST", format!("The table has no column `{name}`."));
    columns.iter().find(|it| it.name.eq_ignore_ascii_case(name)).map(|it| quoted(&it.name)).ok_or_else(missing)
}

fn count(value: &Value) -> i64 {
    value.as_i64().unwrap_or(0)
}
