//! Appends files or a pipe to a source, batch by batch.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Read};
use std::time::Duration;

use bytes::Bytes;
use shoal_formats::detection::{container_of_head, format_of_head};
use shoal_gateway::{ClientError, parse_request_id};
use shoal_types::{Format, ObjectName, RequestId};
use tokio::sync::mpsc;
use tokio::time::{Instant, timeout_at};

use super::batches::{BATCH_BYTES, Batch, Batcher};
use super::{TRIES, send_until_known};
use crate::compression::detect_format;
use crate::failover::Failover;
use crate::failure::Failure;
use crate::transfer::{self, Source};
use crate::units;

/// The size of one read, and how many of them may wait. A full queue slows the producer down.
const PIECE_BYTES: usize = 256 << 10;
const PIECES_MAX: usize = 64;

/// How long the records of a pipe wait for further ones. A pipe that ends within this time is one append.
const LINGER: Duration = Duration::from_millis(20);

/// The most bytes of an input that cannot be cut, which is what a peer takes in one request.
const UNCUT_BYTES_MAX: usize = 64 << 20;

/// The appends of one command.
pub(super) struct SourceAppend {
    pub(super) failover: Failover,
    pub(super) name: ObjectName,
    pub(super) format: Option<Format>,
    /// The id of the first batch. Those of the others follow from it.
    pub(super) id: RequestId,
    /// Whether the user named the id. Then a pipe too is cut by size alone, so that a repeat has the same batches.
    pub(super) is_id_given: bool,
    pub(super) sent: AppendTotals,
}

/// What has been appended so far.
#[derive(Default)]
pub(super) struct AppendTotals {
    batches: u64,
    rows: u64,
    repeated_rows: u64,
    last_append: Option<u64>,
}

impl SourceAppend {
    /// Appends the inputs in order, and says what the source has got.
    pub(super) async fn run(mut self, inputs: Vec<Source>) -> Result<(), Failure> {
        for input in &inputs {
            self.append_input(input).await?;
        }
        let rows = units::counted(self.sent.rows, "row", "rows");
        let last = self.sent.last_append.map(|append| format!(", up to append {append}")).unwrap_or_default();
        eprintln!("{rows} appended to {}{last}", self.name);
        if self.sent.repeated_rows > 0 {
            eprintln!("{} appended before under this id", units::counted(self.sent.repeated_rows, "was", "were"));
        }
        Ok(())
    }

    async fn append_input(&mut self, input: &Source) -> Result<(), Failure> {
        let mut pieces = read_in_background(input.clone());
        let unreadable = |error| Failure::request(format!("cannot read {input}: {error}"), "");
        let Some(head) = pieces.recv().await.transpose().map_err(unreadable)? else { return Ok(()) };
        let format = self.format.or_else(|| format_of_name(input)).unwrap_or_else(|| format_of_head(&head));
        // The peer unpacks xz and bzip2, which must not be cut at line ends.
        let format = if container_of_head(&head).is_some() { Format::Bytes } else { format };
        let is_live = !input.can_be_read_again() && !self.is_id_given;
        let progress = transfer::progress(input.known_len());
        let (mut batcher, mut next, mut due) = (Batcher::new(format), Some(head), None);
        while let Some(piece) = next {
            batcher.push(&piece);
            progress.inc(piece.len() as u64);
            let due_at = *due.get_or_insert_with(|| Instant::now() + LINGER);
            let is_full = batcher.waiting_bytes() > BATCH_BYTES;
            if is_live
                && !is_full
                && let Ok(piece) = timeout_at(due_at, pieces.recv()).await
            {
                next = piece.transpose().map_err(unreadable)?;
                continue;
            }
            if (is_live || is_full)
                && let Some(batch) = batcher.take(BATCH_BYTES)
            {
                self.send(input, format, batch).await?;
                due = None;
            } else if batcher.waiting_bytes() > UNCUT_BYTES_MAX {
                let what = format!("{input} has over {} that cannot be cut", units::bytes(UNCUT_BYTES_MAX as u64));
                return Err(Failure::request(
                    what,
                    "send JSON lines, CSV or smaller files; or put it, and INSERT from it",
                ));
            }
            next = pieces.recv().await.transpose().map_err(unreadable)?;
        }
        progress.finish_and_clear();
        match batcher.finish() {
            Some(batch) => self.send(input, format, batch).await,
            None => Ok(()),
        }
    }

