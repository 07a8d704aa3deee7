//! Builds the client of a bucket from its settings.
//!
//! Where there are no keys, `object_store` would ask the cloud's metadata service. So every
//! client is told what to do then: to go without, or to use the machine's role if the owner has
//! asked for that. The role's tokens are fetched by a client of their own, which no URL reaches.

use std::sync::Arc;

use object_store::RetryConfig;
use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey};
use object_store::azure::{AzureConfigKey, MicrosoftAzureBuilder};
use object_store::gcp::GoogleCloudStorageBuilder;
use shoal_types::Error;

use super::connector::Connector;
use super::{Store, Target};
use crate::context::Context;
use crate::credentials::{Origin, Settings};
use crate::fault::Fault;
use crate::location::Service;

pub(super) async fn connect(context: &Context, target: &Target, region: &str) -> Result<Store, Fault> {
    match target.service {
        Service::S3 => s3(context, target, region),
        Service::Azure => azure(context, target),
        Service::Google => google(context, target),
        #[cfg(feature = "hdfs")]
        Service::Hdfs => super::hdfs::connect(&target.host).await,
        #[cfg(not(feature = "hdfs"))]
        Service::Hdfs => Err(Error::invalid("this build has no HDFS", "build it with the feature 'hdfs'").into()),
        Service::Broker => Err(Error::invalid("a broker has no files", "read it with CREATE SOURCE").into()),
        Service::Web => Err(Error::bug("a web URL was taken for a bucket").into()),
    }
}

fn s3(context: &Context, Target { bucket, settings, .. }: &Target, region: &str) -> Result<Store, Fault> {
    let mut builder = AmazonS3Builder::new()
        .with_bucket_name(bucket)
        .with_region(region)
        .with_retry(retries(context))
        .with_disable_bulk_delete(true);
    if uses_role(context, settings) {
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
        builder = builder.with_credentials(role.build()?.credentials().clone());
    } else {
        builder = builder.with_skip_signature(!settings.has_keys());
    }
    for (key, setting) in [
        (AmazonS3ConfigKey::AccessKeyId, "access_key_id"),
        (AmazonS3ConfigKey::SecretAccessKey, "secret_access_key"),
        (AmazonS3ConfigKey::Token, "session_token"),
        (AmazonS3ConfigKey::WebIdentityTokenFile, "web_identity_token_file"),
        (AmazonS3ConfigKey::RoleArn, "role_arn"),
    ] {
        if let Some(value) = settings.get(setting) {
            builder = builder.with_config(key, value);
        }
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
    let builder = builder.with_virtual_hosted_style_request(is_virtual);
    Ok(Arc::new(builder.with_http_connector(Connector(context.http.clone())).build()?))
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
    let mut builder =
        MicrosoftAzureBuilder::new().with_account(account).with_container_name(bucket).with_retry(retries(context));
    match settings.get("endpoint") {
        Some(endpoint) => builder = builder.with_endpoint(endpoint.into()),
        None if !host.is_empty() => builder = builder.with_endpoint(format!("https://{host}")),
        None => {}
    }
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
    builder = if uses_role(context, settings) {
        let role = builder.clone().build()?;
        builder.with_credentials(role.credentials().clone())
    } else {
        builder.with_skip_signature(!settings.has_keys())
    };
    Ok(Arc::new(builder.with_http_connector(Connector(context.http.clone())).build()?))
}

fn google(context: &Context, Target { bucket, settings, .. }: &Target) -> Result<Store, Fault> {
    // A key file can name an endpoint too, which the guard would not see.
    let endpoint = settings.get("endpoint").unwrap_or("https://storage.googleapis.com");
    let builder =
        GoogleCloudStorageBuilder::new().with_bucket_name(bucket).with_base_url(endpoint).with_retry(retries(context));
    let builder = if uses_role(context, settings) {
        let role = builder.clone().build()?;
        builder.with_credentials(role.credentials().clone())
    } else if !settings.has_keys() {
        builder.with_bearer_token("").with_skip_signature(true)
    } else if let Some(key) = settings.get("service_account_key") {
        builder.with_service_account_key(key)
    } else if let Some(path) = settings.get("application_credentials") {
        builder.with_application_credentials(path)
    } else {
        builder.with_bearer_token(settings.get("token").unwrap_or_default())
    };
    // The library's message may quote the key.
    let store = builder.with_http_connector(Connector(context.http.clone())).build().map_err(|_| {
        let what = format!("the Google key in {} is neither a service account's nor a user's", settings.origin);
        Error::invalid(what, "give the JSON file as Google made it, or a token in GOOGLE_OAUTH_ACCESS_TOKEN")
    })?;
    Ok(Arc::new(store))
}

fn uses_role(context: &Context, settings: &Settings) -> bool {
    let is_unset =
        settings.origin == Origin::Environment && !settings.has_keys() && settings.get("anonymous").is_none();
    context.config.instance_role && is_unset
}

/// The library retries only what [`Connector`] cannot see: an error inside a successful answer.
fn retries(context: &Context) -> RetryConfig {
    let mut retries = RetryConfig { max_retries: 2, ..RetryConfig::default() };
    retries.backoff.init_backoff = context.config.retry_pause;
    retries
}
