//! Reads the variables and profiles of Amazon's tools.

mod profiles;

use shoal_types::{Error, Result};

use self::profiles::{Profiles, Section};
use super::{Origin, Role, Settings};
use crate::Environment;
use crate::guard::host_name;

/// The most roles that are assumed one after the other. It also ends a cycle of profiles.
const ROLES_MAX: usize = 8;

/// The entries of a profile whose keys come from a login or a program.
const EXTERNAL_SOURCES: [&str; 4] = ["sso_session", "sso_start_url", "credential_process", "login_session"];

/// Variables win over the profile, as in Amazon's tools.
pub(super) fn settings(environment: &Environment) -> Result<Settings> {
    let mut settings = Settings::default();
    fill_keys_from_variables(&mut settings, environment);
    let has_own_keys = settings.has_keys() || settings.get("access_key_id").is_some();
    let web_identity = environment.get(&["AWS_ROLE_ARN"]).zip(environment.get(&["AWS_WEB_IDENTITY_TOKEN_FILE"]));

    let (profiles, chosen) = (Profiles::read(environment), environment.get(&["AWS_PROFILE", "AWS_DEFAULT_PROFILE"]));
    let name = chosen.unwrap_or("default");
    let of_chosen = |key: &str| entry(profiles.profile(chosen?)?, key);
    let has_role_of_keys = of_chosen("role_arn").is_some() && of_chosen("web_identity_token_file").is_none();
    match web_identity {
        _ if has_own_keys && of_chosen("credential_source") != Some("Environment") => {}
        // Kubernetes gives each pod the variables of a web identity, so they do not overrule this choice.
        _ if has_role_of_keys => fill_keys_from_profile(&mut settings, &profiles, name)?,
        _ if has_own_keys => {}
        Some((arn, token_file)) => {
            settings.fill("web_identity_token_file", Some(token_file));
            settings.roles.push(Role::new(arn, |key| {
                environment.get(&["AWS_ROLE_SESSION_NAME"]).filter(|_| key == "role_session_name")
            }));
        }
        None if chosen.is_some() || profiles.profile(name).is_some() => {
            fill_keys_from_profile(&mut settings, &profiles, name)?;
        }
        None => {}
    }

    let empty = Section::new();
    let profile = profiles.profile(name).unwrap_or(&empty);
    settings.fill("region", environment.get(&["AWS_REGION", "AWS_DEFAULT_REGION"]).or(entry(profile, "region")));
    let style = entry(profile, "s3.addressing_style").or(entry(profile, "addressing_style"));
    settings.fill("url_style", style.filter(|style| *style != "auto"));
    settings.fill("ca_bundle", environment.get(&["AWS_CA_BUNDLE"]).or(entry(profile, "ca_bundle")));
    settings.fill("request_payer", environment.get(&["AWS_REQUEST_PAYER"]));
    settings.fill("server_side_encryption", environment.get(&["AWS_SERVER_SIDE_ENCRYPTION"]));
    settings.fill("sse_kms_key_id", environment.get(&["AWS_SSE_KMS_KEY_ID"]));

    let ignores_endpoints =
        environment.get(&["AWS_IGNORE_CONFIGURED_ENDPOINT_URLS"]).or(entry(profile, "ignore_configured_endpoint_urls"));
    if ignores_endpoints.is_some_and(|value| value.eq_ignore_ascii_case("true")) {
        // Amazon's tools do not know this variable, so their switch leaves it alone.
        settings.fill("endpoint", environment.get(&["AWS_ENDPOINT"]));
        return Ok(settings);
    }
    settings.fill("endpoint", environment.get(&["AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL", "AWS_ENDPOINT"]));
    let services = match entry(profile, "services").map(|section| (section, profiles.services(section))) {
        Some((_, Some(services))) => services,
        Some((section, None)) if settings.get("endpoint").is_none() => {
            return Err(Error::invalid(
                format!("the AWS profile '{name}' names the services '{section}', which are not in ~/.aws/config"),
                format!("add the section [services {section}], or remove that line"),
            ));
        }
        _ => &empty,
    };
    for (section, key) in [(services, "s3.endpoint_url"), (profile, "s3.endpoint_url"), (profile, "endpoint_url")] {
        settings.fill("endpoint", entry(section, key));
    }
    if !settings.roles.is_empty() {
        settings.fill("sts_endpoint", environment.get(&["AWS_ENDPOINT_URL_STS"]));
        settings.fill("sts_endpoint", environment.get(&["AWS_ENDPOINT_URL"]).filter(|url| may_serve_tokens(url)));
        settings.fill("sts_endpoint", entry(services, "sts.endpoint_url"));
        settings.fill("sts_endpoint", entry(profile, "endpoint_url").filter(|url| may_serve_tokens(url)));
    }
    Ok(settings)
}

