//! A bucket keeps to its quota, and what has expired goes.

use futures::{StreamExt, stream};
use shoal_runtime::{ContentMd5, CopyVersion, PutCondition};
use shoal_types::{Attributes, BucketChange, LimitsChange, RequestId, Result};

use super::asking::{Mesh, SECOND, content, mesh, name};

async fn limit(mesh: &Mesh, edit: impl FnOnce(&mut LimitsChange)) {
    let (peer, mut change) = (mesh.peer(0), LimitsChange::default());
    edit(&mut change);
    mesh.ask(async move { peer.change_limits(&"b".parse()?, &change).await }).await.unwrap();
}

async fn used(mesh: &Mesh) -> u64 {
    let peer = mesh.peer(0);
    mesh.ask(async move { peer.used_bytes(&"b".parse()?).await }).await.unwrap()
}

/// Begins an upload with one part.
async fn begin_upload(mesh: &Mesh, object: &str) -> Result<()> {
    let (peer, object) = (mesh.peer(1), name(object));
    mesh.ask(async move {
        let upload = peer.begin_upload(object, Attributes::default()).await?;
        let part = peer.stage_part(&upload, 1, ContentMd5::Left, stream::iter([Ok(content(7))]).boxed()).await?;
        peer.commit_part(part, None).await.map(drop)
    })
    .await
}

#[test]
fn no_way_of_writing_passes_a_quota_through_any_peer_and_a_removal_makes_room() {
    mesh(1, |mesh| async move {
        let each = content(0).len() as u64;
        limit(&mesh, |change| change.quota_bytes = Some(3 * each)).await;
        mesh.put(0, "b/one", 1).await;
        mesh.put(2, "b/two", 2).await;
        begin_upload(&mesh, "b/upload").await.unwrap();
        mesh.put(3, "other/one", 3).await;
        mesh.pass(SECOND).await;
        let peer = mesh.peer(2);
        let others = mesh.ask(async move {
            let body = stream::iter([Ok(content(4))]).boxed();
            [
                peer.append(name("b/one"), None, RequestId::drawn(1), None, body).await.map(drop),
                peer.copy(name("other/one"), name("b/copy"), CopyVersion::Now, PutCondition::Always).await.map(drop),
            ]
        });
        let mut refused = others.await.to_vec();
        refused.push(mesh.put_bytes(0, "b/three", content(5), PutCondition::Always).await);
        refused.push(begin_upload(&mesh, "b/another").await);
        assert!(refused.iter().all(|end| end.as_ref().is_err_and(|error| error.is_over_quota())), "{refused:?}");
        assert_eq!(used(&mesh).await, 3 * each);
        // It takes the place of as many bytes.
        mesh.put(3, "b/one", 6).await;
        mesh.remove(1, "b/two").await;
        mesh.pass(SECOND).await;
        mesh.put(0, "b/three", 5).await;
    });
}

#[test]
fn objects_versions_and_uploads_expire_below_their_prefix_and_tables_stay() {
    mesh(2, |mesh| async move {
        let (peer, history) = (mesh.peer(0), BucketChange { history_s: Some(86_400), ..BucketChange::default() });
        mesh.ask(async move { peer.change_bucket("b".parse()?, history).await }).await.unwrap();
        let staying =
            ["b/keep", "b/tmp/t/_delta_log/00.json", "b/tmp/t/k=1/a.parquet", "b/tmp/_shoal-trash/1/a", "b/tmp/again"];
        for object in staying.into_iter().chain(["b/tmp/old"]) {
            mesh.put(1, object, 1).await;
        }
        begin_upload(&mesh, "b/tmp/upload").await.unwrap();
        limit(&mesh, |change| {
            change.prefix = "tmp/".into();
            (change.objects_s, change.versions_s, change.uploads_s) = (Some(100), Some(30), Some(50));
        })
        .await;
        mesh.pass(80 * SECOND).await;
        assert!(mesh.length(0, "b/tmp/old").await.is_ok(), "it is too young");
        mesh.put(2, "b/tmp/again", 1).await;
        mesh.pass(95 * SECOND).await;
        assert!(mesh.length(0, "b/tmp/old").await.is_err());
        for object in staying {
            assert!(mesh.length(0, object).await.is_ok(), "{object}");
        }
        assert_eq!(used(&mesh).await, (staying.len() * content(0).len()) as u64, "no version or part is left");
    });
}

#[test]
fn an_old_object_that_is_renamed_to_below_a_rule_gets_its_whole_age() {
    mesh(3, |mesh| async move {
        limit(&mesh, |change| (change.prefix, change.objects_s) = ("trash/".into(), Some(40))).await;
        mesh.put(1, "b/old", 1).await;
        mesh.pass(45 * SECOND).await;
        let peer = mesh.peer(2);
        let rename = async move { peer.rename(&name("b/old"), name("b/trash/old"), PutCondition::Always).await };
        mesh.ask(rename).await.unwrap();
        for is_there in [true, false] {
            mesh.pass(35 * SECOND).await;
            assert_eq!(mesh.length(0, "b/trash/old").await.is_ok(), is_there);
        }
    });
}
