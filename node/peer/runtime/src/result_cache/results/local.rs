//! Without a mesh, results are files in a hidden folder of the working directory. Each ends with its hash.

use bytes::BytesMut;
use futures::{StreamExt, TryStreamExt, stream};
use shoal_ports::{ByteStream, TableStore};
use shoal_types::{Error, Result, ResultKey};

use super::{EXPIRE_AFTER_MS, RENEW_AFTER_MS, Usage};

const FOLDER: &str = ".shoal-results";

pub(super) const BUDGET_BYTES: u64 = 16 << 30;

/// A file is written and read whole.
const RESULT_BYTES_MAX: usize = 256 << 20;

pub(super) async fn find(files: &dyn TableStore, key: ResultKey, now_ms: u64) -> Result<Option<ByteStream>> {
    let name = format!("{FOLDER}/{key}");
    let Some(file) = files.find(&name).await? else { return Ok(None) };
    let (age_ms, content) = (now_ms.saturating_sub(file.modified_ms), files.read(&file).await?);
    let result = content.slice(..content.len().saturating_sub(blake3::OUT_LEN));
    if age_ms >= EXPIRE_AFTER_MS || !content.ends_with(blake3::hash(&result).as_bytes()) {
        return Ok(None);
    }
    if age_ms >= RENEW_AFTER_MS
        && let Err(error) = files.replace(&name, content).await
    {
        tracing::debug!(%error, %key, "a kept result could not be renewed");
    }
    Ok(Some(stream::iter([Ok(result)]).boxed()))
}

/// Returns the size of the result.
pub(super) async fn keep(files: &dyn TableStore, key: ResultKey, mut body: ByteStream) -> Result<u64> {
    let mut content = BytesMut::new();
    while let Some(piece) = body.try_next().await? {
        if content.len() + piece.len() > RESULT_BYTES_MAX {
            return Err(Error::invalid(format!("without a mesh, it may have {} MiB", RESULT_BYTES_MAX >> 20), ""));
        }
        content.extend_from_slice(&piece);
    }
    let (hash, bytes) = (blake3::hash(&content), content.len() as u64);
    content.extend_from_slice(hash.as_bytes());
    files.replace(&format!("{FOLDER}/{key}"), content.freeze()).await?;
    Ok(bytes)
}

/// Returns the date of the newest result that had to make room.
pub(super) async fn sweep(files: &dyn TableStore, now_ms: u64) -> Result<Option<u64>> {
    let (mut results, mut usage) = (files.list(FOLDER, None).await?, Usage::default());
    results.retain(|it| it.file.name.rsplit('/').next().is_some_and(|name| name.parse::<ResultKey>().is_ok()));
    let (live, mut unwanted): (Vec<_>, Vec<_>) =
        results.into_iter().partition(|file| usage.admit(file.modified_ms, file.bytes, now_ms));
    let until_ms = usage.evicted_until_ms(BUDGET_BYTES);
    unwanted.extend(live.into_iter().filter(|file| Some(file.modified_ms) <= until_ms));
    for file in &unwanted {
        files.remove(file).await?;
    }
    Ok(until_ms)
}
