//! Jobs of programs.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use futures::{Stream, StreamExt, stream};
use reqwest::{Body, Method};
use shoal_types::{Error, JobOptions};

use super::{Client, Result, Rows};
use crate::job_options::{with_options, with_terms};
use crate::view::{RunReport, RunRequest};

impl Client {
    /// Runs programs; `files` gives the bytes of the request's files, one behind the
    /// other. Dropping the rows cancels the job.
    pub async fn run(
        &self,
        request: &RunRequest,
        job_options: &JobOptions,
        files: impl Stream<Item = std::result::Result<Bytes, Error>> + Send + 'static,
    ) -> Result<Rows> {
        let mut line = serde_json::to_vec(request).map_err(|error| self.strange(format!("no JSON: {error}")))?;
        line.push(b'\n');
        let taken = Arc::new(AtomicU64::new(0));
        let count = taken.clone();
        let body = stream::iter([Ok(Bytes::from(line))]).chain(files).inspect(move |_| {
            count.fetch_add(1, Ordering::Relaxed);
        });
        let url = with_terms(with_options(self.url(&["run"]), job_options), &self.terms);
        let sent = self.request(Method::POST, url).body(Body::wrap_stream(body));
        let response = self.send_while(sent, &|| taken.load(Ordering::Relaxed)).await?;
        Ok(Rows::new(self.clone(), response))
    }

    /// What the programs of a finished job have reported.
    pub async fn run_report(&self, id: &str) -> Result<RunReport> {
        self.fetch(Method::GET, self.url(&["jobs", id, "report"])).await
    }
}
