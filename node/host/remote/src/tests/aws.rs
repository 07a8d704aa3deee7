//! Profiles, roles and options of Amazon's tools. Every token service is a scripted server on loopback.

use std::sync::Arc;

use bytes::Bytes;
use shoal_ports::RemoteStores;
use tempfile::TempDir;

use super::credentials::credential;
use super::server::{Request, Server, answer};
use super::{complaint, config, remote};
use crate::credentials::of_environment;
use crate::location::Location;
use crate::{Allowed, CredentialFile, Environment, Remote, RemoteConfig, check_credential, settings_from_environment};

const KEYS: &str = "[profile base]\naws_access_key_id = base\naws_secret_access_key = hush\n";

/// A home with `~/.aws/config`, and a token in the file that `TOKEN` stands for.
fn home_with(config: &str) -> TempDir {
    let home = tempfile::tempdir().unwrap();
    let token = home.path().join("token");
    std::fs::write(&token, "a-jwt\n").unwrap();
    std::fs::create_dir(home.path().join(".aws")).unwrap();
    std::fs::write(home.path().join(".aws/config"), config.replace("TOKEN", token.to_str().unwrap())).unwrap();
    home
}

fn path(home: &TempDir) -> &str {
    home.path().to_str().unwrap()
}

fn user_of(server: &Server, home: &TempDir, profile: &str) -> Arc<Remote> {
    remote(Allowed::Everything, &[("HOME", path(home)), ("AWS_PROFILE", profile), ("AWS_ENDPOINT_URL", &server.url)])
}

fn field(request: &Request, name: &str) -> String {
    let found = url::form_urlencoded::parse(&request.body).find(|(key, _)| key == name);
    found.map(|(_, value)| value.into_owned()).unwrap_or_default()
}

/// A store and its token service. A role's key is named after it; `old` has expired, `denied` is refused, and `skewed`
/// lasts by the server's clock alone.
fn store_with_roles() -> Server {
    Server::start(|request| match field(request, "RoleArn").as_str() {
        "" => request.serve(b"x", "1"),
        "denied" => answer(403, "", b"<Code>AccessDenied</Code><Message>not authorized to assume</Message>"),
        role => {
            let year = if matches!(role, "old" | "skewed") { 2001 } else { 2200 };
            let date = if role == "skewed" { "date: Sun, 31 Dec 2000 23:00:00 GMT\r\n" } else { "" };
            let keys = format!(
                "<AccessKeyId>{role}</AccessKeyId><SecretAccessKey>s</SecretAccessKey>\
                 <SessionToken>t</SessionToken><Expiration>{year}-01-01T00:00:00Z</Expiration>"
            );
            answer(200, date, keys.as_bytes())
        }
    })
}

/// Each request as the key that signed it, and the role that it asks for with its proof.
fn signers(server: &Server) -> Vec<String> {
    let describe = |request: &Request| {
        let signed = request.header("authorization").split(['=', '/']).nth(1).unwrap_or("nobody");
        let asked = ["RoleArn", "ExternalId", "WebIdentityToken"].map(|name| field(request, name));
        format!("{signed} {}", asked.join(" ")).split_whitespace().collect::<Vec<_>>().join(":")
    };
    server.requests().iter().map(describe).collect()
}

#[test]
fn a_services_section_gives_the_endpoint_of_s3_and_of_no_other_service() {
    let home = home_with(
        "[profile own]\nservices = local\nendpoint_url = http://all.test\n\
         [services local]\ndynamodb =\n  endpoint_url = http://db.test\ns3 =\n  endpoint_url = http://s3.test\n\
         sts =\n  endpoint_url = http://sts.test\n\
         [profile db]\nservices = db\n[services db]\ndynamodb =\n  endpoint_url = http://db.test\n\
         [profile lost]\nservices = none\n",
    );
    let endpoint = |profile: &str, more: (&str, &str)| {
        let environment = [("HOME", path(&home)), ("AWS_PROFILE", profile), more].into_iter().collect();
        let settings = of_environment(&Location::parse("s3://b").unwrap(), &environment);
        settings.map(|settings| settings.get("endpoint").unwrap_or("-").to_owned())
    };
    assert_eq!(endpoint("own", ("", "")).unwrap(), "http://s3.test");
    assert_eq!(endpoint("own", ("AWS_ENDPOINT_URL", "http://set.test")).unwrap(), "http://set.test");
    assert_eq!(endpoint("own", ("AWS_IGNORE_CONFIGURED_ENDPOINT_URLS", "true")).unwrap(), "-");
    assert_eq!(endpoint("db", ("", "")).unwrap(), "-");
    assert!(complaint(endpoint("lost", ("", ""))).contains("[services none]"));
}

