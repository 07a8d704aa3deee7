//! Reads, lists and writes the stores that `object_store` speaks to.

mod assumed_role;
mod azure;
mod clients;
mod conditional_put;
mod connector;
mod copy;
#[cfg(feature = "hdfs")]
mod hdfs;
mod listing;
mod odd_keys;
mod upload;

use std::collections::{HashMap, HashSet};
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream};
use object_store::path::Path;
use object_store::{GetOptions, ObjectMeta, ObjectStore, ObjectStoreExt, PutMode, PutPayload, PutResult};
use parking_lot::Mutex;
use reqwest::StatusCode;
use shoal_types::{RemoteFile, Result};
use tokio::sync::OnceCell;

pub(crate) use self::conditional_put::probe_beside;
use crate::body::Body;
use crate::context::Context;
use crate::credentials::Settings;
use crate::fault::{Fault, Refusal};
use crate::location::{Location, Service};

/// The clients that are kept. Beyond it all are dropped, and made again as needed.
const KEPT_MAX: usize = 256;

/// Marks the version of a file whose store gives no ETag.
const BY_TIME: &str = "time:";

type Store = Arc<dyn ObjectStore>;

/// Everything that a client is built from.
#[derive(Clone, PartialEq, Eq, Hash)]
struct Target {
    service: Service,
    host: String,
    bucket: String,
    settings: Settings,
}

/// The client of a target, and what it has learned from the server's refusals.
#[derive(Default)]
struct Client {
    store: OnceCell<Store>,
    region: Option<String>,
    /// A bucket with Object Lock needs a checksum with each upload, while some other stores reject one.
    sends_checksums: bool,
}

pub(crate) struct Stores {
    context: Arc<Context>,
    clients: Mutex<HashMap<Target, Arc<Client>>>,
    /// The targets that are known to honour conditional puts.
    checked: Mutex<HashSet<Target>>,
}

impl Stores {
    pub(crate) fn new(context: Arc<Context>) -> Self {
        Self { context, clients: Mutex::default(), checked: Mutex::default() }
    }

    pub(crate) async fn head(&self, location: &Location) -> Result<Option<RemoteFile>> {
        if location.key.is_empty() || location.url.ends_with('/') {
            return Ok(None);
        }
        self.with("read", location, |store, path| async move {
            let found = match store.head(&path).await.map_err(Fault::from) {
                // The answer to HEAD has no body to say why.
                Err(Fault::Refused(refusal)) if refusal.code.is_empty() && !refusal.is_transient() => {
                    store.get(&path).await.map(|got| got.meta).map_err(Fault::from)
                }
                found => found,
            };
            Ok(unless_missing(found)?.map(|meta| file_of(location, &meta)))
        })
        .await
    }

    /// The current version of a file, and its bytes.
    pub(crate) async fn get(&self, location: &Location) -> Result<Option<(RemoteFile, Body)>> {
        if location.key.is_empty() || location.url.ends_with('/') {
            return Ok(None);
        }
        self.with("read", location, |store, path| async move {
            let Some(got) = unless_missing(store.get(&path).await.map_err(Fault::from))? else { return Ok(None) };
            let file = file_of(location, &got.meta);
            let body = got.into_stream().map_err(Fault::from).boxed();
            Ok(Some((file.clone(), checked_afterwards(body, location, store, path, file))))
        })
        .await
    }

    /// A range of this version of a file. The range is within the file, and not empty.
    pub(crate) async fn open(&self, location: &Location, file: &RemoteFile, range: Range<u64>) -> Result<Body> {
        let if_match = match file.version.as_str() {
            version if version.is_empty() || version.starts_with(BY_TIME) || version.starts_with("W/") => None,
            version if location.service == Service::Hdfs => Some(version.to_owned()),
            version => Some(format!("\"{version}\"")),
        };
        let options = &GetOptions { if_match, range: Some(range.into()), ..GetOptions::default() };
        self.with("read", location, |store, path| async move {
            match store.get_opts(&path, options.clone()).await.map_err(Fault::from) {
                // Not every server heeds `If-Match`.
                Ok(got) if is_version(file, &got.meta) => {
                    let body = got.into_stream().map_err(Fault::from).boxed();
                    Ok(checked_afterwards(body, location, store, path, file.clone()))
                }
                Ok(_)
                | Err(Fault::Missing | Fault::Refused(Refusal { status: StatusCode::RANGE_NOT_SATISFIABLE, .. })) => {
                    Err(Fault::Changed)
                }
                Err(fault) => Err(fault),
            }
        })
        .await
    }

    pub(crate) async fn create(&self, location: &Location, content: Bytes) -> Result<bool> {
        let content = &content;
        self.with("write", location, |store, path| async move {
            match store.put_opts(&path, content.clone().into(), PutMode::Create.into()).await.map_err(Fault::from) {
                Ok(_) => {
                    self.count_written(content.len());
                    Ok(true)
                }
                Err(Fault::Exists | Fault::Changed) => Ok(false),
                Err(fault) => Err(fault),
            }
        })
        .await
    }

    pub(crate) async fn replace(&self, location: &Location, content: PutPayload) -> Result<PutResult> {
        let content = &content;
        self.with("write", location, |store, path| async move {
            let put = store.put(&path, content.clone()).await?;
            self.count_written(content.content_length());
            Ok(put)
        })
        .await
    }

