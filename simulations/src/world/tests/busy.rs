//! Members that are alive but slow are waited for, and so is the mesh of a peer that has just started.

use std::future::Future;

use bytes::Bytes;
use futures::{StreamExt, stream};
use shoal_runtime::{Peer, PutCondition};
use shoal_types::{Error, Format, Result};

use super::asking::{Mesh, SECOND, mesh_in, mesh_with, name};
use super::*;

/// Runs a test on three members, whose tombstones last as long as they do by default.
fn three_members<F: Future<Output = ()>>(test: impl FnOnce(Mesh) -> F) {
    mesh_with(3, |config| config.timing.grace = 3_600 * SECOND, 1, test);
}

async fn put(peer: Peer, object: &str) -> Result<()> {
    let body = stream::iter([Ok(Bytes::from_static(b"small"))]).boxed();
    peer.put(name(object), Format::Bytes, PutCondition::Always, body).await.map(drop)
}

async fn count_names(peer: Peer) -> Result<usize> {
    Ok(peer.list("b/".into(), None, 10).await?.0.len())
}

/// Runs a request while the members 1 and 2 get to their blocking work only every four seconds.
async fn starved<T: Send + 'static>(mesh: &Mesh, request: impl Future<Output = T> + Send + 'static) -> T {
    let (hosts, request) = ([HostId(1), HostId(2)], tokio::spawn(request));
    while !request.is_finished() {
        hosts.iter().for_each(|host| mesh.world.hang_disk(*host));
        mesh.pass(4 * SECOND).await;
        hosts.iter().for_each(|host| mesh.world.resume_disk(*host));
        mesh.pass(SECOND / 20).await;
    }
    request.await.unwrap()
}

#[test]
fn listings_and_writes_wait_for_members_that_answer_later_than_a_call_may_take() {
    three_members(|mesh| async move {
        mesh.put(0, "b/first", 1).await;
        assert_eq!(starved(&mesh, count_names(mesh.peer(0))).await, Ok(1));
        assert_eq!(starved(&mesh, put(mesh.peer(0), "b/second")).await, Ok(()));
        assert_eq!(starved(&mesh, count_names(mesh.peer(0))).await, Ok(2));
    });
}

#[test]
fn frozen_members_are_waited_for_only_until_they_are_declared_dead() {
    three_members(|mesh| async move {
        [1, 2].into_iter().for_each(|host| mesh.world.pause(HostId(host), 600 * SECOND));
        let (written, listed) = (put(mesh.peer(0), "b/x"), count_names(mesh.peer(0)));
        let (written, listed) = mesh.ask(futures::future::join(written, listed)).await;
        assert!(matches!(written, Err(Error::NoQuorum { .. })), "{written:?}");
        assert!(matches!(listed, Err(Error::NoQuorum { .. })), "{listed:?}");
    });
}

#[test]
fn a_request_waits_while_a_new_peer_looks_for_a_mesh() {
    let world = || {
        let world = World::build(1, config(), NetworkConfig::default(), specs(1));
        world.state().hosts[0].forms = false;
        world.start(HostId(0));
        world
    };
    mesh_in(world, async |mesh| {
        mesh.pass(SECOND / 2).await;
        assert!(mesh.peer(0).layout().is_none());
        let (written, listed) = (put(mesh.peer(0), "b/x"), count_names(mesh.peer(0)));
        let (written, listed) = mesh.ask(futures::future::join(written, listed)).await;
        assert_eq!((written, listed.map(drop)), (Ok(()), Ok(())));
    });
}
