use std::io::Write;

use bytes::BytesMut;
use futures::TryStreamExt;
use shoal_ports::RemoteStores;

use super::credentials::credential;
use super::server::{Request, Server, answer, cut};
use super::{complaint, remote};
use crate::{Allowed, CredentialFile};

const CONTENT: &[u8] = b"0123456789abcdefghijklmnopqrstuvwxyz";

type Script = fn(&Request) -> Vec<u8>;

/// The headers of an export that is made for each request, one a second.
fn dated_now(request: &Request) -> String {
    let now = format!("Wed, 21 Oct 2015 07:28:{:02} GMT", request.number);
    format!("date: {now}\r\nlast-modified: {now}\r\n")
}

fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    encoder.write_all(bytes).unwrap();
    encoder.finish().unwrap()
}

#[tokio::test]
async fn every_kind_of_server_gives_the_same_bytes() {
    let scripts: [(&str, Script); 11] = [
        ("dated now", |request| answer(200, &dated_now(request), CONTENT)),
        ("a new ETag each time", |request| answer(200, &format!("etag: \"{}\"\r\n", request.number), CONTENT)),
        ("dated now, with ranges", |request| match request.header("range") {
            "bytes=0-0" => answer(206, &(dated_now(request) + "content-range: bytes 0-0/36\r\n"), b"0"),
            _ => answer(200, &dated_now(request), CONTENT),
        }),
        ("ranges", |request| request.serve(CONTENT, "1")),
        ("no ranges", |_| answer(200, "etag: W/\"1\"\r\n", CONTENT)),
        ("no version", |_| answer(200, "", CONTENT)),
        ("no length", |_| [&b"HTTP/1.1 200 OK\r\nconnection: close\r\n\r\n"[..], CONTENT].concat()),
        ("gzip", |_| answer(200, "etag: \"1\"\r\ncontent-encoding: gzip\r\n", &gzip(CONTENT))),
        ("a download breaks", |request| cut(answer(200, "", CONTENT), if request.number % 2 == 0 { 9 } else { 0 })),
        ("faults", |request| match request.number % 5 {
            0 => answer(429, "retry-after: 0\r\n", b""),
            1 => answer(500, "", b""),
            2 => Vec::new(),
            3 => cut(request.serve(CONTENT, "1"), 1),
            _ => request.serve(CONTENT, "1"),
        }),
        ("redirect", |request| match request.line.as_str() {
            "GET /there" => request.serve(CONTENT, "1"),
            _ => answer(302, "location: /there\r\n", b""),
        }),
    ];
    // The second stands for another peer, which has seen nothing of the file.
    let (first, second) = (remote(Allowed::Everything, &[]), remote(Allowed::Everything, &[]));
    for (kind, script) in scripts {
        let server = Server::start(script);
        let url = format!("{}/a%20b.csv?sig=x%2By", server.url);
        let file = first.head(&url).await.unwrap().unwrap();
        assert_eq!((file.url.as_str(), file.bytes), (url.as_str(), 36), "{kind}");
        assert_eq!(second.read(&file, 10..13).await.unwrap(), "abc", "{kind}");
        assert_eq!(second.read(&file, 33..99).await.unwrap(), "xyz", "{kind}");
        assert_eq!(first.stream(&file).try_collect::<BytesMut>().await.unwrap(), CONTENT, "{kind}");
        assert_eq!(first.get(&url).await.unwrap().unwrap().1, CONTENT, "{kind}");
        assert_eq!(server.requests()[0].line, "GET /a%20b.csv?sig=x%2By");
    }
}

#[tokio::test]
async fn a_changed_file_and_a_failing_server_are_named_without_the_query_string() {
    let scripts: [(&str, Script); 6] = [
        ("was changed", |request| request.serve(CONTENT, &request.number.to_string())),
        ("was changed", |request| answer(200, "", format!("{:036}", request.number).as_bytes())),
        ("was changed", |_| answer(404, "", b"")),
        ("403 Forbidden", |_| answer(403, "", b"<Code>Denied</Code><Message>/a?sig=hush</Message>")),
        ("503 Service Unavailable, also after retries", |_| answer(503, "", b"")),
        ("redirects more than", |_| answer(302, "location: /a?sig=hush\r\n", b"")),
    ];
    let (first, second) = (remote(Allowed::Everything, &[]), remote(Allowed::Everything, &[]));
    for (at, (said, script)) in scripts.into_iter().enumerate() {
        let server = Server::start(move |request| match request.number {
            0 if at > 1 => request.serve(CONTENT, "0"),
            _ => script(request),
        });
        let file = first.head(&format!("{}/a?sig=hush", server.url)).await.unwrap().unwrap();
        let complaint = complaint(second.read(&file, 1..5).await);
        assert!(complaint.contains(said) && !complaint.contains("hush"), "{complaint}");
    }
}

#[tokio::test]
async fn a_redirect_passes_the_guard_and_takes_no_token_along() {
    let there = Server::start(|request| request.serve(CONTENT, "1"));
    let location = format!("location: {}/b\r\n", there.url);
    let here = Server::start(move |_| answer(307, &location, b""));
    let home = tempfile::tempdir().unwrap();
    let variables = [("HOME", home.path().to_str().unwrap())];
    let file = CredentialFile::locate(&variables.into_iter().collect()).unwrap();
    file.add(credential("here", &here.url, &[("token", "hush")]), false).unwrap();

    let url = format!("{}/a", here.url);
    let narrow = remote(Allowed::Prefixes(vec![here.url.clone()]), &variables);
    assert!(complaint(narrow.head(&url).await).contains("redirects, and the peer is not allowed"));
    assert!(there.requests().is_empty());
    assert_eq!(remote(Allowed::Everything, &variables).call(&url).await.unwrap(), (200, CONTENT.into()));
    assert_eq!(here.requests()[1].header("authorization"), "Bearer hush");
    assert_eq!(there.requests()[0].header("authorization"), "");
}
