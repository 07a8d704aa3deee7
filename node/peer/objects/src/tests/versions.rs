//! The ids and the order of versions, and what deleting one leaves.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures::future::try_join_all;
use shoal_cluster::consensus::proposer::ProposalStart;
use shoal_register::Decision;
use shoal_types::{Attributes, BucketSettings, Manifest, NameValue, RegisterKey};

use super::stored_objects::{content, find, name, put};
use super::{Services, alone};
use crate::metadata::conditional_write::PutCondition;
use crate::metadata::version_id::VersionId;
use crate::metadata::versions::NoncurrentVersion;

/// Writes a register as another peer or release would have.
async fn store(services: &Services, key: RegisterKey, value: bytes::Bytes) {
    let write = |_: Option<&bytes::Bytes>| Decision::Write(Some(value.clone()));
    services.metadata.propose(&key, ProposalStart::Preparing, write).await.unwrap();
}

async fn with_history() -> Arc<Services> {
    let (services, settings) = (alone().await, BucketSettings { history_s: 3_600, ..BucketSettings::default() });
    store(&services, RegisterKey::Bucket("b".parse().unwrap()), shoal_stored::encode(&settings).unwrap()).await;
    services
}

async fn put_version(services: &Services, key: &str, content: &[u8]) -> VersionId {
    VersionId::of(&put(services, key, content, Attributes::default()).await.manifest)
}

async fn remove(services: &Services, key: &str) -> VersionId {
    services.metadata.remove_with_marker(&name(key), &PutCondition::Always.into()).await.unwrap().unwrap()
}

/// The oldest first.
async fn ids(services: &Services, key: &str) -> Vec<VersionId> {
    let history = services.metadata.history(&name(key)).await.unwrap();
    let current = history.current.map(|object| VersionId::of(&object.manifest));
    history.old.iter().rev().map(NoncurrentVersion::id).chain(current).collect()
}

/// A letter is put, `-` removes the name, and a digit deletes what that step has made. The model is a list.
#[tokio::test]
async fn a_history_is_a_list_whose_last_entry_is_the_object() {
    let services = with_history().await;
    let stories =
        ["aa0", "aa1", "aba0", "abc12", "abc21", "a-b-1", "a-b-3", "a-b2", "a-b21", "a--21", "-a1", "a-01", "aa00"];
    for story in stories {
        let mut made = Vec::new();
        let mut model = BTreeMap::new();
        for (at, step) in story.bytes().enumerate() {
            if step.is_ascii_digit() {
                let number = usize::from(step - b'0');
                services.objects.delete_version(&name(story), &made[number]).await.unwrap();
                model.remove(&number);
            } else {
                made.push(match step {
                    b'-' => remove(&services, story).await,
                    letter => put_version(&services, story, &[letter]).await,
                });
                model.insert(at, step);
            }
            let expected: Vec<_> = model.keys().map(|number| made[*number].clone()).collect();
            assert_eq!(ids(&services, story).await, expected, "{story} at {at}");
            match model.values().next_back().filter(|step| **step != b'-') {
                Some(letter) => assert_eq!(content(&services, story).await, [*letter], "{story} at {at}"),
                None => assert_eq!(find(&services, story).await, None, "{story} at {at}"),
            }
        }
    }
}

#[tokio::test]
async fn a_marker_that_was_deleted_since_it_was_listed_hides_nothing() {
    let (services, name) = (with_history().await, name("x"));
    let (first, marker) = (put_version(&services, "x", b"a").await, remove(&services, "x").await);
    put_version(&services, "x", b"b").await;
    let record = services.metadata.read_record(&name).await.unwrap();
    let listed = services.metadata.versions_of(&name).await.unwrap();
    services.objects.delete_version(&name, &marker).await.unwrap();
    assert_eq!(services.objects.step_back(&name, record, &listed).await, Ok(true));
    assert_eq!(content(&services, "x").await, [b'a']);
    assert_eq!(ids(&services, "x").await, [first]);
}