    pub(crate) async fn delete(&self, location: &Location) -> Result<()> {
        self.with("remove", location, |store, path| async move {
            unless_missing(store.delete(&path).await.map_err(Fault::from)).map(drop)
        })
        .await
    }

    fn count_written(&self, bytes: usize) {
        self.context.http.written_bytes.fetch_add(bytes as u64, Ordering::Relaxed);
    }

    /// Runs `work` on the client of a location, and again if its bucket is in another region or needs checksums.
    async fn with<T, F>(&self, verb: &str, location: &Location, work: impl Fn(Store, Path) -> F) -> Result<T>
    where
        F: Future<Output = Result<T, Fault>>,
    {
        let target = self.target(location).await?;
        let explain = |fault: Fault| fault.explain(verb, location, &target.settings);
        let path = Path::parse(&location.key).map_err(|error| explain(Fault::Other(error.to_string())))?;
        if target.service == Service::Hdfs {
            self.context.http.requests.fetch_add(1, Ordering::Relaxed);
        }
        let (mut client, mut has_moved) = (self.client(&target, None), false);
        let mut refusal_without_checksum = None;
        loop {
            let region = client.region.as_deref().or(target.settings.get("region")).unwrap_or("us-east-1");
            let connect = || clients::connect(&self.context, &target, region, client.sends_checksums);
            let store = client.store.get_or_try_init(connect).await.map_err(explain)?.clone();
            let may_add_checksum = verb == "write" && target.service == Service::S3 && !client.sends_checksums;
            match (work(store, path.clone()).await, refusal_without_checksum.take()) {
                // The checksum did not help, so the first refusal has the cause.
                (Err(Fault::Refused(_)), Some(first)) => return Err(explain(Fault::Refused(first))),
                (Ok(done), Some(_)) => {
                    self.clients.lock().insert(target.clone(), client);
                    return Ok(done);
                }
                (Err(Fault::Refused(Refusal { region: Some(told), .. })), _) if told != region && !has_moved => {
                    (client, has_moved) = (self.client(&target, Some(told)), true);
                }
                (Err(Fault::Refused(refusal)), _) if may_add_checksum && refusal.may_lack_checksum() => {
                    refusal_without_checksum = Some(refusal);
                    let region = client.region.clone();
                    client = Arc::new(Client { store: OnceCell::new(), region, sends_checksums: true });
                }
                (outcome, _) => return outcome.map_err(explain),
            }
        }
    }

    async fn target(&self, location: &Location) -> Result<Target> {
        let settings = self.context.settings(location).await?;
        Ok(Target { service: location.service, host: location.host.clone(), bucket: location.bucket.clone(), settings })
    }

    /// The client of a target; a new one if it is to use another region.
    fn client(&self, target: &Target, region: Option<String>) -> Arc<Client> {
        let mut clients = self.clients.lock();
        if let Some(client) = clients.get(target).filter(|client| region.is_none() || client.region == region) {
            return client.clone();
        }
        if clients.len() >= KEPT_MAX {
            clients.clear();
        }
        let client = Arc::new(Client { region, ..Client::default() });
        clients.insert(target.clone(), client.clone());
        client
    }
}

/// HDFS looks at a file and then opens it, so the version is checked once more after the last byte.
fn checked_afterwards(body: Body, location: &Location, store: Store, path: Path, file: RemoteFile) -> Body {
    if location.service != Service::Hdfs {
        return body;
    }
    let location = location.clone();
    let check = async move {
        match store.head(&path).await.map_err(Fault::from) {
            Ok(meta) if is_version(&file, &meta) => Ok(Bytes::new()),
            Ok(_) | Err(Fault::Missing) => Err(Fault::Changed),
            Err(fault) => Err(fault.explain("read", &location, &Settings::default()).into()),
        }
    };
    body.chain(stream::once(check)).boxed()
}

fn unless_missing<T>(outcome: Result<T, Fault>) -> Result<Option<T>, Fault> {
    match outcome {
        Err(Fault::Missing) => Ok(None),
        outcome => outcome.map(Some),
    }
}

/// A file in the bucket of `location`, spelled as that is.
fn file_of(location: &Location, meta: &ObjectMeta) -> RemoteFile {
    RemoteFile {
        url: format!("{}{}", location.base, meta.location),
        bytes: meta.size,
        version: meta.e_tag.as_deref().map_or_else(|| version_by_time(meta), version_by_etag),
        modified_ms: u64::try_from(meta.last_modified.timestamp_millis()).unwrap_or(0),
    }
}

/// Azure quotes an ETag in headers and not in listings.
fn version_by_etag(etag: &str) -> String {
    etag.replace('"', "")
}

/// Headers give the time in whole seconds.
fn version_by_time(meta: &ObjectMeta) -> String {
    format!("{BY_TIME}{}", meta.last_modified.timestamp())
}

fn is_version(file: &RemoteFile, meta: &ObjectMeta) -> bool {
    file.bytes == meta.size
        && (file.version.is_empty()
            || meta.e_tag.as_deref().is_some_and(|etag| version_by_etag(etag) == file.version)
            || version_by_time(meta) == file.version)
}
