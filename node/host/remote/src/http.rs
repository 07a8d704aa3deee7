//! Sends HTTP requests: only to permitted addresses, counted, and again if they fail.

use std::collections::HashMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use futures::StreamExt;
use object_store::client::{HttpError, HttpErrorKind, HttpRequest, HttpResponse, HttpResponseBody, HttpService};
use parking_lot::Mutex;
use reqwest::dns::{Addrs, Name, Resolve, Resolving};
use reqwest::header::{HeaderMap, RETRY_AFTER};
use reqwest::{Certificate, Client, StatusCode, redirect};
use shoal_types::{Error, RemoteStats};
use tokio::net::lookup_host;
use url::Url;

use crate::RemoteConfig;
use crate::backoff::Backoff;
use crate::fault::{Fault, Refusal};
use crate::guard::{check_addresses, check_host, permitted_addresses};

const CONNECT_TIME_MAX: Duration = Duration::from_secs(5);

/// The attempts at a server that takes no connection. Mostly its address is wrong, and a user waits.
const CONNECT_ATTEMPTS_MAX: u32 = 4;

/// A server that is silent for this long is asked again.
const SILENCE_MAX: Duration = Duration::from_secs(30);

/// The slowest upload that is waited for, in bytes a second.
const UPLOAD_RATE_MIN: u64 = 32 << 10;

/// The longest answer that is read into memory: a page of a listing, or that of a service.
const BUFFERED_BYTES_MAX: usize = 256 << 20;

/// What is read of a web hook's answer, and how long its body is waited for.
const HOOK_ANSWER_BYTES: usize = 64 << 10;
const HOOK_BODY_TIME_MAX: Duration = Duration::from_millis(500);

/// The CA bundles whose clients are kept. Beyond it all are dropped, and made again as needed.
const BUNDLES_MAX: usize = 16;

/// How the body of a successful answer is read.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum BodyMode {
    /// By the caller, who resumes it if it breaks.
    Streamed,
    /// Here, so that the request is repeated if it breaks.
    Buffered,
}

/// Clients that trust the same authorities. They are built at first use, because they load the system's certificates.
#[derive(Debug, Default)]
pub(crate) struct Clients {
    /// Those that are trusted beside the system's.
    authorities: Vec<Certificate>,
    downloads: OnceLock<Result<Client, Fault>>,
    uploads: OnceLock<Result<Client, Fault>>,
}

impl Clients {
    /// The read timeout also runs while a body is sent, so it is long, and each request has a limit of its own.
    fn for_uploads(&self) -> &Result<Client, Fault> {
        self.uploads.get_or_init(|| client(SILENCE_MAX * 120, &self.authorities))
    }
}

#[derive(Debug)]
pub(crate) struct Http {
    usual: Arc<Clients>,
    /// By the hash of the bundle's content.
    by_bundle: Mutex<HashMap<blake3::Hash, Arc<Clients>>>,
    has_proxy: bool,
    retry_pause: Duration,
    pub(crate) requests: AtomicU64,
    pub(crate) read_bytes: AtomicU64,
    pub(crate) written_bytes: AtomicU64,
}

impl Http {
    pub(crate) fn new(config: &RemoteConfig) -> Self {
        let proxies = ["HTTP_PROXY", "http_proxy", "HTTPS_PROXY", "https_proxy", "ALL_PROXY", "all_proxy"];
        Self {
            usual: Arc::default(),
            by_bundle: Mutex::default(),
            has_proxy: config.environment.get(&proxies).is_some(),
            retry_pause: config.retry_pause,
            requests: AtomicU64::new(0),
            read_bytes: AtomicU64::new(0),
            written_bytes: AtomicU64::new(0),
        }
    }

    pub(crate) fn stats(&self) -> RemoteStats {
        RemoteStats {
            requests: self.requests.load(Ordering::Relaxed),
            read_bytes: self.read_bytes.load(Ordering::Relaxed),
            written_bytes: self.written_bytes.load(Ordering::Relaxed),
        }
    }

