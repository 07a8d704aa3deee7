//! Reads the stripes of an ORC file, and of each only the streams of the wanted columns.

use std::sync::Arc;

use arrow::array::{RecordBatch, RecordBatchOptions};
use arrow::datatypes::{Schema, SchemaRef};
use futures::stream::{self, StreamExt, TryStreamExt};
use shoal_arrow::allowance;
use shoal_arrow::batches::{BATCH_ROWS, BatchStream, DECODED_BYTES_TARGET};
use shoal_arrow::error::external;
use shoal_orc::{OrcError, OrcFile, OrcOptions, Stripe, StripePlan, StripeReader};
use shoal_types::{Error, Result};

use super::ScanSlice;
use super::ipc::as_table;
use crate::snapshot::{FileSnapshot, SnapshotStore};
use crate::table::column_names;

/// The wanted columns of a stripe may take this much, as they are stored and with their dictionaries.
const STRIPE_BYTES_MAX: u64 = 1 << 30;

/// Most tails are shorter. A longer one takes a second read.
const TAIL_BYTES: u64 = 16 << 10;

/// Ranges of a stripe that are read at the same time.
const RANGES_AT_ONCE: usize = 8;

/// Reads the types and stripes of a file.
pub(crate) async fn orc_tail(store: &SnapshotStore, snapshot: &FileSnapshot, has_instants: bool) -> Result<OrcFile> {
    let bytes_max = allowance::file_bytes(STRIPE_BYTES_MAX) as usize;
    let mut options = OrcOptions::new(bytes_max, BATCH_ROWS, DECODED_BYTES_TARGET as usize);
    options.has_instants = has_instants;
    let last = |bytes| store.read(snapshot, snapshot.bytes.saturating_sub(bytes)..snapshot.bytes);
    let end = last(TAIL_BYTES).await?;
    let wanted = OrcFile::tail_bytes(&end, options).map_err(|error| unreadable(snapshot, &error))?;
    let tail = if wanted > TAIL_BYTES { last(wanted).await? } else { end };
    OrcFile::parse(&tail, snapshot.bytes, options).map_err(|error| unreadable(snapshot, &error))
}

/// Reads the stripes that start in a slice, as the columns of `schema`.
pub(super) fn read_stripes(
    store: Arc<SnapshotStore>,
    snapshot: Arc<FileSnapshot>,
    slice: ScanSlice,
    schema: SchemaRef,
    has_instants: bool,
) -> BatchStream {
    let open = async move {
        let mut file = orc_tail(&store, &snapshot, has_instants).await?;
        file.stripes.retain(|stripe| (slice.start..slice.end).contains(&stripe.start));
        let names = column_names(&file.schema).into_iter().enumerate();
        let wanted = names.filter(|(_, name)| schema.fields().find(name).is_some());
        let (columns, fields): (_, Vec<_>) =
            wanted.map(|(at, name)| (at, file.schema.field(at).clone().with_name(name))).unzip();
        let (stripes, in_file) = (file.stripes.clone(), Arc::new(Schema::new(fields)));
        let scan = Arc::new(OrcScan { store, snapshot, file, columns, in_file, schema });
        let batches = move |stripe: Stripe| {
            let scan = Arc::clone(&scan);
            async move {
                let batches = scan.open(&stripe).await?;
                Ok::<_, Error>(stream::iter(batches).map(move |batch| scan.convert(batch)))
            }
        };
        Ok::<_, Error>(stream::iter(stripes).then(batches).try_flatten())
    };
    stream::once(open).try_flatten().map_err(external).boxed()
}

struct OrcScan {
    store: Arc<SnapshotStore>,
    snapshot: Arc<FileSnapshot>,
    file: OrcFile,
    /// The wanted columns that the file has: their positions, and their types under the table's names.
    columns: Vec<usize>,
    in_file: SchemaRef,
    schema: SchemaRef,
}

impl OrcScan {
    async fn open(&self, stripe: &Stripe) -> Result<StripeReader> {
        let unreadable = |error| unreadable(&self.snapshot, &error);
        let footer = self.store.read(&self.snapshot, stripe.footer.clone()).await?;
        let plan = StripePlan::new(&self.file, stripe, footer, &self.columns).map_err(unreadable)?;
        let reads: Vec<_> = plan.ranges().iter().map(|range| self.store.read(&self.snapshot, range.clone())).collect();
        let contents = stream::iter(reads).buffered(RANGES_AT_ONCE).try_collect().await?;
        plan.into_reader(contents).map_err(unreadable)
    }

    fn convert(&self, batch: std::result::Result<RecordBatch, OrcError>) -> Result<RecordBatch> {
        let (_, columns, rows) = batch.map_err(|error| unreadable(&self.snapshot, &error))?.into_parts();
        let options = RecordBatchOptions::new().with_row_count(Some(rows));
        let named = RecordBatch::try_new_with_options(Arc::clone(&self.in_file), columns, &options);
        named.and_then(|named| as_table(&named, &self.schema)).map_err(|error| Error::BadData {
            object: self.snapshot.name.clone(),
            what: error.to_string(),
            hint: "query the files apart and cast the column".into(),
        })
    }
}

fn unreadable(snapshot: &FileSnapshot, error: &OrcError) -> Error {
    let hint = match error {
        OrcError::Damaged(_) => "the file may be of another format, damaged or cut off: put it again, whole".into(),
        OrcError::TooLarge { .. } => {
            allowance::hint("select fewer columns, or write the file with a lower orc.stripe.size", STRIPE_BYTES_MAX)
        }
        OrcError::TooDeep => "flatten that column with the program that wrote the file".into(),
        _ => "convert it to Parquet with the program that wrote it".into(),
    };
    Error::BadData { object: snapshot.name.clone(), what: error.to_string(), hint }
}
