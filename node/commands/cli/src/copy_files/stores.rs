//! Reaches the mesh, other stores and local files alike.

use std::io::{self, Write};
use std::path::Path;
use std::sync::Arc;

use futures::{StreamExt, TryStreamExt, stream};
use indicatif::ProgressBar;
use parking_lot::Mutex;
use shoal_gateway::Client;
use shoal_gateway::view::TransferView;
use shoal_ports::{ByteStream, RemoteStores};
use shoal_runtime::{ContentOptions, PutCondition};
use shoal_types::{Error, ObjectName, RemoteFile};

use super::place::Place;
use crate::destination::Destination;
use crate::failure::Failure;
use crate::transfer::{self, Source, Upload};

/// A file to copy, as it was listed.
pub(super) struct SourceFile {
    pub(super) place: Place,
    pub(super) bytes: u64,
    /// `None` for a local file, whose version is the hash of its content.
    pub(super) version: Option<String>,
}

impl From<RemoteFile> for SourceFile {
    fn from(file: RemoteFile) -> Self {
        Self { place: Place::Url(file.url), bytes: file.bytes, version: Some(file.version) }
    }
}

/// A finished copy, with the version that it read and the one that it wrote.
pub(super) struct FinishedCopy {
    pub(super) bytes: u64,
    pub(super) from_version: String,
    pub(super) to_version: String,
}

/// Who reaches the files.
pub(super) enum Stores {
    /// The peers, with their credentials.
    Peers(Client),
    /// This process, with the user's credentials.
    Here { remote: Arc<dyn RemoteStores>, mesh: Option<Client> },
}

impl Stores {
    /// Leaves the work to the mesh if there is one, unless local files take part: no peer can reach those.
    pub(super) fn new(mesh: Option<Client>, has_local: bool) -> Result<Self, Failure> {
        Ok(match mesh {
            Some(client) if !has_local => Self::Peers(client),
            mesh => Self::Here { remote: shoal_remote::for_user()?, mesh },
        })
    }

    pub(super) fn client(&self) -> Result<&Client, Failure> {
        match self {
            Self::Peers(client) | Self::Here { mesh: Some(client), .. } => Ok(client),
            Self::Here { mesh: None, .. } => Err(Error::bug("a name of the mesh without a mesh").into()),
        }
    }

    /// The number of processes that copy.
    pub(super) async fn copiers(&self) -> Result<usize, Failure> {
        Ok(match self {
            Self::Peers(client) => client.status().await?.alive().max(1),
            Self::Here { .. } => 1,
        })
    }

    pub(super) async fn remote_file(&self, url: &str) -> Result<Option<RemoteFile>, Failure> {
        Ok(match self {
            Self::Peers(client) => client.remote_files(url, false).await?.pop(),
            Self::Here { remote, .. } => remote.head(url).await?,
        })
    }

    pub(super) async fn remote_files(&self, folder: &str) -> Result<Vec<RemoteFile>, Failure> {
        Ok(match self {
            Self::Peers(client) => client.remote_files(folder, true).await?,
            Self::Here { remote, .. } => remote.list(folder, None).await?,
        })
    }

    /// The version of the file at `place`. `None` unless it is known to be whole and to have this length.
    pub(super) async fn version(&self, place: &Place, bytes: u64) -> Option<String> {
        match place {
            Place::Mesh(name) => {
                let found = self.client().ok()?.check(&name.parse().ok()?).await.ok()?;
                (found.whole == Some(true) && found.object.bytes == bytes).then_some(found.object.etag)
            }
            Place::Url(url) => {
                let found = self.remote_file(url).await.ok()??;
                (found.bytes == bytes).then_some(found.version)
            }
            Place::Local(path) if Source::File(path.into()).known_len() == Some(bytes) => {
                transfer::hash_file(Path::new(path)).await.ok()
            }
            Place::Local(_) => None,
        }
    }

    /// The version of a source, if it is one that differs for any other content.
    pub(super) async fn source_version(&self, file: &SourceFile) -> Option<String> {
        match &file.version {
            // A web server's validators are often only a time in seconds.
            Some(_) if shoal_types::is_web_url(file.place.text()) => None,
            Some(version) => Some(version.clone()).filter(|version| !version.is_empty()),
            None => self.version(&file.place, file.bytes).await,
        }
    }