    /// The clients that also trust the authorities in a PEM file, if one is named.
    pub(crate) fn clients(&self, ca_bundle: Option<&str>) -> Result<Arc<Clients>, Fault> {
        let Some(path) = ca_bundle else { return Ok(self.usual.clone()) };
        let invalid = |why: String| {
            let hint = "AWS_CA_BUNDLE, or ca_bundle in the profile, names a file of certificates in PEM";
            Error::invalid(format!("cannot use the CA bundle '{path}': {why}"), hint)
        };
        let pem = std::fs::read(path).map_err(|error| invalid(error.to_string()))?;
        let authorities = Certificate::from_pem_bundle(&pem).ok().filter(|all| !all.is_empty());
        let authorities = authorities.ok_or_else(|| invalid("it holds no certificates".into()))?;
        let mut kept = self.by_bundle.lock();
        if kept.len() >= BUNDLES_MAX {
            kept.clear();
        }
        Ok(kept
            .entry(blake3::hash(&pem))
            .or_insert_with(|| Arc::new(Clients { authorities, ..Clients::default() }))
            .clone())
    }

    /// Returns the first answer that is not a transient failure. It follows no redirect.
    pub(crate) async fn send(&self, request: HttpRequest, reading: BodyMode) -> Result<HttpResponse, Fault> {
        self.send_by(&self.usual, request, reading).await
    }

    /// Like [`Http::send`], by other clients than the usual ones.
    pub(crate) async fn send_by(
        &self,
        clients: &Clients,
        request: HttpRequest,
        reading: BodyMode,
    ) -> Result<HttpResponse, Fault> {
        let url = self.permitted_url(&request).await?;
        let host = url.host_str().unwrap_or_default();
        let client = match request.body().content_length() {
            0 => clients.downloads.get_or_init(|| client(SILENCE_MAX, &clients.authorities)),
            _ => clients.for_uploads(),
        };
        let client = client.clone()?;
        let mut backoff = Backoff::new(self.retry_pause);
        loop {
            let (fault, asked) = match self.attempt(&client, request.clone(), reading).await {
                Ok(Attempt::Answered(response)) => return Ok(*response),
                Ok(Attempt::Transient(refusal, asked)) => (Fault::Refused(refusal), asked),
                Err(error) => {
                    let why = match Fault::within(&error) {
                        Ok(fault) => return Err(fault),
                        Err(why) => why,
                    };
                    let fault = Fault::Unreachable(format!("no answer from {}: {why}", url.authority()));
                    if error.kind() == HttpErrorKind::Connect && backoff.failures() + 1 >= CONNECT_ATTEMPTS_MAX {
                        return Err(fault);
                    }
                    (fault, Duration::ZERO)
                }
            };
            if !backoff.pause(asked).await {
                return Err(fault);
            }
            tracing::debug!(host, failures = backoff.failures(), "repeats a request to a remote store");
        }
    }

    /// One attempt, whose time the caller limits. Returns the answer with the start of its body.
    pub(crate) async fn send_once(&self, request: HttpRequest) -> Result<(StatusCode, HeaderMap, Vec<u8>), Fault> {
        let url = self.permitted_url(&request).await?;
        let client = self.usual.for_uploads().clone()?;
        self.requests.fetch_add(1, Ordering::Relaxed);
        let response = HttpService::call(&client, request).await.map_err(|error| {
            let unreachable = |why| Fault::Unreachable(format!("no answer from {}: {why}", url.authority()));
            Fault::within(&error).unwrap_or_else(unreachable)
        })?;
        let (head, body) = response.into_parts();
        let (mut pieces, mut bytes) = (body.bytes_stream(), Vec::new());
        let until = tokio::time::Instant::now() + HOOK_BODY_TIME_MAX;
        while bytes.len() < HOOK_ANSWER_BYTES
            && let Ok(Some(Ok(piece))) = tokio::time::timeout_at(until, pieces.next()).await
        {
            bytes.extend_from_slice(&piece);
        }
        Ok((head.status, head.headers, bytes))
    }

