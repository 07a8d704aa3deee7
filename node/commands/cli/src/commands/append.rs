mod batches;
mod body;
mod csv_splice;
mod dropped_table;
mod row_check;
mod splice;
mod to_source;
mod to_table;

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use futures::stream;
use indicatif::ProgressBar;
use shoal_formats::csv::CsvOptions;
use shoal_gateway::view::ObjectView;
use shoal_gateway::{Client, ClientError};
use shoal_table_guard::TableFormat;
use shoal_types::{Error, Etag, Format, ObjectName, RequestId};

use self::body::body;
use self::splice::ExistingRows;
use self::to_source::{AppendTotals, SourceAppend};
use self::to_table::TableAppend;
use super::streams::{find_dotted, is_stream};
use crate::compression::HEAD_BYTES;
use crate::failover::Failover;
use crate::failure::Failure;
use crate::guarded::mesh_guard;
use crate::interrupt::{interruptible, say};
use crate::random;
use crate::target::Target;
use crate::transfer::{self, Source, Upload};
use crate::{object_name, units};

/// The most attempts to append files while the mesh is in trouble.
const TRIES: u32 = 6;
/// The pause before the second attempt. Each later pause grows by this much.
const PAUSE: Duration = Duration::from_millis(500);

/// The most times that an object's end is read again because others changed it.
const INSPECTIONS_MAX: u32 = 50;

/// Returns the end of the last whole JSON object of a text that may go on, or else the offset and the words of a fault.
type JsonCheck = fn(&[u8], bool) -> Result<usize, (usize, String)>;

/// The engine's parsers that an append needs. The binary supplies them.
#[derive(Debug, Clone, Copy)]
pub struct EngineParsers {
    /// Parses the stored options of a CSV, which are SQL.
    pub csv_options: fn(&str) -> Result<CsvOptions, Error>,
    pub json_objects: JsonCheck,
}

/// Append rows to a table or a source, or lines to a text. Either all of them are appended, or none.
#[derive(Debug, Args)]
#[command(
    override_usage = "shoal append [OPTIONS] [FILE]... <NAME>",
    after_help = "Examples:
  shoal append monday.csv tuesday.csv trips/week.csv    their rows, in one go and in this order
  echo \"$(date) started\" | shoal append logs/today.txt
  shoal append - logs/today.txt < more.txt
  shoal append new.jsonl events/all.jsonl --if-match ETAG
  tail -f bids.jsonl | shoal append live/bids           into a source, as the lines come
  shoal append new.csv shop.orders                      into a table, by the names of the columns

Each append is applied once and whole, even while others append. The object is created if it does not exist. A \
further CSV must have the same columns and separator, and its header is dropped. A file begins on a new line. \
Data from a pipe may continue a row or line. A long object that was appended to has an ETag of the form HASH-N, \
which is no hash of its content.

A source takes JSON lines, CSV with a header, Parquet and Arrow. Each file is one append, or one for each 32 MiB."
)]
pub struct AppendArgs {
    /// The files (- or none for stdin), then the object, BUCKET/KEY.
    #[arg(value_name = "FILE", required = true)]
    files_and_name: Vec<PathBuf>,

    /// The format of a new object. With 'bytes', an existing object becomes plain bytes.
    #[arg(long, value_parser = transfer::format_parser())]
    format: Option<Format>,

    /// Append the bytes as they are, headers and torn lines included.
    #[arg(long)]
    as_is: bool,

    /// Only to the version with this ETag.
    #[arg(long, value_name = "ETAG")]
    if_match: Option<String>,

    /// Repeat an append whose outcome is unknown. Under the same id, which is 32 hex digits, it is applied once.
    #[arg(long, value_name = "ID")]
    id: Option<RequestId>,

    #[command(flatten)]
    target: Target,
}

