//! Creates files and appends to them. Either takes effect as a whole when its body has ended.

use axum::body::{Body, Bytes};
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use futures::stream::BoxStream;
use futures::{StreamExt, TryStreamExt};
use shoal_runtime::PutCondition;
use shoal_types::{Attributes, Error, Format, Result};

use crate::exception::{Exception, ExceptionClass};
use crate::file_system::{FileSystem, PathEntry};
use crate::parameters::Parameters;
use crate::path::Path;
use crate::reply;

/// `hadoop fs -put` writes under a name with this ending, and then renames the file.
const COPYING: &str = "._COPYING_";

/// The options of `CREATE`.
#[derive(Debug, Clone, Copy)]
pub(crate) struct CreateOptions {
    overwrites: bool,
    makes_parent: bool,
}

impl CreateOptions {
    pub(crate) fn of(parameters: &Parameters) -> Result<Self, Exception> {
        if parameters.lists("createflag", "append") {
            return Err(
                ExceptionClass::UnsupportedOperation.saying("Shoal does not support CREATE with APPEND: use APPEND")
            );
        }
        Ok(Self {
            overwrites: parameters.flag("overwrite")? == Some(true) || parameters.lists("createflag", "overwrite"),
            makes_parent: parameters.flag("createparent")? != Some(false),
        })
    }
}

impl FileSystem {
    /// Refuses a file that cannot be created, before the client sends its bytes.
    pub(crate) async fn check_creation(&self, path: &Path, creation: CreateOptions) -> Result<(), Exception> {
        path.object()?;
        let (found, ancestors) = futures::join!(self.find(path), self.check_ancestors(path));
        match found? {
            Some(PathEntry::File(_)) if creation.overwrites => return Ok(()),
            Some(_) => return Err(Exception::exists(path)),
            None => ancestors?,
        }
        match path.parent() {
            Some(parent) if !creation.makes_parent => self.require(&parent).await.map(drop),
            Some(_) | None => Ok(()),
        }
    }

    pub(crate) async fn create(&self, path: &Path, creation: CreateOptions, body: Body) -> Result<Response, Exception> {
        // Text is cut at its records for the name that it will have.
        let format = path.file_name().strip_suffix(COPYING).map(Format::of_name).filter(|format| format.is_text());
        let staged = self.peer.stage(path.object()?, format, bytes_of(body)).await?;
        let condition = if creation.overwrites { PutCondition::Always } else { PutCondition::IfAbsent };
        match self.peer.commit(staged, Attributes::default(), condition).await {
            Ok(_) => Ok(StatusCode::CREATED.into_response()),
            Err(error) if creation.overwrites => Err(error.into()),
            Err(error) => Err(Exception::of_creating(path, error)),
        }
    }

    pub(crate) async fn append(&self, path: &Path, body: Body) -> Result<Response, Exception> {
        // A client may use one redirect for many appends, and the file may be gone since.
        let file = self.require_file(path).await?;
        self.peer.append_bytes(file.name, bytes_of(body)).await?;
        Ok(reply::empty())
    }
}

/// A body that breaks off ends in an error, so that nothing of it is stored.
fn bytes_of(body: Body) -> BoxStream<'static, Result<Bytes>> {
    let broken = |error: axum::Error| Error::invalid(format!("the upload broke off: {error}"), "send it again");
    body.into_data_stream().map_err(broken).boxed()
}
