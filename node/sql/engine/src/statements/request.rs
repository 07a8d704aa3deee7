//! A statement about a table while it is planned, and the steps that the planners of all such statements take.

use arrow::array::{ArrayRef, RecordBatch};
use arrow::datatypes::{Schema, SchemaRef};
use shoal_arrow::error::planning_error;
use shoal_arrow::schema_codec::{decode_schema, encode_schema};
use shoal_delta::{ColumnRules, DataFile, DeltaLog, Isolation, Snapshot, StreamProgress, TableMetadata, Transaction};
use shoal_sql::{QueryPart, TableName, TargetDefinition};
use shoal_types::{Error, ErrorCode, JobPlan, QuerySource, Result};

use crate::catalog::Catalog;
use crate::front_end::QueryDerivation;
use crate::keys::{KeyGuard, RelatedNames};
use crate::planner::{PreparedQuery, Sink, TargetFiles};
use crate::session::values::lossless::find_column;
use crate::session::values::read_partitions::ReadPartitions;
use crate::session::values::row_rules::RowRules;
use crate::writer::{
    FileFormat, FileLayout, FileNames, NumberedColumn, RowCounts, WriteDestination, WritePlan, change_summary,
};

/// A statement about one table, while it is planned.
pub(super) struct StatementRequest<'a> {
    pub catalog: &'a Catalog<'a>,
    pub source: &'a QuerySource,
    pub text: &'a str,
    pub name: &'a TableName,
    pub task_memory_bytes: u64,
    /// The id of its transaction.
    pub id: String,
    /// What its commit records of a sink.
    pub progress: Option<StreamProgress>,
}

/// Which of a query's columns go into which of a table's.
pub(super) struct ColumnMapping {
    pub sources: Vec<Option<usize>>,
    pub action: Option<usize>,
}

impl ColumnMapping {
    pub(super) fn in_order(columns: usize) -> Self {
        Self { sources: (0..columns).map(Some).collect(), action: None }
    }
}

impl<'a> StatementRequest<'a> {
    /// Returns the same request for another of the statement's names.
    pub(super) fn about(&self, name: &'a TableName) -> Self {
        Self { name, id: self.id.clone(), progress: None, ..*self }
    }

    /// Whether an earlier coordinator may have planned the statement.
    pub(super) fn is_repeated(&self) -> bool {
        self.catalog.planning.is_repeated()
    }

    /// Begins the transaction, on the version that the statement has read.
    pub(super) fn begin(&self, operation: &str, read: Option<&Snapshot>, isolation: Isolation) -> Transaction {
        let mut transaction = Transaction::new(self.id.clone(), operation, read, isolation);
        transaction.progress.clone_from(&self.progress);
        transaction.pending = read.and_then(|_| self.catalog.pending_place(&self.name.folder));
        transaction
    }

    /// Commits a transaction that writes no rows, and returns its version.
    pub(super) async fn commit(
        &self,
        log: &DeltaLog,
        transaction: &Transaction,
        metrics: &[(&str, u64)],
    ) -> Result<u64> {
        let (mut guard, table) = (KeyGuard::of_planner(self.catalog)?, (self.name.folder.as_str(), log));
        guard.admit(self.catalog, table, transaction).await?;
        guard.commit(table, (transaction, &|_| true), &[], metrics).await
    }

    /// Prepares one of the statement's queries.
    pub(super) async fn prepare(&self, part: QueryPart, target: Option<TargetFiles<'_>>) -> Result<PreparedQuery> {
        Ok(Box::pin(self.catalog.prepare_sql(self.source, QueryDerivation::of(part), target)).await?.0)
    }

    /// Prepares a query that gives rows to a table, with its defaults.
    pub(super) async fn prepare_for(
        &self,
        table: TargetDefinition,
        part: QueryPart,
        target: Option<TargetFiles<'_>>,
    ) -> Result<PreparedQuery> {
        let derivation = QueryDerivation { target: table, ..QueryDerivation::of(part) };
        Ok(Box::pin(self.catalog.prepare_sql(self.source, derivation, target)).await?.0)
    }

    pub(super) async fn schema_of(&self, query: &PreparedQuery) -> Result<SchemaRef> {
        Box::pin(self.catalog.schema_of(query)).await
    }

    /// Plans the job that runs a query into a sink.
    pub(super) async fn job(&self, query: &PreparedQuery, mut sink: Sink) -> Result<JobPlan> {
        if let Sink::Write(write) = &mut sink {
            write.rules.now_us = query.now_us;
            write.rules.zone = self.catalog.with_session(|session| session.settings.time_zone.clone()).flatten();
            write.rules.validate(&*decode_schema(&write.files.schema).map_err(planning_error)?).await?;
            if let WriteDestination::Table { transaction, .. } = &mut write.destination {
                let text = query.parsed.table_options().user_metadata;
                transaction.parameters.extend(text.map(|text| (Transaction::USER_METADATA.into(), text)));
            }
            Box::pin(self.add_reads(query, write)).await?;
            Box::pin(self.prepare_keys(write)).await?;
            if let WriteDestination::Table { transaction, .. } = &write.destination
                && let Some(place) = &transaction.pending
            {
                self.catalog.leave_to_job(place);
            }
        }
        let Catalog { planner, planning, .. } = self.catalog;
        Ok(Box::pin(planner.plan_job(query, self.task_memory_bytes, planning, sink)).await?.job)
    }

