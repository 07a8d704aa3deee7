//! A peer by itself, over ports that touch nothing.

#![allow(clippy::disallowed_methods, reason = "the tests run in real time")]

mod release;
mod stopping;
mod supervision;

use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use futures::{FutureExt, StreamExt, stream};
use shoal_cluster::common::config::PeerConfig;
use shoal_cluster::common::shutdown::StopReason;
use shoal_messages::Capabilities;
use shoal_mocks::{Compute, Network, Tasks, WAIT, info, ports};
use shoal_objects::metadata::conditional_write::PutCondition;
use shoal_ports::Ports;
use shoal_types::{Format, ObjectName, Query};
use tokio::sync::mpsc;

use crate::node::peer::Peer;

pub(crate) fn config() -> PeerConfig {
    let mut config = PeerConfig::new(info(7));
    config.form = true;
    config.timing.tick = Duration::from_millis(20);
    config
}

/// A peer that is a mesh by itself, has stored an object and failed a query; its tasks;
/// and a value that is dropped with its last part.
pub(crate) async fn peer() -> (Peer, Arc<Tasks>, Weak<Compute>) {
    let config = config();
    let (events, inbound) = mpsc::channel(8);
    let (tasks, compute) = (Arc::new(Tasks::default()), Arc::new(Compute::default()));
    let gone = Arc::downgrade(&compute);
    let network = Arc::new(Network::new(config.info.id, events));
    let ports = Ports { compute, spawner: tasks.clone(), ..ports(network) };
    let peer = Peer::start(Capabilities::stock(), config, ports, inbound).await.unwrap();
    let body = stream::iter([Ok(Bytes::from("text"))]).boxed();
    peer.put(ObjectName::new("a/b").unwrap(), Format::Bytes, PutCondition::Always, body).await.unwrap();
    let answer = peer.query(Query::new("SELECT 1")).await.unwrap();
    assert!(answer.updates.collect::<Vec<_>>().await.pop().unwrap().is_err());
    (peer, tasks, gone)
}

/// Waits until nothing is left of a peer.
async fn is_gone(what: &Weak<Compute>) -> bool {
    for _ in 0..3_000 {
        if what.strong_count() == 0 {
            return true;
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    false
}

#[tokio::test]
async fn a_peer_that_stopped_leaves_nothing_behind() {
    let (peer, _tasks, left) = peer().await;
    peer.stop().await;
    assert_eq!(peer.stopped().await, StopReason::Asked);
    drop(peer);
    assert!(is_gone(&left).await);
}

#[tokio::test]
async fn a_peer_that_was_killed_says_nothing_and_leaves_nothing_behind() {
    let (peer, tasks, left) = peer().await;
    // A job that will never be planned goes with it.
    let waiting = peer.query(Query::new(WAIT)).await.unwrap();
    peer.kill();
    tasks.abort_all();
    assert!(matches!(peer.stopped().await, StopReason::Failed(_)));
    drop((peer, waiting));
    assert!(is_gone(&left).await);
}

#[tokio::test]
async fn gauges_say_what_is_held_and_no_more_than_may_be() {
    let (peer, ..) = peer().await;
    let gauges = peer.gauges();
    let now = |name| gauges.iter().find(|gauge| gauge.name == name).unwrap().now;
    assert!(gauges.iter().all(|gauge| gauge.now <= gauge.bound), "{gauges:?}");
    assert_eq!((now("running jobs"), now("finished jobs")), (0, 1));
    let waiting = peer.query(Query::new(WAIT)).await.unwrap();
    assert_eq!(peer.gauges()[0].now, 1);
    drop(waiting);
    assert!(peer.layout().is_some_and(|layout| layout.involves(peer.id())));
    assert_eq!(peer.live(), []);
    peer.stop().now_or_never();
}
