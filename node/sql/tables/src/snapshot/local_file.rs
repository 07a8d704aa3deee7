//! Reads ranges of local files: at once from the system's cache, and else on a thread that may block.
//!
//! Handing a read to another thread takes longer than copying a column, and leaves its bytes in another core's cache.

use std::fs::File;
use std::ops::Range;
use std::os::unix::fs::FileExt;

use bytes::Bytes;
use shoal_types::{Error, Result};

use super::modified_ns;

/// A longer range would keep other tasks from the thread for too long.
const AT_ONCE_BYTES_MAX: u64 = 16 << 20;

/// Reads a range of the file called `name`. Fails if the file has changed since it had this `version`.
pub(super) async fn read(path: &str, name: &str, version: u128, range: Range<u64>) -> Result<Bytes> {
    let complain = |what: String| Error::BadData {
        object: name.into(),
        what,
        hint: "run the query again once nobody changes the file".into(),
    };
    if modified_ns(path)? != version {
        return Err(complain("the file was changed while the query ran".into()));
    }
    let file = File::open(path).map_err(|error| complain(format!("cannot be opened: {error}")))?;
    let length = range.end - range.start;
    let mut bytes = vec![0; length as usize];
    let cached = if length <= AT_ONCE_BYTES_MAX { read_cached(&file, &mut bytes, range.start) } else { 0 };
    if cached == bytes.len() {
        tokio::task::consume_budget().await;
        return Ok(bytes.into());
    }
    let rest = move || file.read_exact_at(&mut bytes[cached..], range.start + cached as u64).map(|()| bytes.into());
    let read = tokio::task::spawn_blocking(rest).await;
    read.map_err(|error| Error::bug(format!("reading a file was interrupted: {error}")))?.map_err(|error| {
        complain(match error.kind() {
            std::io::ErrorKind::UnexpectedEof => "it ends too early".into(),
            _ => format!("cannot be read: {error}"),
        })
    })
}

/// Reads as many bytes as it can without waiting for a disk, and returns their number.
#[cfg(target_os = "linux")]
fn read_cached(file: &File, bytes: &mut [u8], start: u64) -> usize {
    use rustix::io::{ReadWriteFlags, preadv2};
    preadv2(file, &mut [std::io::IoSliceMut::new(bytes)], start, ReadWriteFlags::NOWAIT).unwrap_or(0)
}

#[cfg(not(target_os = "linux"))]
fn read_cached(_: &File, _: &mut [u8], _: u64) -> usize {
    0
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_range_is_whole_whether_it_is_cached_or_not() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let (path, all) =
            (file.path().to_str().unwrap(), (0..200_000_u32).flat_map(u32::to_le_bytes).collect::<Vec<_>>());
        std::fs::write(path, &all).unwrap();
        file.as_file().sync_all().unwrap();
        #[cfg(target_os = "linux")]
        rustix::fs::fadvise(file.as_file(), 400_000, None, rustix::fs::Advice::DontNeed).unwrap();
        let version = modified_ns(path).unwrap();
        for _ in 0..2 {
            assert!(read(path, "f", version, 7..799_999).await.unwrap() == all[7..799_999]);
        }
        assert!(read(path, "f", version, 7..800_001).await.unwrap_err().to_string().contains("ends too early"));
        assert!(read(path, "f", version + 1, 0..1).await.unwrap_err().to_string().contains("was changed"));
    }
}
