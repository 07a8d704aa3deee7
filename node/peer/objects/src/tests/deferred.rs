//! A peer that is alone puts off the writes of temporary chunks.

use std::time::Duration;

use bytes::Bytes;
use shoal_types::{ChunkId, ReplicationFactor};

use super::{Services, alone};
use crate::chunks::temporary::content_of;

fn is_on_disk(services: &Services, chunk: ChunkId) -> bool {
    services.ports.store.chunk_len(chunk).unwrap().is_some()
}

#[tokio::test]
async fn a_deferred_chunk_is_read_at_once_and_written_before_another_peer_counts_on_it() {
    let services = alone().await;
    let (chunk, _hold) = services.gc.put_temporary_deferred(Bytes::from("ranks")).await.unwrap();
    services.gc.confirm_hold(&[chunk.id]).await.unwrap();
    assert_eq!(content_of(&services.chunks.read(chunk.id, None).await.unwrap().0).unwrap(), "ranks");
    assert!(!is_on_disk(&services, chunk.id));
    assert_eq!(services.chunks.claim(vec![chunk.id], ReplicationFactor::DEFAULT).await, Ok(vec![true]));
    assert!(is_on_disk(&services, chunk.id));
}

#[tokio::test]
#[allow(clippy::disallowed_methods, reason = "the test runs in real time")]
async fn a_deferred_chunk_is_written_only_if_it_is_still_held() {
    let services = alone().await;
    let (dropped, _) = services.gc.put_temporary_deferred(Bytes::from("old ranks")).await.unwrap();
    let (kept, _hold) = services.gc.put_temporary_deferred(Bytes::from("new ranks")).await.unwrap();
    while [dropped.id, kept.id].iter().any(|chunk| services.chunks.deferred.get(*chunk).is_some()) {
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    assert_eq!([dropped.id, kept.id].map(|chunk| is_on_disk(&services, chunk)), [false, true]);
}
