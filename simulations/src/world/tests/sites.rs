//! Meshes at two sites, 200 ms apart.

use futures::{StreamExt, TryStreamExt};
use shoal_runtime::{PutCondition, Update};
use shoal_types::{Format, JobEvent, Query};

use super::asking::{CHUNKS, Mesh, SECOND, content, mesh_in, name};
use super::*;
use crate::compute::{JobSpec, decode_answer, expected};
use crate::{Scenario, Simulation};

/// What a chunk of 4 KiB stands for.
const CHUNK: u64 = 16 << 20;

/// Three members, and four guests at the other site.
const FLEET: &str = "peers = 7\nguests = 4\nhosts.slots = 1\n[[site]]\nzones = ['guests']";

/// Runs a test on the hosts of a scenario, without its work.
fn mesh(scenario: &str, test: impl AsyncFnOnce(Mesh)) {
    let simulation = Simulation::new(Scenario::parse(scenario).unwrap(), 1);
    mesh_in(
        || simulation.world().unwrap(),
        async move |mesh| {
            mesh.world.hosts().into_iter().for_each(|host| mesh.world.start(host));
            mesh.pass(10 * SECOND).await;
            test(mesh).await;
        },
    );
}

impl Mesh {
    /// The bytes that have crossed the line since the last call.
    fn crossed(&self) -> u64 {
        self.world.state().network.sites.take_traffic().iter().map(|it| it.sent_bytes + it.received_bytes).sum()
    }

    async fn put_twenty_chunks(&self) {
        for byte in 0..4 {
            self.put(0, &format!("b/{byte}"), byte).await;
        }
        self.crossed();
    }

    /// Runs a job over those chunks, and checks its answer. Returns the attempts that guests were given.
    async fn attempts_of_guests(&self, host: u32, spec: &str) -> usize {
        let spec = format!("input = 'b/'\n{spec}");
        let (peer, query) = (self.peer(host), Query::new(&spec));
        let updates: Vec<Update> =
            self.ask(async move { peer.query(query).await?.updates.try_collect().await }).await.unwrap();
        let (mut frames, mut attempts) = (Vec::new(), 0);
        for update in updates {
            match update {
                Update::Frame(frame) => frames.push(frame),
                Update::Event(_, JobEvent::Started { peer, .. }) => {
                    attempts += self.world.state().hosts.iter().filter(|it| it.id == peer && it.is_guest).count();
                }
                Update::Event(..) | Update::Summary(_) => {}
            }
        }
        let inputs = [0, 1, 2, 3].map(content);
        let rows = expected(&JobSpec::parse(&spec).unwrap(), inputs.iter().map(AsRef::as_ref));
        assert_eq!(decode_answer(&frames), Ok(rows));
        attempts
    }

    fn copies_on(&self, host: u32) -> u64 {
        self.world.state().ledger.copies.on(HostId(host)) as u64
    }
}

#[test]
fn reads_go_to_the_near_replica() {
    mesh("peers = 4\nzones = 2\nreplicas = 2\n[[site]]\nzones = ['zone-1']", async |mesh| {
        mesh.put_twenty_chunks().await;
        for host in 0..4 {
            assert_eq!(mesh.get(host, &format!("b/{host}")).await, Ok(content(host as u8)));
        }
        assert_eq!(mesh.crossed() / CHUNK, 0);
    });
}

#[test]
fn a_far_reader_gets_each_chunk_once() {
    mesh(FLEET, async |mesh| {
        mesh.put(0, "b/x", 1).await;
        assert_eq!(mesh.get(6, "b/x").await, Ok(content(1)));
        assert_eq!(mesh.crossed() / CHUNK, CHUNKS as u64);
    });
}

#[test]
fn a_quick_job_stays_with_its_data_whoever_coordinates_it() {
    mesh(FLEET, async |mesh| {
        mesh.put_twenty_chunks().await;
        for coordinator in [0, 6] {
            assert_eq!(mesh.attempts_of_guests(coordinator, "reduce.tasks = 8").await, 0, "from {coordinator}");
        }
    });
}