    /// Gives a write what its tasks need for the table's keys and identity columns.
    async fn prepare_keys(&self, write: &mut WritePlan) -> Result<()> {
        let WriteDestination::Table { transaction, .. } = &write.destination else { return Ok(()) };
        if !transaction.involves_keys() && write.numbered.is_empty() {
            return Ok(());
        }
        let mut read = None;
        if transaction.read_version().is_some() {
            let table = self.catalog.table(self.name).await?.snapshot;
            write.numbered.iter_mut().try_for_each(|column| column.start_behind(&table))?;
            read = Some(table);
        }
        let mut related = RelatedNames::default();
        if let Some(metadata) = transaction.metadata.as_ref().or(read.as_ref().map(|it| &it.metadata)) {
            related.add(self.catalog, &self.name.folder, metadata).await?;
            // The check applies the transaction's changes to the latest versions of these tables.
            let mut changed = related.changed_homes();
            changed.retain(|home| Some(home) != self.catalog.home(&self.name.folder).ok().as_ref());
            for home in &changed {
                Box::pin(self.catalog.follow_commits(home)).await?;
            }
            if !changed.is_empty() {
                related.add(self.catalog, &self.name.folder, metadata).await?;
            }
        }
        write.keys = (self.name.folder.clone(), related);
        Ok(())
    }

    /// Returns the job that answers with these rows.
    pub(super) fn answer(&self, rows: &RecordBatch) -> Result<JobPlan> {
        self.catalog.planner.constant_job(self.text, rows, self.catalog.planning)
    }

    /// Returns the job that answers that no row was written.
    pub(super) fn summary(&self, version: Option<u64>) -> Result<JobPlan> {
        self.answer(&change_summary(&self.name.shown, version, RowCounts::default())?)
    }

    /// Describes how a query's rows become files of the table, and one commit. They must obey its rules.
    pub(super) fn table_write(
        &self,
        metadata: &TableMetadata,
        columns: ColumnMapping,
        transaction: Transaction,
        deleted: i64,
    ) -> Result<WritePlan> {
        metadata.refuse_identity()?;
        let rules = RowRules::of(metadata, |at| columns.sources[at].is_some())?;
        // Another statement of the transaction may write change data, and readers then heed nothing else.
        let is_pending_append = transaction.pending.is_some() && transaction.removed.is_empty();
        let mut write = WritePlan { rules, ..self.table_rewrite(metadata, columns, transaction, deleted)? };
        write.files.records_changes = is_pending_append && metadata.has_change_data_feed();
        write.files.returns_changes = self.returns_changes();
        write.numbered = NumberedColumn::all_of(metadata)?;
        Ok(write)
    }

    /// Whether the client wants the changed rows in the answer.
    pub(super) fn returns_changes(&self) -> bool {
        self.catalog.with_session(|it| it.settings.of_client.contains_key(shoal_sql::Session::RETURNED_ROWS))
            == Some(true)
    }

    /// Like [`Self::table_write`], for rows that the table has already. They can break no rule.
    pub(super) fn table_rewrite(
        &self,
        metadata: &TableMetadata,
        columns: ColumnMapping,
        transaction: Transaction,
        deleted: i64,
    ) -> Result<WritePlan> {
        let schema = metadata.schema()?;
        let partition_columns = metadata.partition_columns.iter().map(|name| self.column(&schema, name));
        let physical = metadata.file_schema(transaction.column_mapping(metadata)?)?;
        let files = FileLayout {
            folder: self.catalog.home(&self.name.folder)?,
            schema: encode_schema(&schema).map_err(planning_error)?,
            physical_schema: Some(encode_schema(&physical).map_err(planning_error)?),
            sources: columns.sources,
            action: columns.action,
            partition_columns: partition_columns.collect::<Result<_>>()?,
            format: FileFormat::of_tables(),
            names: FileNames::Unique(transaction.id.replace('-', "")),
            rows_max: None,
            records_changes: false,
            returns_changes: false,
            padded_lengths: metadata.column_rules()?.iter().map(ColumnRules::padded_length).collect(),
            is_exact: false,
            tuning: metadata.file_tuning()?,
        };
        let destination = WriteDestination::Table {
            name: self.name.shown.clone(),
            transaction: transaction.into(),
            deleted,
            keeps_other_partitions: false,
            read: ReadPartitions::All,
            confined_to: None,
        };
        Ok(WritePlan::new(files, destination, false))
    }

    /// Finds a column of the table, whatever its capitals.
    pub(super) fn column(&self, schema: &Schema, name: &str) -> Result<usize> {
        find_column(schema, name).ok_or_else(|| {
            Error::invalid(format!("{} has no column {name}", self.name), format!("its columns are: {}", names(schema)))
                .with_code(ErrorCode::MissingColumn)
        })
    }
}

pub(super) fn names(schema: &Schema) -> String {
    schema.fields().iter().map(|field| field.name().as_str()).collect::<Vec<_>>().join(", ")
}

/// Counts the rows of files, as far as the log tells them.
pub(super) fn rows_in(files: &[DataFile]) -> i64 {
    files.iter().filter_map(|file| file.live_rows).sum::<u64>().cast_signed()
}

pub(super) fn batch<const COLUMNS: usize>(columns: [(&str, ArrayRef); COLUMNS]) -> Result<RecordBatch> {
    RecordBatch::try_from_iter(columns).map_err(|error| Error::bug(format!("making a table: {error}")))
}