impl AppendArgs {
    pub(crate) async fn run(mut self, parsers: EngineParsers) -> Result<(), Failure> {
        if let Some(last) = self.files_and_name.last_mut()
            && let Some(Ok(name)) = last.to_str().map(crate::object_name::argument)
        {
            *last = name.into();
        }
        let word = self.files_and_name.last().and_then(|name| name.to_str()).unwrap_or_default();
        if let Some((client, name)) = find_dotted(word, &self.target).await? {
            return self.append_to_source(client, name).await;
        }
        if let Some((client, table)) = self.find_table(word).await? {
            return self.append_to_table(client, table).await;
        }
        let (name, sources) = self.sources()?;
        let client = self.target.client()?;
        if is_stream(&client, &name).await? {
            return self.append_to_source(client, name).await;
        }
        mesh_guard(&client, &[]).await?.check_append(name.as_str()).await?;
        let id = match self.id {
            Some(id) => id,
            None => random::request_id()?,
        };
        let version = self.if_match.as_deref().map(|etag| Etag(etag.trim_matches('"').to_owned()));
        let length = sources.iter().map(Source::known_len).sum::<Option<u64>>();
        let progress = transfer::progress(length);
        let readings = sources.into_iter().map(Upload::new).collect();
        let as_is = self.as_is || self.format == Some(Format::Bytes);
        let append = Append { client, name, readings, format: self.format, as_is, id, version, progress, parsers };
        let again =
            async || say(format!("hint: nothing or all of it was appended; to go on, run it again with --id {id}"));
        let ended = interruptible(append.execute(), again).await;
        append.progress.finish_and_clear();
        let object = ended?;
        eprintln!("{} is {} now", object.name, units::bytes(object.bytes));
        Ok(())
    }

    async fn append_to_source(&self, client: Client, name: ObjectName) -> Result<(), Failure> {
        if self.as_is || self.if_match.is_some() {
            let what = format!("'{name}' is a stream, which has neither bytes nor versions");
            return Err(Failure::usage(what, "leave out --as-is and --if-match"));
        }
        let (inputs, id) = (self.inputs()?, self.id.map_or_else(random::request_id, Ok)?);
        let (failover, is_id_given) = (Failover::new(client), self.id.is_some());
        let append =
            SourceAppend { failover, name, format: self.format, id, is_id_given, sent: AppendTotals::default() };
        interruptible(append.run(inputs), async || {}).await
    }

    /// Finds the Delta table that a word names, as a folder or as in SQL.
    async fn find_table(&self, word: &str) -> Result<Option<(Client, ObjectName)>, Failure> {
        let Ok(name) = object_name::parse_stream(word.trim_end_matches('/')) else { return Ok(None) };
        let is_sql_name = !word.contains('/') && Format::of_name(word) == Format::Bytes;
        let client = match self.target.client() {
            Ok(client) => client,
            Err(failure) if is_sql_name => return Err(failure),
            Err(_) => return Ok(None),
        };
        let format = mesh_guard(&client, &[]).await?.table_at(name.as_str()).await?;
        if format.is_none() {
            dropped_table::refuse(&client, &name).await?;
        }
        if format.is_none() && is_sql_name {
            let hint = format!("see the tables with: shoal sql \"SHOW TABLES\"; an object is named {name}");
            return Err(Failure::usage(format!("there is no table or source {word}"), hint));
        }
        Ok((format == Some(TableFormat::Delta)).then_some((client, name)))
    }

    async fn append_to_table(&self, client: Client, table: ObjectName) -> Result<(), Failure> {
        if self.as_is || self.if_match.is_some() {
            let what = format!("'{table}' is a table, which has neither bytes nor an ETag");
            return Err(Failure::usage(what, "leave out --as-is and --if-match"));
        }
        let id = self.id.map_or_else(random::job_request_id, Ok)?;
        TableAppend { failover: Failover::new(client), table, format: self.format, id }.run(self.inputs()?).await
    }

