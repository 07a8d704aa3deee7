//! Builds the client of a bucket from its settings.
//!
//! Where there are no keys, `object_store` would ask the cloud's metadata service. So every
//! client is told what to do then: to go without, or to use the machine's role if the owner has
//! asked for that. The role's tokens are fetched by a client of their own, which no URL reaches.

use std::fmt::Debug;
use std::sync::Arc;

use async_trait::async_trait;
use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey, AwsCredential, AwsCredentialProvider, Checksum};
use object_store::azure::{AzureConfigKey, MicrosoftAzureBuilder};
use object_store::gcp::GoogleCloudStorageBuilder;
use object_store::{CredentialProvider, RetryConfig, StaticCredentialProvider};
use shoal_types::Error;

use super::assumed_role::{AssumedRole, Identity};
use super::azure::{AzureStore, Container};
use super::connector::{Connector, Server};
use super::{Store, Target};
use crate::context::Context;
use crate::credentials::Settings;
use crate::fault::Fault;
use crate::location::Service;

type Provider<T> = Arc<dyn CredentialProvider<Credential = T>>;

pub(super) async fn connect(
    context: &Context,
    target: &Target,
    region: &str,
    sends_checksums: bool,
) -> Result<Store, Fault> {
    match target.service {
        Service::S3 => s3(context, target, region, sends_checksums),
        Service::Azure => azure(context, target),
        Service::Google => google(context, target),
        #[cfg(feature = "hdfs")]
        Service::Hdfs => super::hdfs::connect(&target.host).await,
        #[cfg(not(feature = "hdfs"))]
        Service::Hdfs => Err(Error::invalid("this build has no HDFS", "build it with the feature 'hdfs'").into()),
        Service::Broker => Err(Error::invalid("a broker has no files", "read it with CREATE SOURCE").into()),
        Service::Database => Err(Error::invalid("a database has no files", "read it with a query").into()),
        Service::Web => Err(Error::bug("a web URL was taken for a bucket").into()),
    }
}

