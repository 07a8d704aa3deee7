//! Sources, materialized views and sinks: their state, appends, and waiting for changes.

use arrow::array::RecordBatch;
use arrow::ipc::reader::StreamReader;
use bytes::Bytes;
use reqwest::header::ACCEPT;
use reqwest::{Method, Response};
use shoal_types::{AppendReceipt, Error, Format, ObjectName, RequestId};

use super::{Client, ProgressStream, Result};
use crate::log_parts::{self, PartDecoder};
use crate::routes::WatchRequest;
use crate::view::OwnedStreamView;
use crate::{APPEND_ID_HEADER, FORMAT_HEADER};

impl Client {
    /// All sources, materialized views and sinks, by name.
    pub async fn streams(&self) -> Result<Vec<OwnedStreamView>> {
        self.fetch(Method::GET, self.url(&["streams"])).await
    }

    /// The state of one of them. `NotFound` if the name is an object, or nothing.
    pub async fn stream(&self, name: &ObjectName) -> Result<OwnedStreamView> {
        self.fetch(Method::GET, self.object_url("streams", name)).await
    }

    /// Appends rows to a source: all of them, or none. Sent again under the same `id`, they are appended once.
    pub async fn append_rows(
        &self,
        name: &ObjectName,
        format: Format,
        id: RequestId,
        rows: Bytes,
    ) -> Result<AppendReceipt> {
        let request = self.request(Method::POST, self.object_url("appends", name));
        let request = request.header(FORMAT_HEADER, format.as_str()).header(APPEND_ID_HEADER, id.to_string());
        self.parse(self.send(request.body(rows)).await?).await
    }

    /// The rows of the appends after `after`, or of all that are kept. With `follow` they never end.
    pub async fn tail(&self, name: &ObjectName, after: Option<u64>, follow: bool) -> Result<Tail> {
        let mut url = self.object_url("appends", name);
        let after = after.map(|after| ("after", after.to_string()));
        url.query_pairs_mut().append_pair("follow", &follow.to_string()).extend_pairs(after);
        let response = self.send(self.request(Method::GET, url).header(ACCEPT, log_parts::CONTENT_TYPE)).await?;
        Ok(Tail { client: self.clone(), response, decoder: PartDecoder::default() })
    }

    /// A step at once, and another whenever the answer of a query may have changed. Each has its number.
    pub async fn changes(&self, sql: &str) -> Result<ProgressStream<u64, ()>> {
        let request = self.request(Method::POST, self.url(&["sql", "watch"]));
        Ok(self.progress_stream(self.send(request.json(&WatchRequest { sql: sql.to_owned() })).await?))
    }
}

/// The rows of a log, on their way.
#[derive(Debug)]
pub struct Tail {
    client: Client,
    response: Response,
    decoder: PartDecoder,
}

impl Tail {
    /// The rows of the next whole appends, with the columns `_at` and `_append`. `None` at the end.
    pub async fn next(&mut self) -> Result<Option<Vec<RecordBatch>>> {
        loop {
            if let Some(part) = self.decoder.next_part() {
                let batches = StreamReader::try_new(&part[..], None).and_then(Iterator::collect);
                let bad = |error| Error::BadFrame { what: format!("the rows of a log are no Arrow: {error}") };
                return Ok(Some(batches.map_err(bad)?));
            }
            match self.client.next_piece(&mut self.response).await? {
                Some(piece) => self.decoder.push(&piece),
                None => return Ok(self.decoder.finish().map(|()| None)?),
            }
        }
    }
}
