//! Learns what other peers can do: see `docs/design/capabilities.md`.

pub(crate) mod executors;
pub(crate) mod fitness;
pub(crate) mod platforms;
pub(crate) mod program_peers;
pub(crate) mod runners;
mod shipment_fitness;
pub(crate) mod task_builds;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Deref;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use shoal_cluster::common::node::Node;
use shoal_cluster::common::subscriber::Subscriber;
use shoal_cluster::common::watch::Watch;
use shoal_messages::{Capabilities, Capability, Request, Response, release_of};
use shoal_types::{JobWork, PeerId, PeerInfo};

use self::program_peers::ProgramPeers;
use self::shipment_fitness::ShipmentAnswers;

/// The pause before a peer that has not answered is asked again.
const ASK_PAUSE: Duration = Duration::from_millis(500);

/// With more builds than this, those that no known peer has are forgotten.
const BUILDS_KEPT: usize = 64;

/// The capabilities of the builds of this release, by the version that their peers report.
#[derive(Clone)]
pub(crate) struct Builds(BTreeMap<String, Arc<Capabilities>>);

/// This peer's capabilities, and what it has learned of others.
pub(crate) struct KnownCapabilities {
    node: Arc<Node>,
    pub(crate) own: Arc<Capabilities>,
    pub(crate) builds: Watch<Arc<Builds>>,
    /// The peers that are being asked, each with its version.
    asked: Mutex<BTreeSet<(PeerId, String)>>,
    logged_warnings: Mutex<BTreeSet<String>>,
    pub(crate) program_peers: ProgramPeers,
    shipment_answers: ShipmentAnswers,
    /// Is notified when a peer has reported the capabilities of its build.
    pub(crate) learned: Subscriber<()>,
}

impl Builds {
    /// `None` for another release, and until a peer of that version has answered.
    pub(crate) fn of(&self, version: &str) -> Option<&Capabilities> {
        self.0.get(version).map(Arc::as_ref)
    }

    /// The versions whose peers have a capability.
    pub(crate) fn with(&self, capability: &Capability) -> Vec<&str> {
        self.0.iter().filter(|(_, all)| all.contains(capability)).map(|(version, _)| version.as_str()).collect()
    }

    /// Whether the peers of a version are known to have no engine.
    pub(crate) fn lacks_engine(&self, version: &str) -> bool {
        self.of(version).is_some_and(|all| !all.contains(&Capability::engine()))
    }
}

impl KnownCapabilities {
    pub(crate) fn new(node: &Arc<Node>, own: Capabilities) -> Self {
        let version = &node.config.info.version;
        let own = Arc::new(own);
        let stock = (release_of(version).to_owned(), Arc::new(Capabilities::stock()));
        let builds = Builds(BTreeMap::from([stock, (version.to_owned(), own.clone())]));
        Self {
            node: node.clone(),
            own,
            builds: Watch::new(Arc::new(builds)),
            asked: Mutex::default(),
            logged_warnings: Mutex::default(),
            program_peers: ProgramPeers::default(),
            shipment_answers: ShipmentAnswers::default(),
            learned: Subscriber::default(),
        }
    }

    pub(crate) fn builds(&self) -> Arc<Builds> {
        self.builds.look(Arc::clone)
    }

    pub(crate) fn has_engine(&self) -> bool {
        self.own.contains(&Capability::engine())
    }

    pub(crate) fn can_coordinate(&self, work: &JobWork) -> bool {
        self.own.contains(&Capability::to_coordinate(work))
    }

    /// What a peer needs to coordinate the jobs that this one does.
    pub(crate) fn coordinating_capability(&self) -> Capability {
        if self.has_engine() { Capability::engine() } else { Capability::tasks() }
    }

    /// Whether a version is of this peer's release, whatever its capabilities are.
    pub(crate) fn is_own_release(&self, version: &str) -> bool {
        release_of(version) == release_of(&self.config.info.version)
    }