    fn sources(&self) -> Result<(ObjectName, Vec<Source>), Failure> {
        let Some(name) = self.files_and_name.last() else {
            return Err(Failure::usage("no object is named", "shoal append [FILE]... BUCKET/KEY"));
        };
        let Some(name) = name.to_str() else {
            return Err(Failure::usage(
                format!("the name '{}' is not UTF-8, as names must be", name.display()),
                "shoal append [FILE]... BUCKET/KEY",
            ));
        };
        Ok((object_name::parse(name)?, self.inputs()?))
    }

    fn inputs(&self) -> Result<Vec<Source>, Failure> {
        let files = self.files_and_name.split_last().map_or(&[][..], |(_, files)| files);
        if files.is_empty() {
            return Ok(vec![Source::Stdin]);
        }
        if files.iter().filter(|file| file.as_os_str() == "-").count() > 1 {
            return Err(Failure::usage("stdin can be appended once", "name - once"));
        }
        let source = |file: &PathBuf| match file.as_os_str() == "-" {
            true => Ok(Source::Stdin),
            // Report a missing file before anything is sent.
            false => match std::fs::metadata(file) {
                Ok(_) => Ok(Source::File(file.clone())),
                Err(error) => Err(Failure::file("read", file, &error)),
            },
        };
        files.iter().map(source).collect()
    }
}

struct Append {
    client: Client,
    name: ObjectName,
    readings: Vec<Upload>,
    format: Option<Format>,
    as_is: bool,
    id: RequestId,
    version: Option<Etag>,
    progress: ProgressBar,
    parsers: EngineParsers,
}

impl Append {
    /// Sends the append, and retries if all sources can be read again.
    async fn execute(&self) -> Result<ObjectView, Failure> {
        let tries = if self.readings.iter().all(|reading| reading.source().can_be_read_again()) { TRIES } else { 1 };
        let send = async || {
            self.progress.set_position(0);
            self.send().await
        };
        send_until_known(tries, send).await.map_err(|error| match error.is_in_doubt() {
            true if error.is_lost_sight_of() => {
                let hint = format!("look whether '{}' has it; run again, it may be appended twice", self.name);
                Failure::mesh(&error, hint)
            }
            true if self.readings.iter().any(Upload::has_changed) => {
                let hint = format!("look whether '{}' has it: what was sent has changed since", self.name);
                Failure::mesh(&error, hint)
            }
            true => {
                let hint = format!("whether it was appended is unknown; run it again with --id {}", self.id);
                Failure::mesh(&error, hint)
            }
            false => error.into(),
        })
    }

    async fn send(&self) -> Result<ObjectView, ClientError> {
        if self.as_is || self.is_stream_of_lines() {
            return self.send_after(None, self.version.as_ref()).await;
        }
        let can_be_read_again = self.readings.iter().all(|reading| reading.source().can_be_read_again());
        let mut looks = 0;
        loop {
            looks += 1;
            let (rows, seen) = self.inspect().await?;
            // If the header or line break depends on the current content, append only to that version.
            let must_stay = can_be_read_again && rows.as_ref().is_some_and(|rows| !rows.ends_cleanly());
            let version = self.version.as_ref().or(seen.as_ref().filter(|_| must_stay));
            let sent = self.send_after(rows, version).await;
            let is_overtaken = matches!(&sent, Err(ClientError::Shoal(error @ Error::Conflict { .. }))
                if !error.is_in_doubt() && !error.is_lost_sight_of());
            if !(is_overtaken && must_stay && self.version.is_none() && looks < INSPECTIONS_MAX) {
                return sent;
            }
        }
    }

    /// Whether plain text arrives on stdin, as from a log. It is appended without inspecting the object.
    fn is_stream_of_lines(&self) -> bool {
        let format = self.format.unwrap_or(Format::of_name(self.name.as_str()));
        matches!(format, Format::Text | Format::Bytes)
            && self.readings.iter().all(|reading| *reading.source() == Source::Stdin)
    }

