//! Reads the variables and connection strings of Azure's tools.

use shoal_types::{Error, Result};

use super::Settings;
use crate::Environment;

/// What `UseDevelopmentStorage=true` stands for. The key is the one that Microsoft publishes.
const DEVELOPMENT_STORAGE: &str = "AccountName=devstoreaccount1;BlobEndpoint=http://127.0.0.1:10000/devstoreaccount1;\
    AccountKey=Eby8vdM02xNOcqFlqUwJPLlmEtlCDXJ1OUzFT50uSRZ6IFsuFq2UVErCz4I6tq/K1SZFPTOtr/KBHBeksoGMGw==";

/// The settings for `account`, or for the environment's own account.
pub(super) fn settings(account: Option<&str>, environment: &Environment) -> Result<Settings> {
    let mut settings = Settings::default();
    if let Some(text) = environment.get(&["AZURE_STORAGE_CONNECTION_STRING"]) {
        read_connection_string(text, &mut settings)?;
    }
    settings.fill("account", environment.get(&["AZURE_STORAGE_ACCOUNT", "AZURE_STORAGE_ACCOUNT_NAME"]));
    settings.fill("account_key", environment.get(&["AZURE_STORAGE_KEY", "AZURE_STORAGE_ACCOUNT_KEY"]));
    settings.fill("sas_token", environment.get(&["AZURE_STORAGE_SAS_TOKEN", "AZURE_STORAGE_SAS_KEY"]));
    settings.fill("endpoint", environment.get(&["AZURE_STORAGE_ENDPOINT", "AZURE_STORAGE_SERVICE_ENDPOINT"]));
    // Those belong to one account. An identity holds for all.
    if account.zip(settings.get("account")).is_some_and(|(named, own)| named != own) {
        settings = Settings::default();
    }
    for (key, variable) in [
        ("token", "AZURE_STORAGE_TOKEN"),
        ("client_id", "AZURE_CLIENT_ID"),
        ("client_secret", "AZURE_CLIENT_SECRET"),
        ("tenant_id", "AZURE_TENANT_ID"),
        ("federated_token_file", "AZURE_FEDERATED_TOKEN_FILE"),
        ("authority_host", "AZURE_AUTHORITY_HOST"),
    ] {
        settings.fill(key, environment.get(&[variable]));
    }
    Ok(settings)
}

/// Fills in what `AccountName=…;AccountKey=…` says.
pub(super) fn read_connection_string(text: &str, settings: &mut Settings) -> Result<()> {
    let field = |name: &str| {
        let mut fields = text.split(';').filter_map(|field| field.split_once('='));
        fields.find(|(key, _)| key.trim().eq_ignore_ascii_case(name)).map(|(_, value)| value.trim())
    };
    if field("UseDevelopmentStorage") == Some("true") {
        return read_connection_string(DEVELOPMENT_STORAGE, settings);
    }
    let endpoint = field("BlobEndpoint");
    let in_endpoint = || endpoint?.split_once("://")?.1.split_once(".blob.").map(|(account, _)| account);
    let Some(account) = field("AccountName").or_else(in_endpoint) else {
        return Err(Error::invalid(
            format!("the connection string in {} names no account", settings.origin),
            "it looks like AccountName=NAME;AccountKey=KEY, and needs quotes in a shell",
        ));
    };
    settings.fill("account", Some(account));
    settings.fill("account_key", field("AccountKey"));
    settings.fill("sas_token", field("SharedAccessSignature"));
    let by_suffix = field("EndpointSuffix").map(|suffix| format!("https://{account}.blob.{suffix}"));
    let usual = format!("https://{account}.blob.core.windows.net");
    let endpoint = endpoint.or(by_suffix.as_deref());
    settings.fill("endpoint", endpoint.filter(|endpoint| endpoint.trim_end_matches('/') != usual));
    Ok(())
}