/// Whether the endpoint of a store may be that of its token service too. MinIO's is, and Amazon's is not.
pub(super) fn may_serve_tokens(endpoint: &str) -> bool {
    let host = host_name(endpoint.trim_end_matches('/'));
    !host.ends_with(".amazonaws.com") && !host.ends_with(".amazonaws.com.cn")
}

fn entry<'a>(section: &'a Section, key: &str) -> Option<&'a str> {
    section.get(key).map(String::as_str)
}

fn fill_keys_from_variables(settings: &mut Settings, environment: &Environment) {
    settings.fill("access_key_id", environment.get(&["AWS_ACCESS_KEY_ID"]));
    settings.fill("secret_access_key", environment.get(&["AWS_SECRET_ACCESS_KEY"]));
    if settings.has_keys() {
        settings.fill("session_token", environment.get(&["AWS_SESSION_TOKEN"]));
    }
}

/// Follows `source_profile` from the profile `first` to one that has keys, and notes the roles on the way.
fn fill_keys_from_profile(settings: &mut Settings, profiles: &Profiles, first: &str) -> Result<()> {
    let (mut name, mut roles) = (first, Vec::new());
    loop {
        let Some(profile) = profiles.profile(name) else {
            return Err(Error::invalid(
                format!("the AWS profile '{name}' is not in ~/.aws/credentials or ~/.aws/config"),
                "correct AWS_PROFILE or source_profile, or create the profile with: aws configure",
            ));
        };
        let invalid = move |what: &str| {
            let hint = "a role needs one of source_profile, credential_source and web_identity_token_file";
            Error::invalid(format!("the AWS profile '{name}' {what}"), hint)
        };
        let has_keys = profile.contains_key("aws_access_key_id");
        // A source gives its own keys before its role, so a profile may be its own source.
        let role = entry(profile, "role_arn").filter(|_| roles.is_empty() || !has_keys);
        let is_external = match role {
            Some(_) => profile.contains_key("mfa_serial"),
            // Some tools write the keys of a login into its profile.
            None => !has_keys && EXTERNAL_SOURCES.iter().any(|key| profile.contains_key(*key)),
        };
        if is_external {
            settings.origin = Origin::AwsProfile(first.into());
            return Ok(());
        }
        let Some(arn) = role else {
            if !has_keys {
                return if roles.is_empty() {
                    Ok(())
                } else {
                    Err(invalid("is the source of a role, and has no keys"))
                };
            }
            for key in ["access_key_id", "secret_access_key", "session_token"] {
                settings.fill(key, entry(profile, &format!("aws_{key}")));
            }
            break;
        };
        roles.push(Role::new(arn, |key| entry(profile, key)));
        if let Some(token_file) = entry(profile, "web_identity_token_file") {
            settings.fill("web_identity_token_file", Some(token_file));
            break;
        }
        match (entry(profile, "source_profile"), entry(profile, "credential_source")) {
            _ if roles.len() > ROLES_MAX => return Err(invalid("is in a cycle of source profiles")),
            (Some(source), None) => name = source,
            (None, Some("Ec2InstanceMetadata" | "EcsContainer")) => {
                settings.uses_machine_role = true;
                break;
            }
            (None, Some("Environment")) => {
                if !settings.has_keys() {
                    return Err(invalid("takes its keys from AWS_ACCESS_KEY_ID, which is not set"));
                }
                break;
            }
            _ => return Err(invalid("has a role_arn, and not exactly one source of keys that Shoal knows")),
        }
    }
    roles.reverse();
    (settings.origin, settings.roles) = (Origin::AwsProfile(first.into()), roles);
    Ok(())
}