    async fn send_after(&self, rows: Option<ExistingRows>, version: Option<&Etag>) -> Result<ObjectView, ClientError> {
        let body = body(self.readings.clone(), rows, self.parsers.json_objects, self.progress.clone());
        self.client.append(&self.name, self.format, self.id, version, body).await
    }

    /// Reads the head and tail of the object if its format has rows. Also returns the version that was read.
    async fn inspect(&self) -> Result<(Option<ExistingRows>, Option<Etag>), ClientError> {
        let name = self.name.as_str();
        for _ in 0..INSPECTIONS_MAX {
            let there = match self.client.stat(&self.name).await {
                Ok(there) => there.object,
                Err(ClientError::Shoal(Error::NotFound { .. })) => {
                    let format = self.format.unwrap_or(Format::of_name(name));
                    if format != Format::Csv {
                        return Ok((has_rows(format).then(|| ExistingRows::of(name, format, vec![], vec![])), None));
                    }
                    // Concurrent appends may each bring a header, and only one may keep it. Create
                    // the object empty first, so that there is a version to compare.
                    let id = random::request_id()?;
                    self.client.append(&self.name, self.format, id, None, stream::empty()).await?
                }
                Err(error) => return Err(error),
            };
            let etag = Etag(there.etag);
            if !has_rows(there.format) {
                return Ok((None, Some(etag)));
            }
            let length = HEAD_BYTES as u64;
            let head = self.client.slice(&self.name, &etag, 0, length.min(there.bytes)).await;
            let tail = self.client.slice(&self.name, &etag, there.bytes.saturating_sub(length), there.bytes).await;
            match (head, tail) {
                (Ok(head), Ok(tail)) => {
                    let rows = ExistingRows::of(name, there.format, head, tail);
                    return Ok((Some(rows.read_as(there.read.as_deref(), self.parsers)?), Some(etag)));
                }
                // The object changed meanwhile.
                (Err(ClientError::Shoal(Error::Conflict { .. } | Error::NotFound { .. })), _)
                | (_, Err(ClientError::Shoal(Error::Conflict { .. } | Error::NotFound { .. }))) => {}
                (Err(error), _) | (_, Err(error)) => return Err(error),
            }
        }
        Err(Error::conflict(name, format!("others changed it {INSPECTIONS_MAX} times meanwhile")).into())
    }
}

/// Whether appended data must start on a new line, or as a new compressed member.
const fn has_rows(format: Format) -> bool {
    match format {
        Format::Csv | Format::Json | Format::Text | Format::Gzip | Format::Zstd | Format::Bzip2 => true,
        // The peer refuses to append to these, or they have no rows.
        Format::Parquet | Format::Avro | Format::Arrow | Format::Bytes => false,
    }
}

/// Sends an append up to `tries_max` times, while the error is transient or the outcome unknown.
///
/// Stops once the outcome can no longer be found out. If any attempt's outcome is unknown, the
/// returned error is in doubt.
async fn send_until_known<T>(
    tries_max: u32,
    mut send: impl AsyncFnMut() -> Result<T, ClientError>,
) -> Result<T, ClientError> {
    let (mut tries, mut doubt) = (0, None);
    loop {
        tries += 1;
        let error = match send().await {
            Ok(made) => return Ok(made),
            // "Removed since" proves that the append was applied.
            Err(error @ ClientError::Shoal(Error::NotFound { .. })) => return Err(error),
            Err(error) => error,
        };
        let is_worth_it = error.may_pass() || error.is_in_doubt();
        let is_last = tries >= tries_max || !is_worth_it || !error.may_be_asked_again();
        if error.is_in_doubt() {
            doubt = Some(error.clone());
        }
        if is_last {
            // The latest error says nothing about an earlier attempt.
            return Err(doubt.unwrap_or(error));
        }
        tokio::time::sleep(PAUSE * tries).await;
    }
}

