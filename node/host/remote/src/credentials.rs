//! Finds and checks the settings with which a location is reached.

mod aws;
mod azure;
mod file;
mod google;
mod settings;

use std::collections::BTreeMap;

use shoal_types::{Credential, Error, ErrorCode, Result, SecretText};

pub use file::CredentialFile;
pub(crate) use settings::{Origin, Role, Settings};

use crate::guard::Guard;
use crate::location::{Location, Prefix, Service};
use crate::{Allowed, Environment};

const NAME_BYTES_MAX: usize = 63;

/// The longest credential. A key of a Google service account takes some 2.5 KiB.
const CREDENTIAL_BYTES_MAX: usize = 32 << 10;

/// The settings that a named credential may have. None of them names a file on the peer.
fn known_settings(service: Service) -> &'static [&'static str] {
    match service {
        Service::S3 => &[
            "access_key_id",
            "secret_access_key",
            "session_token",
            "region",
            "endpoint",
            "url_style",
            "anonymous",
            "role_arn",
            "external_id",
            "role_session_name",
            "duration_seconds",
            "sts_endpoint",
            "request_payer",
            "server_side_encryption",
            "sse_kms_key_id",
        ],
        Service::Azure => &[
            "account",
            "account_key",
            "sas_token",
            "connection_string",
            "client_id",
            "client_secret",
            "tenant_id",
            "token",
            "endpoint",
            "anonymous",
        ],
        Service::Google => &["service_account_key", "token", "endpoint", "anonymous", "user_project"],
        Service::Web => &["token", "user", "password"],
        Service::Broker => &["user", "password", "mechanism", "token", "sslcert", "sslkey", "sslrootcert"],
        Service::Database => &["user", "password", "sslmode", "sslrootcert"],
        Service::Hdfs => &[],
    }
}

/// Whether a credential is complete and well formed. Its errors quote no secret.
pub fn check_credential(credential: &Credential) -> Result<()> {
    let Credential { name, scope, settings } = credential;
    let is_plain = name.chars().all(|c| c.is_ascii_alphanumeric() || "._-".contains(c));
    if !is_plain || name.len() > NAME_BYTES_MAX || !name.starts_with(|c: char| c.is_ascii_alphanumeric()) {
        return Err(Error::invalid(
            "the name of a credential is 1 to 63 letters, digits, '.', '_' and '-'",
            "the name comes first, then the URL prefix: shoal credentials add lake s3://lake …",
        ));
    }
    let prefix = Prefix::parse(scope)?;
    match &prefix {
        Prefix::Scheme(Service::Web, _) => {
            let hint = "name the server: https://data.example.org";
            return Err(Error::invalid(format!("the scope '{scope}' would send the secret to every server"), hint));
        }
        Prefix::Scheme(Service::Broker, _) => {
            let hint = format!("name the broker: {scope}HOST:PORT");
            return Err(Error::invalid(format!("the scope '{scope}' would send the secret to every broker"), hint));
        }
        Prefix::Scheme(Service::Database, _) => {
            let hint = "name the server: postgres://db.example.org";
            return Err(Error::invalid(format!("the scope '{scope}' would send the secret to every server"), hint));
        }
        _ if prefix.service() == Service::Hdfs => {
            let hint = "set HADOOP_USER_NAME for each peer, or give it a Kerberos ticket";
            return Err(Error::invalid("HDFS takes no named credentials", hint));
        }
        _ => {}
    }
    let known = known_settings(prefix.service());
    let hint = format!("the settings for '{scope}' are: {}", known.join(", "));
    if let Some(key) = settings.keys().find(|key| !known.contains(&key.as_str())) {
        // A secret that ends in '=' and was given without its key must not be quoted.
        let is_word = key.len() < 24 && key.chars().all(|c| c.is_ascii_lowercase() || "_-".contains(c));
        return Err(Error::invalid(
            format!("there is no setting '{}'", if is_word { key.as_str() } else { "…" }),
            hint,
        )
        .with_code(ErrorCode::UndefinedSetting));
    }
    if settings.is_empty() {
        return Err(Error::invalid(format!("the credential '{name}' has no settings"), hint));
    }
    if let Some((key, _)) = settings.iter().find(|(_, value)| value.reveal().trim().is_empty()) {
        return Err(Error::invalid(format!("the setting '{key}' is empty"), "give it a value, or leave it out"));
    }
    if scope.len() + settings.values().map(|value| value.reveal().len()).sum::<usize>() > CREDENTIAL_BYTES_MAX {
        return Err(Error::invalid(format!("the credential '{name}' is longer than 32 KiB"), ""));
    }
    let settings = Settings::of_credential(credential)?;
    for endpoint in settings.endpoints() {
        Guard::new(&Allowed::Everything)?.locate(endpoint)?;
    }
    Ok(())
}

