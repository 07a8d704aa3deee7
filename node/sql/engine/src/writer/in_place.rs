//! Writes the files of a table in another store under their final names, so that no peer has to copy them.
//!
//! Only the log makes a file part of the table. Those of lost attempts stay until `VACUUM`.

use std::sync::Arc;

use futures::future::BoxFuture;
use futures::{FutureExt, StreamExt, TryStreamExt, stream};
use shoal_delta::DeltaLog;
use shoal_exec::programs::ProgramRunner;
use shoal_ports::{ByteStream, TableStore};
use shoal_types::{Error, Manifest, Result, is_remote_url};

use super::commit::FILES_AT_ONCE;
use super::files::WrittenFile;

/// Uploads a file of the table in `folder`, unless its store could take no commit.
pub(super) fn upload(
    runner: &ProgramRunner,
    folder: &str,
    path: &str,
    content: ByteStream,
) -> BoxFuture<'static, Result<Manifest>> {
    let log = runner.io.table_store().map(|store| DeltaLog::new(store, folder));
    let (io, url) = (Arc::clone(&runner.io), format!("{folder}/{path}"));
    async move {
        if let Some(log) = log {
            log.check_store().await?;
        }
        io.upload(url, content).await
    }
    .boxed()
}

/// Fails if a file that was written in place is gone. A forced `VACUUM` deletes those of a write under way.
pub(super) async fn check_present(store: &Arc<dyn TableStore>, folder: &str, files: &[WrittenFile]) -> Result<()> {
    if !is_remote_url(folder) {
        return Ok(());
    }
    let check = |file: &WrittenFile| {
        let name = format!("{folder}/{}", file.file.path);
        store.find(&name).map(move |found| {
            found?.map(drop).ok_or_else(|| {
                let what = format!("'{name}' was removed before it was committed, as by a VACUUM with FORCE");
                Error::invalid(what, "nothing was changed; run the statement again")
            })
        })
    };
    let checks: Vec<_> = files.iter().map(check).collect();
    stream::iter(checks).buffer_unordered(FILES_AT_ONCE).try_collect().await
}