#[cfg(test)]
mod tests {
    use std::ffi::OsStr;
    use std::os::unix::ffi::OsStrExt;

    use clap::Parser;

    use shoal_types::ErrorCode;

    use super::*;

    /// Replays `answers` in order. Returns the result and the number of attempts.
    async fn check(answers: &[Result<u32, Error>]) -> (Result<u32, ClientError>, usize) {
        let mut heard = 0;
        let came = send_until_known(3, async || {
            heard += 1;
            answers[heard - 1].clone().map_err(ClientError::from)
        });
        (came.await, heard)
    }

    fn in_doubt() -> Error {
        Error::conflict("b/k", "others").with_code(ErrorCode::UnknownOutcome)
    }

    /// Regression: the doubt was taken for a refusal and reported without the id, so a rerun appended twice.
    #[tokio::test]
    async fn an_append_of_which_a_peer_says_that_it_is_in_doubt_is_sent_again() {
        assert_eq!(check(&[Err(in_doubt()), Ok(7)]).await, (Ok(7), 2));
        let (came, heard) = check(&[Err(in_doubt()), Err(in_doubt()), Err(in_doubt())]).await;
        assert!(came.unwrap_err().is_in_doubt() && heard == 3);
    }

    /// Regression: the append was resent under an id that the peer had forgotten, and was applied twice.
    #[tokio::test]
    async fn an_append_that_a_peer_has_lost_sight_of_is_not_sent_again() {
        let lost = Error::conflict("b/k", "many others").with_code(ErrorCode::LostSightOf);
        assert_eq!(check(&[Err(lost.clone())]).await, (Err(lost.clone().into()), 1));
        assert_eq!(check(&[Err(in_doubt()), Err(lost.clone())]).await, (Err(lost.into()), 2));
    }

    /// Regression: a later refusal was taken for the outcome of the earlier attempt.
    #[tokio::test]
    async fn what_an_append_in_doubt_meets_later_says_nothing_of_the_time_before() {
        let timeout = Error::Timeout { what: "an append".into(), ms: 1 };
        let refused = Error::conflict("b/k", "it has ETag 7");
        let no_quorum = Error::NoQuorum { what: "a name".into(), answered: 1, needed: 2 };
        let removed = Error::not_found("'b/k' was appended to, and removed since", "");
        let (came, heard) = check(&[Err(timeout.clone()), Err(refused.clone())]).await;
        assert!(came.unwrap_err().is_in_doubt() && heard == 2);
        let (came, _) = check(&[Err(timeout.clone()), Err(no_quorum.clone()), Err(no_quorum.clone())]).await;
        assert!(came.unwrap_err().is_in_doubt());
        // The removal proves that the append was applied.
        assert_eq!(check(&[Err(timeout), Err(removed.clone())]).await, (Err(removed.into()), 2));
        assert_eq!(check(&[Err(refused.clone())]).await, (Err(refused.into()), 1));
        let (came, heard) = check(&[Err(no_quorum.clone()), Err(no_quorum.clone()), Err(no_quorum)]).await;
        assert!(!came.unwrap_err().is_in_doubt() && heard == 3);
    }

    #[derive(Parser)]
    struct Line {
        #[command(flatten)]
        args: AppendArgs,
    }

    fn sources(name: &[u8]) -> Result<(ObjectName, Vec<Source>), Failure> {
        let line = [OsStr::new("append"), OsStr::new("-"), OsStr::from_bytes(name)];
        Line::try_parse_from(line).unwrap().args.sources()
    }

    // Regression: the byte became U+FFFD, and the data went to an object of that name.
    #[test]
    fn a_name_that_is_not_utf_8_is_refused_and_not_changed() {
        assert_eq!(sources(b"b/x").unwrap().0.as_str(), "b/x");
        assert!(matches!(sources(b"b/x\xff"), Err(Failure::Message { code: 2, .. })));
    }
}