#[test]
fn a_long_job_uses_the_far_fleet() {
    mesh(FLEET, async |mesh| {
        mesh.put_twenty_chunks().await;
        let attempts = mesh.attempts_of_guests(6, "groups = 2\nmap.seconds_per_gb = 1200.0\nreduce.tasks = 2").await;
        assert!(attempts >= 7, "{attempts} of 20");
    });
}

#[test]
fn repair_takes_a_near_source() {
    mesh("peers = 4\nlatecomers = 1\nzones = 2\nreplicas = 2\n[[site]]\nzones = ['zone-1']", async |mesh| {
        mesh.put_twenty_chunks().await;
        mesh.world.release(HostId(3));
        mesh.pass(40 * SECOND).await;
        assert!(mesh.copies_on(3) > 5 && !mesh.peer(0).layout().unwrap().is_joint());
        assert_eq!(mesh.crossed() / CHUNK, 0);
    });
}

#[test]
fn far_holders_soon_send_what_the_near_source_lacks() {
    mesh("peers = 4\nlatecomers = 1\nzones = 2\nreplicas = 2\n[[site]]\nzones = ['zone-1']", async |mesh| {
        mesh.put_twenty_chunks().await;
        assert_eq!(mesh.take(1, 20).len(), 20);
        mesh.world.release(HostId(3));
        // Less than the minute for which far holders wait for a source.
        mesh.pass(50 * SECOND).await;
        assert!(!mesh.peer(0).layout().unwrap().is_joint());
        assert_eq!((mesh.copies_on(1) + mesh.copies_on(3), mesh.crossed() / CHUNK), (20, 20));
    });
}

#[test]
fn far_holders_wait_for_a_source_that_sends_slowly() {
    // A chunk takes 13 s on this line, which is longer than near holders wait. Probes queue behind it.
    mesh("peers = 4\nlatecomers = 1\nzones = 4\n[[site]]\nzones = ['zone-3']\nbandwidth = '1250 kB'", async |mesh| {
        mesh.put(0, "b/x", 1).await;
        mesh.crossed();
        mesh.world.release(HostId(3));
        mesh.pass(120 * SECOND).await;
        assert!(mesh.copies_on(3) > 2 && !mesh.peer(0).layout().unwrap().is_joint());
        assert_eq!(mesh.crossed() / CHUNK, mesh.copies_on(3), "each crosses once");
    });
}

/// Six peers join after a partition has made writes fail. Every peer is at a site of its own.
fn check_join_after_failed_writes(seed: u64) {
    let text = "peers = 9\nlatecomers = 6\nreplicas = 2\nduration = '15s'\nheal = '3m'\nnetwork.latency = '10ms'\n\
                [workload]\ndata = '0 B'\nclients = 14\nthink = '50ms'\nnames = 16\n\
                [[fault]]\nkind = 'partition'\nat = '500ms'\nfor = '13s'\npeers = [0]\n\
                [[fault]]\nkind = 'join'\nat = '8s'\n\
                [[fault]]\nkind = 'disk-slow'\nat = '13300ms'\nfor = '1500ms'\npeers = [0]\ntimes = 300.0";
    let report = Simulation::new(Scenario::parse(text).unwrap(), seed).run().unwrap();
    assert!(report.violations.is_empty(), "seed {seed}: {:?}", report.violations);
}

#[test]
fn a_join_settles_after_failed_writes() {
    check_join_after_failed_writes(2033);
}

#[test]
#[ignore = "slow: many seeds"]
fn a_join_settles_after_failed_writes_with_many_seeds() {
    (2034..=2052).for_each(check_join_after_failed_writes);
}

#[test]
fn all_repair_between_sites_keeps_to_the_rate_until_that_is_lifted() {
    mesh("peers = 4\nlatecomers = 1\nzones = 4\n[[site]]\nzones = ['zone-3']", async |mesh| {
        let set_rate = async |rate| {
            let peer = mesh.peer(1);
            mesh.ask(async move { peer.set_site_repair_rate(rate).await }).await
        };
        mesh.put_twenty_chunks().await;
        assert!(set_rate(1).await.is_err());
        // A chunk in four seconds: peers count the bytes that stand for it.
        set_rate(1_024).await.unwrap();
        mesh.world.release(HostId(3));
        mesh.pass(30 * SECOND).await;
        assert!((6..=8).contains(&mesh.copies_on(3)), "{}", mesh.copies_on(3));
        set_rate(0).await.unwrap();
        mesh.pass(40 * SECOND).await;
        assert!(mesh.copies_on(3) > 11 && !mesh.peer(0).layout().unwrap().is_joint());
        assert_eq!(mesh.crossed() / CHUNK, mesh.copies_on(3), "each crosses once");
    });
}