/// The settings of a credential for `scope`, as the environment and the clouds' files give them.
pub fn settings_from_environment(scope: &str, environment: &Environment) -> Result<BTreeMap<String, SecretText>> {
    let service = Prefix::parse(scope)?.service();
    let mut settings = of_service(service, None, environment)?;
    let portable = ["secret_access_key", "account_key", "sas_token", "client_secret", "token", "service_account_key"];
    let roles = std::mem::take(&mut settings.roles);
    if portable.iter().all(|key| settings.get(key).is_none()) || roles.len() > 1 {
        let hint = match roles.is_empty() {
            true => settings.remedy(service),
            false => "a credential has keys and at most one role; give each peer this environment instead".into(),
        };
        return Err(Error::invalid(
            format!("the environment has no keys for '{scope}' that other machines could use"),
            hint,
        ));
    }
    for (key, value) in roles.iter().flat_map(Role::entries) {
        settings.fill(key, value);
    }
    // A named credential would otherwise ask its store for the role, which this environment does not.
    if !roles.is_empty() && settings.get("endpoint").is_some_and(aws::may_serve_tokens) {
        let token_service = settings.token_service();
        settings.fill("sts_endpoint", Some(&token_service));
    }
    let known = known_settings(service).iter();
    Ok(known.filter_map(|key| Some((key.to_string(), SecretText::new(settings.get(key)?)))).collect())
}

/// The credential with the narrowest scope that covers a location; of equal ones, the last.
pub(crate) fn choose<'a>(named: &'a [Credential], location: &Location) -> Option<&'a Credential> {
    let depth = |credential: &Credential| {
        let prefix = Prefix::parse(&credential.scope).ok().filter(|prefix| prefix.service() == location.service)?;
        let Some(account) = location.account() else { return prefix.covers(location).then(|| prefix.depth()) };
        // `az://lake` with an account also stands for `abfss://lake@ACCOUNT…`, and for no other account.
        let is_covered = match Settings::of_credential(credential).ok()?.get("account") {
            Some(own) if own != account => false,
            Some(_) => prefix.covers(location) || prefix.covers(&Location { host: String::new(), ..location.clone() }),
            None => prefix.covers(location),
        };
        is_covered.then(|| prefix.depth())
    };
    let covering = named.iter().filter_map(|credential| Some((depth(credential)?, credential)));
    covering.max_by_key(|(depth, _)| *depth).map(|(_, credential)| credential)
}

/// The settings that the environment gives for a location.
pub(crate) fn of_environment(location: &Location, environment: &Environment) -> Result<Settings> {
    if location.service == Service::Broker {
        return of_broker(location, environment);
    }
    if location.service != Service::Web {
        return of_service(location.service, location.account(), environment);
    }
    let mut settings = Settings::default();
    // A query can name any server, so a token goes only to the one that it is bound to.
    if let Some(catalog) = environment.get(&["SHOAL_ICEBERG_URI"])
        && matches!(Prefix::parse(catalog), Ok(prefix @ Prefix::Below(_)) if prefix.covers(location))
    {
        settings.fill("token", environment.get(&["SHOAL_ICEBERG_TOKEN"]));
    }
    settings.checked()
}

/// `SHOAL_KAFKA_USER` and its like. A statement can name any host, so they go only to those in `SHOAL_KAFKA_BROKERS`.
fn of_broker(location: &Location, environment: &Environment) -> Result<Settings> {
    let scheme = location.host.split(':').next().unwrap_or_default();
    let variable = |name: &str| environment.get(&[&format!("SHOAL_{scheme}_{name}").to_ascii_uppercase()]);
    let mut bound = variable("brokers").unwrap_or_default().split(',');
    let mut settings = Settings::default();
    if bound.any(|it| Location::parse(&format!("{scheme}://{}", it.trim())).is_ok_and(|it| it.host == location.host)) {
        for key in known_settings(Service::Broker) {
            settings.fill(key, variable(key));
        }
    }
    settings.checked()
}

fn of_service(service: Service, account: Option<&str>, environment: &Environment) -> Result<Settings> {
    match service {
        Service::S3 => aws::settings(environment)?,
        Service::Azure => azure::settings(account, environment)?,
        Service::Google => google::settings(environment)?,
        Service::Hdfs | Service::Web | Service::Broker | Service::Database => Settings::default(),
    }
    .checked()
}
