//! Shared parts of uploads and downloads: sources, retries, concurrency and progress bars.

mod concurrency;
mod replay;
mod source;

use std::io::IsTerminal;
use std::path::Path;
use std::time::Duration;

use clap::builder::{PossibleValuesParser, TypedValueParser};
use indicatif::{ProgressBar, ProgressStyle};
use shoal_gateway::{Client, ClientError};
use shoal_runtime::PutCondition;
use shoal_types::{Format, ObjectName, RequestId};
use tokio::fs::File;
use tokio::io::AsyncReadExt;

use crate::failure::Failure;
pub(crate) use concurrency::TransferLimit;
pub(crate) use replay::Replay;
pub use source::{Source, Upload};

/// The largest value of `--jobs`.
const JOBS_MAX: usize = 64;

/// Parses `--jobs`.
pub fn parse_jobs(text: &str) -> Result<usize, String> {
    match text.parse() {
        Ok(jobs @ 1..=JOBS_MAX) => Ok(jobs),
        _ => Err(format!("a number from 1 to {JOBS_MAX} is wanted")),
    }
}

/// The parser of `--format`.
pub fn format_parser() -> impl TypedValueParser<Value = Format> {
    PossibleValuesParser::new(Format::ALL.iter().map(|format| format.as_str())).try_map(|text| text.parse::<Format>())
}

/// Computes a file's BLAKE3 hash, in hex.
pub async fn hash_file(path: &Path) -> Result<String, Failure> {
    let read = path.to_owned();
    let hashed = tokio::task::spawn_blocking(move || {
        let mut hash = blake3::Hasher::new();
        hash.update_reader(std::fs::File::open(read)?)?;
        Ok(hash.finalize().to_hex().to_string())
    });
    hashed.await.unwrap_or_else(|error| Err(error.into())).map_err(|error| Failure::file("read", path, &error))
}

/// Reads up to `bytes` bytes from the start of a file.
pub async fn read_head(path: &Path, bytes: usize) -> Result<Vec<u8>, Failure> {
    let broken = |error: &std::io::Error| Failure::file("read", path, error);
    let mut head = Vec::with_capacity(bytes);
    let file = File::open(path).await.map_err(|error| broken(&error))?;
    file.take(bytes as u64).read_to_end(&mut head).await.map_err(|error| broken(&error))?;
    Ok(head)
}

/// The most attempts of a write whose outcome is unknown.
const TRIES: u32 = 5;
/// The pause before the second attempt. Each later pause grows by this much.
const PAUSE: Duration = Duration::from_millis(500);

/// Resends a write until its outcome is known. The write must carry a request id, by which the peer
/// recognises it.
pub async fn retry_until_known<T>(send: impl AsyncFnMut() -> Result<T, ClientError>) -> Result<T, ClientError> {
    retry_while(|| true, send).await
}

/// Like [`retry_until_known`], as long as `rewind` can take the write's content back to its start.
pub(crate) async fn retry_while<T>(
    rewind: impl Fn() -> bool,
    mut send: impl AsyncFnMut() -> Result<T, ClientError>,
) -> Result<T, ClientError> {
    let may_be_told = |error: &ClientError| error.is_in_doubt() && error.may_be_asked_again();
    let mut doubt = match send().await {
        Err(error) if may_be_told(&error) => error,
        known => return known,
    };
    for tries in 1..TRIES {
        if !rewind() {
            break;
        }
        tokio::time::sleep(PAUSE * tries).await;
        match send().await {
            Err(error) if may_be_told(&error) => doubt = error,
            // A transient error now says nothing about the earlier attempt.
            Err(error) if error.may_pass() => {}
            known => return known,
        }
    }
    Err(doubt)
}

/// Removes an object under a request id, retrying while the outcome is unknown.
pub async fn remove(
    client: &Client,
    name: &ObjectName,
    condition: PutCondition,
    id: RequestId,
) -> Result<(), ClientError> {
    let conditional = condition.asked_as(id);
    retry_until_known(async || client.remove(name, conditional.clone()).await).await
}

/// A progress bar of bytes on stderr, if that is a terminal. Without a total it is a counter.
pub fn progress(total: Option<u64>) -> ProgressBar {
    if !std::io::stderr().is_terminal() {
        return ProgressBar::hidden();
    }
    let (bar, template) = match total {
        Some(total) => (ProgressBar::new(total), OF_TOTAL),
        None => (ProgressBar::no_length(), "{spinner} {msg} {bytes} {bytes_per_sec}"),
    };
    apply_style(bar, template)
}

/// The template with a known total: the message, bytes done, rate and time left.
const OF_TOTAL: &str = "{msg} {bytes}/{total_bytes} {wide_bar} {bytes_per_sec} {eta} left";

/// Gives a bar its total once that is known.
pub fn set_total(bar: &ProgressBar, total: u64) {
    bar.set_length(total);
    bar.set_style(style(OF_TOTAL));
}

/// A progress bar of objects on stderr, if that is a terminal.
pub fn object_progress(total: u64) -> ProgressBar {
    if !std::io::stderr().is_terminal() {
        return ProgressBar::hidden();
    }
    apply_style(ProgressBar::new(total), "{human_pos}/{human_len} objects {wide_bar} {per_sec} {eta} left")
}

/// A status line with a spinner on stderr, if that is a terminal.
pub fn status_line() -> ProgressBar {
    if !std::io::stderr().is_terminal() {
        return ProgressBar::hidden();
    }
    apply_style(ProgressBar::no_length(), "{spinner} {msg}")
}

fn apply_style(bar: ProgressBar, template: &str) -> ProgressBar {
    bar.enable_steady_tick(Duration::from_millis(200));
    bar.with_style(style(template))
}

fn style(template: &str) -> ProgressStyle {
    ProgressStyle::with_template(template).unwrap_or_else(|_| ProgressStyle::default_bar())
}

#[cfg(test)]
mod tests {
    use shoal_types::Error;

    use super::*;

    /// Regression: a later definite error was taken for the earlier attempt's outcome, so a write
    /// that may have been stored was reported as failed.
    #[tokio::test]
    async fn that_a_write_cannot_be_made_now_says_nothing_of_the_time_before() {
        let timeout = Error::Timeout { what: "a put".into(), ms: 1 };
        let no_quorum = Error::NoQuorum { what: "a name".into(), answered: 1, needed: 2 };
        let mut answers = vec![Ok(7), Err(no_quorum.clone().into()), Err(timeout.into())];
        assert_eq!(retry_until_known(async || answers.pop().unwrap()).await, Ok(7));
        // A definite error on the first attempt is final.
        let refused = ClientError::from(no_quorum);
        assert_eq!(retry_until_known(async || Err::<(), _>(refused.clone())).await, Err(refused));
    }
}