    async fn send(&mut self, input: &Source, format: Format, batch: Batch) -> Result<(), Failure> {
        let id = match self.sent.batches {
            0 => self.id,
            number => parse_request_id(&format!("{}/{number}", self.id))?,
        };
        let (failover, name, bytes) = (&self.failover, &self.name, &batch.bytes);
        let send =
            async || failover.ask(async |client| client.append_rows(name, format, id, bytes.clone()).await).await;
        let receipt = send_until_known(TRIES, send).await.map_err(|error| self.failure(error, input, &batch))?;
        self.sent.batches += 1;
        *if receipt.is_repeated { &mut self.sent.repeated_rows } else { &mut self.sent.rows } += receipt.rows;
        if receipt.rows > 0 {
            self.sent.last_append = Some(receipt.append);
        }
        Ok(())
    }

    fn failure(&self, error: ClientError, input: &Source, batch: &Batch) -> Failure {
        if self.sent.rows > 0 {
            eprintln!("{} appended before this error", units::counted(self.sent.rows, "row was", "rows were"));
        }
        match error.is_in_doubt() {
            true if input.can_be_read_again() || self.is_id_given => {
                Failure::mesh(&error, format!("whether it was appended is unknown; run it again with --id {}", self.id))
            }
            true => Failure::mesh(&error, format!("see what arrived with: shoal tail {} --last 1", self.name)),
            false => match Failure::from(error) {
                Failure::Message { code, message, hint } => {
                    Failure::Message { code, message: shift_line(&message, batch.line_offset), hint }.about(input)
                }
                silent @ Failure::Silent(_) => silent,
            },
        }
    }
}

/// Turns the first `line N` of a message about a batch into the line of the whole input.
fn shift_line(message: &str, offset: u64) -> String {
    let shifted = message.match_indices("line ").find_map(|(at, word)| {
        let (before, rest) = message.split_at(at + word.len());
        let after = rest.trim_start_matches(|c: char| c.is_ascii_digit());
        let line: u64 = rest[..rest.len() - after.len()].parse().ok()?;
        Some(format!("{before}{}{after}", line.saturating_add(offset)))
    });
    shifted.unwrap_or_else(|| message.to_owned())
}

pub(super) fn format_of_name(input: &Source) -> Option<Format> {
    let Source::File(path) = input else { return None };
    Some(Format::of_name(&path.to_string_lossy())).filter(|format| matches!(format, Format::Csv | Format::Json))
}

/// Reads and decompresses an input on a thread of its own, which may wait for a pipe for ever.
pub(super) fn read_in_background(input: Source) -> mpsc::Receiver<io::Result<Bytes>> {
    let (sender, receiver) = mpsc::channel(PIECES_MAX);
    std::thread::spawn(move || {
        let read = || -> io::Result<()> {
            let (mut reader, mut buffer) = (open(&input)?, vec![0; PIECE_BYTES]);
            loop {
                let length = reader.read(&mut buffer)?;
                if length == 0 || sender.blocking_send(Ok(Bytes::copy_from_slice(&buffer[..length]))).is_err() {
                    return Ok(());
                }
            }
        };
        if let Err(error) = read() {
            // The receiver is gone only if the command has failed already.
            let _ = sender.blocking_send(Err(error));
        }
    });
    receiver
}

fn open(input: &Source) -> io::Result<Box<dyn Read>> {
    let raw: Box<dyn Read> = match input {
        Source::Stdin => Box::new(io::stdin()),
        Source::File(path) => Box::new(File::open(path)?),
    };
    let mut reader = BufReader::with_capacity(PIECE_BYTES, raw);
    Ok(match detect_format(reader.fill_buf()?) {
        Some(Format::Gzip) => Box::new(flate2::bufread::MultiGzDecoder::new(reader)),
        Some(Format::Zstd) => Box::new(zstd::Decoder::with_buffer(reader)?),
        _ => Box::new(reader),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bad_line_is_named_by_its_place_in_the_whole_input() {
        assert_eq!(shift_line("'a/on line x', line 3: 'line 9'", 100), "'a/on line x', line 103: 'line 9'");
        assert_eq!(shift_line("no quorum", 100), "no quorum");
    }
}
