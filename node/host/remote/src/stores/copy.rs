//! Copies a file within its bucket, without fetching it.

use object_store::ObjectStoreExt;
use object_store::path::Path;
use shoal_types::{RemoteFile, Result};

use super::{Stores, is_version};
use crate::fault::Fault;
use crate::location::{Location, Service};

/// The longest file that a server is asked to copy. It sends nothing meanwhile, so a longer copy would time out.
const COPY_BYTES_MAX: u64 = 1 << 30;

impl Stores {
    /// Returns `false` if the server cannot make this copy.
    pub(crate) async fn copy(&self, file: &RemoteFile, from: &Location, to: &Location) -> Result<bool> {
        // HDFS has no copy, and Azure's may return before it is made.
        let is_possible = matches!(from.service, Service::S3 | Service::Google)
            && (from.service, &from.bucket) == (to.service, &to.bucket)
            && from.key != to.key
            && file.bytes <= COPY_BYTES_MAX
            && self.context.settings(from).await? == self.context.settings(to).await?;
        let Some(source) = &Path::parse(&from.key).ok().filter(|_| is_possible) else { return Ok(false) };
        self.with("write", to, |store, target| async move {
            let copied = match store.head(source).await {
                Ok(meta) if is_version(file, &meta) => store.copy(source, &target).await,
                Ok(_) => return Err(Fault::from(file.changed())),
                Err(error) => Err(error),
            };
            match copied.map_err(Fault::from) {
                Ok(()) => Ok(true),
                Err(Fault::Missing) => Err(file.changed().into()),
                Err(Fault::Refused(refusal)) if refusal.code == "NotImplemented" => Ok(false),
                Err(fault) => Err(fault),
            }
        })
        .await
    }
}
