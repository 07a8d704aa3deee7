//! [`Remote`] implements the [`RemoteStores`] port.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use futures::future::{BoxFuture, FutureExt};
use futures::stream::{self, StreamExt};
use shoal_ports::{ByteStream, CredentialSource, RemoteFolder, RemoteStores};
use shoal_types::{Credential, Error, RemoteFile, RemoteStats, Result, shown_url};

use crate::context::Context;
use crate::location::{Location, Service};
use crate::reader::RangeReader;
use crate::stores::{Stores, probe_beside};
use crate::threads::run;
use crate::web::Web;
use crate::{Dialer, RemoteConfig, check_credential};

/// The size of the pieces of a stream.
const PIECE_BYTES: u64 = 1 << 20;

/// The longest file that is read into memory whole.
const WHOLE_BYTES_MAX: u64 = 2 << 30;

/// Reaches files by URL. It is cheap to create and to clone, and starts nothing until it is used.
#[derive(Clone)]
pub struct Remote {
    pub(crate) context: Arc<Context>,
    pub(crate) stores: Arc<Stores>,
    pub(crate) web: Arc<Web>,
}

impl Remote {
    /// Fails if an allowed prefix is not valid.
    pub fn new(config: RemoteConfig) -> Result<Arc<Self>> {
        let context = Arc::new(Context::new(config)?);
        let (stores, web) = (Arc::new(Stores::new(context.clone())), Arc::new(Web::new(context.clone())));
        Ok(Arc::new(Self { context, stores, web }))
    }

    /// Reaches brokers and web hooks, with the same guard and credentials.
    pub fn dialer(&self) -> Dialer {
        Dialer(self.context.clone())
    }

    /// The location of a URL that is to be listed or written, which the web cannot be.
    fn locate_in_store(&self, url: &str, done: &str) -> Result<Location> {
        let location = self.context.guard.locate(url)?;
        if location.service == Service::Web {
            return Err(Error::invalid(
                format!("'{}' cannot be {done}: a web URL names one file to read", shown_url(url)),
                "for a bucket, use its s3://, az:// or gs:// URL",
            ));
        }
        Ok(location)
    }

    fn locate_written(&self, url: &str) -> Result<Location> {
        let location = self.locate_in_store(url, "written")?;
        if location.key.is_empty() || url.ends_with('/') {
            return Err(Error::invalid(format!("'{}' is a folder", shown_url(url)), "name a file in it"));
        }
        Ok(location)
    }
}

impl RemoteStores for Remote {
    fn check(&self, url: &str) -> Result<()> {
        self.context.guard.locate(url).map(drop)
    }

    fn head(&self, url: &str) -> BoxFuture<'static, Result<Option<RemoteFile>>> {
        let (remote, location) = (self.clone(), self.context.guard.locate(url));
        run(async move {
            let location = location?;
            match location.service {
                Service::Web => remote.web.head(&location).await,
                _ => remote.stores.head(&location).await,
            }
        })
    }

    fn list(&self, folder: &str, after: Option<&str>) -> BoxFuture<'static, Result<Vec<RemoteFile>>> {
        let (stores, folder) = (self.stores.clone(), self.locate_in_store(folder, "listed"));
        let after = after.map(str::to_owned);
        run(async move { stores.list(&folder?, after.as_deref()).await })
    }

    fn list_folder(&self, folder: &str) -> BoxFuture<'static, Result<RemoteFolder>> {
        let (stores, folder) = (self.stores.clone(), self.locate_in_store(folder, "listed"));
        run(async move { stores.list_folder(&folder?).await })
    }

    fn read(&self, file: &RemoteFile, range: Range<u64>) -> BoxFuture<'static, Result<Bytes>> {
        let reader = RangeReader::new(self.clone(), file.clone(), range);
        run(async move { reader?.read(u64::MAX).await })
    }

    fn stream(&self, file: &RemoteFile) -> ByteStream {
        let reader = RangeReader::new(self.clone(), file.clone(), 0..file.bytes);
        stream::try_unfold(reader, |reader| {
            run(async move {
                let mut reader = reader?;
                let piece = reader.read(PIECE_BYTES).await?;
                Ok((!piece.is_empty()).then_some((piece, Ok(reader))))
            })
        })
        .boxed()
    }

    fn call(&self, url: &str) -> BoxFuture<'static, Result<(u16, Bytes)>> {
        let (web, location) = (self.web.clone(), self.context.guard.locate(url));
        run(async move { web.call(&location?).await })
    }

    fn get(&self, url: &str) -> BoxFuture<'static, Result<Option<(RemoteFile, Bytes)>>> {
        let (remote, location) = (self.clone(), self.context.guard.locate(url));
        run(async move {
            let location = location?;
            let found = match location.service {
                Service::Web => remote.web.get(&location).await?,
                _ => remote.stores.get(&location).await?,
            };
            let Some((file, body)) = found else { return Ok(None) };
            if file.bytes > WHOLE_BYTES_MAX {
                return Err(Error::invalid(format!("'{}' is longer than 2 GiB", shown_url(&file.url)), ""));
            }
            let bytes =
                RangeReader::new(remote, file.clone(), 0..file.bytes)?.starting_with(body).read(u64::MAX).await?;
            Ok(Some((file, bytes)))
        })
    }

    fn create(&self, url: &str, content: Bytes) -> BoxFuture<'static, Result<bool>> {
        let (stores, location) = (self.stores.clone(), self.locate_written(url));
        run(async move { stores.create(&location?, content).await })
    }

    fn check_create(&self, url: &str) -> BoxFuture<'static, Result<()>> {
        let probe = self.locate_written(url).and_then(|_| self.locate_written(&probe_beside(url)));
        let stores = self.stores.clone();
        run(async move { stores.check_create(&probe?).await })
    }

    fn replace(&self, url: &str, content: Bytes) -> BoxFuture<'static, Result<()>> {
        let (stores, location) = (self.stores.clone(), self.locate_written(url));
        run(async move { stores.replace(&location?, content.into()).await.map(drop) })
    }

    fn upload(&self, url: &str, content: ByteStream) -> BoxFuture<'static, Result<RemoteFile>> {
        let (stores, location) = (self.stores.clone(), self.locate_written(url));
        async move { stores.upload(location?, content).await }.boxed()
    }

    fn copy(&self, file: &RemoteFile, to: &str) -> BoxFuture<'static, Result<()>> {
        let (remote, file, to) = (self.clone(), file.clone(), self.locate_written(to));
        run(async move {
            let (from, to) = (remote.context.guard.locate(&file.url)?, to?);
            if !remote.stores.copy(&file, &from, &to).await? {
                let content = remote.stream(&file);
                remote.stores.upload(to, content).await?;
            }
            Ok(())
        })
    }

    fn delete(&self, url: &str) -> BoxFuture<'static, Result<()>> {
        let (stores, location) = (self.stores.clone(), self.locate_written(url));
        run(async move { stores.delete(&location?).await })
    }

    fn stats(&self) -> RemoteStats {
        self.context.http.stats()
    }

    fn check_credential(&self, credential: &Credential) -> Result<()> {
        check_credential(credential)
    }

    fn use_credentials(&self, source: Option<Arc<dyn CredentialSource>>) {
        self.context.use_credentials(source);
    }
}
