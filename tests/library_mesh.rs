//! A mesh of library peers, which have no gateway, is operated through a `shoal up` guest.

use std::path::Path;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use shoal_mesh::{Actor, ActorContext, Function, Mesh, MeshBuilder, Tasks, is_cancelled};
use tokio::runtime::Runtime;

use crate::http::ask;
use crate::mesh::{Peer, alone, complained, said, wait};

const ENDLESS: Function<(), ()> = Function::new("endless");

#[derive(Default, Serialize, Deserialize)]
struct Counter(u64);

impl Actor for Counter {
    const CLASS: &'static str = "counter";
    type Message = u64;
    type Reply = u64;

    fn handle(&mut self, amount: u64, _: &mut ActorContext) -> u64 {
        self.0 += amount;
        self.0
    }
}

#[test]
fn a_guest_operates_a_mesh_of_library_peers_and_recovers_it() {
    let scratch = tempfile::tempdir().unwrap();
    let dir = scratch.path();
    let runtime = Runtime::new().unwrap();
    let one = runtime.block_on(program(dir, "one").start()).unwrap();
    let join = |name| runtime.block_on(program(dir, name).invite(one.invite().unwrap()).start()).unwrap();
    let [two, three, four] = ["two", "three", "four"].map(join);
    runtime.block_on(one.wait_for_peers(4)).unwrap();
    runtime.block_on(one.put_bytes("b/x", "x".repeat(100_000))).unwrap();

    let status = ["status", "--dir", "one"];
    assert!(complained(3, &status, alone(dir, &status, None)).contains("shoal invite --dir one | shoal up -d --guest"));
    let mut guest = start_guest(dir, "guest");
    wait("the guest to reach all members", || guest.shoal(&["health", "--quick"]).status.success().then_some(()));
    inspect(&guest);
    manage_jobs_and_actors(&guest, &one, &runtime);
    manage_data(&guest, dir);
    change_the_mesh(&guest);

    guest.ok(&["leave", "four"]);
    runtime.block_on(four.serve()).unwrap();
    assert!(guest.fails(1, &["leave", "--lost", "three"]).contains("is alive"));
    runtime.block_on(three.stop());
    wait("the removal of a lost member", || guest.shoal(&["leave", "--lost", "three"]).status.success().then_some(()));
    let invite = ["invite", "--dir", "three"];
    assert!(complained(3, &invite, alone(dir, &invite, None)).contains("is not running"));
    assert!(guest.fails(1, &["recover", "--yes"]).contains("has its quorum"));
    guest.terminate();

    // The second guest joins without a quorum, and after a rotation has made all earlier invites invalid.
    runtime.block_on(two.stop());
    let rescuer = start_guest(dir, "rescuer");
    wait("a preview", || rescuer.shoal(&["recover", "--dry-run"]).status.success().then_some(()));
    assert_eq!(rescuer.json(&["recover", "--lost", "two", "--yes", "--json"])["recovered"], true);
    assert_eq!(rescuer.ok(&["cat", "b/x"]).len(), 100_000);
    runtime.block_on(one.put_bytes("b/y", "y")).unwrap();
}

fn program(dir: &Path, name: &str) -> MeshBuilder {
    let endless = |()| {
        while !is_cancelled() {
            std::thread::sleep(Duration::from_millis(10));
        }
    };
    let tasks = Tasks::new().function(ENDLESS, endless).actor::<Counter>();
    Mesh::builder().tasks(tasks).name(name).dir(dir.join(name)).listen(([127, 0, 0, 1], 0))
}

/// Starts a guest with nothing but the directory of the first member.
fn start_guest(dir: &Path, name: &str) -> Peer {
    let args = ["invite", "--dir", "one"];
    let invite = dir.join("invite");
    std::fs::write(&invite, said(&args, alone(dir, &args, None))).unwrap();
    Peer::start(dir, name, "", &["--guest", "--invite", invite.to_str().unwrap()])
}

fn get(guest: &Peer, path: &str) -> String {
    String::from_utf8(ask(&guest.gateway, "GET", path, &[], b"").body).unwrap()
}

fn inspect(guest: &Peer) {
    let status = guest.json(&["status", "--json"]);
    assert_eq!(status["members"].as_array().unwrap().iter().filter(|peer| peer["gateway"].is_null()).count(), 4);
    assert!(guest.ok(&["doctor"]).contains("4 of 4 members are alive"));
    assert!(guest.ok(&["health"]).contains("full replication"));
    assert_eq!(guest.json(&["scrub", "--json"])["members"].as_array().unwrap().len(), 4);
    let metrics = ["one", "two", "three", "four", "self"].map(|name| get(guest, &format!("/metrics?member={name}")));
    assert_eq!(metrics.iter().filter(|text| text.contains("\nshoal_stored_chunks 1\n")).count(), 3);
    assert!(get(guest, "/v1/loops?member=two").contains("replicate"));
    assert!(get(guest, "/metrics?member=nobody").contains("there is no member"));
}

fn manage_jobs_and_actors(guest: &Peer, member: &Mesh, runtime: &Runtime) {
    let job = runtime.block_on(member.submit(ENDLESS, [()]).detached().into_future()).unwrap().id().to_string();
    assert!(guest.ok(&["job", "ls"]).contains(&job));
    guest.ok(&["job", "why", &job]);
    guest.ok(&["job", "cancel", &job]);
    assert_eq!(guest.json(&["job", "show", &job, "--json"])["state"], "cancelled");
    guest.ok(&["job", "rm", &job]);

    runtime.block_on(async { member.named_actor::<Counter>("app/visits")?.call(1).await }).unwrap();
    assert!(guest.ok(&["actor", "ls"]).contains("app/visits"));
    guest.ok(&["actor", "rm", "app/visits"]);
    assert!(runtime.block_on(member.named_actors("app/")).unwrap().is_empty());
}

fn manage_data(guest: &Peer, dir: &Path) {
    let backup = dir.join("backup");
    let backup = backup.to_str().unwrap();
    guest.ok(&["backup", backup]);
    guest.ok(&["rm", "b/x"]);
    guest.ok(&["gc"]);
    guest.ok(&["restore", backup]);
    guest.ok(&["bucket", "set", "b", "--copies", "4"]);
    guest.ok(&["key", "new", "reader"]);
    guest.ok(&["key", "rm", "reader"]);
}

fn change_the_mesh(guest: &Peer) {
    guest.ok(&["settings", "--repair-delay", "1h"]);
    guest.ok(&["placement", "balanced"]);
    guest.ok(&["weight", "50", "two", "--no-wait"]);
    assert!(guest.ok(&["zone", "rack-2", "two"]).contains("two is in zone rack-2"));
    guest.ok(&["secret", "rotate"]);
}
