//! What a real server does not do on demand. `tests/remote` runs against real ones.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::{StreamExt, stream};
use shoal_ports::RemoteStores;
use shoal_types::{Error, RemoteFile};

use super::credentials::credential;
use super::server::{Server, answer, cut};
use super::{complaint, config, remote};
use crate::{Allowed, CredentialFile, Remote, RemoteConfig};

fn signed(server: &Server) -> Arc<Remote> {
    let endpoint = ("AWS_ENDPOINT_URL", server.url.as_str());
    remote(Allowed::Everything, &[endpoint, ("AWS_ACCESS_KEY_ID", "me"), ("AWS_SECRET_ACCESS_KEY", "hush")])
}

fn page(keys: &[&str], next: &str) -> Vec<u8> {
    let entry = |key: &&str| {
        let size = u8::from(!key.ends_with('/'));
        format!(
            "<Contents><Key>{key}</Key><Size>{size}</Size><LastModified>2020-01-01T00:00:00Z</LastModified></Contents>"
        )
    };
    let body = format!("<ListBucketResult>{}{next}</ListBucketResult>", keys.iter().map(entry).collect::<String>());
    answer(200, "", body.as_bytes())
}

#[tokio::test]
async fn a_listing_is_whole_although_each_page_fails_first() {
    let server = Server::start(|request| {
        let whole = match request.line.contains("continuation-token=two") {
            false => page(&["d/", "d/a b+%=#é", "d/empty/"], "<NextContinuationToken>two</NextContinuationToken>"),
            true => page(&["d/z"], ""),
        };
        match request.number % 3 {
            0 => answer(503, "", b"<Code>SlowDown</Code>"),
            1 => cut(whole, 20),
            _ => whole,
        }
    });
    let remote = signed(&server);
    let urls: Vec<String> = remote.list("s3a://b/d/", None).await.unwrap().into_iter().map(|file| file.url).collect();
    assert_eq!(urls, ["s3a://b/d/a b+%=#é", "s3a://b/d/z"]);
    assert_eq!(remote.stats().requests, 6);
}

#[tokio::test]
async fn a_read_finds_the_region_resumes_and_notices_another_version() {
    let server = Server::start(|request| match request.header("authorization").contains("/eu-west-1/") {
        false => answer(301, "x-amz-bucket-region: eu-west-1\r\n", b""),
        true if request.header("range").is_empty() || request.number > 8 => request.serve(b"0123456789", "1"),
        true => cut(request.serve(b"0123456789", "1"), 1),
    });
    let remote = signed(&server);
    let file = remote.head("s3://b/a b%+").await.unwrap().unwrap();
    assert_eq!(server.requests()[0].line, "HEAD /b/a%20b%25%2B");
    assert_eq!(remote.read(&file, 2..99).await.unwrap(), "23456789");
    for other in [RemoteFile { version: "0".into(), ..file.clone() }, RemoteFile::unversioned(file.url.as_str(), 9)] {
        assert_eq!(remote.read(&other, 2..5).await, Err(file.changed()));
    }
}

#[tokio::test]
async fn a_refusal_is_named_at_once_with_a_remedy() {
    let server = Server::start(|request| match request.line.as_str() {
        "HEAD /b/old" => answer(400, "", b""),
        "GET /b/old" => answer(400, "", b"<Code>ExpiredToken</Code><Message>hush has expired.</Message>"),
        "PUT /b/taken" => answer(412, "", b""),
        line if line.contains("/none") => answer(404, "", b"<Code>NoSuchBucket</Code>"),
        _ => answer(403, "", b"<Code>AccessDenied</Code>"),
    });
    let said = complaint(signed(&server).head("s3://b/old").await);
    assert!(said.contains("ExpiredToken") && said.contains("the environment") && !said.contains("hush"), "{said}");
    assert!(complaint(signed(&server).list("s3://none", None).await).contains("no bucket 'none'"));
    assert!(!signed(&server).create("s3://b/taken", Bytes::from("x")).await.unwrap());
    let anonymous = remote(Allowed::Everything, &[("AWS_ENDPOINT_URL", &server.url)]);
    let said = complaint(anonymous.get("s3://b/a").await);
    assert!(said.contains("no credentials were found") && said.contains("shoal credentials add"), "{said}");
    assert_eq!((anonymous.stats().requests, server.requests().last().unwrap().header("authorization")), (1, ""));
}