#[tokio::test]
async fn the_version_that_deletions_at_the_same_time_leave_is_the_object() {
    let (services, name) = (with_history().await, name("x"));
    let (first, mut others) = (put_version(&services, "x", b"a").await, Vec::new());
    for _ in 0..3 {
        others.extend([remove(&services, "x").await, put_version(&services, "x", b"b").await]);
    }
    try_join_all(others.iter().rev().map(|id| services.objects.delete_version(&name, id))).await.unwrap();
    assert_eq!(content(&services, "x").await, [b'a']);
    assert_eq!(ids(&services, "x").await, [first]);
}

#[tokio::test]
async fn versions_stay_in_order_after_one_from_a_clock_that_is_ahead() {
    let services = with_history().await;
    let first = put(&services, "other", b"same", Attributes::default()).await.manifest;
    let ahead = Manifest { modified_ms: first.modified_ms + 60_000, ..first };
    let mut made = vec![VersionId::of(&ahead)];
    store(&services, RegisterKey::Object(name("x")), shoal_stored::encode(&NameValue::object(ahead)).unwrap()).await;
    made.extend([put_version(&services, "x", b"same").await, remove(&services, "x").await]);
    made.push(put_version(&services, "x", b"same").await);
    assert_eq!(ids(&services, "x").await, made);
    assert_eq!(made.iter().collect::<BTreeSet<_>>().len(), 4);
}

#[tokio::test]
async fn a_history_of_release_0_3_is_read_by_its_etags_and_restored() {
    let services = with_history().await;
    let manifest = put(&services, "other", b"old", Attributes::default()).await.manifest;
    let (etag, replaced_ms) = (manifest.etag.0.clone(), manifest.modified_ms + 1);
    let value = shoal_stored::encode(&NameValue::version(manifest.clone(), Default::default(), replaced_ms)).unwrap();
    store(&services, RegisterKey::Version(name("x"), 1), value).await;
    assert_eq!(services.metadata.find_version(&name("x"), &etag).await.as_ref(), Ok(&manifest));
    let history = services.metadata.history(&name("x")).await.unwrap();
    assert_eq!(history.first_with_etag(&etag), Some(VersionId::of(&manifest)));
    services.objects.undelete(&name("x"), u64::MAX).await.unwrap();
    assert_eq!(find(&services, "x").await.unwrap().manifest, manifest);
    assert_eq!(ids(&services, "x").await.len(), 1);
}

#[tokio::test]
async fn delete_markers_expire_with_their_versions() {
    let services = with_history().await;
    put_version(&services, "x", b"a").await;
    remove(&services, "x").await;
    assert_eq!(services.metadata.list_versions("b/", None, 10).await.unwrap().0.len(), 1);
    assert_eq!(services.metadata.expire_versions_under("b/", u64::MAX).await, Ok(1));
    assert_eq!(ids(&services, "x").await, []);
}

#[tokio::test]
async fn a_value_of_a_later_release_is_refused_and_never_rewritten() {
    for services in [alone().await, with_history().await] {
        let (metadata, key) = (&services.metadata, RegisterKey::Object(name("x")));
        put(&services, "x", b"x", Attributes::default()).await;
        let later = bytes::Bytes::from_static(&[shoal_stored::VERSION + 1, 0xa0]);
        store(&services, key.clone(), later.clone()).await;

        let manifest = services.objects.manifest_of("new".into());
        let write = async |condition: PutCondition| {
            metadata.write(&name("x"), &manifest, &Attributes::default(), &condition.into(), || false).await.map(drop)
        };
        let refusals = [
            metadata.read(&name("x")).await.map(drop),
            metadata.list("b/", None, 10).await.map(drop),
            write(PutCondition::Always).await,
            write(PutCondition::IfAbsent).await,
            metadata.remove(&name("x"), &PutCondition::Always.into(), false).await.map(drop),
            metadata.remove(&name("x"), &PutCondition::Always.into(), true).await.map(drop),
        ];
        for (number, refusal) in refusals.into_iter().enumerate() {
            assert!(
                refusal.as_ref().is_err_and(|it| it.to_string().contains("upgrade this peer")),
                "{number}: {refusal:?}"
            );
        }
        assert_eq!(services.ports.store.register_get(&key).unwrap().unwrap().value, Some(later));
    }
}
