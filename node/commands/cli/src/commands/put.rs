mod plan;

use std::path::PathBuf;

use clap::Args;
use futures::stream::{self, StreamExt};
use indicatif::ProgressBar;
use shoal_gateway::{Client, ClientError};
use shoal_runtime::{ContentMd5, ContentOptions, PutCondition};
use shoal_types::{Error, Etag, Format, RequestId};

use self::plan::{Plan, Put, plan};
use crate::batch::{self, BatchTotals, ItemOutcome};
use crate::failure::Failure;
use crate::guarded::{has_content_of, mesh_guard};
use crate::interrupt::{interruptible, say};
use crate::random;
use crate::target::Target;
use crate::transfer::{self, Replay, Source, TransferLimit, Upload};

/// Store files in the mesh. An object appears whole, once enough peers have it on disk.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  shoal put january.parquet trips/2026/january.parquet
  shoal put january.parquet february.parquet trips/2026/
  shoal put data/trips/ trips/            a directory: its files keep their paths below it
  shoal put -r data/trips/ trips/         the same
  zcat log.gz | shoal put - logs/today.txt
  shoal put config.json app/config.json --if-absent
  shoal put -r data/trips/ trips/ --resume    what an interrupted put has not stored yet
  shoal put export.csv trips/ --read \"delim => ';', types => {'zip': 'VARCHAR'}\"

If one of several fails, it is reported and the others are stored; the exit code is then 1. A file that changes \
while it is read fails: nothing of it is stored. Chunks that are in the mesh already, of an interrupted put or of \
the same content elsewhere, are not sent to their owners again. A long object that was appended to has no hash to \
compare (its ETag is HASH-N) and is put anew by --resume.")]
pub struct PutArgs {
    /// Files, directories, or - for stdin.
    #[arg(value_name = "SOURCE", required = true)]
    sources: Vec<PathBuf>,

    /// BUCKET/KEY, or a prefix that ends in a slash.
    #[arg(value_name = "TARGET", value_parser = crate::object_name::argument)]
    target_name: String,

    /// The format, which decides how rows are read and where chunks are cut. By default the name's
    /// ending identifies CSV, JSON and text, and the first bytes identify the others. Anything else
    /// is stored as plain bytes.
    #[arg(long, value_parser = transfer::format_parser())]
    format: Option<Format>,

    /// How queries read the files as tables: options of read_csv, read_json or read_text, as in SQL. They stay with the
    /// object when it is appended to or copied, until it is put again.
    #[arg(long, value_name = "OPTIONS")]
    read: Option<String>,

    /// Also keep the MD5 of the content, which S3 clients compare. It costs more than everything
    /// else that a put computes. Stored data is named and checked by BLAKE3 either way.
    #[arg(long)]
    md5: bool,

    /// Only where there is no such object yet.
    #[arg(long, conflicts_with = "if_match")]
    if_absent: bool,

    /// Only over the version with this ETag, for a single SOURCE.
    #[arg(long, value_name = "ETAG")]
    if_match: Option<String>,

    /// Repeat a put of a single SOURCE whose outcome is unknown. Under the same id, its own earlier
    /// write does not make it fail.
    #[arg(long, value_name = "ID")]
    id: Option<RequestId>,

    /// Skip files that are already stored: with the same size, format and BLAKE3 hash, with all
    /// chunks present, and with an MD5 if one is to be kept.
    #[arg(long, conflicts_with = "if_match")]
    resume: bool,

    /// Store directories with everything below them, following links. This is also the default.
    #[arg(short, long)]
    recursive: bool,

    /// Files on their way at once [default: 8, or up to 64 small ones].
    #[arg(short, long, value_name = "N", value_parser = transfer::parse_jobs)]
    jobs: Option<usize>,

    #[command(flatten)]
    target: Target,
}