#[tokio::test]
async fn roles_are_assumed_in_turn_and_again_only_when_their_keys_expire() {
    let home = home_with(&format!(
        "{KEYS}[profile one]\nrole_arn = one\nsource_profile = base\nexternal_id = id\n\
         [profile two]\nrole_arn = two\nsource_profile = one\n\
         [profile own]\nrole_arn = own\nsource_profile = own\naws_access_key_id = me\naws_secret_access_key = hush\n\
         [profile web]\nrole_arn = web\nweb_identity_token_file = TOKEN\n\
         [profile skewed]\nrole_arn = skewed\nsource_profile = base\n\
         [profile login]\nsso_session = s\naws_access_key_id = kept\naws_secret_access_key = hush\n\
         [profile old]\nrole_arn = old\nsource_profile = base\n"
    ));
    for (profile, expected) in [
        ("two", "base:one:id one:two two two"),
        ("own", "me:own own own"),
        ("web", "nobody:web:a-jwt web web"),
        ("old", "base:old old base:old old"),
        ("skewed", "base:skewed skewed skewed"),
        ("login", "kept kept"),
    ] {
        let server = store_with_roles();
        let user = user_of(&server, &home, profile);
        for _ in 0..2 {
            user.get("s3://b/a").await.unwrap();
        }
        assert_eq!(signers(&server).join(" "), expected);
    }
}

#[tokio::test]
async fn the_role_of_a_chosen_profile_wins_over_a_pods_identity() {
    let home = home_with(&format!("{KEYS}[profile one]\nrole_arn = one\nsource_profile = base\n"));
    let token = format!("{}/token", path(&home));
    for (profile, expected) in [("one", "base:one one"), ("base", "nobody:pod:a-jwt pod")] {
        let server = store_with_roles();
        let variables = [
            ("HOME", path(&home)),
            ("AWS_PROFILE", profile),
            ("AWS_ENDPOINT_URL", server.url.as_str()),
            ("AWS_ROLE_ARN", "pod"),
            ("AWS_WEB_IDENTITY_TOKEN_FILE", token.as_str()),
        ];
        remote(Allowed::Everything, &variables).get("s3://b/a").await.unwrap();
        assert_eq!(signers(&server).join(" "), expected);
    }
}

#[test]
fn a_credential_from_the_environment_keeps_amazons_token_service_beside_another_store() {
    let home = home_with(&format!("{KEYS}[default]\nrole_arn = one\nsource_profile = base\nregion = eu-west-1\n"));
    let environment = [("HOME", path(&home)), ("AWS_ENDPOINT_URL_S3", "http://s3.test")].into_iter().collect();
    let settings = settings_from_environment("s3://b", &environment).unwrap();
    assert_eq!(settings["sts_endpoint"].reveal(), "https://sts.eu-west-1.amazonaws.com");
}

#[tokio::test]
async fn a_role_that_cannot_be_assumed_is_named_and_the_store_is_not_asked() {
    let home = home_with(&format!(
        "{KEYS}[profile denied]\nrole_arn = denied\nsource_profile = base\n\
         [profile cycle]\nrole_arn = r\nsource_profile = cycle\n[profile alone]\nrole_arn = r\n\
         [profile lost]\nrole_arn = r\nsource_profile = none\n\
         [profile machine]\nrole_arn = r\ncredential_source = Ec2InstanceMetadata\n"
    ));
    let server = store_with_roles();
    for (profile, said) in [
        ("denied", "not authorized to assume"),
        ("cycle", "a cycle"),
        ("alone", "source_profile"),
        ("lost", "profile 'none'"),
        ("machine", "SHOAL_INSTANCE_ROLE"),
    ] {
        let complaint = complaint(user_of(&server, &home, profile).head("s3://b/a").await);
        assert!(complaint.contains(said) && !complaint.contains("hush"), "{complaint}");
    }
    assert_eq!(signers(&server), ["base:denied"]);
}

