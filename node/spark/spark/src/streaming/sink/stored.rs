//! Delta tables and plain files, which get each batch exactly once.

use shoal_engine::{STREAM_FOLDER, StreamRequest};
use shoal_spark_plan::{
    Command, ExternalTable, FormatOptions, Plan, RelationKind, SaveMode, StructField, Write, WriteTarget,
};
use shoal_spark_sql::parse_name;
use shoal_types::{RequestId, Result};
use uuid::Uuid;

use crate::command::CommandOrigin;
use crate::messages::streaming::StreamStart;
use crate::streaming::analysis::OutputMode;
use crate::streaming::checkpoint::Checkpoint;
use crate::streaming::context::StreamContext;
use crate::streaming::options::{StreamOptions, illegal_argument, plain_folder};

pub(in crate::streaming) struct StoredSink {
    write: Write,
    kind: StoredKind,
}

enum StoredKind {
    /// Its log records the batch's number with the rows.
    Table,
    /// The files are staged, and published once the checkpoint has the batch.
    Files {
        folder: String,
    },
    Noop,
}

impl StoredSink {
    pub(super) fn new(
        context: &StreamContext,
        start: StreamStart,
        mut options: StreamOptions,
        mode: OutputMode,
    ) -> Result<Self> {
        let format = Some(start.format.to_lowercase()).filter(|format| !format.is_empty());
        let name = format.as_deref().unwrap_or(&context.settings.default_format);
        let (target, kind) = match start.table_name {
            Some(table) => (WriteTarget::Table { name: parse_name(&table)?, must_exist: false }, StoredKind::Table),
            None if name == "noop" => (WriteTarget::Unnamed, StoredKind::Noop),
            None => {
                let path = start.path.or_else(|| options.text("path"));
                let folder = plain_folder(&path.ok_or_else(|| illegal_argument("'path' is not specified."))?)?;
                (
                    WriteTarget::Path(folder.clone()),
                    if name == "delta" { StoredKind::Table } else { StoredKind::Files { folder } },
                )
            }
        };
        let mode = match (mode, &kind) {
            (OutputMode::Append, _) | (_, StoredKind::Noop) => SaveMode::Append,
            (OutputMode::Complete, StoredKind::Table) => {
                options.0.entry("overwriteschema".into()).or_insert_with(|| "false".into());
                options.0.insert("partitionoverwritemode".into(), "static".into());
                SaveMode::Overwrite
            }
            _ => return Err(mode.refusal("DATASOURCE", format_args!("the format {name}"))),
        };
        // Programs often keep this from the console.
        options.text("truncate");
        Ok(Self { write: Write { target, format, mode, partition_by: start.partition_by, options: options.0 }, kind })
    }

    pub(super) fn description(&self) -> &'static str {
        match self.kind {
            StoredKind::Table => "DeltaSink",
            StoredKind::Files { .. } => "FileSink",
            StoredKind::Noop => "NoopSink",
        }
    }

    pub(super) async fn open(&mut self, context: &StreamContext, fields: Vec<StructField>) -> Result<()> {
        let mut plan = Plan::default();
        let schema = Some(fields.into_iter().map(|field| StructField { is_nullable: true, ..field }).collect());
        let root = plan.add(RelationKind::Local { streams: Vec::new(), schema })?;
        let is_named = matches!(self.write.target, WriteTarget::Table { .. });
        if is_named {
            let write = Write { mode: SaveMode::Ignore, ..self.write.clone() };
            let origin = CommandOrigin { request_id: RequestId::drawn(Uuid::new_v4().as_u64_pair().0), is_sql: false };
            Box::pin(context.runner.perform(plan.clone(), Command::Write { input: root, write }, origin)).await?;
        }
        let bound = context.runner.writing(plan, root, self.write.clone()).await?;
        context.runner.describe(&bound, shoal_runtime::DescriptionDetail::Columns).await?;
        self.write = bound.write.unwrap_or_else(|| self.write.clone());
        if let (true, WriteTarget::Path(path)) = (is_named, &self.write.target) {
            // A table of plain files, at a location.
            return Err(illegal_argument(format_args!(
                "The table is no Delta table. Write to {} by start().",
                shoal_types::shown_url(path)
            )));
        }
        match &self.kind {
            StoredKind::Files { folder } => context.ask(StreamRequest::OpenFolder { folder: folder.clone() }).await,
            StoredKind::Table | StoredKind::Noop => Ok(()),
        }
    }

    /// Refuses a checkpoint that is older than its table, which would take new batches for repeats and skip them.
    pub(in crate::streaming) async fn check_progress(
        &self,
        context: &StreamContext,
        checkpoint: &Checkpoint,
    ) -> Result<()> {
        let (entry, options) = (&checkpoint.entry, FormatOptions::new());
        let table = match (&self.kind, &self.write.target, self.write.options.get("path")) {
            (StoredKind::Table, WriteTarget::Path(path), _) | (StoredKind::Table, _, Some(path)) => {
                RelationKind::Read(ExternalTable::delta(path.clone()).reader(&options))
            }
            (_, WriteTarget::Table { name, .. }, _) => RelationKind::Table { name: name.clone(), options },
            _ => return Ok(()),
        };
        let reader = context.query_of(&Plan::default(), table)?.to_source()?;
        match context.ask::<Option<i64>>(StreamRequest::FindProgress { reader, query: entry.query_id.clone() }).await? {
            Some(last) if last >= entry.batch as i64 + i64::from(entry.pending.is_some()) => {
                Err(checkpoint.refusal(&format!("is an old copy: the table has batch {last} of its query already")))
            }
            _ => Ok(()),
        }
    }

    /// Returns the write of the pending batch, and notes in the checkpoint's next entry where files are staged.
    pub(super) fn write_of(&self, checkpoint: &mut Checkpoint) -> Write {
        let (mut write, entry) = (self.write.clone(), &mut checkpoint.entry);
        match &self.kind {
            StoredKind::Table => {
                write.options.insert("txnappid".into(), entry.query_id.clone());
                write.options.insert("txnversion".into(), entry.batch.to_string());
            }
            StoredKind::Files { folder } => {
                let attempt = format!("{:012}", checkpoint.number);
                write.target = WriteTarget::Path(format!("{folder}/{STREAM_FOLDER}/{}/{attempt}", entry.query_id));
                entry.staged = Some((folder.clone(), attempt));
            }
            StoredKind::Noop => {}
        }
        write
    }
}

/// Publishes what is left of the files that the checkpoint's last entry names.
pub(in crate::streaming) async fn publish_staged(context: &StreamContext, checkpoint: &Checkpoint) -> Result<()> {
    let Some((folder, attempt)) = checkpoint.entry.staged.clone() else { return Ok(()) };
    context.ask(StreamRequest::PublishFiles { folder, query: checkpoint.entry.query_id.clone(), attempt }).await
}