    /// Copies the current version of a file. The copy appears whole or not at all.
    pub(super) async fn copy(&self, from: &Place, to: &Place, progress: &ProgressBar) -> Result<FinishedCopy, Failure> {
        match self {
            Self::Peers(client) => copy_by_peers(client, from, to, progress).await,
            Self::Here { remote, .. } => self.copy_here(&**remote, from, to, progress).await,
        }
    }

    async fn copy_here(
        &self,
        remote: &dyn RemoteStores,
        from: &Place,
        to: &Place,
        progress: &ProgressBar,
    ) -> Result<FinishedCopy, Failure> {
        let (from_version, content) = self.open(remote, from).await?;
        let hash = Arc::new(Mutex::new(blake3::Hasher::new()));
        let (hashing, progress) = (hash.clone(), progress.clone());
        let content = content.inspect_ok(move |piece| {
            hashing.lock().update(piece);
            progress.inc(piece.len() as u64);
        });
        let to_version = self.write(remote, to, content.boxed()).await?;
        let hash = hash.lock();
        let or_hash = |version: Option<String>| version.unwrap_or_else(|| hash.finalize().to_hex().to_string());
        Ok(FinishedCopy { bytes: hash.count(), from_version: or_hash(from_version), to_version: or_hash(to_version) })
    }

    /// The version of a file that is not local, and the bytes of exactly one version.
    pub(super) async fn open(
        &self,
        remote: &dyn RemoteStores,
        place: &Place,
    ) -> Result<(Option<String>, ByteStream), Failure> {
        Ok(match place {
            Place::Mesh(name) => {
                let download = self.client()?.get(&ObjectName::new(name.as_str())?).await?;
                let version = download.etag.to_string();
                let pieces = stream::try_unfold(download, |mut download| async move {
                    let piece =
                        download.next().await.map_err(|error| Error::invalid(error.to_string(), error.hint()))?;
                    Ok::<_, Error>(piece.map(|piece| (piece, download)))
                });
                (Some(version), pieces.boxed())
            }
            Place::Url(url) => {
                let missing = || Failure::request(format!("there is no file '{place}'"), "");
                let file = remote.head(url).await?.ok_or_else(missing)?;
                (Some(file.version.clone()), remote.stream(&file))
            }
            Place::Local(path) => (None, Upload::new(Source::File(path.into())).open(ProgressBar::hidden()).await?),
        })
    }

    /// Writes a file, and returns its version unless it is local.
    async fn write(
        &self,
        remote: &dyn RemoteStores,
        place: &Place,
        mut content: ByteStream,
    ) -> Result<Option<String>, Failure> {
        Ok(match place {
            Place::Mesh(name) => {
                let name = ObjectName::new(name.as_str())?;
                Some(
                    self.client()?
                        .put(&name, ContentOptions::from(None), PutCondition::Always, content)
                        .await?
                        .object
                        .etag,
                )
            }
            Place::Url(url) => Some(remote.upload(url, content).await?.version),
            Place::Local(path) => {
                let path = Path::new(path);
                let fail = |error: io::Error| Failure::file("write", path, &error);
                // A link is replaced: it could lead out of the destination.
                let mut file = if path.is_file() { Destination::beside(path)? } else { Destination::at(path)? };
                while let Some(piece) = content.try_next().await? {
                    file.write_all(&piece).map_err(fail)?;
                }
                let closed = tokio::task::spawn_blocking(move || file.close()).await;
                closed.map_err(io::Error::from).flatten().map_err(fail)?;
                None
            }
        })
    }
}

async fn copy_by_peers(
    client: &Client,
    from: &Place,
    to: &Place,
    progress: &ProgressBar,
) -> Result<FinishedCopy, Failure> {
    // An attempt on another peer counts from 0 again, and the bar does not go back.
    let mut shown = 0;
    let mut advance = |bytes: u64| {
        progress.inc(bytes.saturating_sub(shown));
        shown = bytes.max(shown);
    };
    let transfer = client.transfer(from.text(), to.text()).await?;
    let TransferView { bytes, from_version, to_version, .. } = transfer.report(|so_far| advance(so_far.bytes)).await?;
    advance(bytes);
    Ok(FinishedCopy { bytes, from_version, to_version })
}
