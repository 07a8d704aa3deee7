//! Azure's store, with plain deletes.
//!
//! `object_store` deletes only by Blob Batch. OneLake has none, and it needs rights to the whole container.

use std::fmt;
use std::sync::Arc;

use async_trait::async_trait;
use futures::stream::BoxStream;
use futures::{StreamExt, TryStreamExt};
use object_store::azure::{AzureAuthorizer, AzureCredentialProvider, MicrosoftAzure};
use object_store::client::{HttpRequest, HttpRequestBody};
use object_store::path::Path;
use object_store::{
    CopyOptions, GetOptions, GetResult, ListResult, MultipartUpload, ObjectMeta, ObjectStore, PutMultipartOptions,
    PutOptions, PutPayload, PutResult, Result,
};
use reqwest::Method;
use url::Url;

use super::connector::Connector;
use crate::fault::Fault;

#[derive(Debug)]
pub(super) struct AzureStore {
    pub(super) inner: MicrosoftAzure,
    pub(super) container: Arc<Container>,
}

#[derive(Debug)]
pub(super) struct Container {
    pub(super) endpoint: String,
    pub(super) account: String,
    pub(super) name: String,
    /// `None` if requests are anonymous.
    pub(super) credentials: Option<AzureCredentialProvider>,
    pub(super) connector: Connector,
}

impl Container {
    async fn delete(&self, path: &Path) -> Result<(), Fault> {
        let no_url = || Fault::Other(format!("'{}' is no URL of an account", self.endpoint));
        let mut url = Url::parse(&self.endpoint).map_err(|_| no_url())?;
        url.path_segments_mut().map_err(|()| no_url())?.pop_if_empty().push(&self.name).extend(path.parts());
        let mut request = HttpRequest::new(HttpRequestBody::empty());
        *request.method_mut() = Method::DELETE;
        *request.uri_mut() = url.as_str().parse().map_err(|_| no_url())?;
        if let Some(credentials) = &self.credentials {
            let credential = credentials.get_credential().await?;
            AzureAuthorizer::new(&credential, &self.account).try_authorize(&mut request)?;
        }
        self.connector.send(request).await.map(drop)
    }
}

#[async_trait]
impl ObjectStore for AzureStore {
    fn delete_stream(&self, paths: BoxStream<'static, Result<Path>>) -> BoxStream<'static, Result<Path>> {
        let container = self.container.clone();
        let delete = move |path: Path| {
            let container = container.clone();
            async move {
                container.delete(&path).await?;
                Ok::<_, object_store::Error>(path)
            }
        };
        paths.and_then(delete).boxed()
    }

    async fn put_opts(&self, path: &Path, payload: PutPayload, options: PutOptions) -> Result<PutResult> {
        self.inner.put_opts(path, payload, options).await
    }

    async fn put_multipart_opts(&self, path: &Path, options: PutMultipartOptions) -> Result<Box<dyn MultipartUpload>> {
        self.inner.put_multipart_opts(path, options).await
    }

    async fn get_opts(&self, path: &Path, options: GetOptions) -> Result<GetResult> {
        self.inner.get_opts(path, options).await
    }

    fn list(&self, prefix: Option<&Path>) -> BoxStream<'static, Result<ObjectMeta>> {
        self.inner.list(prefix)
    }

    async fn list_with_delimiter(&self, prefix: Option<&Path>) -> Result<ListResult> {
        self.inner.list_with_delimiter(prefix).await
    }

    async fn copy_opts(&self, from: &Path, to: &Path, options: CopyOptions) -> Result<()> {
        self.inner.copy_opts(from, to, options).await
    }
}

impl fmt::Display for AzureStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.inner)
    }
}
