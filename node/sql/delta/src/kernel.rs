//! Runs `delta_kernel` over a [`TableStore`](shoal_ports::TableStore).

use std::collections::HashMap;
use std::io::Cursor;
use std::sync::Arc;

use arrow::json::ReaderBuilder;
use bytes::Bytes;
use delta_kernel::engine::arrow_data::ArrowEngineData;
use delta_kernel::engine::arrow_expression::ArrowEvaluationHandler;
use delta_kernel::engine::arrow_utils::{
    build_json_reorder_indices, fixup_json_read, fixup_parquet_read, json_arrow_schema, parquet_read_plan,
};
use delta_kernel::engine::{arrow_conversion::TryFromArrow, parse_json, reader_options, to_json_bytes, writer_options};
use delta_kernel::schema::{SchemaRef, StructType};
use delta_kernel::{
    Engine, EngineData, EvaluationHandler, FileDataReadResultIterator, FileMeta, FileSlice, FilteredEngineData,
    JsonHandler, KernelError, KernelResult, KernelResultIterator, ParquetFooter, ParquetHandler, PredicateRef,
    StorageHandler,
};
use futures::{StreamExt, TryStreamExt, stream};
use parking_lot::Mutex;
use parquet::arrow::ArrowWriter;
use parquet::arrow::arrow_reader::ParquetRecordBatchReaderBuilder;
use parquet::basic::Compression;
use parquet::file::properties::WriterProperties;
use percent_encoding::percent_decode_str;
use shoal_arrow::parquet_footer::read_arrow_footer;
use shoal_ports::StoredFile;
use shoal_types::{Error, Result};
use tokio::runtime::Handle;
use url::Url;

use crate::DeltaLog;
use crate::log::CONCURRENT_CALLS;

/// The kernel sees every table at this address, so that no folder's name has to be a URL.
pub(crate) const ROOT: &str = "shoal://store/table/";

type Items<T> = Box<dyn KernelResultIterator<T>>;

/// The kernel's engine for one piece of work. Its methods block.
#[derive(Clone)]
pub(crate) struct Kernel(Arc<KernelState>);

struct KernelState {
    log: DeltaLog,
    runtime: Handle,
    /// All that the kernel can list, so that it sees the log as of one time.
    listed: Arc<[StoredFile]>,
    /// The files read so far. The kernel reads each once for the metadata and once for the files.
    contents: Mutex<HashMap<String, Bytes>>,
    /// The store's first error. The kernel's errors cannot carry its class.
    failure: Mutex<Option<Error>>,
}

impl DeltaLog {
    /// Runs `work` on a thread that may block. `listed` is sorted by name.
    pub(crate) async fn with_kernel<T: Send + 'static>(
        &self,
        listed: Arc<[StoredFile]>,
        work: impl FnOnce(&Kernel) -> KernelResult<T> + Send + 'static,
    ) -> Result<T> {
        let (contents, failure) = Default::default();
        let state = Arc::new(KernelState { log: self.clone(), runtime: Handle::current(), listed, contents, failure });
        let kernel = Kernel(state.clone());
        let done = tokio::task::spawn_blocking(move || work(&kernel)).await;
        let done = done.map_err(|error| if error.is_panic() { self.damaged(error) } else { Error::Cancelled })?;
        let failure = state.failure.lock().take();
        done.map_err(|error| failure.unwrap_or_else(|| self.explain(error)))
    }

    fn explain(&self, error: KernelError) -> Error {
        match error {
            KernelError::Backtraced { source, .. } => self.explain(*source),
            KernelError::Unsupported(what) => Error::invalid(
                format!("the Delta table '{}' uses a feature that Shoal does not read: {what}", self.folder()),
                "write a copy of the table without that feature",
            ),
            other => self.damaged(other),
        }
    }
}

impl Kernel {
    fn wait<T>(&self, call: impl Future<Output = Result<T>>) -> KernelResult<T> {
        self.0.runtime.block_on(call).map_err(|error| {
            let text = error.to_string();
            self.0.failure.lock().get_or_insert(error);
            KernelError::Generic(text)
        })
    }

    fn name_of(&self, url: &Url) -> KernelResult<String> {
        let path = url.as_str().strip_prefix(ROOT);
        let path = path.ok_or_else(|| KernelError::Unsupported(format!("a file at the absolute path {url}")))?;
        Ok(self.0.log.name_of(&percent_decode_str(path).decode_utf8_lossy()))
    }

