use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpListener;

use parking_lot::Mutex;
use shoal_remote::{Allowed, Remote, RemoteConfig};

use super::*;

/// Maps the path of a put, and whether it has a checksum, to the status and the error code of the answer.
type PutRule = fn(&str, bool) -> (u16, &'static str);

/// Starts an S3 server on loopback. Returns a folder in it, and whether each request so far had a checksum.
fn store(rule: PutRule) -> (BackupFolder, Arc<Mutex<Vec<bool>>>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let endpoint = format!("http://{}", listener.local_addr().unwrap());
    let checksums = Arc::new(Mutex::new(Vec::new()));
    let recorded = checksums.clone();
    std::thread::spawn(move || {
        for mut connection in listener.incoming().flatten() {
            let mut reader = BufReader::new(&connection);
            let lines = reader.by_ref().lines().map_while(Result::ok);
            let head: Vec<String> = lines.take_while(|line| !line.is_empty()).collect();
            // Each test writes files of one byte.
            reader.read_exact(&mut [0]).unwrap();
            let has_checksum = head.iter().any(|line| line.starts_with("x-amz-checksum-sha256:"));
            recorded.lock().push(has_checksum);
            let (status, code) = rule(head[0].split(' ').nth(1).unwrap(), has_checksum);
            let body = format!("<Error><Code>{code}</Code></Error>");
            let headers = format!("connection: close\r\netag: \"1\"\r\ncontent-length: {}", body.len());
            write!(connection, "HTTP/1.1 {status} X\r\n{headers}\r\n\r\n{body}").unwrap();
        }
    });
    let variables =
        [("AWS_ENDPOINT_URL", &endpoint[..]), ("AWS_ACCESS_KEY_ID", "me"), ("AWS_SECRET_ACCESS_KEY", "hush")];
    let environment = variables.into_iter().collect();
    let config = RemoteConfig { environment, instance_role: false, ..RemoteConfig::new(Allowed::Everything) };
    (BackupFolder::Remote("s3://vault".into(), Remote::new(config).unwrap()), checksums)
}

#[tokio::test]
async fn a_bucket_with_object_lock_gets_checksums_after_its_first_refusal() {
    let amazon: PutRule = |_, has_checksum| if has_checksum { (200, "") } else { (400, "InvalidRequest") };
    let minio: PutRule = |_, has_checksum| if has_checksum { (200, "") } else { (400, "MissingContentMD5") };
    for rule in [amazon, minio] {
        let (folder, checksums) = store(rule);
        folder.write("first", "x".into()).await.unwrap();
        folder.write("second", "x".into()).await.unwrap();
        assert_eq!(*checksums.lock(), [false, true, true]);
    }
}

#[tokio::test]
async fn a_store_that_refuses_a_write_for_another_reason_gets_no_further_checksums() {
    let (folder, checksums) = store(|path, has_checksum| match (path, has_checksum) {
        (_, true) => (501, "NotImplemented"),
        ("/vault/good", false) => (200, ""),
        (_, false) => (400, "InvalidRequest"),
    });
    let refusal = folder.write("bad", "x".into()).await.unwrap_err();
    assert!(format!("{refusal:?}").contains("InvalidRequest"), "{refusal:?}");
    folder.write("good", "x".into()).await.unwrap();
    assert_eq!(*checksums.lock(), [false, true, false]);
}

#[tokio::test]
async fn one_unreadable_file_is_skipped_but_an_unreadable_backup_is_an_error() {
    let dir = tempfile::tempdir().unwrap();
    let (folder, id) = (BackupFolder::Local(dir.path().into()), ChunkId::of(b"chunk"));
    folder.create().await.unwrap();
    // Reading a directory fails even for root.
    fs::create_dir_all(dir.path().join(chunk_file(id))).unwrap();
    assert_eq!(folder.read_chunk(id).await, Ok(None));
    assert_eq!(folder.read_long_file(&chunk_file(id)).await, Ok(None));
    fs::remove_file(dir.path().join(MARKER)).unwrap();
    assert!(folder.read_chunk(id).await.is_err());
    assert!(folder.read_chunk(ChunkId::of(b"missing")).await.is_err());
}

#[tokio::test]
async fn a_backup_that_was_killed_in_its_first_write_leaves_a_usable_folder() {
    let dir = tempfile::tempdir().unwrap();
    fs::write(dir.path().join(".shoal-a1b2c3"), "form").unwrap();
    BackupFolder::Local(dir.path().into()).create().await.unwrap();
}