/// Chunks that shared the line took more than a minute each, and were given up.
#[test]
fn a_laptop_puts_and_gets_over_a_narrow_line() {
    mesh("peers = 4\nguests = 1\n[[site]]\nzones = ['guests']\nbandwidth = '1250 kB'", async |mesh| {
        mesh.put(3, "b/x", 1).await;
        assert_eq!((mesh.copies(), mesh.crossed() / CHUNK), (3 * CHUNKS, 3 * CHUNKS as u64));
        let gets = [(); 3]
            .map(|()| mesh.peer(3))
            .map(async |peer| peer.get(name("b/x"), None).await?.1.try_collect::<bytes::BytesMut>().await);
        assert_eq!(mesh.ask(futures::future::try_join_all(gets)).await.unwrap(), vec![content(1); 3]);
    });
}

/// A far owner was slower than a near one, so its disk counted as hanging.
#[test]
fn a_put_leaves_a_replica_of_each_chunk_at_the_far_site() {
    mesh("peers = 5\nzones = 3\n[[site]]\nzones = ['zone-2']\nbandwidth = '1250 kB'", async |mesh| {
        mesh.put(0, "b/x", 1).await;
        assert_eq!((mesh.copies(), mesh.copies_on(2)), (3 * CHUNKS, CHUNKS as u64));
    });
}

/// The errors of peers that write one name for twenty seconds. Those with odd numbers are far from the majority.
async fn errors_of_writers(mesh: &Mesh, hosts: &[u32], appends: bool) -> Vec<(u32, shoal_types::Error)> {
    let end = mesh.world.now() + 20 * SECOND;
    let writer = |&host: &u32| {
        let (peer, world) = (mesh.peer(host), mesh.world.clone());
        async move {
            let mut errors = Vec::new();
            while world.now() < end {
                let body = futures::stream::iter([Ok(format!("{host} {:?}", world.now()).into())]).boxed();
                let error = match appends {
                    true => peer.append_bytes(name("b/x"), body).await.err(),
                    false => peer.put(name("b/x"), Format::Bytes, PutCondition::Always, body).await.err(),
                };
                errors.extend(error.map(|error| (host, error)));
                world.sleep(SECOND / 5).await;
            }
            errors
        }
    };
    mesh.ask(futures::future::join_all(hosts.iter().map(writer))).await.concat()
}

/// Near writers overtook a far one between its two phases.
#[test]
fn writers_at_both_sites_share_one_name() {
    for appends in [true, false] {
        mesh("peers = 5\nzones = 2\n[[site]]\nzones = ['zone-1']", async |mesh| {
            assert_eq!(errors_of_writers(&mesh, &[0, 1, 2, 3, 4], appends).await, []);
        });
    }
}

/// Peers find each other, and a far one takes a larger share. That fills the line beside clients, streams and jobs.
fn check_full_line(seed: u64) {
    let text = "peers = 5\nzones = 5\nformed = false\nduration = '30s'\nheal = '10m'\n\
                [[site]]\nzones = ['zone-3', 'zone-4']\nbandwidth = '500 kB'\nqueue = '200ms'\n\
                [workload]\ndata = '16 MiB'\nobject = '8 MiB'\nchunk = '1 MiB'\nclients = 3\nappenders = 1\n\
                [[workload.job]]\nevery = '15s'\ninput = 'data/'\nreduce.tasks = 2\n\
                [[workload.job]]\nat = '5s'\ninput = 'data/'\noutput = 'tables/t'\nreduce.tasks = 2\n\
                [[fault]]\nkind = 'role'\npeers = [4]\nweight = 300";
    let watch = crate::Watch::default();
    let report = Simulation::new(Scenario::parse(text).unwrap(), seed).run_watched(&watch).unwrap();
    let table = report.to_table_with_costs(&watch.site_traffic(), &[], &Default::default());
    assert!(report.violations.is_empty() && report.jobs.iter().all(|job| job.right == Some(true)), "{table}");
    assert!(report.operations.values().all(|it| it.failed + it.unknown == 0), "{table}");
    let mut joined = report.samples.iter().filter(|sample| sample.at > 10 * SECOND);
    assert!(joined.all(|sample| sample.members_alive_min == 5), "a false death\n{table}");
    assert!(watch.site_traffic()[0].received_bytes > 4 << 20 && table.contains("between sites"), "{table}");
}

