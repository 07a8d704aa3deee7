//! Uploads in parts.

use shoal_types::{Attributes, Checksum, Error, Format, NameValue, RegisterKind, RegisterSpan};

use super::stored_objects::{body, content, find, md5, name, put, typed};
use super::{Services, alone};
use crate::metadata::conditional_write::PutCondition;
use crate::objects::multipart::Upload;
use crate::objects::multipart::part::Part;
use crate::objects::request::ContentMd5;

const DAY_MS: u64 = 24 * 3_600_000;

pub(super) async fn put_part(services: &Services, upload: &Upload, number: u32, content: &[u8]) -> Part {
    let staged = services.objects.stage_part(upload, number, ContentMd5::Left, body(content)).await.unwrap();
    let checksum = Checksum { algorithm: "any".into(), value: number.to_string() };
    services.objects.commit_part(staged, Some(checksum)).await.unwrap()
}

async fn parts(services: &Services, upload: &Upload) -> Vec<Part> {
    services.objects.parts(upload.id, 0, Part::NUMBER_MAX).await.unwrap().0
}

/// How many chunks the registers keep from garbage collection.
fn referenced(services: &Services) -> usize {
    let entries = services.ports.store.register_scan(&RegisterSpan::all(RegisterKind::Object), None, 1_000).unwrap();
    let values = entries.into_iter().filter_map(|entry| entry.value);
    values.map(|value| shoal_stored::decode::<NameValue>(&value).unwrap().chunks().count()).sum()
}

#[tokio::test]
async fn parts_in_any_order_become_one_object_and_only_text_is_cut_anew() {
    let services = alone().await;
    let pieces = [[b"PAR1", &[1; 9_000][..]].concat(), vec![2; 9_000], vec![3; 10]];
    // The cutter of the mocks makes one chunk of all that it gets.
    for (key, format, chunks) in [("x", Format::Parquet, 3), ("x.csv", Format::Csv, 1)] {
        let upload = services.objects.begin_upload(name(key), typed("a/b")).await.unwrap();
        put_part(&services, &upload, 20, b"replaced").await;
        let mut stored = Vec::new();
        for (number, piece) in [100, 20, 3].into_iter().zip(pieces.iter().rev()) {
            stored.insert(0, put_part(&services, &upload, number, piece).await);
        }
        assert_eq!((parts(&services, &upload).await, find(&services, key).await), (stored.clone(), None));
        assert_eq!(services.objects.parts(upload.id, 3, 1).await, Ok((stored[1..2].to_vec(), true)));
        assert_eq!(services.objects.find_upload(&name("other"), upload.id).await, Ok(None));

        let complete =
            || services.objects.complete_upload(&upload, stored.clone(), typed("a/b"), PutCondition::IfAbsent);
        let object = complete().await.unwrap();
        let md5s: String = pieces.iter().map(|piece| md5(piece)).collect();
        assert_eq!(object.s3_etag(), format!("{}-3", md5(&data_encoding::HEXLOWER.decode(md5s.as_bytes()).unwrap())));
        assert_eq!((object.manifest.format, object.manifest.chunks.len()), (format, chunks));
        assert_eq!(object.attributes.part_bytes, [9_004, 9_000, 10]);
        assert_eq!(content(&services, key).await, pieces.concat());
        // It is not refused because of itself.
        assert_eq!(complete().await.as_ref(), Ok(&object));
        assert_eq!(services.objects.find_upload(&upload.name, upload.id).await, Ok(None));
        assert_eq!(services.objects.completed_upload(&upload.name, upload.id).await, Ok(Some(object)));
        put(&services, key, b"later", Attributes::default()).await;
        assert_eq!(services.objects.completed_upload(&upload.name, upload.id).await, Ok(None));
    }
}

#[tokio::test]
async fn an_upload_keeps_its_chunks_until_it_is_aborted_or_forgotten() {
    let services = alone().await;
    let before = put(&services, "x", b"before", Attributes::default()).await;
    let mut uploads = Vec::new();
    for key in ["x", "y/", "x"] {
        let upload = services.objects.begin_upload(name(key), Attributes::default()).await.unwrap();
        put_part(&services, &upload, 1, &[7; 9_000]).await;
        uploads.push(upload);
    }
    let refused = parts(&services, &uploads[0]).await;
    let refused = services.objects.complete_upload(&uploads[0], refused, typed("a/b"), PutCondition::IfAbsent).await;
    assert!(matches!(refused, Err(Error::Conflict { .. })), "{refused:?}");
    assert_eq!((referenced(&services), find(&services, "x").await), (3, Some(before)));

    uploads.sort_by_key(|upload| (upload.key().to_owned(), upload.id));
    let bucket = "b".parse().unwrap();
    assert_eq!(services.objects.uploads(&bucket, "", None, 2).await, Ok((uploads[..2].to_vec(), true)));
    for (id, rest) in [(Some(uploads[0].id), &uploads[1..]), (None, &uploads[2..])] {
        assert_eq!(services.objects.uploads(&bucket, "", Some(("x".into(), id)), 2).await, Ok((rest.to_vec(), false)));
    }

    services.objects.abort_upload(&uploads[0]).await.unwrap();
    assert_eq!(referenced(&services), 2);
    // This part was on its way during the abort.
    put_part(&services, &uploads[0], 2, &[8; 9_000]).await;
    let now_ms = services.ports.clock.wall_ms();
    assert_eq!((services.objects.expire_uploads(now_ms + 6 * DAY_MS).await, referenced(&services)), (Ok(1), 2));
    assert_eq!((services.objects.expire_uploads(now_ms + 8 * DAY_MS).await, referenced(&services)), (Ok(2), 0));
    assert_eq!(services.objects.uploads(&bucket, "", None, 9).await, Ok((Vec::new(), false)));
}

#[tokio::test]
async fn uploads_that_each_need_all_the_memory_take_turns_beside_a_stalled_one() {
    use futures::{StreamExt, stream};

    let services = alone().await;
    services.objects.limit_upload_memory(2 << 10);
    let pieces = |byte: u8| stream::iter(vec![Ok(bytes::Bytes::from(vec![byte; 100 << 10])); 4]);
    let stage = |body| services.objects.stage("a/upload".parse().unwrap(), Format::Bytes.into(), body);
    let stalled = Box::pin(stage(pieces(0).chain(stream::pending()).boxed()));
    let others = futures::future::try_join_all((1..9).map(|byte| stage(pieces(byte).boxed())));
    let futures::future::Either::Right((staged, _)) = futures::future::select(stalled, others).await else {
        panic!("a body without an end was stored");
    };
    assert!(staged.unwrap().iter().all(|staged| staged.manifest().bytes == 400 << 10));
}