    fn describe(&self, file: &StoredFile) -> KernelResult<FileMeta> {
        let location = Url::parse(&format!("{ROOT}{}", self.0.log.path_of(file)))?;
        Ok(FileMeta::new(location, file.modified_ms as i64, file.bytes))
    }

    async fn fetch(&self, name: String) -> Result<Option<Bytes>> {
        let KernelState { log, listed, contents, .. } = &*self.0;
        let known = contents.lock().get(&name).cloned();
        if known.is_some() {
            return Ok(known);
        }
        let file = match listed.binary_search_by(|file| file.file.name.cmp(&name)) {
            Ok(at) => Some(listed[at].clone()),
            Err(_) => log.store.find(&name).await?,
        };
        let Some(file) = file else { return Ok(None) };
        let content = log.store.read(&file).await?;
        contents.lock().insert(name, content.clone());
        Ok(Some(content))
    }

    /// Reads whole files, several at a time, and keeps them for later calls.
    pub(crate) fn read_all<'a>(&self, urls: impl IntoIterator<Item = &'a Url>) -> KernelResult<Vec<Bytes>> {
        let names = urls.into_iter().map(|url| self.name_of(url)).collect::<KernelResult<Vec<_>>>()?;
        let reads = stream::iter(names.clone()).map(|name| self.fetch(name)).buffered(CONCURRENT_CALLS);
        let contents: Vec<_> = self.wait(reads.try_collect())?;
        contents.into_iter().zip(names).map(|(content, name)| content.ok_or(KernelError::FileNotFound(name))).collect()
    }

    /// Decodes files one after the other, as the kernel asks for their batches.
    fn decode_all(
        &self,
        files: &[FileMeta],
        schema: SchemaRef,
        decode: fn(Bytes, SchemaRef, String) -> KernelResult<FileDataReadResultIterator>,
    ) -> KernelResult<FileDataReadResultIterator> {
        let contents = self.read_all(files.iter().map(|file| &file.location))?;
        let locations: Vec<_> = files.iter().map(|file| file.location.to_string()).collect();
        Ok(Box::new(contents.into_iter().zip(locations).flat_map(move |(content, location)| {
            decode(content, schema.clone(), location).unwrap_or_else(|error| Box::new(std::iter::once(Err(error))))
        })))
    }
}

fn decode_json(content: Bytes, schema: SchemaRef, location: String) -> KernelResult<FileDataReadResultIterator> {
    let order = build_json_reorder_indices(&schema)?;
    let reader = ReaderBuilder::new(Arc::new(json_arrow_schema(&schema)?)).with_coerce_primitive(true);
    let batches = reader.build(Cursor::new(content))?;
    Ok(Box::new(batches.map(move |batch| Ok(Box::new(fixup_json_read(batch?, &order, &location)?) as _))))
}

fn decode_parquet(content: Bytes, schema: SchemaRef, location: String) -> KernelResult<FileDataReadResultIterator> {
    let footer = read_arrow_footer(&content, reader_options())?;
    let (order, columns) = parquet_read_plan(&schema, &footer)?;
    let mut reader = ParquetRecordBatchReaderBuilder::new_with_metadata(content, footer);
    if let Some(columns) = columns {
        reader = reader.with_projection(columns);
    }
    Ok(Box::new(reader.build()?.map(move |batch| {
        Ok(Box::new(fixup_parquet_read(batch?, &order, None, Some(&location), Some(&schema))?) as _)
    })))
}

/// Converts an error of the kernel's public API to the type that its engine interface uses.
pub(crate) fn kernel_error(error: delta_kernel::Error) -> KernelError {
    match error {
        delta_kernel::Error::Kernel(error) => error,
        delta_kernel::Error::Delta(error) => {
            error.try_into_kernel_error().unwrap_or_else(|error| KernelError::Generic(error.message()))
        }
        other => KernelError::Generic(other.to_string()),
    }
}

fn never_needed<T>(what: &str) -> KernelResult<T> {
    Err(KernelError::InternalError(format!("the kernel asked to {what}")))
}

impl Engine for Kernel {
    fn evaluation_handler(&self) -> Arc<dyn EvaluationHandler> {
        Arc::new(ArrowEvaluationHandler {})
    }

    fn storage_handler(&self) -> Arc<dyn StorageHandler> {
        Arc::new(self.clone())
    }

    fn json_handler(&self) -> Arc<dyn JsonHandler> {
        Arc::new(self.clone())
    }

    fn parquet_handler(&self) -> Arc<dyn ParquetHandler> {
        Arc::new(self.clone())
    }
}

