//! Other stores: transfers, credentials and the cache.

use futures::stream::BoxStream;
use shoal_types::{
    Credential, CredentialSummary, Location, RemoteFile, Result, Transfer, TransferUpdate, is_remote_url,
};

use super::Peer;
use crate::remote::RemoteCacheUsage;

impl Peer {
    /// Has some live peer copy one file from or to a URL. Dropping the stream ends that, and so does the end of the
    /// caller's key.
    ///
    /// # Errors
    /// [`Error::Invalid`] if this peer's owner does not allow a URL of it.
    pub fn transfer(&self, transfer: Transfer) -> Result<BoxStream<'static, Result<TransferUpdate>>> {
        self.check_read(place_of(&transfer.from))?;
        self.check_write("transfer", place_of(&transfer.to))?;
        Ok(self.while_key_lasts(self.services.transfers.start(transfer)?))
    }

    /// The file at `url` if there is one, or with `recursive` all files below it.
    pub async fn remote_files(&self, url: &str, recursive: bool) -> Result<Vec<RemoteFile>> {
        self.check_read(place_of_url(url))?;
        self.services.transfers.list(url, recursive).await
    }

    /// The mesh's credentials for other stores, without their values.
    pub async fn credentials(&self) -> Result<Vec<CredentialSummary>> {
        self.caller.check_admin("list credentials")?;
        Ok(self.services.read_credentials().await?.0.iter().map(Credential::summary).collect())
    }

    /// Adds a credential. Every peer uses it once this has returned, which takes a second.
    ///
    /// # Errors
    /// [`Error::Invalid`] if it is incomplete, or if its name is taken and it `replaces` none.
    pub async fn add_credential(&self, credential: Credential, replaces: bool) -> Result<()> {
        self.check_admin(&format!("add the credential '{}'", credential.name))?;
        self.services.add_credential(credential, replaces).await
    }

    /// Removes a credential; [`Error::NotFound`] if there is none of this name.
    pub async fn remove_credential(&self, name: &str) -> Result<()> {
        self.check_admin(&format!("remove the credential '{name}'"))?;
        self.services.remove_credential(name).await
    }

    /// The memory that this peer's share of remote files takes, and may take.
    pub fn remote_cache(&self) -> RemoteCacheUsage {
        self.services.remote_blocks.cache.usage()
    }

    /// Sets how much memory this peer's share of remote files may take.
    pub fn limit_remote_cache(&self, bytes_max: u64) {
        self.services.remote_blocks.cache.limit(bytes_max);
    }

    /// Sets how much memory all uploads through this peer may take together. What does not fit waits on disk.
    pub fn limit_upload_memory(&self, bytes_max: u64) {
        self.services.objects.limit_upload_memory(bytes_max);
    }
}

fn place_of(location: &Location) -> &str {
    match location {
        Location::Object(name) => name.as_str(),
        Location::Url(url) => place_of_url(url),
    }
}

/// A text that is no URL must not pass for a name in one of the caller's buckets. The empty place is in none.
fn place_of_url(url: &str) -> &str {
    if is_remote_url(url) { url } else { "" }
}
