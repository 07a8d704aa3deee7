//! Kept rows as a table: a scan with one partition for each stream.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use arrow::datatypes::SchemaRef;
use bytes::Bytes;
use datafusion::catalog::{Session, TableProvider};
use datafusion::common::stats::Precision;
use datafusion::common::{Result as DfResult, Statistics, TableReference, internal_datafusion_err, internal_err};
use datafusion::datasource::provider_as_source;
use datafusion::execution::session_state::SessionState;
use datafusion::logical_expr::{Expr, LogicalPlan, LogicalPlanBuilder, TableType};
use datafusion::physical_plan::ExecutionPlan;
use shoal_arrow::scan_method;
use shoal_tables::scan::{RecordScan, RecordScanExec, ScanSlice};
use shoal_tables::snapshot::{FileSnapshot, SnapshotSource, SnapshotStore};
use shoal_tables::table::{IpcStreamFile, MeshTable, TableSnapshot, open_streams};
use shoal_types::{Error, Etag, Format, Manifest, Result};

use crate::catalog::Catalog;
use crate::front_end::{OptionalTable, TableRequest};
use crate::operators::arrange::Arrangement;
use crate::relations::kept_rows::{KeptRows, KeptStream};

/// The names of their tables begin so. No name of a user has this character.
const NAME_PREFIX: &str = "\0kept ";

/// Whether a table is one of kept rows. Only its front end knows its columns, so it is not in the session.
pub(crate) fn is_kept(table: &TableSnapshot) -> bool {
    table.reference.patterns.is_empty() && table.reference.path.concat().starts_with(NAME_PREFIX)
}

/// The streams of a query's kept rows. It is an extension of a planning session.
pub(crate) struct KeptFiles {
    /// A session is used again, and must not hold the files of its last query.
    store: Weak<SnapshotStore>,
    keys: BTreeMap<String, Vec<String>>,
}

impl KeptFiles {
    pub(crate) fn of(tables: &[TableSnapshot], store: &Arc<SnapshotStore>) -> Self {
        let keys = |table: &TableSnapshot| table.snapshots.iter().map(|file| file.key.clone()).collect();
        let keys =
            tables.iter().filter(|table| is_kept(table)).map(|table| (table.reference.path.concat(), keys(table)));
        Self { store: Arc::downgrade(store), keys: keys.collect() }
    }
}

impl KeptRows {
    /// Returns what a query must ask for to [scan](Self::scan) them.
    pub fn request(self) -> TableRequest {
        let request = TableRequest::new(self.table_name(), Vec::new());
        TableRequest { optional: Some(OptionalTable::Kept(Arc::new(self))), ..request }
    }

    /// Returns their plan, under a name. `schema` has the columns of the query that has kept them.
    pub fn scan(&self, name: &str, schema: SchemaRef, session: &SessionState) -> DfResult<LogicalPlan> {
        let files = session.config().get_extension::<KeptFiles>();
        let found = files.as_ref().and_then(|files| files.store.upgrade().zip(files.keys.get(&self.table_name())));
        let (store, keys) = found.ok_or_else(|| internal_datafusion_err!("kept rows were not requested"))?;
        let mut streams = Vec::new();
        for (key, partition) in keys.iter().zip(&self.partitions) {
            let snapshot = FileSnapshot::clone(store.snapshot(key).map_err(shoal_arrow::error::external)?);
            streams.push(IpcStreamFile { snapshot, rows: partition.rows, constants: Vec::new(), altered: None });
        }
        let mut open = open_streams(schema, &streams);
        open.statistics.num_rows = Precision::Exact(self.partitions.iter().map(|it| it.rows as usize).sum());
        open.statistics.total_byte_size = Precision::Inexact(self.partitions.iter().map(|it| it.bytes as usize).sum());
        let slices = |(stream, file): (&IpcStreamFile, u32)| {
            Vec::from_iter((stream.rows > 0).then_some(ScanSlice { file, start: 0, end: stream.snapshot.bytes }))
        };
        let mut partitions: Vec<_> = streams.iter().zip(0..).map(slices).collect();
        let is_fixed = self.partitions.iter().any(|partition| partition.is_fixed);
        if !is_fixed {
            partitions.retain(|slices| !slices.is_empty());
            partitions.resize(partitions.len().max(1), Vec::new());
        }
        let table = KeptTable { whole: MeshTable::new(open, Arc::clone(&store), 0, true), partitions, store };
        let scan = LogicalPlanBuilder::scan(TableReference::bare(name), provider_as_source(Arc::new(table)), None)?;
        scan.build().map(|scan| if is_fixed { Arrangement::Fixed.of(scan) } else { scan })
    }

