//! Reads the variables and profiles of Amazon's tools.

use std::collections::BTreeMap;

use shoal_types::{Error, Result};

use super::{Origin, Settings};
use crate::Environment;

/// Variables win over the profile, as in Amazon's tools.
pub(super) fn settings(environment: &Environment) -> Result<Settings> {
    let mut settings = Settings::default();
    settings.fill("region", environment.get(&["AWS_REGION", "AWS_DEFAULT_REGION"]));
    settings.fill("endpoint", environment.get(&["AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL", "AWS_ENDPOINT"]));
    settings.fill("access_key_id", environment.get(&["AWS_ACCESS_KEY_ID"]));
    settings.fill("secret_access_key", environment.get(&["AWS_SECRET_ACCESS_KEY"]));
    if settings.has_keys() {
        settings.fill("session_token", environment.get(&["AWS_SESSION_TOKEN"]));
    } else if let Some(role) = environment.get(&["AWS_ROLE_ARN"]) {
        settings.fill("role_arn", Some(role));
        settings.fill("web_identity_token_file", environment.get(&["AWS_WEB_IDENTITY_TOKEN_FILE"]));
    }

    let chosen = environment.get(&["AWS_PROFILE", "AWS_DEFAULT_PROFILE"]);
    let name = chosen.unwrap_or("default");
    let read = |variable, in_home| {
        environment.path(variable, in_home).and_then(|path| std::fs::read_to_string(path).ok()).unwrap_or_default()
    };
    let files = [read("AWS_CONFIG_FILE", ".aws/config"), read("AWS_SHARED_CREDENTIALS_FILE", ".aws/credentials")];
    let profile: BTreeMap<_, _> = files.iter().flat_map(|text| profile_entries(text, name)).collect();
    if profile.is_empty() && chosen.is_some() && !settings.has_keys() {
        return Err(Error::invalid(
            format!("the AWS profile '{name}' is not in ~/.aws/credentials or ~/.aws/config"),
            "correct AWS_PROFILE, or create the profile with: aws configure",
        ));
    }
    let entry = |key: &str| profile.get(key).copied();
    settings.fill("region", entry("region"));
    settings.fill("endpoint", entry("endpoint_url"));
    settings.fill("url_style", entry("addressing_style").filter(|style| *style != "auto"));
    if settings.has_keys() || settings.get("access_key_id").is_some() {
        return Ok(settings);
    }
    if ["role_arn", "sso_session", "sso_start_url", "credential_process"].iter().any(|key| entry(key).is_some()) {
        settings.origin = Origin::AwsProfile(name.into());
    } else if entry("aws_access_key_id").is_some() {
        settings.origin = Origin::AwsProfile(name.into());
        settings.fill("access_key_id", entry("aws_access_key_id"));
        settings.fill("secret_access_key", entry("aws_secret_access_key"));
        settings.fill("session_token", entry("aws_session_token"));
    }
    Ok(settings)
}

/// The entries of the section `[NAME]` or `[profile NAME]` in an INI file, nested ones included.
fn profile_entries<'a>(text: &'a str, name: &str) -> Vec<(String, &'a str)> {
    let (mut entries, mut is_inside) = (Vec::new(), false);
    for line in text.lines().map(str::trim).filter(|line| !line.starts_with(['#', ';'])) {
        if let Some((section, _)) = line.strip_prefix('[').and_then(|line| line.split_once(']')) {
            let section = section.trim();
            is_inside = section.strip_prefix("profile ").unwrap_or(section).trim().trim_matches('"') == name;
        } else if is_inside && let Some((key, value)) = line.split_once('=') {
            entries.push((key.trim().to_ascii_lowercase(), value.trim()));
        }
    }
    entries
}
