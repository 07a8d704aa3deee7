//! Three of twelve members are dead: no listing is complete, and names with a quorum are served.

use bytes::Bytes;
use shoal_placement::{NamePlacement, PlacementKey};
use shoal_runtime::PutCondition;
use shoal_types::{BucketName, Error, LimitsChange, RegisterKey};

use super::asking::{SECOND, mesh_of};
use super::*;
use crate::host::Death;

#[test]
fn a_quota_counts_objects_without_a_quorum_and_the_system_bucket_stops_nothing() {
    mesh_of(12, 1, |mesh| async move {
        let placement = NamePlacement::of(&mesh.peer(0).layout().unwrap());
        let acceptors = |name: &str| placement.acceptors(PlacementKey::of_name(name)).current;
        let settings_of = |bucket: &str| RegisterKey::Bucket(bucket.parse().unwrap()).placed_by().unwrap().to_owned();
        let dead = acceptors(&settings_of(BucketName::SYSTEM))[..3].to_vec();
        let has_quorum = |name: &String| !dead.iter().all(|peer| acceptors(name).contains(peer));
        let (victims, survivors): (Vec<u32>, Vec<u32>) = (0..12).partition(|at| dead.contains(&mesh.peer(*at).id()));
        let is_writable = |bucket: &String| {
            has_quorum(&settings_of(bucket)) && has_quorum(&format!("{}/limits/{bucket}", BucketName::SYSTEM))
        };
        let bucket = (0..100).map(|n| format!("b{n}")).find(is_writable).unwrap();
        let (kept, lost): (Vec<_>, Vec<_>) = (0..500).map(|n| format!("{bucket}/{n}")).partition(has_quorum);

        let peer = mesh.peer(survivors[0]);
        let limited = bucket.parse().unwrap();
        let mut change = LimitsChange::default();
        change.quota_bytes = Some(300);
        mesh.ask(async move { peer.change_limits(&limited, &change).await }).await.unwrap();
        let put = async |at: usize, name: &str| {
            mesh.put_bytes(survivors[at], name, Bytes::from(vec![0; 100]), PutCondition::Always).await
        };
        put(0, &lost[0]).await.unwrap();
        put(0, &kept[0]).await.unwrap();
        for host in victims {
            mesh.world.crash(HostId(host), Death::Kill);
        }
        mesh.pass(15 * SECOND).await;

        put(1, &kept[1]).await.unwrap();
        assert!(put(2, &kept[2]).await.unwrap_err().is_over_quota());
        mesh.remove(survivors[3], &kept[0]).await;
        put(3, &kept[2]).await.unwrap();
        assert!(matches!(mesh.get(survivors[0], &lost[0]).await, Err(Error::NoQuorum { .. })));

        let peer = mesh.peer(survivors[4]);
        mesh.ask(async move {
            assert!(peer.has_quorum().await);
            assert_eq!(peer.has_bucket(&bucket.parse().unwrap()).await, Ok(true));
            assert_eq!(peer.survey(&bucket, None).await.unwrap().len(), 3);
            assert!(matches!(peer.list(bucket, None, 10).await, Err(Error::NoQuorum { .. })));
        })
        .await;
    });
}