#[test]
fn everything_works_on_a_full_line() {
    check_full_line(1);
}

#[test]
#[ignore = "slow: many seeds"]
fn everything_works_on_a_full_line_with_many_seeds() {
    (2..=8).for_each(check_full_line);
}

/// Starts so many puts of five chunks at a host.
fn start_puts(mesh: &Mesh, host: u32, count: u8) -> tokio::task::JoinHandle<shoal_types::Result<Vec<()>>> {
    let put = |byte| {
        let (peer, body) = (mesh.peer(host), futures::stream::iter([Ok(content(byte))]).boxed());
        async move { peer.put(name(&format!("b/{byte}")), Format::Bytes, PutCondition::Always, body).await.map(drop) }
    };
    let puts: Vec<_> = (0..count).map(|byte| tokio::spawn(put(byte))).collect();
    tokio::spawn(async { futures::future::join_all(puts).await.into_iter().map(Result::unwrap).collect() })
}

/// The laptop's chunks held all slots of the owners while they crossed the line.
#[test]
fn a_slow_upload_holds_up_no_other_put() {
    mesh("peers = 4\nguests = 1\n[[site]]\nzones = ['guests']\nbandwidth = '500 kB'", async |mesh| {
        let _slow = start_puts(&mesh, 3, 5);
        mesh.pass(3 * SECOND).await;
        mesh.put(0, "b/near", 99).await;
        assert_eq!(mesh.copies(), 3 * CHUNKS, "no chunk of the laptop has arrived yet");
    });
}

/// A near transfer was given up after a minute, however well it went.
#[test]
fn a_chunk_crosses_a_near_line_that_takes_over_a_minute_for_it() {
    const BYTES: usize = 32 << 20;
    let world = || {
        let network = NetworkConfig { bandwidth: 400_000, ..NetworkConfig::default() };
        let world = World::build(1, WorldConfig { chunk_bytes: BYTES, ..config() }, network, specs(2));
        world.make_guests(1);
        world.form().unwrap();
        world.hosts().into_iter().for_each(|host| world.start(host));
        world
    };
    mesh_in(world, async |mesh| {
        mesh.pass(5 * SECOND).await;
        let bytes = bytes::Bytes::from(vec![7; BYTES]);
        mesh.put_bytes(1, "b/x", bytes.clone(), PutCondition::Always).await.unwrap();
        assert!(mesh.get(1, "b/x").await.unwrap() == bytes);
        assert_eq!(mesh.copies(), 1);
    });
}

#[test]
fn a_far_disk_that_hangs_is_given_up_like_a_near_one() {
    mesh("peers = 3\nzones = 3\n[[site]]\nzones = ['zone-2']", async |mesh| {
        mesh.world.state().hosts[2].disk_ready = 3_600 * SECOND;
        // More chunks than it has slots.
        let puts = start_puts(&mesh, 0, 5);
        mesh.pass(150 * SECOND).await;
        assert!(puts.is_finished() && mesh.copies_on(2) == 0);
        puts.await.unwrap().unwrap();
    });
}

/// A put gave up after three tries within a second.
#[test]
fn puts_wait_for_room_at_a_full_relay() {
    let simulation = Simulation::new(Scenario::parse("peers = 4\nguests = 1").unwrap(), 1);
    mesh_in(
        || simulation.world().unwrap(),
        async |mesh| {
            (1..4).for_each(|host| _ = mesh.world.add_nat(&[HostId(host)]));
            mesh.world.hosts().into_iter().for_each(|host| mesh.world.start(host));
            mesh.pass(20 * SECOND).await;
            // They need 192 flows at once, and the relay has 128.
            mesh.ask(start_puts(&mesh, 3, 24)).await.unwrap().unwrap();
            assert_eq!(mesh.copies(), 24 * 3 * CHUNKS);
        },
    );
}
