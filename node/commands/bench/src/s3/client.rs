//! The one S3 client for all servers: that of the crate `object_store`.

use std::fmt::Display;

use axum::http::Request;
use object_store::aws::{AmazonS3, AmazonS3Builder, AwsAuthorizer, AwsCredential};
use object_store::client::{HttpClient, HttpConnector, HttpRequestBody};
use object_store::{ClientOptions, RetryConfig};
use shoal_cli::failure::Failure;

pub(super) const REGION: &str = "us-east-1";
const BUCKET: &str = "bench";

/// The bucket of one server.
#[derive(Clone)]
pub(super) struct Bucket {
    /// The server's name in the report.
    pub(super) server: &'static str,
    pub(super) store: AmazonS3,
}

impl Bucket {
    /// Creates the bucket at the server at `url`.
    ///
    /// Bodies are not signed, as is usual over TLS: their SHA-256 would mostly measure the client.
    /// No request is repeated, so a server that refuses some fails the run.
    pub(super) async fn create(server: &'static str, url: &str, credential: AwsCredential) -> Result<Self, Failure> {
        let http = reqwest::Client::builder().no_proxy().build().map_err(|error| failure(server, error))?;
        let http = HttpClient::new(http);
        let request =
            Request::put(format!("{url}/{BUCKET}")).header("content-length", 0).body(HttpRequestBody::empty());
        let mut request = request.map_err(|error| failure(server, error))?;
        let signer = AwsAuthorizer::new(&credential, "s3", REGION);
        signer.try_authorize(&mut request, None).map_err(|error| failure(server, error))?;
        let status = http.execute(request).await.map_err(|error| failure(server, error))?.status();
        if !status.is_success() {
            return Err(failure(server, format!("creating a bucket is answered with {status}")));
        }
        let store = AmazonS3Builder::new()
            .with_endpoint(url)
            .with_region(REGION)
            .with_bucket_name(BUCKET)
            .with_access_key_id(credential.key_id)
            .with_secret_access_key(credential.secret_key)
            .with_unsigned_payload(true)
            .with_retry(RetryConfig { max_retries: 0, ..RetryConfig::default() })
            .with_http_connector(Direct(http))
            .build();
        Ok(Self { server, store: store.map_err(|error| failure(server, error))? })
    }
}

/// A failure of a server.
pub(super) fn failure(server: &str, error: impl Display) -> Failure {
    Failure::request(format!("{server}: {error}"), "")
}

/// Connects without a proxy, whatever the environment says.
#[derive(Debug)]
struct Direct(HttpClient);

impl HttpConnector for Direct {
    fn connect(&self, _: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(self.0.clone())
    }
}