impl PutArgs {
    pub(crate) async fn run(self) -> Result<(), Failure> {
        let client = self.target.client()?;
        let Plan { puts, refused } = plan(&self.sources, &self.target_name)?;
        let files = puts.len() + refused.len();
        let condition = match (self.if_absent, self.if_match) {
            (true, _) => PutCondition::IfAbsent,
            (false, None) => PutCondition::Always,
            (false, Some(_)) if files != 1 => {
                return Err(Failure::usage("--if-match goes with a single file", "put the files one by one"));
            }
            (false, Some(etag)) => PutCondition::IfMatch(Etag(etag.trim_matches('"').to_owned())),
        };
        if self.id.is_some() && files != 1 {
            return Err(Failure::usage("--id goes with a single file", "put the files one by one"));
        }
        let names = Vec::from_iter(puts.iter().map(|it| it.name.as_str()));
        let guard = mesh_guard(&client, &names).await?;
        let is_unchanged = async |at: usize| match &puts[at].source {
            Source::File(path) => has_content_of(&client, &puts[at].name, path).await,
            Source::Stdin => Ok(false),
        };
        // A whole name is meant as it is, even within a table: so a lost file is put back.
        match self.target_name.ends_with('/') {
            true => guard.check_copies(&names, is_unchanged).await?,
            false => guard.check_names(&names).await?,
        }
        let total = puts.iter().map(|put| put.source.known_len()).sum::<Option<u64>>();
        let progress = transfer::progress(total);
        let mut tally = BatchTotals::new();
        for failure in &refused {
            tally.report_failure(failure, &progress);
        }
        let is_alone = files == 1 && refused.is_empty();
        let can_go_on = puts.iter().all(|put| put.source.can_be_read_again());
        let _ = tally.expected().set(files as u64);
        let md5 = if self.md5 { ContentMd5::Kept } else { ContentMd5::Left };
        let (options, id, resume) =
            (ContentOptions { format: self.format, md5, reading: self.read }, self.id, self.resume);
        let to = Uploader { client, options, condition, id, resume, is_alone, progress: progress.clone() };
        let room = TransferLimit::new(self.jobs);
        let store_one = async |put: Put| {
            let _room = room.take(put.source.known_len()).await;
            to.store(&put).await.map_err(|failure| failure.about(&put.name))
        };
        let work = async {
            let mut puts = puts;
            if is_alone && let Some(put) = puts.pop() {
                tally.add(to.store(&put).await?);
                return Ok(());
            }
            tally.run(stream::iter(puts).map(Ok), room.at_once(), &progress, store_one).await
        };
        let told = async || {
            if can_go_on {
                say(format!("hint: {RESUME_HINT}"));
            }
        };
        let ended = interruptible(work, told).await;
        progress.finish_and_clear();
        // With several files, suggest --resume instead of each failure's own hint.
        let go_on = |failure: Failure| if can_go_on && !is_alone { failure.hinting(RESUME_HINT) } else { failure };
        if let Err(failure) = ended {
            if failure.is_mesh_error() && !is_alone {
                eprintln!("{} of {files} stored", batch::count(tally.done));
            }
            return Err(go_on(failure));
        }
        let summary = if is_alone { tally.summary() } else { tally.summary_with_speed() };
        eprintln!("{summary}{}", tally.savings_note());
        tally.outcome().map_err(go_on)
    }
}

/// The hint after a put that did not store everything.
const RESUME_HINT: &str = "what was stored stays; run the same again with --resume to go on";

/// Stores objects with the options of one `shoal put`.
struct Uploader {
    client: Client,
    options: ContentOptions,
    condition: PutCondition,
    id: Option<RequestId>,
    resume: bool,
    is_alone: bool,
    progress: ProgressBar,
}

impl Uploader {
    async fn store(&self, put: &Put) -> Result<ItemOutcome, Failure> {
        if self.resume
            && let Some(bytes) = self.stored_length(put).await?
        {
            self.progress.inc(bytes);
            return Ok(ItemOutcome::Skipped { bytes });
        }
        let id = match self.id {
            Some(id) => id,
            None => random::request_id()?,
        };
        let conditional = self.condition.clone().asked_as(id);
        let reading = Upload::new(put.source.clone());
        let pipe = match put.source.can_be_read_again() {
            true => None,
            false => Some(Replay::new(reading.open(self.progress.clone()).await.map_err(ClientError::from)?)),
        };
        let send = async || {
            let body = match &pipe {
                Some(pipe) => pipe.body(),
                None => reading.open(self.progress.clone()).await?,
            };
            self.client.put(&put.name, self.options.clone(), conditional.clone(), body).await
        };
        let stored = transfer::retry_while(|| pipe.as_ref().is_none_or(Replay::rewind), send).await;
        let unknown = format!("whether '{}' was stored is unknown", put.name);
        let stored = stored.map_err(|error| match error.is_in_doubt() {
            true if !self.is_alone => Failure::mesh(format!("{error}; {unknown}"), ""),
            true => Failure::mesh(&error, format!("{unknown}; put it again with --id {id}")),
            false if reading.has_changed() => {
                Failure::request(&error, format!("{unknown}; put it again when nobody writes to the file"))
            }
            false => error.into(),
        })?;
        Ok(ItemOutcome::Processed { bytes: stored.object.bytes, there_bytes: stored.there_bytes })
    }

    /// Returns the object's length if it already equals what this put would store, with all chunks present.
    async fn stored_length(&self, put: &Put) -> Result<Option<u64>, Failure> {
        let (Source::File(path), Some(bytes)) = (&put.source, put.source.known_len()) else { return Ok(None) };
        let there = match self.client.check(&put.name).await {
            Ok(manifest) if manifest.whole == Some(true) => manifest.object,
            // An object with lost chunks is put again.
            Ok(_) => return Ok(None),
            Err(ClientError::Shoal(Error::NotFound { .. })) => return Ok(None),
            Err(error) => return Err(error.into()),
        };
        let format = match self.options.format {
            Some(format) => format,
            None => Format::of(put.name.as_str(), &transfer::read_head(path, Format::HEAD_BYTES).await?),
        };
        let lacks_md5 = self.options.md5 == ContentMd5::Kept && there.md5.is_none();
        if bytes != there.bytes || there.format != format || there.read != self.options.reading || lacks_md5 {
            return Ok(None);
        }
        let etag = Etag(there.etag);
        let Some(hash) = etag.content_hash() else { return Ok(None) };
        Ok((transfer::hash_file(path).await? == hash).then_some(there.bytes))
    }
}
