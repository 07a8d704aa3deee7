//! What operators do to a peer's directory: `[[mistake]]` in the file of a scenario.
//!
//! A peer that has forgotten must not look at its registers again, which the invariant `synced-stays` judges. The
//! chunks stay as they are: their names say what they hold.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::Deserialize;
use shoal_runtime::ready_invited;
use shoal_types::MeshId;

use crate::faults::Victims;
use crate::host::{Death, HostId};
use crate::random::Random;
use crate::scenario::{Scenario, Span};
use crate::world::World;

const REGISTER_FILES: [&str; 4] = ["registers.redb", "registers.0.log", "registers.1.log", "registers.end"];

/// How long an operator takes to see that a peer is refused.
const NOTICED_AFTER: Duration = Duration::from_secs(8);

#[derive(Debug, Clone, PartialEq, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Mistake {
    kind: MistakeKind,
    at: Span,
    /// The age of a copy when it is started.
    #[serde(default = "usual_age")]
    age: Span,
    /// Among the members.
    #[serde(default = "one")]
    peers: Victims,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum MistakeKind {
    /// A copy of the stopped peer later starts in its place. Then the original returns.
    Clone,
    /// The machine goes back to a snapshot of the running peer. Then it is replaced.
    Rollback,
    /// The logs of its registers are deleted. Then it is replaced.
    Wipe,
    /// It is started with an invite to another mesh, and then without.
    WrongInvite,
}

fn usual_age() -> Span {
    Span(Duration::from_secs(5))
}

fn one() -> Victims {
    Victims::Count(1)
}

impl Mistake {
    /// Enters it into the world's future. `number` is its place in the file.
    pub(crate) fn schedule(&self, world: &World, scenario: &Scenario, number: usize) {
        let mut random = world.random(&[600, number as u64]);
        let members: Vec<HostId> =
            (0..scenario.members()).map(HostId).filter(|host| !scenario.is_late(*host)).collect();
        for host in self.peers.choose(&members, &mut random) {
            let (kind, age, random) = (self.kind, self.age.0, Random::of(random.next_u64(), &[]));
            world.after(self.at.0, "mistake", move |world| {
                world.tell(Some(host), format!("its operator's mistake: {kind:?}"));
                kind.make(world, host, age, random);
            });
        }
    }
}

impl MistakeKind {
    fn make(self, world: &World, host: HostId, age: Duration, random: Random) {
        match self {
            Self::Clone => {
                let copy = while_stopped(world, host, || read_registers(world, host));
                world.after(age, "clone", move |world| {
                    let original = replace_registers(world, host, &copy);
                    world
                        .after(NOTICED_AFTER, "original", move |world| drop(replace_registers(world, host, &original)));
                });
            }
            Self::Rollback => {
                let snapshot = read_registers(world, host);
                world.after(age, "rollback", move |world| {
                    replace_registers(world, host, &snapshot);
                    replace_machine_later(world, host, random);
                });
            }
            Self::Wipe => {
                let mut files = read_registers(world, host);
                files.retain(|name, _| *name == REGISTER_FILES[0]);
                replace_registers(world, host, &files);
                replace_machine_later(world, host, random);
            }
            Self::WrongInvite => while_stopped(world, host, || {
                let Ok(store) = world.open_store(host) else { return };
                let peer = world.state().hosts[host.index()].id;
                if world.hosts().len() > 1 && ready_invited(&*store, peer, MeshId::from_bytes([0; 16])) == Ok(true) {
                    world.violate("same-owners", &[host], format!("{host} has forgotten its mesh for an invite"));
                }
            }),
        }
    }
}

pub(crate) type RegisterFiles = BTreeMap<&'static str, Vec<u8>>;

fn while_stopped<T>(world: &World, host: HostId, work: impl FnOnce() -> T) -> T {
    world.hold(host);
    world.crash(host, Death::Kill);
    let result = work();
    world.release(host);
    result
}

pub(crate) fn read_registers(world: &World, host: HostId) -> RegisterFiles {
    let disk = world.state().hosts[host.index()].disk.clone();
    REGISTER_FILES.into_iter().filter_map(|name| Some((name, disk.read_durable(name)?))).collect()
}

/// Restarts a peer with other registers. Returns those that it had.
pub(crate) fn replace_registers(world: &World, host: HostId, files: &RegisterFiles) -> RegisterFiles {
    while_stopped(world, host, || {
        let before = read_registers(world, host);
        let disk = world.state().hosts[host.index()].disk.mount();
        let write = |(name, bytes): (&&str, &Vec<u8>)| {
            let file = disk.open(name, true)?;
            file.write_at(0, bytes).and_then(|()| file.sync())
        };
        let written = before.keys().try_for_each(|name| disk.remove(name));
        if let Err(error) = written.and_then(|()| files.iter().try_for_each(write)).and_then(|()| disk.sync_dir("")) {
            world.tell(Some(host), format!("its files were not replaced: {error}"));
        }
        before
    })
}

fn replace_machine_later(world: &World, host: HostId, mut random: Random) {
    world.after(NOTICED_AFTER, "new machine", move |world| {
        while_stopped(world, host, || {
            world.lose(host, Death::Kill);
            world.renew(host, &mut random);
        });
    });
}