#[tokio::test]
async fn a_named_endpoint_needs_the_owners_consent_and_gets_none_of_the_peers_keys() {
    let server = Server::start(|request| request.serve(b"x", "1"));
    let home = tempfile::tempdir().unwrap();
    let variables =
        [("HOME", home.path().to_str().unwrap()), ("AWS_ACCESS_KEY_ID", "me"), ("AWS_SECRET_ACCESS_KEY", "hush")];
    let file = CredentialFile::locate(&variables.into_iter().collect()).unwrap();
    file.add(credential("mine", "s3://b", &[("endpoint", &server.url)]), false).unwrap();
    let narrow = remote(Allowed::Prefixes(vec!["s3://b".into()]), &variables);
    assert!(complaint(narrow.get("s3://b/a").await).contains("the endpoint of the credential 'mine'"));
    let wide = remote(Allowed::Prefixes(vec!["s3://b".into(), server.url.clone()]), &variables);
    assert_eq!(wide.get("s3://b/a").await.unwrap().unwrap().1, "x");
    assert_eq!(server.requests().iter().map(|request| request.header("authorization")).collect::<Vec<_>>(), [""]);
}

#[tokio::test]
async fn the_machines_role_is_used_only_when_asked_for() {
    let role = r#"{"AccessKeyId": "role", "SecretAccessKey": "s", "Token": "t", "Expiration": "2999-01-01T00:00:00Z"}"#;
    let roles =
        Server::start(move |request| answer(200, "", if request.number < 2 { b"name" } else { role.as_bytes() }));
    let server = Server::start(|request| request.serve(b"x", "1"));
    let variables = [("AWS_ENDPOINT_URL", server.url.as_str()), ("AWS_EC2_METADATA_SERVICE_ENDPOINT", &roles.url)];
    for instance_role in [false, true] {
        let remote = Remote::new(RemoteConfig { instance_role, ..config(Allowed::Everything, &variables) }).unwrap();
        remote.get("s3://b/a").await.unwrap();
        let is_signed = server.requests().last().unwrap().header("authorization").contains("Credential=role/");
        assert_eq!((is_signed, roles.requests().is_empty()), (instance_role, !instance_role));
    }
}

#[tokio::test]
async fn an_upload_that_fails_or_is_dropped_is_aborted() {
    let server = Server::start(|request| match request.line.starts_with("POST /b/a?uploads") {
        true => answer(200, "", b"<R><UploadId>7</UploadId></R>"),
        false => answer(200, "etag: \"1\"\r\n", b""),
    });
    let count = |start: &str| server.requests().iter().filter(|request| request.line.starts_with(start)).count();
    let wait_for = async |start: &str, wanted: usize| {
        while count(start) < wanted {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    let (remote, part) = (signed(&server), || stream::iter([Ok(Bytes::from(vec![0; 8 << 20]))]));
    let failing = part().chain(stream::iter([Err(Error::Cancelled)]));
    assert_eq!(remote.upload("s3://b/a", failing.boxed()).await, Err(Error::Cancelled));
    assert_eq!(count("DELETE /b/a?uploadId=7"), 1);

    let endless = tokio::spawn(remote.upload("s3://b/a", part().chain(stream::pending()).boxed()));
    wait_for("POST /b/a?uploads", 2).await;
    endless.abort();
    tokio::time::timeout(Duration::from_secs(120), wait_for("DELETE /b/a?uploadId=7", 2)).await.unwrap();
    assert_eq!(count("POST /b/a?uploadId"), 0);
}

#[tokio::test]
async fn a_store_that_ignores_conditions_is_refused_and_another_is_probed_once() {
    for honours in [false, true] {
        let server = Server::start(move |request| match request.number {
            1 if honours => answer(412, "", b""),
            _ => answer(200, "etag: \"1\"\r\n", b""),
        });
        let remote = signed(&server);
        let checked = remote.check_create("s3://b/t/_delta_log/0.json").await;
        match honours {
            true => checked.and(remote.check_create("s3://b/other/_delta_log/0.json").await).unwrap(),
            false => assert!(complaint(checked).contains("ignores If-None-Match")),
        }
        let requests = server.requests();
        let methods = requests.iter().map(|it| it.line.split_once(" /b/t/_delta_log/.shoal-probe-").unwrap().0);
        assert_eq!(methods.collect::<Vec<_>>(), ["PUT", "PUT", "DELETE"]);
    }
}

#[tokio::test]
async fn odd_keys_are_listed_by_their_names_and_never_read_as_others() {
    let keys = ["d/../a", "d//a&amp;b", "d/a", "d/b&#x1;", "shoal-odd-key:61"];
    let prefixes = ["d//", "d/../", "d/e/"].map(|it| format!("<CommonPrefixes><Prefix>{it}</Prefix></CommonPrefixes>"));
    let server = Server::start(move |_| page(&keys, &prefixes.concat()));
    let remote = signed(&server);
    let files = remote.list("s3://b", None).await.unwrap();
    let listed: Vec<&str> = files.iter().map(|file| &file.url["s3://b/".len()..]).collect();
    assert_eq!(listed, ["d/../a", "d//a&b", "d/a", "d/b\u{1}", "shoal-odd-key:61"]);
    assert_eq!(remote.list_folder("s3://b/d/").await.unwrap().folders, ["e"]);
    for odd in &files[..2] {
        assert!(complaint(remote.read(odd, 0..1).await).contains("leave it out by a pattern"));
    }
    assert_eq!(server.requests().len(), 2);
}
