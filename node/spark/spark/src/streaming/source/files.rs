//! The files that appear in a folder. Each name is read once, the oldest file first.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use shoal_engine::{BatchLimit, NewFileInfo, StreamRequest};
use shoal_spark_plan::{Expression, Plan, Read, RelationKind, SparkType, StructField, error_class, spark_error};
use shoal_types::{Error, Result, shown_url};

use super::{SourcePosition, SourceSlice};
use crate::streaming::context::{StreamContext, now_ms};
use crate::streaming::options::{StreamOptions, illegal_argument, plain_folder};
use crate::streaming::trigger::Trigger;

/// The name of a file that is gone is forgotten so long after it was read.
const REMEMBERED_MS: i64 = 7 * 24 * 60 * 60 * 1000;

/// A batch names each file in its plan, and so has no more, whatever the options say.
const BATCH_FILES_MAX: u64 = 10_000;

const WILDCARDS: [char; 4] = ['*', '?', '[', '{'];

pub(in crate::streaming) struct FileSource {
    /// Of the whole folder. Once it is open, the schema has all columns.
    read: Read,
    path: String,
    limit: BatchLimit,
    is_latest_first: bool,
    is_by_last_part: bool,
    is_bounded: bool,
    has_listed: bool,
    /// What the last listing has left for further batches.
    unread: VecDeque<NewFileInfo>,
}

impl FileSource {
    pub(super) fn new(read: &Read) -> Result<Self> {
        let mut options = StreamOptions(read.options.clone());
        let path = match (&read.paths[..], &options.text("path")) {
            ([path], None) | ([], Some(path)) => plain_folder(path)?,
            _ => return Err(illegal_argument("A stream of files needs one 'path'.")),
        };
        options.allow("cleanSource", "off");
        Ok(Self {
            limit: options.limit()?.unwrap_or(BatchLimit::NONE),
            is_latest_first: options.flag("latestFirst")?,
            is_by_last_part: options.flag("fileNameOnly")?,
            read: Read { paths: vec![path.clone()], options: options.0, ..read.clone() },
            path,
            is_bounded: false,
            has_listed: false,
            unread: VecDeque::new(),
        })
    }

    /// A glob need not match anything yet.
    pub(super) fn as_batch(&self) -> RelationKind {
        let mut read = self.read.clone();
        if read.schema.is_some() && self.path.contains(WILDCARDS) && !read.options.contains_key("basepath") {
            read.paths.clear();
        }
        RelationKind::Read(read)
    }

    pub(super) async fn open(
        &mut self,
        context: &StreamContext,
        trigger: Trigger,
        resumes: bool,
    ) -> Result<SourcePosition> {
        if self.read.format.as_deref() == Some("text") {
            self.read.schema.get_or_insert_with(|| vec![StructField::new("value", SparkType::String)]);
        }
        if self.read.schema.is_none() && !context.is_set_to("schemaInference", "true") {
            return Err(spark_error(
                "_LEGACY_ERROR_TEMP_2048",
                "Schema must be specified when creating a streaming source DataFrame. Take it from spark.read, or set \
                 spark.sql.streaming.schemaInference.",
            ));
        }
        let may_be_missing = self.read.schema.is_some() && (resumes || self.path.contains(WILDCARDS));
        match context.fields_of(&Plan::default(), RelationKind::Read(self.read.clone())).await {
            Err(error) if may_be_missing && is_missing(&error) => {}
            fields => self.read.schema = Some(fields?),
        }
        (self.limit, self.is_bounded) = (trigger.limit(self.limit), trigger.is_bounded());
        Ok(SourcePosition::Files { path: shown_url(&self.path), batches: 0, seen: BTreeMap::new() })
    }

    pub(super) async fn poll(
        &mut self,
        context: &StreamContext,
        seen: &mut BTreeMap<String, i64>,
    ) -> Result<Option<SourceSlice>> {
        if !self.has_listed || (!self.is_bounded && (self.unread.is_empty() || self.is_latest_first)) {
            self.list(context, seen).await?;
        }
        let (mut names, mut bytes) = (Vec::new(), 0_u64);
        while (names.len() as u64) < self.limit.files.min(BATCH_FILES_MAX)
            && let Some(file) =
                self.unread.pop_front_if(|next| names.is_empty() || bytes + next.bytes <= self.limit.bytes)
        {
            seen.insert(file.name.clone(), now_ms());
            bytes += file.bytes;
            names.push(file.name);
        }
        Ok((!names.is_empty()).then_some(SourceSlice::Files(names)))
    }

    async fn list(&mut self, context: &StreamContext, seen: &mut BTreeMap<String, i64>) -> Result<()> {
        let reader = context.query_of(&Plan::default(), RelationKind::Read(self.read.clone()))?.to_source()?;
        let mut names: Vec<String> = match context.ask(StreamRequest::ListFiles { reader }).await {
            Err(error) if is_missing(&error) => Vec::new(),
            names => names?,
        };
        // A folder that is not mounted for a moment looks empty.
        if !names.is_empty() {
            let (listed, horizon) =
                (BTreeSet::from_iter(names.iter().map(|it| self.key(it))), now_ms() - REMEMBERED_MS);
            seen.retain(|name, taken_ms| *taken_ms > horizon || listed.contains(self.key(name)));
        }
        let known = BTreeSet::from_iter(seen.keys().map(|name| self.key(name)));
        names.retain(|name| !known.contains(self.key(name)));
        let mut files: Vec<NewFileInfo> = context.ask(StreamRequest::FindFiles { names }).await?;
        // An empty file may have just been opened.
        files.retain(|file| file.bytes > 0);
        files.sort();
        if self.is_latest_first {
            files.reverse();
        }
        (self.unread, self.has_listed) = (files.into(), true);
        Ok(())
    }

    fn key<'a>(&self, name: &'a str) -> &'a str {
        name.rsplit('/').next().filter(|_| self.is_by_last_part).unwrap_or(name)
    }

    pub(super) fn step(&self, plan: &mut Plan, names: &[String]) -> Result<RelationKind> {
        let mut read = Read { paths: names.to_vec(), ..self.read.clone() };
        read.options.entry("basepath".into()).or_insert_with(|| self.path.clone());
        // Partition folders that appear later neither add columns nor move them.
        let expressions = read.schema.iter().flatten().map(|field| Expression::column(&field.name)).collect();
        Ok(RelationKind::Project { input: plan.add(RelationKind::Read(read))?, expressions })
    }
}

/// Takes the files that are gone out of a batch that is repeated. So deleting a bad file lets its query go on.
pub(in crate::streaming) async fn forget_deleted_files(
    context: &StreamContext,
    names: &mut Vec<String>,
    seen: &mut BTreeMap<String, i64>,
) -> Result<()> {
    let found: Vec<NewFileInfo> = context.ask(StreamRequest::FindFiles { names: names.clone() }).await?;
    let found = BTreeSet::from_iter(found.into_iter().map(|file| file.name));
    for name in names.extract_if(.., |name| !found.contains(name)) {
        tracing::warn!(file = shown_url(&name), "a streaming query of Spark repeats a batch without a deleted file");
        seen.remove(&name);
    }
    Ok(())
}

fn is_missing(error: &Error) -> bool {
    error_class(&error.to_string()) == Some("PATH_NOT_FOUND")
}
