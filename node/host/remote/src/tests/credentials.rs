use std::os::unix::fs::PermissionsExt;

use shoal_types::{Credential, SecretText};

use super::complaint;
use crate::credentials::{Settings, choose, of_environment};
use crate::location::Location;
use crate::{CredentialFile, Environment, check_credential, settings_from_environment};

pub(super) fn credential(name: &str, scope: &str, settings: &[(&str, &str)]) -> Credential {
    let settings = settings.iter().map(|(key, value)| (key.to_string(), SecretText::new(*value))).collect();
    Credential { name: name.into(), scope: scope.into(), settings }
}

fn settings(url: &str, variables: &[(&str, &str)]) -> shoal_types::Result<Settings> {
    of_environment(&Location::parse(url).unwrap(), &variables.iter().copied().collect())
}

#[test]
fn variables_win_over_a_profile_and_a_profile_that_needs_a_program_is_named() {
    let home = tempfile::tempdir().unwrap();
    std::fs::create_dir(home.path().join(".aws")).unwrap();
    let keys = "[default]\naws_access_key_id = a\naws_secret_access_key = b\n# no\n[work]\r\n\
        aws_access_key_id=c\r\naws_secret_access_key=d=\r\naws_session_token=e\r\n";
    std::fs::write(home.path().join(".aws/credentials"), keys).unwrap();
    let config =
        "[profile work]\nregion = eu-west-1\ns3 =\n  endpoint_url = s3.test/\n[profile sso]\nsso_session = x\n";
    std::fs::write(home.path().join(".aws/config"), config).unwrap();
    let home = ("HOME", home.path().to_str().unwrap());
    let of = |variables: &[(&str, &str)]| {
        let found = settings("s3://b", variables).unwrap();
        ["secret_access_key", "session_token", "region", "endpoint"].map(|key| found.get(key).unwrap_or("-")).join(" ")
    };
    assert_eq!(of(&[]), "- - - -");
    assert_eq!(of(&[home]), "b - - -");
    assert_eq!(of(&[home, ("AWS_PROFILE", "work")]), "d= e eu-west-1 https://s3.test");
    let both = [home, ("AWS_PROFILE", "work"), ("AWS_ACCESS_KEY_ID", "x"), ("AWS_SECRET_ACCESS_KEY", "y")];
    assert_eq!(of(&both), "y - eu-west-1 https://s3.test");
    assert!(complaint(settings("s3://b", &[home, ("AWS_PROFILE", "none")])).contains("profile 'none'"));
    assert!(complaint(settings("s3://b", &[("AWS_ACCESS_KEY_ID", "x")])).contains("no 'secret_access_key'"));
    let sso: Environment = [home, ("AWS_PROFILE", "sso")].into_iter().collect();
    assert!(complaint(settings_from_environment("s3://", &sso)).contains("export-credentials"));
}

#[test]
fn keys_of_the_environment_go_only_to_their_own_account_or_server() {
    let azure =
        [("AZURE_STORAGE_CONNECTION_STRING", "AccountName=me;AccountKey=aHVzaA==;EndpointSuffix=core.windows.net")];
    for (url, key) in
        [("az://box", Some("aHVzaA==")), ("abfss://box@me/a", Some("aHVzaA==")), ("abfss://box@you/a", None)]
    {
        let found = settings(url, &azure).unwrap();
        assert_eq!((found.get("account_key"), found.get("endpoint")), (key, None), "{url}");
    }
    let catalog = [("SHOAL_ICEBERG_URI", "https://a.test/api"), ("SHOAL_ICEBERG_TOKEN", "hush")];
    assert!(settings("https://a.test/api/v1/config?x=1", &catalog).unwrap().has_keys());
    assert!(!settings("https://b.test/api/v1/config", &catalog).unwrap().has_keys());
    let kafka = [("SHOAL_KAFKA_BROKERS", "a.test, b.test:9093"), ("SHOAL_KAFKA_USER", "me")];
    for (url, is_bound) in [
        ("kafka://a.test:9092", true),
        ("kafka://b.test:9093", true),
        ("kafka://b.test", false),
        ("nats://a.test", false),
    ] {
        assert_eq!(settings(url, &kafka).unwrap().has_keys(), is_bound, "{url}");
    }
}

#[test]
fn the_narrowest_scope_wins_and_then_the_latest() {
    let named = [
        credential("sales", "s3://lake/sales", &[]),
        credential("old", "s3://lake", &[]),
        credential("new", "s3a://lake/", &[]),
        credential("all", "s3://", &[]),
        credential("box", "az://box", &[("account", "me")]),
    ];
    for (url, name) in [
        ("s3://lake/sales/a", "sales"),
        ("s3://lake/sales2", "new"),
        ("s3://lake2/a", "all"),
        ("gs://lake/a", ""),
        ("abfss://box@me.dfs.core.windows.net/a", "box"),
        ("abfss://box@you.dfs.core.windows.net/a", ""),
    ] {
        assert_eq!(choose(&named, &Location::parse(url).unwrap()).map_or("", |found| &found.name), name, "{url}");
    }
}

#[test]
fn a_bad_credential_is_refused_without_its_secret() {
    for (scope, key, value, said) in [
        ("s3://b", "secret_access_key", "hush", "no 'access_key_id'"),
        ("s3://b", "AAhushAA", "=", "no setting"),
        ("s3://b", "web_identity_token_file", "/hush", "no setting"),
        ("s3://b", "region", "hush.test/", "'region'"),
        ("s3://b", "endpoint", "http://me:hush@a.test", "'endpoint'"),
        ("s3://b", "endpoint", "http://0xa9fea9fe", "link-local"),
        ("az://b", "connection_string", "AccountName=a;BlobEndpoint=http://[fe80::1]", "link-local"),
        ("az://b", "connection_string", "hush", "names no account"),
        ("gs://b", "service_account_key", "hush", "JSON"),
        ("https://a.test", "token", "hush\nx: y", "'token'"),
        ("https://a.test", "token", " ", "empty"),
        ("https://", "token", "hush", "every server"),
    ] {
        let complaint = complaint(check_credential(&credential("c", scope, &[(key, value)])));
        assert!(complaint.contains(said) && !complaint.contains("hush"), "{complaint}");
    }
}

#[test]
fn the_users_file_is_private_and_keeps_what_is_added() {
    let home = tempfile::tempdir().unwrap();
    let file = CredentialFile::locate(&[("HOME", home.path().to_str().unwrap())].into_iter().collect()).unwrap();
    let of = |token| credential("web", "https://a.test", &[("token", token)]);
    file.add(of("one"), false).unwrap();
    assert!(complaint(file.add(of("two"), false)).contains("--replace"));
    file.add(of("two"), true).unwrap();
    assert_eq!(file.all().unwrap(), [of("two")]);
    assert_eq!(std::fs::metadata(file.path()).unwrap().permissions().mode() & 0o777, 0o600);
    file.remove("web").unwrap();
    assert!(complaint(file.remove("web")).contains("no credential 'web'"));
}
