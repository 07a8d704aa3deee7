//! Staged puts, attributes, copies and buckets.

use bytes::Bytes;
use futures::stream::{self, BoxStream};
use futures::{StreamExt, TryStreamExt};
use md5::{Digest, Md5};
use shoal_types::{Attributes, BucketName, Error, Etag, Format, ObjectName, RequestId, Result, StoredObject};

use super::{Services, alone};
use crate::metadata::conditional_write::PutCondition;
use crate::objects::bucket_records::BucketRemoval;
use crate::objects::request::{ContentMd5, ContentOptions, CopyVersion};

const WITH_MD5: ContentOptions = ContentOptions { format: None, md5: ContentMd5::Kept, reading: None };

pub(super) fn name(key: &str) -> ObjectName {
    ObjectName::of_key(&"b".parse().unwrap(), key).unwrap()
}

pub(super) fn body(content: &[u8]) -> BoxStream<'static, Result<Bytes>> {
    stream::iter(content.chunks(5_000).map(|piece| Ok(Bytes::copy_from_slice(piece))).collect::<Vec<_>>()).boxed()
}

pub(super) fn md5(content: &[u8]) -> String {
    data_encoding::HEXLOWER.encode(&Md5::digest(content))
}

pub(super) fn typed(content_type: &str) -> Attributes {
    Attributes { headers: [("content-type".into(), content_type.into())].into(), ..Attributes::default() }
}

pub(super) async fn put(services: &Services, key: &str, content: &[u8], given: Attributes) -> StoredObject {
    let staged = services.objects.stage(name(key), WITH_MD5, body(content)).await.unwrap();
    services.objects.commit(staged, given, &PutCondition::Always.into()).await.unwrap()
}

pub(super) async fn find(services: &Services, key: &str) -> Option<StoredObject> {
    services.metadata.find_object(&name(key)).await.unwrap()
}

pub(super) async fn content(services: &Services, key: &str) -> Vec<u8> {
    let manifest = find(services, key).await.unwrap().manifest;
    services.objects.read(&manifest, None).try_collect::<Vec<_>>().await.unwrap().concat()
}

#[tokio::test]
async fn the_etag_is_the_md5_of_the_content_on_whichever_thread_that_is_computed() {
    let services = alone().await;
    for bytes in [0, 4 << 10, 20 << 10, (2 << 20) + 7] {
        let put_bytes: Vec<u8> = (0..bytes).map(|n: usize| (n % 251) as u8).collect();
        let object = put(&services, "x", &put_bytes, typed("a/b")).await;
        assert_eq!((object.s3_etag(), object.manifest.inline.is_some()), (md5(&put_bytes), bytes <= 4 << 10));
        assert_eq!(find(&services, "x").await, Some(object));
    }
}

#[tokio::test]
async fn a_put_that_is_cut_off_or_refused_changes_nothing() {
    let services = alone().await;
    let before = put(&services, "x", b"before", typed("a/b")).await;
    let cut_off = body(&[7; 30_000]).chain(stream::iter([Err(Error::Cancelled)])).boxed();
    assert!(services.objects.stage(name("x"), WITH_MD5, cut_off).await.is_err());
    let if_match = |etag: String| PutCondition::IfMatch(Etag(etag));
    for (given, condition, succeeds) in [
        (typed(&"x".repeat(Attributes::TEXT_BYTES_MAX)), PutCondition::Always, false),
        (typed("c/d"), if_match(md5(b"other")), false),
        (typed("c/d"), if_match(md5(b"before")), true),
    ] {
        assert_eq!(find(&services, "x").await.as_ref(), Some(&before));
        let staged = services.objects.stage(name("x"), WITH_MD5, body(b"after")).await.unwrap();
        assert_eq!(services.objects.commit(staged, given, &condition.into()).await.is_ok(), succeeds);
    }
}