    async fn permitted_url(&self, request: &HttpRequest) -> Result<Url, Fault> {
        let url = Url::parse(&request.uri().to_string()).map_err(|error| Fault::Other(error.to_string()))?;
        let host = url.host_str().unwrap_or_default();
        check_host(host)?;
        // A proxy resolves the name itself, so the client's resolver never sees it.
        if self.has_proxy
            && let Ok(answer) = lookup_host((host, 0)).await
        {
            check_addresses(host, answer)?;
        }
        Ok(url)
    }

    async fn attempt(&self, client: &Client, request: HttpRequest, reading: BodyMode) -> Result<Attempt, HttpError> {
        self.requests.fetch_add(1, Ordering::Relaxed);
        let time_max = SILENCE_MAX + Duration::from_secs(request.body().content_length() as u64 / UPLOAD_RATE_MIN);
        let answer = tokio::time::timeout(time_max, HttpService::call(client, request)).await;
        let response = answer.map_err(|elapsed| HttpError::new(HttpErrorKind::Timeout, elapsed))??;
        if response.status().is_success() && reading == BodyMode::Streamed {
            return Ok(Attempt::Answered(Box::new(response)));
        }
        let (head, body) = response.into_parts();
        let body = buffer(body).await?;
        if !head.status.is_success() {
            let refusal = Refusal::new(head.status, &head.headers, &body);
            if refusal.is_transient() {
                let seconds = head.headers.get(RETRY_AFTER).and_then(|value| value.to_str().ok()?.parse().ok());
                return Ok(Attempt::Transient(refusal, Duration::from_secs(seconds.unwrap_or(0))));
            }
        }
        Ok(Attempt::Answered(Box::new(HttpResponse::from_parts(head, body.into()))))
    }
}

enum Attempt {
    Answered(Box<HttpResponse>),
    /// With the pause that the server asks for.
    Transient(Refusal, Duration),
}

async fn buffer(body: HttpResponseBody) -> Result<Bytes, HttpError> {
    let (mut pieces, mut bytes) = (body.bytes_stream(), Vec::new());
    while let Some(piece) = pieces.next().await {
        bytes.extend_from_slice(&piece?);
        if bytes.len() > BUFFERED_BYTES_MAX {
            let fault = Fault::Other("the server's answer is longer than 256 MiB".into());
            return Err(HttpError::new(HttpErrorKind::Decode, fault));
        }
    }
    Ok(bytes.into())
}

fn client(read_timeout: Duration, authorities: &[Certificate]) -> Result<Client, Fault> {
    let builder = || {
        Client::builder()
            .user_agent(concat!("shoal/", env!("CARGO_PKG_VERSION")))
            .dns_resolver(Arc::new(GuardedResolver))
            .redirect(redirect::Policy::none())
            .connect_timeout(CONNECT_TIME_MAX)
            .read_timeout(read_timeout)
            .no_gzip()
            // Several connections carry more than the streams of one.
            .http1_only()
    };
    // A machine without certificates can still reach servers by plain HTTP.
    let client = builder()
        .tls_certs_merge(authorities.to_vec())
        .build()
        .or_else(|_| builder().tls_certs_only(authorities.to_vec()).build());
    client.map_err(|error| Fault::Other(format!("cannot make an HTTP client: {error}")))
}

/// Resolves names for the client, so that the addresses that are checked are those that are dialled.
struct GuardedResolver;

impl Resolve for GuardedResolver {
    fn resolve(&self, name: Name) -> Resolving {
        Box::pin(async move {
            let answer = lookup_host((name.as_str(), 0)).await?;
            let permitted = permitted_addresses(name.as_str(), answer).map_err(Fault::from)?;
            Ok(Box::new(permitted.into_iter()) as Addrs)
        })
    }
}
