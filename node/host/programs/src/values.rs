//! The results that processes leave on this machine for later calls of their client, as files `OWNER/VALUE`.

use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use bytes::Bytes;
use futures::{StreamExt, stream};
use shoal_ports::ByteStream;
use shoal_types::{Error, RequestId};
use tokio::task::spawn_blocking;

use crate::folder::remove_tree;

/// The values of a client go once it has been silent for so long.
const SILENCE_MAX: Duration = Duration::from_secs(600);
const SWEEP_INTERVAL: Duration = Duration::from_secs(60);

const PIECE_BYTES: usize = 1 << 20;

#[derive(Debug, Clone)]
pub(crate) struct Values(pub(crate) PathBuf);

impl Values {
    pub(crate) fn read(&self, owner: RequestId, value: RequestId) -> ByteStream {
        let path = self.0.join(format!("{owner}/{value}"));
        let next = move |file: Option<File>| {
            let (file, mut piece) = (file.map_or_else(|| File::open(&path), Ok)?, Vec::with_capacity(PIECE_BYTES));
            (&file).take(PIECE_BYTES as u64).read_to_end(&mut piece)?;
            io::Result::Ok((!piece.is_empty()).then(|| (Bytes::from(piece), Some(file))))
        };
        let pieces = stream::try_unfold(None, move |file| {
            let next = next.clone();
            async move {
                let piece = spawn_blocking(move || next(file)).await.map_err(|_| Error::Cancelled)?;
                piece.map_err(|error| Error::not_found(format!("the value {value} cannot be read: {error}"), ""))
            }
        });
        pieces.boxed()
    }

    pub(crate) async fn release(self, owner: RequestId, released: Option<Vec<RequestId>>) {
        let folder = self.0.join(owner.to_string());
        // Most peers have none of them.
        let _ = spawn_blocking(move || {
            let Some(released) = released else { return remove_tree(&folder) };
            released.iter().for_each(|value| _ = fs::remove_file(folder.join(value.to_string())));
            let _ = File::open(&folder).and_then(|folder| folder.set_modified(SystemTime::now()));
        })
        .await;
    }

    pub(crate) async fn sweep_periodically(self) {
        loop {
            tokio::time::sleep(SWEEP_INTERVAL).await;
            let dir = self.0.clone();
            let _ = spawn_blocking(move || sweep(&dir)).await;
        }
    }
}

fn sweep(dir: &Path) -> io::Result<()> {
    for folder in fs::read_dir(dir)?.flatten() {
        let silence = folder.metadata().and_then(|it| it.modified()).ok().and_then(|time| time.elapsed().ok());
        if silence > Some(SILENCE_MAX) {
            remove_tree(&folder.path());
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_sweep_takes_the_values_of_silent_clients_only() {
        let (dir, ids) = (tempfile::tempdir().unwrap(), [1, 2].map(|byte| RequestId::from_bytes([byte; 16])));
        let values = Values(dir.path().into());
        for id in ids {
            let folder = dir.path().join(id.to_string());
            fs::create_dir(&folder).and_then(|()| fs::write(folder.join(id.to_string()), "tea")).unwrap();
            File::open(folder).unwrap().set_modified(SystemTime::now() - 2 * SILENCE_MAX).unwrap();
        }
        values.clone().release(ids[0], Some(Vec::new())).await;
        sweep(dir.path()).unwrap();
        assert_eq!(values.read(ids[0], ids[0]).collect::<Vec<_>>().await, [Ok(Bytes::from("tea"))]);
        assert!(values.read(ids[1], ids[1]).next().await.unwrap().is_err());
    }
}
