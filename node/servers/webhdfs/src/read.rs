//! Reads a file.

use std::pin::Pin;

use axum::body::Body;
use axum::http::header;
use axum::response::{IntoResponse, Response};
use futures::StreamExt;

use crate::exception::{Exception, ExceptionClass};
use crate::file_system::FileSystem;
use crate::path::Path;

impl FileSystem {
    /// The bytes of a range (offset, length). They are fetched as the client takes them: Hadoop
    /// asks for all the rest, and hangs up when it seeks.
    pub(crate) async fn read(&self, path: &Path, (offset, length): (u64, u64)) -> Result<Response, Exception> {
        let file = self.require_file(path).await?;
        let Some(rest) = file.manifest.bytes.checked_sub(offset) else {
            let bytes = file.manifest.bytes;
            return Err(
                ExceptionClass::EndOfFile.saying(format!("offset {offset} lies past the {bytes} bytes of {path}"))
            );
        };
        let length = length.min(rest);
        let mut bytes = self.peer.read_object(&file, Some((offset, length)))?.peekable();
        // Once the head is sent, an error can only break the connection.
        if let Some(Err(error)) = Pin::new(&mut bytes).peek().await {
            return Err(error.clone().into());
        }
        let headers = [
            (header::CONTENT_TYPE, "application/octet-stream".to_owned()),
            (header::CONTENT_LENGTH, length.to_string()),
        ];
        Ok((headers, Body::from_stream(bytes)).into_response())
    }
}
