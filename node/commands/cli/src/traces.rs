//! Exports a trace of each job that this peer coordinates to an OpenTelemetry collector.
//!
//! Tracing is off unless the standard `OTEL_` variables name a collector.

mod otlp;

use std::collections::BTreeMap;
use std::time::Duration;

use percent_encoding::percent_decode_str;
use reqwest::Url;
use reqwest::header::{HeaderMap, HeaderName, HeaderValue};
use shoal_runtime::Peer;
use shoal_types::JobId;
use tokio::sync::mpsc;

use crate::interrupt::say;

/// Names the collector's base URL, to which `/v1/traces` is appended.
const ENDPOINT_VAR: &str = "OTEL_EXPORTER_OTLP_ENDPOINT";
/// Names the full URL for traces.
const TRACES_VAR: &str = "OTEL_EXPORTER_OTLP_TRACES_ENDPOINT";
/// Names extra request headers: `NAME=VALUE,NAME=VALUE`, with percent escapes in the values.
const HEADERS_VAR: &str = "OTEL_EXPORTER_OTLP_HEADERS";

/// The most jobs that wait for export. Further ones are dropped, so that a slow collector cannot
/// exhaust the peer's memory.
const JOBS_MAX: usize = 64;
/// The time limit for sending one trace.
const SEND_TIME_MAX: Duration = Duration::from_secs(10);

/// An OpenTelemetry collector: its URL and request headers.
pub struct Collector {
    url: Url,
    headers: HeaderMap,
}

impl Collector {
    /// Reads the collector from the environment. `None` if none is configured.
    ///
    /// Unusable values give a warning and no error, as the variables may be meant for other programs.
    pub fn from_env() -> Option<Self> {
        let var = |name: &str| std::env::var(name).ok().filter(|value| !value.trim().is_empty());
        Self::from_vars(var).unwrap_or_else(|why| {
            say(format!("warning: there will be no traces: {why}"));
            None
        })
    }

    fn from_vars(var: impl Fn(&str) -> Option<String>) -> Result<Option<Self>, String> {
        let whole = var(TRACES_VAR).map(|url| (TRACES_VAR, url));
        let base = || var(ENDPOINT_VAR).map(|url| (ENDPOINT_VAR, format!("{}/v1/traces", url.trim_end_matches('/'))));
        let Some((name, url)) = whole.or_else(base) else { return Ok(None) };
        let url = Url::parse(&url).ok().filter(|url| url.scheme() == "http").ok_or_else(|| {
            format!(
                "{name} is not like http://HOST:4318. For https, run a collector on this machine that passes them on"
            )
        })?;
        let mut headers = HeaderMap::new();
        for pair in var(HEADERS_VAR).unwrap_or_default().split(',').filter(|pair| !pair.trim().is_empty()) {
            let header = pair.split_once('=').and_then(|(name, value)| {
                let value: Vec<u8> = percent_decode_str(value.trim()).collect();
                Some((HeaderName::try_from(name.trim()).ok()?, HeaderValue::try_from(value).ok()?))
            });
            let Some((name, value)) = header else {
                // Do not print the value: it may be a password.
                return Err(format!("{HEADERS_VAR} is not like NAME=VALUE,NAME=VALUE"));
            };
            headers.insert(name, value);
        }
        Ok(Some(Self { url, headers }))
    }

    /// Exports each job of this peer when it ends.
    pub fn export_jobs(self, peer: &Peer) {
        let (ended, jobs) = mpsc::channel(JOBS_MAX);
        peer.on_job_end(move |job| {
            if ended.try_send(job).is_err() {
                tracing::warn!(%job, "no trace: the collector is too slow");
            }
        });
        tokio::spawn(self.send_all(peer.clone(), jobs));
    }

    async fn send_all(self, peer: Peer, mut jobs: mpsc::Receiver<JobId>) {
        let client = reqwest::Client::builder().no_proxy().tls_certs_only([]).timeout(SEND_TIME_MAX).build();
        let client = match client {
            Ok(client) => client,
            Err(error) => return tracing::error!(%error, "there will be no traces"),
        };
        while let Some(job) = jobs.recv().await {
            // The peer has forgotten the job if very many have ended since.
            let (Ok(job), Ok(status)) = (peer.job(job).await, peer.status().await) else { continue };
            let names: BTreeMap<_, _> =
                status.members.into_iter().map(|member| (member.id, member.info.name)).collect();
            let request = client.post(self.url.clone()).headers(self.headers.clone()).json(&otlp::trace(&job, &names));
            let sent = request.send().await.and_then(reqwest::Response::error_for_status);
            if let Err(error) = sent {
                tracing::warn!(%error, job = %job.id, "the collector does not take a trace");
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn collector(vars: &[(&str, &str)]) -> Result<Option<Collector>, String> {
        Collector::from_vars(|name| vars.iter().find(|(known, _)| *known == name).map(|(_, value)| (*value).to_owned()))
    }

    #[test]
    fn the_usual_variables_say_where_traces_go() {
        assert!(collector(&[]).unwrap().is_none());
        let url = |vars: &[(&str, &str)]| collector(vars).unwrap().unwrap().url.to_string();
        assert_eq!(url(&[(ENDPOINT_VAR, "http://c:4318/")]), "http://c:4318/v1/traces");
        assert_eq!(url(&[(ENDPOINT_VAR, "http://c:4318"), (TRACES_VAR, "http://t/x")]), "http://t/x");
        let headers =
            collector(&[(ENDPOINT_VAR, "http://c"), (HEADERS_VAR, "a=b=c, d=e%20f")]).unwrap().unwrap().headers;
        assert_eq!((&headers["a"], &headers["d"]), (&"b=c".parse().unwrap(), &"e f".parse().unwrap()));
        for wrong in [
            &[(ENDPOINT_VAR, "https://c")][..],
            &[(ENDPOINT_VAR, "c:4318")],
            &[(ENDPOINT_VAR, "http://c"), (HEADERS_VAR, "secret")],
        ] {
            assert!(collector(wrong).is_err(), "{wrong:?}");
        }
    }
}