impl StorageHandler for Kernel {
    fn list_from(&self, path: &Url, end: Option<&Url>) -> KernelResult<Items<FileMeta>> {
        let (after, end) = (self.name_of(path)?, end.map(|end| self.name_of(end)).transpose()?);
        // Checksum files only save work, and not every writer keeps them right.
        let files = self.0.listed.iter().filter(|file| file.file.name > after && !file.file.name.ends_with(".crc"));
        let files = files.take_while(|file| end.as_ref().is_none_or(|end| file.file.name < *end));
        Ok(Box::new(files.map(|file| self.describe(file)).collect::<Vec<_>>().into_iter()))
    }

    fn read_files(&self, files: Vec<FileSlice>) -> KernelResult<Items<Bytes>> {
        let read = |(url, range): FileSlice| {
            // The listing shows every checkpoint, whereas this hint may be stale.
            if url.path().ends_with("/_last_checkpoint") {
                return Err(KernelError::FileNotFound(url.into()));
            }
            let content = self.read_all([&url])?.remove(0);
            let end = content.len() as u64;
            let range = range.unwrap_or(0..end);
            Ok(content.slice(range.start.min(end) as usize..range.end.min(end) as usize))
        };
        Ok(Box::new(files.into_iter().map(read).collect::<Vec<_>>().into_iter()))
    }

    fn put(&self, path: &Url, data: Bytes, overwrite: bool) -> KernelResult<()> {
        let (name, store) = (self.name_of(path)?, &self.0.log.store);
        if overwrite {
            return self.wait(store.replace(&name, data));
        }
        self.wait(store.create(&name, data))?.then_some(()).ok_or(KernelError::FileAlreadyExists(name))
    }

    fn head(&self, path: &Url) -> KernelResult<FileMeta> {
        let name = self.name_of(path)?;
        self.describe(&self.wait(self.0.log.store.find(&name))?.ok_or(KernelError::FileNotFound(name))?)
    }

    fn copy_atomic(&self, _: &Url, _: &Url) -> KernelResult<()> {
        never_needed("copy a file")
    }

    fn delete(&self, _: &Url) -> KernelResult<()> {
        never_needed("delete a file")
    }
}

impl JsonHandler for Kernel {
    fn parse_json(&self, texts: Box<dyn EngineData>, schema: SchemaRef) -> KernelResult<Box<dyn EngineData>> {
        parse_json(texts, schema)
    }

    fn read_json_files(
        &self,
        files: &[FileMeta],
        schema: SchemaRef,
        _: Option<PredicateRef>,
    ) -> KernelResult<FileDataReadResultIterator> {
        self.decode_all(files, schema, decode_json)
    }

    fn write_json_file(
        &self,
        url: &Url,
        data: Box<dyn KernelResultIterator<FilteredEngineData> + '_>,
        overwrite: bool,
    ) -> KernelResult<u64> {
        let content = to_json_bytes(data)?;
        let bytes = content.len() as u64;
        self.put(url, content.into(), overwrite).map(|()| bytes)
    }
}

impl ParquetHandler for Kernel {
    fn read_parquet_files(
        &self,
        files: &[FileMeta],
        schema: SchemaRef,
        _: Option<PredicateRef>,
    ) -> KernelResult<FileDataReadResultIterator> {
        self.decode_all(files, schema, decode_parquet)
    }

    fn write_parquet_file(&self, url: Url, data: Items<Box<dyn EngineData>>) -> KernelResult<u64> {
        let mut writer = None;
        for batch in data {
            let batch = ArrowEngineData::try_from_engine_data(batch?)?;
            let batch = batch.record_batch();
            let writer = match &mut writer {
                Some(writer) => writer,
                None => {
                    let properties = WriterProperties::builder().set_compression(Compression::ZSTD(Default::default()));
                    let options = writer_options().with_properties(properties.build());
                    writer.insert(ArrowWriter::try_new_with_options(Vec::new(), batch.schema(), options)?)
                }
            };
            writer.write(batch)?;
        }
        let Some(writer) = writer else { return never_needed("write an empty checkpoint") };
        let content = Bytes::from(writer.into_inner()?);
        let bytes = content.len() as u64;
        self.put(&url, content, false).map(|()| bytes)
    }

    fn read_parquet_footer(&self, file: &FileMeta) -> KernelResult<ParquetFooter> {
        let footer = read_arrow_footer(&self.read_all([&file.location])?.remove(0), reader_options())?;
        Ok(ParquetFooter { schema: Arc::new(StructType::try_from_arrow(footer.schema().as_ref())?) })
    }
}