#[tokio::test]
async fn a_named_credential_keeps_its_role_and_its_token_service_needs_the_owners_consent() {
    let (server, tokens) = (store_with_roles(), store_with_roles());
    let home = home_with(&format!("{KEYS}[default]\nrole_arn = one\nsource_profile = base\nexternal_id = id\n"));
    let variables =
        [("HOME", path(&home)), ("AWS_ENDPOINT_URL", server.url.as_str()), ("AWS_ENDPOINT_URL_STS", &tokens.url)];
    let environment: Environment = variables.into_iter().collect();
    let mut named = credential("mine", "s3://b", &[]);
    named.settings = settings_from_environment("s3://b", &environment).unwrap();
    CredentialFile::locate(&environment).unwrap().add(named, false).unwrap();

    let narrow = remote(Allowed::Prefixes(vec!["s3://b".into(), server.url.clone()]), &variables[..1]);
    assert!(complaint(narrow.get("s3://b/a").await).contains("the endpoint of the credential 'mine'"));
    remote(Allowed::Everything, &variables[..1]).get("s3://b/a").await.unwrap();
    assert_eq!([signers(&tokens), signers(&server)].concat(), ["base:one:id", "one"]);
    assert!(complaint(check_credential(&credential("c", "s3://b", &[("role_arn", "r")]))).contains("access_key_id"));
}

#[tokio::test]
async fn the_payer_and_the_encryption_are_sent_and_a_denial_points_to_them() {
    let server = Server::start(|request| {
        let is_encrypted = request.header("x-amz-server-side-encryption") == "aws:kms"
            && request.header("x-amz-server-side-encryption-aws-kms-key-id") == "key";
        match request.header("x-amz-request-payer") == "requester" && (is_encrypted || request.body.is_empty()) {
            true => request.serve(b"x", "1"),
            false => answer(403, "", b"<Code>AccessDenied</Code>"),
        }
    });
    let variables = [
        ("AWS_ENDPOINT_URL", server.url.as_str()),
        ("AWS_ACCESS_KEY_ID", "me"),
        ("AWS_SECRET_ACCESS_KEY", "hush"),
        ("AWS_REQUEST_PAYER", "requester"),
        ("AWS_SSE_KMS_KEY_ID", "key"),
    ];
    let user = |count: usize| remote(Allowed::Everything, &variables[..count]);
    assert!(complaint(user(3).get("s3://b/a").await).contains("AWS_REQUEST_PAYER"));
    user(4).get("s3://b/a").await.unwrap();
    assert!(complaint(user(4).replace("s3://b/a", Bytes::from("x")).await).contains("AWS_SERVER_SIDE_ENCRYPTION"));
    user(5).replace("s3://b/a", Bytes::from("x")).await.unwrap();
}

#[tokio::test]
async fn a_conflict_or_throttling_below_status_500_is_retried() {
    let server = Server::start(|request| match request.number {
        0 => answer(409, "", b"<Code>OperationAborted</Code>"),
        1 => answer(400, "", b"<Code>Throttling</Code>"),
        _ => request.serve(b"", "1"),
    });
    let user = remote(Allowed::Everything, &[("AWS_ENDPOINT_URL", &server.url)]);
    assert!(user.create("s3://b/a", Bytes::from("x")).await.unwrap());
}

#[tokio::test]
async fn a_bundle_that_cannot_be_read_is_named_where_tls_needs_it() {
    let server = Server::start(|request| request.serve(b"x", "1"));
    let user = |url: &str| remote(Allowed::Everything, &[("AWS_ENDPOINT_URL", url), ("AWS_CA_BUNDLE", "/no/such.pem")]);
    user(&server.url).get("s3://b/a").await.unwrap();
    assert!(complaint(user(&server.url.replace("http", "https")).get("s3://b/a").await).contains("/no/such.pem"));
}

#[tokio::test]
async fn a_machines_role_that_is_denied_or_missing_is_named() {
    let keys =
        br#"{"AccessKeyId": "role", "SecretAccessKey": "s", "Token": "t", "Expiration": "2200-01-01T00:00:00Z"}"#;
    let server = Server::start(|_| answer(403, "", b"<Code>AccessDenied</Code>"));
    for (status, said) in [(200, "the machine's role was used"), (404, "the metadata service gave no keys")] {
        let roles = Server::start(move |request| answer(status, "", if request.number < 2 { b"name" } else { keys }));
        let variables = [("AWS_ENDPOINT_URL", server.url.as_str()), ("AWS_EC2_METADATA_SERVICE_ENDPOINT", &roles.url)];
        let user = Remote::new(RemoteConfig { instance_role: true, ..config(Allowed::Everything, &variables) });
        let complaint = complaint(user.unwrap().get("s3://b/a").await);
        assert!(complaint.contains(said) && !complaint.contains("no credentials"), "{complaint}");
    }
}
