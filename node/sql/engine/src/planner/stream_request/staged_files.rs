//! Publishes the plain files of a micro-batch, once its checkpoint has named the attempt that counts.

use bytes::Bytes;
use shoal_types::{Error, Result, shown_url};

use super::STREAM_FOLDER;
use crate::catalog::Catalog;
use crate::planner::output_guard::OutputChange;

impl Catalog<'_> {
    pub(super) async fn open_sink_folder(&self, folder: &str) -> Result<()> {
        self.planning.check_write(folder)?;
        OutputChange::AddToFolder.check(folder, self.planning).await?;
        self.refuse_sink_of_spark(folder, "write to a new folder").await?;
        self.store()?.create(&format!("{folder}/_SUCCESS"), Bytes::new()).await.map(drop)
    }

    pub(super) async fn refuse_sink_of_spark(&self, folder: &str, remedy: &str) -> Result<()> {
        if self.store()?.list(&format!("{folder}/_spark_metadata"), None).await?.is_empty() {
            return Ok(());
        }
        let what = format!("a stream of Spark writes '{}', and its log says which files count", shown_url(folder));
        Err(Error::invalid(what, remedy))
    }

    /// Attempts are named so that later ones sort last. The files of earlier ones are removed.
    pub(super) async fn publish_staged(&self, folder: &str, query: &str, attempt: &str) -> Result<()> {
        let (store, staging) = (self.store()?, format!("/{STREAM_FOLDER}/{query}"));
        let staged = store.list(&format!("{folder}{staging}"), None).await?;
        if !staged.is_empty() {
            OutputChange::AddToFolder.check(folder, self.planning).await?;
        }
        for file in &staged {
            let below = file.file.name.rsplit_once(&format!("{staging}/")).and_then(|(_, below)| below.split_once('/'));
            let Some((owner, path)) = below.filter(|(owner, _)| *owner <= attempt) else { continue };
            let (partition, name) = path.split_at(path.rfind('/').map_or(0, |at| at + 1));
            if let Some(rest) = name.strip_prefix("part-").filter(|_| owner == attempt) {
                store.copy(file, &format!("{folder}/{partition}part-{attempt}-{query}-{rest}")).await?;
            }
            store.remove(file).await?;
        }
        Ok(())
    }
}
