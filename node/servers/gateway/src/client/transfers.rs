//! Files outside the mesh: list them, and have peers copy them.

use reqwest::Method;
use shoal_types::RemoteFile;

use super::{Client, ProgressStream, Result};
use crate::routes::{RemoteListRequest, TransferRequest};
use crate::view::{TransferProgressView, TransferView};

impl Client {
    /// Has some peer copy one file. Each side is a URL or the name of an object.
    pub async fn transfer(&self, from: &str, to: &str) -> Result<ProgressStream<TransferProgressView, TransferView>> {
        let body = TransferRequest { from: from.to_owned(), to: to.to_owned() };
        let response = self.send(self.request(Method::POST, self.url(&["transfers"])).json(&body)).await?;
        Ok(self.progress_stream(response))
    }

    /// The file at `url` if there is one, or with `recursive` all files below it.
    pub async fn remote_files(&self, url: &str, recursive: bool) -> Result<Vec<RemoteFile>> {
        let body = RemoteListRequest { url: url.to_owned(), recursive };
        let response = self.send(self.request(Method::POST, self.url(&["transfers", "list"])).json(&body)).await?;
        let mut files = Vec::new();
        self.progress_stream::<Vec<RemoteFile>, usize>(response).report(|line| files.extend_from_slice(line)).await?;
        Ok(files)
    }
}