fn s3(context: &Context, target: &Target, region: &str, sends_checksums: bool) -> Result<Store, Fault> {
    let Target { bucket, settings, .. } = target;
    let mut builder = AmazonS3Builder::new()
        .with_bucket_name(bucket)
        .with_region(region)
        .with_retry(retries(context))
        .with_disable_bulk_delete(true);
    builder = match aws_keys(context, settings, &builder)? {
        Some(keys) => builder.with_credentials(keys).with_request_payer(settings.pays_requests()),
        None => builder.with_skip_signature(true),
    };
    for (key, value) in
        [("server_side_encryption", settings.encryption()), ("sse_kms_key_id", settings.get("sse_kms_key_id"))]
    {
        if let Some(value) = value {
            builder = builder.with_config(key.parse()?, value);
        }
    }
    if sends_checksums {
        builder = builder.with_checksum_algorithm(Checksum::SHA256);
    }
    let endpoint = settings.get("endpoint");
    // A dot in the bucket would not match the server's certificate.
    let is_host_name = bucket.chars().all(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-');
    let is_virtual = is_host_name && settings.get("url_style").map_or(endpoint.is_none(), |style| style == "virtual");
    builder = match endpoint {
        Some(endpoint) if is_virtual => builder.with_endpoint(endpoint.replacen("://", &format!("://{bucket}."), 1)),
        Some(endpoint) => builder.with_endpoint(endpoint),
        None => builder,
    };
    let is_google = endpoint.is_some_and(|endpoint| endpoint.ends_with("//storage.googleapis.com"));
    let server = if is_google { Server::GoogleStore(None) } else { Server::Store };
    let builder = builder.with_virtual_hosted_style_request(is_virtual);
    Ok(Arc::new(builder.with_http_connector(connector(context, settings, endpoint, server)?).build()?))
}

/// The source of the keys that sign requests to S3; `None` if they are anonymous.
fn aws_keys(
    context: &Context,
    settings: &Settings,
    builder: &AmazonS3Builder,
) -> Result<Option<AwsCredentialProvider>, Fault> {
    let mut identity = if settings.uses_machine_role {
        let mut role = builder.clone();
        for (key, variable) in [
            (AmazonS3ConfigKey::ContainerCredentialsRelativeUri, "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI"),
            (AmazonS3ConfigKey::ContainerCredentialsFullUri, "AWS_CONTAINER_CREDENTIALS_FULL_URI"),
            (AmazonS3ConfigKey::ContainerAuthorizationTokenFile, "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE"),
            (AmazonS3ConfigKey::MetadataEndpoint, "AWS_EC2_METADATA_SERVICE_ENDPOINT"),
        ] {
            if let Some(value) = context.config.environment.get(&[variable]) {
                role = role.with_config(key, value.trim_end_matches('/'));
            }
        }
        Identity::Keys(attribute(role.build()?.credentials(), Fault::of_metadata_service))
    } else if !settings.has_keys() {
        return Ok(None);
    } else if let Some(path) = settings.get("web_identity_token_file") {
        Identity::TokenFile(path.into())
    } else {
        let [key_id, secret_key, token] =
            ["access_key_id", "secret_access_key", "session_token"].map(|key| settings.get(key).map(str::to_owned));
        let keys =
            AwsCredential { key_id: key_id.unwrap_or_default(), secret_key: secret_key.unwrap_or_default(), token };
        Identity::Keys(Arc::new(StaticCredentialProvider::new(keys)))
    };
    let region = settings.get("region").unwrap_or("us-east-1");
    let endpoint = settings.token_service();
    for role in &settings.roles {
        identity = Identity::Keys(Arc::new(AssumedRole {
            role: role.clone(),
            identity,
            endpoint: endpoint.clone(),
            region: region.into(),
            connector: connector(context, settings, Some(&endpoint), Server::TokenService)?,
            cached: Default::default(),
        }));
    }
    match identity {
        Identity::Keys(keys) => Ok(Some(keys)),
        Identity::TokenFile(_) => Err(Error::bug("a web identity has no role").into()),
    }
}

fn azure(context: &Context, Target { host, bucket, settings, .. }: &Target) -> Result<Store, Fault> {
    let Some(account) = host.split_once('.').map(|(account, _)| account).or(settings.get("account")) else {
        return Err(Fault::from(Error::invalid(
            format!("no Azure account is known for the container '{bucket}'"),
            format!(
                "write abfss://{bucket}@ACCOUNT.dfs.core.windows.net/…, set AZURE_STORAGE_CONNECTION_STRING where the \
                 peer starts, or store credentials with: shoal credentials add"
            ),
        )));
    };
    let endpoint = match settings.get("endpoint") {
        Some(endpoint) => endpoint.to_owned(),
        None if host.is_empty() => format!("https://{account}.blob.core.windows.net"),
        None => format!("https://{host}"),
    };
    let mut builder = MicrosoftAzureBuilder::new()
        .with_account(account)
        .with_container_name(bucket)
        .with_endpoint(endpoint.clone())
        .with_retry(retries(context));
    for (key, setting) in [
        (AzureConfigKey::AccessKey, "account_key"),
        (AzureConfigKey::SasKey, "sas_token"),
        (AzureConfigKey::Token, "token"),
        (AzureConfigKey::ClientId, "client_id"),
        (AzureConfigKey::ClientSecret, "client_secret"),
        (AzureConfigKey::AuthorityId, "tenant_id"),
        (AzureConfigKey::FederatedTokenFile, "federated_token_file"),
        (AzureConfigKey::AuthorityHost, "authority_host"),
    ] {
        if let Some(value) = settings.get(setting) {
            builder = builder.with_config(key, value);
        }
    }
    let credentials = if settings.uses_machine_role {
        Some(attribute(builder.clone().build()?.credentials(), Fault::of_metadata_service))
    } else if settings.has_keys() {
        let tokens = builder.clone().with_http_connector(connector(context, settings, None, Server::TokenService)?);
        Some(attribute(tokens.build()?.credentials(), Fault::of_token_service))
    } else {
        None
    };
    builder = match &credentials {
        Some(credentials) => builder.with_credentials(credentials.clone()),
        None => builder.with_skip_signature(true),
    };
    let connector = connector(context, settings, None, Server::Store)?;
    let inner = builder.with_http_connector(connector.clone()).build()?;
    let container = Container { endpoint, account: account.into(), name: bucket.clone(), credentials, connector };
    Ok(Arc::new(AzureStore { inner, container: Arc::new(container) }))
}

fn google(context: &Context, Target { bucket, settings, .. }: &Target) -> Result<Store, Fault> {
    // A key file can name an endpoint too, which the guard would not see.
    let endpoint = settings.get("endpoint").unwrap_or("https://storage.googleapis.com");
    let builder =
        GoogleCloudStorageBuilder::new().with_bucket_name(bucket).with_base_url(endpoint).with_retry(retries(context));
    let builder = if settings.uses_machine_role {
        let role = attribute(builder.clone().build()?.credentials(), Fault::of_metadata_service);
        builder.with_credentials(role)
    } else if !settings.has_keys() {
        builder.with_bearer_token("").with_skip_signature(true)
    } else {
        let tokens = builder.clone().with_http_connector(connector(context, settings, None, Server::TokenService)?);
        let tokens = match (settings.get("service_account_key"), settings.get("application_credentials")) {
            (Some(key), _) => tokens.with_service_account_key(key),
            (None, Some(path)) => tokens.with_application_credentials(path),
            (None, None) => tokens.with_bearer_token(settings.get("token").unwrap_or_default()),
        };
        // The library's message may quote the key.
        let tokens = tokens.build().map_err(|_| {
            let what = format!("the Google key in {} is neither a service account's nor a user's", settings.origin);
            Error::invalid(what, "give the JSON file as Google made it, or a token in GOOGLE_OAUTH_ACCESS_TOKEN")
        })?;
        builder.with_credentials(attribute(tokens.credentials(), Fault::of_token_service))
    };
    let server = Server::GoogleStore(settings.get("user_project").and_then(|project| project.parse().ok()));
    Ok(Arc::new(builder.with_http_connector(connector(context, settings, None, server)?).build()?))
}

/// The connector for a server. One at a plain HTTP endpoint needs no CA bundle.
fn connector(
    context: &Context,
    settings: &Settings,
    endpoint: Option<&str>,
    server: Server,
) -> Result<Connector, Fault> {
    let ca_bundle = settings.get("ca_bundle").filter(|_| endpoint.is_none_or(|url| url.starts_with("https:")));
    Ok(Connector { http: context.http.clone(), clients: context.http.clients(ca_bundle)?, server })
}

/// Wraps a source of credentials, so that its failures are not taken for answers of the store.
fn attribute<T: Debug + Send + Sync + 'static>(source: &Provider<T>, mark: fn(Fault) -> Fault) -> Provider<T> {
    Arc::new(AttributedProvider { source: source.clone(), mark })
}

#[derive(Debug)]
struct AttributedProvider<T> {
    source: Provider<T>,
    mark: fn(Fault) -> Fault,
}

#[async_trait]
impl<T: Debug + Send + Sync + 'static> CredentialProvider for AttributedProvider<T> {
    type Credential = T;

    async fn get_credential(&self) -> object_store::Result<Arc<T>> {
        self.source.get_credential().await.map_err(|error| (self.mark)(Fault::from(error)).into())
    }
}

/// The library retries only what [`Connector`] cannot see: an error inside a successful answer.
fn retries(context: &Context) -> RetryConfig {
    let mut retries = RetryConfig { max_retries: 2, ..RetryConfig::default() };
    retries.backoff.init_backoff = context.config.retry_pause;
    retries
}