    fn table_name(&self) -> String {
        format!("{NAME_PREFIX}{}", self.id.0)
    }
}

impl Catalog<'_> {
    /// Returns a snapshot for each partition.
    pub(crate) async fn kept_table(&self, request: &TableRequest, rows: &KeptRows) -> Result<TableSnapshot> {
        let folder = self.kept_folder(&rows.id);
        let found = match if rows.has_files() { self.planning.resolve(folder.clone()).await } else { Ok(Vec::new()) } {
            Err(Error::NotFound { .. }) => Vec::new(),
            found => found?,
        };
        let by_name: BTreeMap<_, _> = found.iter().map(|file| (file.name.rsplit('/').next(), file)).collect();
        let gone = || {
            let what = format!("the rows of a cache or a checkpoint in {folder} were deleted, or have expired");
            Error::invalid(what, "unpersist the DataFrame, or make the checkpoint again")
        };
        let snapshots = rows.partitions.iter().map(|partition| match &partition.stream {
            KeptStream::Inline(bytes) => Ok(inline_snapshot(bytes)),
            KeptStream::File(name) => FileSnapshot::new((*by_name.get(&Some(name.as_str())).ok_or_else(gone)?).clone()),
        });
        let (reference, snapshots) = (request.reference.clone(), snapshots.collect::<Result<_>>()?);
        Ok(TableSnapshot {
            reference,
            snapshots,
            corrections: Vec::new(),
            delta: None,
            skipped: Vec::new(),
            database: None,
        })
    }
}

fn inline_snapshot(stream: &Bytes) -> FileSnapshot {
    let (key, bytes) = (blake3::hash(stream).to_hex()[..32].to_owned(), stream.len() as u64);
    let (etag, inline, chunks) = (Etag(key.clone()), Some(stream.clone()), Vec::new());
    let content =
        Manifest { bytes, etag, md5: None, format: Format::Arrow, modified_ms: 0, chunks, inline, reading: None };
    FileSnapshot { key, name: "cached rows".into(), bytes, source: SnapshotSource::Object(content) }
}

#[derive(Debug)]
struct KeptTable {
    /// All streams in one partition.
    whole: MeshTable,
    partitions: Vec<Vec<ScanSlice>>,
    store: Arc<SnapshotStore>,
}

impl TableProvider for KeptTable {
    fn schema(&self) -> SchemaRef {
        self.whole.schema()
    }

    fn table_type(&self) -> TableType {
        TableType::Temporary
    }

    fn statistics(&self) -> Option<Statistics> {
        self.whole.statistics()
    }

    scan_method!(KeptTable::plan_scan);
}

impl KeptTable {
    async fn plan_scan(
        &self,
        session: &dyn Session,
        projection: Option<&[usize]>,
        _: &[Expr],
        _: Option<usize>,
    ) -> DfResult<Arc<dyn ExecutionPlan>> {
        let whole = self.whole.scan(session, projection, &[], None).await?;
        let Some(RecordScanExec { scan, statistics, .. }) = whole.downcast_ref() else {
            return internal_err!("kept rows have no partition");
        };
        let scan = RecordScan { partitions: self.partitions.clone(), ..RecordScan::clone(scan) };
        Ok(Arc::new(RecordScanExec::new(scan, self.schema(), Statistics::clone(statistics), Arc::clone(&self.store))?))
    }
}
