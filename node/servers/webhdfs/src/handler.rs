//! Takes a request apart, checks its key, and calls its operation.

use axum::body::Body;
use axum::extract::{Extension, State};
use axum::http::request::Parts;
use axum::http::uri::Authority;
use axum::http::{HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};
use futures::StreamExt;
use serde_json::json;
use shoal_listener::{BodyMemory, Connection};
use shoal_runtime::Peer;
use shoal_types::Error;

use crate::exception::{Exception, ExceptionClass};
use crate::file_system::FileSystem;
use crate::operation::Operation;
use crate::parameters::Parameters;
use crate::path::Path;
use crate::write::CreateOptions;
use crate::{reply, status, usage};

/// The parameter that marks the second request of a read or write, which has the data.
const DATA: &str = "data";

const KEY_HINT: &str = "the user name must be a key: set HADOOP_USER_NAME to what `shoal key new NAME` prints";

pub(crate) async fn handle(
    State(owner): State<Peer>,
    Extension(connection): Extension<Connection>,
    head: Parts,
    body: Body,
) -> Response {
    if let Some(memory) = head.extensions.get::<BodyMemory>() {
        memory.stream(0);
    }
    let answer = async { Request::admit(owner, &connection, &head).await?.answer(body).await };
    let mut response = answer.await.into_response();
    // A browser that is led here must not run a name or a file.
    response.headers_mut().insert(header::X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    response
}

/// A request of a key that may make it.
struct Request {
    owner: Peer,
    files: FileSystem,
    operation: Operation,
    path: Path,
    parameters: Parameters,
    /// The scheme and the address by which the client has come.
    origin: String,
    /// Whether the client sends its body only when it is asked for.
    awaits_continue: bool,
}

impl Request {
    async fn admit(owner: Peer, connection: &Connection, head: &Parts) -> Result<Self, Exception> {
        let (path, parameters) = (Path::from_url(head.uri.path())?, Parameters::parse(head.uri.query().unwrap_or("")));
        let token = parameters.text("delegation").or(parameters.text("user.name"));
        let token = token.ok_or_else(|| Error::unauthenticated("the request has no user.name", KEY_HINT))?;
        let peer = owner.authenticate(token, Some(connection.client().ip())).await.map_err(|error| match error {
            Error::Unauthenticated { what, .. } => Error::unauthenticated(what, KEY_HINT),
            error => error,
        })?;
        if parameters.text("doas").is_some() {
            peer.audit_refusal("act for another user", path.place());
            return Err(
                ExceptionClass::AccessControl.saying("a key cannot act for another user (doas): use that user's key")
            );
        }
        let operation = Operation::parse(&head.method, parameters.required("op")?)?;
        let files = FileSystem { peer };
        files.check_access(&path, operation.is_change())?;

        let host = head.headers.get(header::HOST).and_then(|host| Authority::try_from(host.as_bytes()).ok());
        let host = host.map_or_else(|| connection.server().to_string(), |host| host.to_string());
        let origin = format!("{}://{host}", if connection.is_tls() { "https" } else { "http" });
        let awaits_continue = head.headers.contains_key(header::EXPECT);
        Ok(Self { owner, files, operation, path, parameters, origin, awaits_continue })
    }

    async fn answer(&self, body: Body) -> Result<Response, Exception> {
        let Self { files, path, parameters, .. } = self;
        let has_data = parameters.flag(DATA)? == Some(true);
        let range = (parameters.number("offset")?.unwrap_or(0), parameters.number("length")?.unwrap_or(u64::MAX));
        Ok(match self.operation {
            Operation::Open if has_data => files.read(path, range).await?,
            Operation::Append if has_data => files.append(path, body).await?,
            Operation::Open | Operation::Append => {
                files.require_file(path).await?;
                self.redirect(body).await?
            }
            Operation::Create if has_data => files.create(path, CreateOptions::of(parameters)?, body).await?,
            Operation::Create => {
                files.check_creation(path, CreateOptions::of(parameters)?).await?;
                self.redirect(body).await?
            }
            Operation::FileStatus => reply::json(&files.file_status(path).await?),
            Operation::List => files.list(path).await?,
            Operation::ListBatch => reply::json(&files.list_batch(path, parameters.text("startafter")).await?),
            Operation::ContentSummary => reply::json(&json!({ "ContentSummary": files.usage(path).await? })),
            Operation::QuotaUsage => reply::json(&json!({ "QuotaUsage": files.usage(path).await? })),
            Operation::Checksum => reply::json(&files.checksum(path).await?),
            Operation::BlockLocations => reply::json(&files.block_locations(path, range).await?),
            Operation::LocatedBlocks => reply::json(&files.located_blocks(path, range).await?),
            Operation::AclStatus => reply::json(&files.acl_status(path).await?),
            Operation::CheckAccess => {
                files.check_access(path, parameters.required("fsaction")?.contains('w'))?;
                files.require(path).await?;
                reply::empty()
            }
            Operation::HomeDirectory => reply::json(&json!({ "Path": files.home() })),
            Operation::TrashRoot => reply::json(&json!({ "Path": files.trash(path) })),
            Operation::ServerDefaults => reply::json(&status::server_defaults(files.replication(path).await?)),
            Operation::Capacity => reply::json(&usage::capacity(&self.owner).await?),
            Operation::MakeFolders => {
                files.make_folders(path).await?;
                reply::boolean(true)
            }
            Operation::Rename => self.rename().await?,
            Operation::Delete => {
                let (files, path, is_recursive) = (files.clone(), path.clone(), parameters.flag("recursive")?);
                reply::boolean(to_its_end(async move { files.delete(&path, is_recursive == Some(true)).await }).await?)
            }
            // Rights belong to keys. Jobs set modes as they start, and would fail on a refusal.
            Operation::SetPermission => {
                files.require(path).await?;
                reply::empty()
            }
            // The bucket sets the number of copies: the answer is whether that is the wanted one.
            Operation::SetReplication => {
                let is_file = files.require(path).await?.is_file();
                let copies = u64::from(files.replication(path).await?);
                reply::boolean(is_file && parameters.number("replication")?.is_none_or(|wanted| wanted == copies))
            }
        })
    }

    /// Hadoop has two renames: one answers `false` where the other, which has options, fails.
    async fn rename(&self) -> Result<Response, Exception> {
        let (files, from) = (self.files.clone(), self.path.clone());
        let to = Path::parse(self.parameters.required("destination")?)?;
        files.check_access(&to, true)?;
        if self.parameters.text("renameoptions").is_none() {
            return Ok(reply::boolean(to_its_end(async move { files.rename_or_decline(&from, &to).await }).await?));
        }
        let overwrites = self.parameters.lists("renameoptions", "overwrite");
        to_its_end(async move { files.rename(&from, &to, overwrites).await }).await?;
        Ok(reply::empty())
    }

    /// Sends the client on for the data, as a NameNode does. The place is this very listener.
    ///
    /// Some clients send their bytes with both requests, and read no answer until all are sent.
    async fn redirect(&self, body: Body) -> Result<Response, Exception> {
        if !self.awaits_continue {
            let mut pieces = body.into_data_stream();
            while let Some(Ok(_)) = pieces.next().await {}
        }
        let location = format!("{}{}?{}", self.origin, self.path.to_url(), self.parameters.to_query_with(DATA, "true"));
        Ok(match self.parameters.flag("noredirect")? {
            Some(true) => reply::json(&json!({ "Location": location })),
            Some(false) | None => (StatusCode::TEMPORARY_REDIRECT, [(header::LOCATION, location)]).into_response(),
        })
    }
}

/// Finishes a change of many names even if the client stops waiting.
async fn to_its_end<T: Send + 'static>(
    change: impl Future<Output = Result<T, Exception>> + Send + 'static,
) -> Result<T, Exception> {
    tokio::spawn(change).await.map_err(|error| Error::bug(format!("a change of names broke off: {error}")))?
}
