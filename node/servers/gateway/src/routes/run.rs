//! `POST /v1/run`: a job of programs. The body is a line of JSON
//! ([`RunRequest`]), and the bytes of the files and of the table that it names.

use std::sync::Arc;

use axum::Extension;
use axum::body::{Body, BodyDataStream};
use axum::http::HeaderMap;
use axum::response::Response;
use bytes::{Bytes, BytesMut};
use futures::StreamExt;
use futures::stream;
use shoal_listener::BodyMemory;
use shoal_runtime::{Peer, UnpublishedObject};
use shoal_types::{Error, JobWork, ProgramFile, Result};
use tokio::sync::mpsc;

use super::stored_files;
use crate::caller::AsCaller;
use crate::job_options::JobParameters;
use crate::query::QueryString;
use crate::reply::ErrorReply;
use crate::routes::sql;
use crate::view::RunRequest;

/// The longest request without its files, in bytes: arguments may be many.
const REQUEST_BYTES_MAX: usize = 16 << 20;

/// The longest table that comes with a request, in bytes. Each peer gets it with the plan.
const TABLE_BYTES_MAX: u64 = 32 << 20;

/// Pieces of a file that wait to be stored.
const PIECES_AHEAD: usize = 4;

pub(crate) async fn run(
    QueryString(parameters): QueryString<JobParameters>,
    AsCaller(peer): AsCaller,
    headers: HeaderMap,
    memory: Option<Extension<BodyMemory>>,
    body: Body,
) -> Result<Response, ErrorReply> {
    peer.caller().check_exec()?;
    let peer = peer.with_terms(parameters.terms()?);
    peer.check_waiter()?;
    let job_options = parameters.into_options(&headers)?;
    let mut parts = BodyReader { body: body.into_data_stream(), rest: Bytes::new() };
    let (line, stored_files) = stored_files::split_off(parts.line().await?, &peer).await?;
    let request: RunRequest = serde_json::from_slice(&line).map_err(|error| {
        let hint = r#"the body begins with a line as {"map": "wc -l", "input": "b/logs/"}"#;
        Error::invalid(format!("the first line is no job: {error}"), hint)
    })?;
    if let Some(memory) = memory {
        // The files are stored as they come.
        memory.stream(line.len() + request.table_bytes.unwrap_or(0).min(TABLE_BYTES_MAX) as usize);
    }
    let (mut files, mut stored) = (Vec::new(), Vec::new());
    for file in &request.files {
        let content = parts.store(&peer, file.bytes).await?;
        files.push(ProgramFile {
            path: file.name.clone(),
            is_executable: file.executable,
            is_replaceable: file.replaceable,
            content: content.content.clone(),
        });
        stored.push(content);
    }
    files.extend(stored_files);
    let table = parts.table(request.table_bytes.unwrap_or(0)).await?;
    parts.end().await?;
    let work = JobWork::Program(Arc::new(request.job(files, table)?));
    sql::submit(&peer, &headers, work, job_options, stored).await
}

/// A body that is read part by part.
struct BodyReader {
    body: BodyDataStream,
    /// What has come and was not taken yet.
    rest: Bytes,
}

impl BodyReader {
    /// What comes next, at most so many bytes; `None` at the end.
    async fn next(&mut self, most: u64) -> Result<Option<Bytes>> {
        while self.rest.is_empty() {
            match self.body.next().await {
                Some(Ok(piece)) => self.rest = piece,
                Some(Err(error)) => return Err(Error::invalid(format!("the request broke off: {error}"), "")),
                None => return Ok(None),
            }
        }
        let most = usize::try_from(most).unwrap_or(usize::MAX).min(self.rest.len());
        Ok(Some(self.rest.split_to(most)))
    }

    /// All up to the first newline, or to the end.
    async fn line(&mut self) -> Result<Bytes> {
        let mut line = BytesMut::new();
        while let Some(mut piece) = self.next(u64::MAX).await? {
            if let Some(end) = piece.iter().position(|byte| *byte == b'\n') {
                line.extend_from_slice(&piece.split_to(end));
                self.rest = piece.slice(1..);
                break;
            }
            line.extend_from_slice(&piece);
            if line.len() > REQUEST_BYTES_MAX {
                return Err(Error::invalid(
                    format!("the first line is longer than {} MiB", REQUEST_BYTES_MAX >> 20),
                    "put long lists into an object, and run over its lines",
                ));
            }
        }
        Ok(line.freeze())
    }

    async fn store(&mut self, peer: &Peer, bytes: u64) -> Result<UnpublishedObject> {
        let (to_store, mut arrived) = mpsc::channel(PIECES_AHEAD);
        let body = stream::poll_fn(move |cx| arrived.poll_recv(cx)).boxed();
        let feed = async move {
            let mut left = bytes;
            while left > 0 {
                let piece = self.next(left).await?.ok_or_else(short)?;
                left -= piece.len() as u64;
                if to_store.send(Ok(piece)).await.is_err() {
                    // Its error says why.
                    return std::future::pending().await;
                }
            }
            Ok(())
        };
        let ((), stored) = futures::try_join!(feed, peer.store_unnamed(body))?;
        Ok(stored)
    }

    async fn table(&mut self, bytes: u64) -> Result<Bytes> {
        if bytes > TABLE_BYTES_MAX {
            return Err(Error::invalid(
                format!("the table has {bytes} bytes, and goes to every peer"),
                format!("put what is larger than {} MiB into an object, and name that", TABLE_BYTES_MAX >> 20),
            ));
        }
        let mut table = BytesMut::new();
        while (table.len() as u64) < bytes {
            let piece = self.next(bytes - table.len() as u64).await?.ok_or_else(short)?;
            table.extend_from_slice(&piece);
        }
        Ok(table.freeze())
    }

    async fn end(&mut self) -> Result<()> {
        match self.next(1).await? {
            None => Ok(()),
            Some(_) => Err(Error::invalid(
                "there are more bytes than the request says",
                r#"each file has its length: {"name": "a.py", "bytes": 120}"#,
            )),
        }
    }
}

fn short() -> Error {
    Error::invalid("there are fewer bytes than the request says", "the files follow it in their order, then the table")
}
