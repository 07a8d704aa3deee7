//! Reads the variables and the default credentials of Google's tools.

use serde_json::Value;
use shoal_types::{Error, Result};

use super::Settings;
use crate::Environment;

const FILE_VAR: &str = "GOOGLE_APPLICATION_CREDENTIALS";

pub(super) fn settings(environment: &Environment) -> Result<Settings> {
    let mut settings = Settings::default();
    // Google's own clients send an emulator no keys either.
    if let Some(host) = environment.get(&["STORAGE_EMULATOR_HOST"]) {
        let scheme = if host.contains("://") { "" } else { "http://" };
        settings.fill("endpoint", Some(&format!("{scheme}{host}")));
        settings.fill("anonymous", Some("true"));
        return Ok(settings);
    }
    settings.fill("user_project", environment.get(&["GOOGLE_CLOUD_QUOTA_PROJECT"]));
    settings.fill("token", environment.get(&["GOOGLE_OAUTH_ACCESS_TOKEN"]));
    settings.fill("service_account_key", environment.get(&["GOOGLE_SERVICE_ACCOUNT_KEY"]));
    let path = environment.path(FILE_VAR, ".config/gcloud/application_default_credentials.json");
    let Some(path) = path.filter(|_| !settings.has_keys()) else { return Ok(settings) };
    match std::fs::read_to_string(&path) {
        Ok(text) if is_service_account(&text) => settings.fill("service_account_key", Some(&text)),
        Ok(_) => settings.fill("application_credentials", path.to_str()),
        Err(error) if environment.get(&[FILE_VAR]).is_some() => {
            return Err(Error::invalid(
                format!("cannot read the file that {FILE_VAR} names: {error}"),
                "it is the path of a key file in JSON",
            ));
        }
        Err(_) => {}
    }
    Ok(settings)
}

pub(super) fn is_service_account(text: &str) -> bool {
    let fields = ["private_key", "private_key_id", "client_email"];
    serde_json::from_str::<Value>(text).is_ok_and(|key| fields.iter().all(|field| key[*field].is_string()))
}
