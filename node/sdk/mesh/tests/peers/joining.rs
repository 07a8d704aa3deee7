//! A start returns a peer that is in its mesh, or says why not.

use crate::{PATIENCE, SQUARE, mesh_of, peer, tasks};

#[tokio::test]
async fn a_peer_comes_back_with_its_identity_and_its_data() {
    let dir = tempfile::tempdir().unwrap();
    let mesh = peer(tasks()).dir(dir.path()).start().await.unwrap();
    assert!(mesh.is_new());
    let second = peer(tasks()).dir(dir.path()).start().await.unwrap_err();
    assert!(second.to_string().contains("is in use"), "{second}");
    mesh.put_bytes("b/kept", vec![7; 100_000]).await.unwrap();
    let (id, job) = (mesh.id(), mesh.submit(SQUARE, [5]).detached().await.unwrap().id());
    mesh.stop().await;
    let mesh = peer(tasks()).dir(dir.path()).start().await.unwrap();
    assert!(!mesh.is_new());
    assert_eq!((mesh.id(), mesh.get("b/kept").await), (id, Ok(vec![7; 100_000])));
    assert_eq!(mesh.follow(SQUARE, job).await, Ok(vec![25]));
}

#[tokio::test]
async fn a_member_that_leaves_hands_its_data_over() {
    let [stays, leaves] = mesh_of([(); 2].map(|()| peer(tasks()).replicas(1))).await;
    assert!(!leaves.is_new());
    for n in 0..8 {
        leaves.put_bytes(&format!("b/{n}"), vec![n; 10_000]).await.unwrap();
    }
    leaves.leave().await.unwrap();
    for n in 0..8 {
        assert_eq!(stays.get(&format!("b/{n}")).await, Ok(vec![n; 10_000]));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn temporary_members_that_stop_or_are_dropped_leave_their_data_and_the_quorum_behind() {
    let [founder, stops, is_dropped, stays] = mesh_of([(); 4].map(|()| peer(tasks()).replicas(1))).await;
    for n in 0..8 {
        founder.put_bytes(&format!("b/{n}"), vec![n; 10_000]).await.unwrap();
    }
    tokio::join!(founder.stop(), stops.stop());
    drop(is_dropped);
    // This one stops before its join has settled.
    peer(tasks()).invite(stays.invite().unwrap()).start().await.unwrap().stop().await;
    for n in 0..8 {
        assert_eq!(stays.get(&format!("b/{n}")).await, Ok(vec![n; 10_000]));
    }
}

#[tokio::test]
async fn temporary_members_that_all_stop_do_not_wait_for_each_other() {
    let peers = mesh_of([(); 3].map(|()| peer(tasks()))).await;
    tokio::time::timeout(PATIENCE, futures::future::join_all(peers.map(|peer| peer.stop()))).await.unwrap();
}

#[tokio::test]
async fn an_invite_of_a_mesh_that_is_gone_fails_the_start_and_its_secret_is_not_kept() {
    let (dir, [gone]) = (tempfile::tempdir().unwrap(), mesh_of([peer(tasks())]).await);
    let invite = gone.invite().unwrap();
    gone.stop().await;
    let error = peer(tasks()).dir(dir.path()).invite(&invite).start().await.unwrap_err().to_string();
    assert!(error.starts_with("the mesh at 127.0.0.1:") && error.contains("was not joined"), "{error}");
    assert!(!dir.path().join("secret").exists());
    let torn = peer(tasks()).invite(&invite[..40]).start().await.unwrap_err().to_string();
    assert!(torn.starts_with("that is no invite: it is not whole"), "{torn}");
    assert_eq!(peer(tasks()).guest().start().await.unwrap_err().to_string(), "a guest needs a mesh to join");
}
