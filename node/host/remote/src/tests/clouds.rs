//! What Azure and Google do, and their emulators do not.

use shoal_ports::RemoteStores;

use super::server::{Server, answer};
use super::{complaint, remote};
use crate::Allowed;

#[tokio::test]
async fn a_blob_is_deleted_by_a_plain_request() {
    let server = Server::start(|request| answer(if request.number == 0 { 202 } else { 404 }, "", b""));
    let endpoint = format!("{}/me", server.url);
    let account = [("AZURE_STORAGE_ACCOUNT", "me"), ("AZURE_STORAGE_ENDPOINT", endpoint.as_str())];
    for proof in [("AZURE_STORAGE_KEY", "aHVzaA=="), ("AZURE_STORAGE_SAS_TOKEN", "sig=hush")] {
        remote(Allowed::Everything, &[account[0], account[1], proof]).delete("az://box/p=a%20b/c d").await.unwrap();
    }
    let [by_key, by_signature] = &server.requests()[..] else { panic!("not two requests") };
    assert_eq!(by_key.line, "DELETE /me/box/p=a%2520b/c%20d");
    assert!(by_key.header("authorization").starts_with("SharedKey me:"));
    assert!(by_signature.line.ends_with("/c%20d?sig=hush"), "{}", by_signature.line);
}

#[tokio::test]
async fn a_token_service_that_refuses_gives_its_reason_and_is_not_taken_for_the_store() {
    for status in [400, 404] {
        let reason = br#"{"error": "invalid_client", "error_description": "AADSTS7000215: hush is wrong.\r\nTrace"}"#;
        let server = Server::start(move |_| answer(status, "", reason));
        let variables = [
            ("AZURE_STORAGE_ACCOUNT", "me"),
            ("AZURE_STORAGE_ENDPOINT", server.url.as_str()),
            ("AZURE_AUTHORITY_HOST", server.url.as_str()),
            ("AZURE_CLIENT_ID", "a-client"),
            ("AZURE_TENANT_ID", "a-tenant"),
            ("AZURE_CLIENT_SECRET", "hush"),
        ];
        let said = complaint(remote(Allowed::Everything, &variables).head("az://box/a").await);
        assert!(said.contains("token service") && said.contains("AADSTS7000215") && !said.contains("hush"), "{said}");
    }
}

#[tokio::test]
async fn google_sends_a_compressed_file_as_it_is_stored() {
    let server = Server::start(|request| match request.header("accept-encoding") {
        "gzip" => request.serve(b"stored", "1"),
        _ => b"HTTP/1.1 200 OK\r\nconnection: close\r\n\r\nunpacked".to_vec(),
    });
    let user = remote(Allowed::Everything, &[("STORAGE_EMULATOR_HOST", &server.url)]);
    let file = user.head("gs://b/a.csv").await.unwrap().unwrap();
    assert_eq!(user.read(&file, 1..4).await.unwrap(), "tor");
}
