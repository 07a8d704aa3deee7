//! S3, WebHDFS and SQL see the same objects, through any peer.
//!
//! Other people's clients try each protocol in depth: see `tests/clients`.

use futures::TryStreamExt;
use object_store::aws::{AmazonS3, AmazonS3Builder};
use object_store::{ObjectStore, ObjectStoreExt, PutMode};
use serde_json::Value;

use crate::http::{Answer, ask};
use crate::mesh::{Mesh, Peer};

/// The URL at which a peer serves a protocol.
pub(crate) fn url_of(peer: &Peer, face: &str) -> String {
    let status = peer.status().unwrap();
    let own = status["members"].as_array().unwrap().iter().find(|member| member["self"] == true).unwrap();
    own["faces"][face].as_str().unwrap_or_else(|| panic!("no {face} in {own}")).to_owned()
}

pub(crate) fn s3_client(peer: &Peer, access_key_id: &str, secret: &str) -> AmazonS3 {
    let at_peer = AmazonS3Builder::new().with_endpoint(url_of(peer, "s3")).with_allow_http(true);
    let with_key = at_peer.with_access_key_id(access_key_id).with_secret_access_key(secret);
    with_key.with_region("us-east-1").with_bucket_name("trips").build().unwrap()
}

/// Asks as Hadoop does: first without the body, then where that is redirected to.
fn webhdfs(peer: &Peer, user: &str, method: &str, operation: &str, body: &[u8]) -> Answer {
    let url = url_of(peer, "webhdfs");
    let path = format!("/webhdfs/v1/{operation}&user.name={user}");
    let answer = ask(url.trim_start_matches("http://"), method, &path, &[], b"");
    let location = answer.head.lines().find_map(|line| line.strip_prefix("location: http://"));
    match location.and_then(|location| location.split_once('/')) {
        Some((address, path)) => ask(address, method, &format!("/{path}"), &[], body),
        None => answer,
    }
}

#[tokio::test]
async fn what_one_face_writes_the_others_read_and_none_takes_a_wrong_key() {
    const JANUARY: &[u8] = b"city,fare\nOslo,12.5\nRome,7\n";
    const FEBRUARY: &[u8] = b"city,fare\nOslo,3.5\n";
    let mesh = Mesh::with(3, &["--s3", "127.0.0.1:0", "--webhdfs", "127.0.0.1:0"]);
    let [first, second, third] = &mesh.peers[..] else { panic!("three peers") };
    let key = first.json(&["key", "new", "team", "--json"]);
    let [id, secret, token] = ["access_key_id", "secret_access_key", "token"].map(|part| key[part].as_str().unwrap());
    let s3 = s3_client(first, id, secret);

    assert_eq!(webhdfs(second, token, "PUT", "trips?op=MKDIRS", b"").status, 200);
    s3.put(&"january.csv".into(), JANUARY.into()).await.unwrap();
    assert_eq!(webhdfs(second, token, "PUT", "trips/february.csv?op=CREATE", FEBRUARY).status, 201);

    assert_eq!(webhdfs(second, token, "GET", "trips/january.csv?op=OPEN", b"").body, JANUARY);
    assert_eq!(s3.get(&"february.csv".into()).await.unwrap().bytes().await.unwrap(), FEBRUARY);
    let fares = "SELECT city, sum(fare) AS fares FROM 'trips/*.csv' GROUP BY city ORDER BY city";
    assert_eq!(third.ok(&["sql", "--format", "csv", fares]), "city,fares\nOslo,16.0\nRome,7.0\n");

    let again = s3.put_opts(&"february.csv".into(), JANUARY.into(), PutMode::Create.into()).await;
    assert!(matches!(again, Err(object_store::Error::AlreadyExists { .. })), "{again:?}");
    let stranger = s3_client(first, id, "not the secret").get(&"january.csv".into()).await;
    assert!(matches!(stranger, Err(object_store::Error::PermissionDenied { .. })), "{stranger:?}");
    assert_eq!(webhdfs(second, "stranger", "GET", "trips/january.csv?op=OPEN", b"").status, 403);

    s3.delete(&"january.csv".into()).await.unwrap();
    let listed: Vec<_> = s3.list(None).map_ok(|object| object.location.to_string()).try_collect().await.unwrap();
    assert_eq!(listed, ["february.csv"]);
    let listing: Value =
        serde_json::from_slice(&webhdfs(third, token, "GET", "trips?op=LISTSTATUS", b"").body).unwrap();
    let files = listing["FileStatuses"]["FileStatus"].as_array().unwrap();
    assert_eq!(files.iter().map(|file| &file["pathSuffix"]).collect::<Vec<_>>(), ["february.csv"]);
}