#[tokio::test]
async fn attributes_go_with_copies_renames_and_appends() {
    let (services, always) = (alone().await, PutCondition::Always.into());
    let first = put(&services, "x.tmp", &[b'\n'; 9_000], typed("a/b")).await;
    services.objects.copy(&first.name, &name("plain"), &CopyVersion::Now, &always).await.unwrap();
    assert_eq!(find(&services, "plain").await.unwrap().attributes, typed("a/b"));
    let replaced = services.objects.copy_object(&first, name("x.tmp"), Some(typed("c/d")), &always).await.unwrap();
    assert_eq!((replaced.s3_etag(), &replaced.attributes), (first.s3_etag(), &typed("c/d")));

    let taken = services.objects.rename(&first.name, name("plain"), PutCondition::IfAbsent).await;
    assert!(matches!(taken, Err(Error::Conflict { .. })), "{taken:?}");
    let renamed = services.objects.rename(&first.name, name("x.csv"), PutCondition::IfAbsent).await.unwrap();
    assert_eq!((renamed.manifest.format, find(&services, "x.tmp").await), (Format::Csv, None));

    let tag = |attributes: &mut Attributes| drop(attributes.tags.insert("k".into(), "v".into()));
    let tagged = services.metadata.change_attributes(&renamed.name, tag).await.unwrap();
    assert_eq!((&tagged.manifest, tagged.attributes.tags.len()), (&renamed.manifest, 1));
    assert!(matches!(services.metadata.change_attributes(&first.name, tag).await, Err(Error::NotFound { .. })));

    services.objects.append_bytes(name("x.csv"), RequestId::from_bytes([1; 16]), body(b"1\n")).await.unwrap();
    let longer = find(&services, "x.csv").await.unwrap();
    assert_eq!((&longer.attributes, longer.manifest.format), (&tagged.attributes, Format::Csv));
    assert_ne!(longer.s3_etag(), tagged.s3_etag());
}

#[tokio::test]
async fn a_parquet_file_can_be_appended_piece_by_piece() {
    let services = alone().await;
    put(&services, "x.parquet", b"", Attributes::default()).await;
    for (id, piece) in [(1, &b"PAR1 and row groups"[..]), (2, b" and a footer")] {
        services.objects.append_bytes(name("x.parquet"), RequestId::from_bytes([id; 16]), body(piece)).await.unwrap();
    }
    assert_eq!(content(&services, "x.parquet").await, b"PAR1 and row groups and a footer");
}

#[tokio::test]
async fn an_old_version_keeps_its_attributes() {
    let services = alone().await;
    let old = put(&services, "x", b"old", typed("a/b")).await;
    let value = services.metadata.quorum_read(&shoal_types::RegisterKey::Object(name("x"))).await.unwrap().unwrap();
    let now = shoal_cluster::common::timestamp::Timestamp::now(&services);
    services.metadata.archive_version(&old.name, &value, now).await.unwrap();
    let new = put(&services, "x", b"new", typed("c/d")).await;
    for version in [old, new] {
        assert_eq!(services.metadata.find_object_version(&version.name, &version.manifest.etag.0).await, Ok(version));
    }
}

#[tokio::test]
async fn a_bucket_exists_from_its_creation_or_its_first_object_until_it_is_removed() {
    let services = alone().await;
    let (objects, [a, b, c]) = (&services.objects, ["a", "b", "c"].map(|name| BucketName::new(name).unwrap()));
    assert_eq!((objects.create_bucket(&c).await, objects.create_bucket(&c).await), (Ok(true), Ok(false)));
    assert_eq!(objects.has_bucket(&b).await, Ok(false));
    objects.make_folder(name("empty/")).await.unwrap();
    assert!(objects.all_buckets().await.unwrap().iter().map(|(bucket, _)| bucket).eq([&a, &b, &c]));
    assert_eq!(
        (objects.has_bucket(&b).await, objects.remove_bucket(&b).await),
        (Ok(true), Ok(BucketRemoval::NotEmpty))
    );
    services.metadata.remove(&name("empty/"), &PutCondition::Always.into(), false).await.unwrap();
    assert!(objects.find_bucket(&b).await.unwrap().is_some());
    assert_eq!(
        (objects.remove_bucket(&b).await, objects.has_bucket(&b).await),
        (Ok(BucketRemoval::Removed), Ok(false))
    );
    assert_eq!(objects.remove_bucket(&b).await, Ok(BucketRemoval::Absent));
    assert!(objects.create_bucket(&BucketName::SYSTEM.parse().unwrap()).await.is_err());
}