    /// Asks a peer that has just linked for its capabilities, unless those of its version are known.
    pub(crate) fn learn_capabilities(self: &Arc<Self>, peer: PeerId, info: &PeerInfo) {
        let version = &info.version;
        if self.builds().of(version).is_some() || !self.is_own_release(version) {
            return;
        }
        if !self.asked.lock().insert((peer, version.clone())) {
            return;
        }
        let (known, version) = (self.clone(), version.clone());
        self.spawn("capabilities", async move {
            while known.builds().of(&version).is_none() {
                match known.call(peer, Request::Capabilities).await {
                    // A peer that has restarted meanwhile answers for another version.
                    Ok(Response::Capabilities(capabilities)) => {
                        known.remember_build(capabilities);
                        break;
                    }
                    Ok(_) => break,
                    Err(error) => tracing::debug!(%error, peer = %peer.short(), "could not ask for capabilities"),
                }
                known.ports.clock.sleep(ASK_PAUSE).await;
                if !known.is_live(peer) {
                    break;
                }
            }
            known.asked.lock().remove(&(peer, version));
        });
    }

    fn remember_build(&self, capabilities: Capabilities) {
        let own = &self.config.info.version;
        let release = release_of(own);
        let in_use: BTreeSet<String> = self.members.look(|table| {
            table.entries.values().filter_map(|entry| Some(entry.info.as_ref()?.version.clone())).collect()
        });
        self.builds.change(|builds| {
            let Builds(builds) = Arc::make_mut(builds);
            if builds.len() >= BUILDS_KEPT {
                builds.retain(|version, _| in_use.contains(version) || version == own || version == release);
            }
            builds.insert(capabilities.version(release), Arc::new(capabilities)).is_none()
        });
        self.learned.notify(());
    }
}

impl Deref for KnownCapabilities {
    type Target = Node;

    fn deref(&self) -> &Node {
        &self.node
    }
}

#[cfg(test)]
mod tests {
    use shoal_cluster::common::member_table::MemberEntry;
    use shoal_mocks::{Network, info, ports};
    use shoal_types::{Health, JobId, Query};
    use tokio::sync::mpsc;

    use super::*;
    use crate::services::Services;
    use crate::tests::config;

    /// This peer has an engine, as has peer 9. The peers 2 to 8 have tasks.
    #[tokio::test]
    async fn the_standbys_and_workers_of_a_query_have_an_engine_where_most_peers_have_none() {
        let config = config();
        let (me, release) = (config.info.id, config.info.version.clone());
        let services = Services::new(config, ports(Arc::new(Network::new(me, mpsc::channel(1).0))));
        let with_tasks = Capabilities::from_iter([Capability::tasks(), Capability::task("words", 1)]);
        for n in 2..=9 {
            let version = if n == 9 { release.clone() } else { with_tasks.version(&release) };
            let entry = MemberEntry {
                addresses: [].into(),
                incarnation: 1,
                info: Some(Arc::new(PeerInfo { version, ..info(n) })),
                health: Health::Alive,
                linked: true,
                since: Duration::ZERO,
            };
            services.members.change(|table| table.set(info(n).id, Some(entry)));
        }
        let known = &services.capabilities;
        assert!(known.peers_with(&Capability::task("words", 1)).is_empty(), "nobody has said so yet");
        known.remember_build(with_tasks);
        assert_eq!(known.peers_with(&Capability::task("words", 1)).len(), 7);
        assert!(known.peers_with(&Capability::task("words", 2)).is_empty());
        assert_eq!(BTreeSet::from_iter(known.same_build().into_keys()), [me, info(9).id].into());
        assert_eq!(services.jobs.standbys_of(JobId::from_bytes([1; 10])), [(info(9).id, info(9).incarnation)]);
        assert!(known.can_coordinate(&JobWork::Query(Query::new("SELECT 1"))));
    }
}
