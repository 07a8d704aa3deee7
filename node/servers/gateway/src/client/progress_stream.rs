//! Work that a peer does, watched as it goes.

use std::marker::PhantomData;

use reqwest::{Method, Response};
use serde::de::DeserializeOwned;

use super::{Client, ClientError, Result};
use crate::lines::{Line, LineDecoder};
use crate::routes::{RecoverRequest, ScrubRequest};
use crate::view::{HealthProgressView, HealthView, MemberScrubView, RecoveryProgressView, RecoveryView, ScrubView};

/// Progress, then a report. Dropping it ends the work.
#[derive(Debug)]
pub struct ProgressStream<P, R> {
    client: Client,
    response: Response,
    decoder: LineDecoder,
    kind: PhantomData<(P, R)>,
}

/// What a step of watched work gives.
#[derive(Debug, Clone, PartialEq)]
pub enum ProgressUpdate<P, R> {
    Progress(P),
    /// The last one.
    Report(R),
}

impl<P: DeserializeOwned, R: DeserializeOwned> ProgressStream<P, R> {
    /// The next step. [`ClientError::Cut`] when the peer went away before the
    /// report.
    pub async fn next(&mut self) -> Result<ProgressUpdate<P, R>> {
        loop {
            match self.decoder.next_line::<Line<P, R>>()? {
                Some(Line::Progress(progress)) => return Ok(ProgressUpdate::Progress(progress)),
                Some(Line::Report(report)) => return Ok(ProgressUpdate::Report(report)),
                Some(Line::Error(error)) => return Err(error.into_error().into()),
                None => {}
            }
            let piece = self.client.next_piece(&mut self.response).await?;
            match piece {
                Some(piece) => self.decoder.push(&piece),
                None => {
                    let why = "the answer ended before it was whole".into();
                    return Err(ClientError::Cut { address: self.client.address().to_owned(), why });
                }
            }
        }
    }

    /// The report; `progress` is told what comes before.
    pub async fn report(mut self, mut progress: impl FnMut(&P)) -> Result<R> {
        loop {
            match self.next().await? {
                ProgressUpdate::Progress(step) => progress(&step),
                ProgressUpdate::Report(report) => return Ok(report),
            }
        }
    }
}

impl Client {
    /// Looks whether everything is at full replication; a quick look believes
    /// what peers count themselves.
    pub async fn health(&self, is_quick: bool) -> Result<ProgressStream<HealthProgressView, HealthView>> {
        let mut url = self.url(&["health"]);
        url.query_pairs_mut().append_pair("quick", if is_quick { "true" } else { "false" });
        let response = self.send(self.request(Method::GET, url)).await?;
        Ok(self.progress_stream(response))
    }

    /// Has members read all of their copies, each so many bytes a second at
    /// most: `self`, `all`, or one by its name or the beginning of its id.
    pub async fn scrub(&self, who: &str, bytes_per_second: u64) -> Result<ProgressStream<MemberScrubView, ScrubView>> {
        let body = ScrubRequest { who: who.to_owned(), bytes_per_second: Some(bytes_per_second) };
        let client = self.for_member(who);
        let response = client.send(self.request(Method::POST, self.url(&["scrub"])).json(&body)).await?;
        Ok(client.progress_stream(response))
    }

    /// Tells what it costs to go on without the `lost` members, by default all that do not answer. With `confirm` it
    /// gives them up; then all must be named, and dropping the work does not end it.
    pub async fn recover(
        &self,
        lost: &[String],
        confirm: bool,
    ) -> Result<ProgressStream<RecoveryProgressView, RecoveryView>> {
        let body = RecoverRequest { lost: lost.to_vec(), confirm };
        let response = self.send(self.request(Method::POST, self.url(&["recover"])).json(&body)).await?;
        Ok(self.progress_stream(response))
    }

    pub(super) fn progress_stream<P, R>(&self, response: Response) -> ProgressStream<P, R> {
        let (client, decoder) = (self.clone(), LineDecoder::default());
        ProgressStream { client, response, decoder, kind: PhantomData }
    }
}
