//! One member with a wrong clock makes nothing expire early, neither by its comparisons nor by its timestamps.

mod ages;

use std::collections::BTreeMap;

use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream};
use shoal_ports::Clock;
use shoal_runtime::{Peer, PutCondition};
use shoal_types::{
    Attributes, BucketChange, ExpiryRule, JobId, JobOptions, JobWork, LimitsChange, LiveDefinition, LiveKind, Query,
    RequestId, Result, Rights, wire,
};

use super::asking::{Mesh, SECOND, mesh_in, mesh_with, name};
use super::*;
use crate::compute::Event;
use crate::host::{ClockConditions, Death};

/// More than the longest lifetime, which is the year of a request id.
const SKEW_MS: i64 = 800 * 86_400_000;

const LIFETIME_S: u64 = 3_600;

/// Every sweep runs within this time of a start.
const SWEEPS: Duration = Duration::from_secs(345);

/// With so many buckets and sources, each of three members is responsible for some.
const BUCKETS: usize = 6;

const PACKAGE: &str = "shoal-packages/temporary/a.lock";

#[derive(Debug, Clone, Copy, PartialEq)]
enum Onset {
    Start,
    Jump,
}

#[derive(Clone, Copy, PartialEq)]
enum Check {
    Survival,
    SurvivalAndExpiry,
}

#[test]
fn nothing_expires_early_when_a_member_starts_with_its_clock_ahead() {
    nothing_expires_early(3, SKEW_MS, Onset::Start, Check::Survival);
}

#[test]
fn nothing_expires_early_when_a_clock_jumps_back() {
    nothing_expires_early(3, -SKEW_MS, Onset::Jump, Check::Survival);
}

#[test]
#[ignore = "slow: a long simulated time"]
fn nothing_expires_early_with_any_wrong_clock_among_two_to_four_members() {
    for members in 2..=4 {
        for skew_ms in [SKEW_MS, -SKEW_MS] {
            nothing_expires_early(members, skew_ms, Onset::Start, Check::Survival);
            nothing_expires_early(members, skew_ms, Onset::Jump, Check::SurvivalAndExpiry);
        }
    }
}

#[test]
fn the_first_write_after_a_start_or_a_jump_has_the_right_time() {
    for (members, guests) in [(2, 0), (3, 0), (11, 0), (1, 2), (3, 4)] {
        mesh_with_guests(members, guests, async |mesh| {
            // Guests have no vote, so all of them may be wrong.
            let sick = if guests == 0 { 0..1 } else { members..members + guests };
            for (onset, sign) in [(Onset::Jump, 1), (Onset::Jump, -1), (Onset::Start, 1), (Onset::Start, -1)] {
                for host in sick.clone() {
                    mesh.skew_clock(host, sign * SKEW_MS, onset).await;
                }
                mesh.pass(if guests == 0 { Duration::ZERO } else { 3 * SECOND }).await;
                let stamp_ms = mesh.ask(put_small(mesh.peer(sick.start), "b/k".into())).await.unwrap();
                assert!(mesh.is_now(stamp_ms), "{members} members, {guests} guests, {onset:?}, {sign}");
                mesh.pass(3 * SECOND).await;
            }
        });
    }
}

#[test]
fn a_member_that_starts_alone_expires_nothing_until_the_others_return() {
    mesh_with_guests(3, 0, async |mesh| {
        (1..3).for_each(|host| mesh.world.crash(HostId(host), Death::Kill));
        mesh.skew_clock(0, SKEW_MS, Onset::Start).await;
        let clock = mesh.peer(0).mesh_clock().upgrade().unwrap();
        mesh.pass(10 * SECOND).await;
        assert_eq!(clock.expiry_ms(), 0);
        mesh.world.start(HostId(1));
        mesh.pass(10 * SECOND).await;
        assert!(mesh.is_now(clock.expiry_ms()), "of two clocks, the earlier one decides what expires");
        mesh.world.start(HostId(2));
        mesh.pass(10 * SECOND).await;
        for host in 0..3 {
            assert!(mesh.is_now(mesh.peer(host).mesh_clock().upgrade().unwrap().wall_ms()));
        }
    });
}

#[test]
fn an_examination_shows_the_wrong_clock_from_both_sides() {
    mesh_with_guests(3, 0, async |mesh| {
        mesh.skew_clock(0, SKEW_MS, Onset::Jump).await;
        mesh.pass(5 * SECOND).await;
        for (host, wrong) in [(0, 2), (1, 1)] {
            let peer = mesh.peer(host);
            let found = mesh.ask(async move { peer.examine().await }).await;
            let skews = found.into_iter().map(|examination| examination.outcome.unwrap().2);
            assert_eq!(skews.filter(|ms| ms.abs() > SKEW_MS / 2).count(), wrong);
        }
    });
}

fn nothing_expires_early(members: u32, skew_ms: i64, onset: Onset, check: Check) {
    let configure = |config: &mut WorldConfig| {
        config.timing.grace = 80 * SECOND;
        config.timing.tick = SECOND;
    };
    mesh_with(members as usize, configure, 1, |mesh| async move {
        mesh.pass(10 * SECOND).await;
        // The lowest id sweeps. So the clock that is ahead compares, and the one that is behind stamps.
        let mut hosts: Vec<u32> = (0..members).collect();
        hosts.sort_by_key(|host| mesh.peer(*host).id());
        let sweeper = hosts[0];
        let writer = hosts[1];
        mesh.skew_clock(if skew_ms > 0 { sweeper } else { writer }, skew_ms, onset).await;
        mesh.pass(10 * SECOND).await;
        let stored = mesh.ask(store_everything(mesh.peer(writer))).await.unwrap();
        mesh.pass(SWEEPS).await;
        let left = mesh.ask(count_everything(mesh.peer(sweeper), stored.clone())).await.unwrap();
        assert!(left.values().all(|(found, of)| found == of), "{members} members, {skew_ms}, {onset:?}: {left:?}");
        if check == Check::Survival {
            return;
        }

        // When that time passes for all members, all of it does expire.
        for host in hosts {
            mesh.skew_clock(host, SKEW_MS, Onset::Start).await;
        }
        mesh.pass(SWEEPS).await;
        let left = mesh.ask(count_everything(mesh.peer(sweeper), stored)).await.unwrap();
        assert!(left.values().all(|(found, _)| *found == 0), "{members} members, {skew_ms}, {onset:?}: {left:?}");
    });
}

#[derive(Clone)]
struct Stored {
    token: String,
    job: JobId,
}

async fn store_everything(peer: Peer) -> Result<Stored> {
    for n in 0..BUCKETS {
        let mut rule = ExpiryRule::default();
        rule.objects_s = Some(LIFETIME_S);
        rule.uploads_s = Some(LIFETIME_S);
        let mut limits = LimitsChange::default();
        limits.expiry = Some(vec![rule]);
        put_small(peer.clone(), format!("expiring{n}/k")).await?;
        peer.begin_upload(name(&format!("expiring{n}/upload")), Attributes::default()).await?;
        peer.change_limits(&format!("expiring{n}").parse()?, &limits).await?;

        let history = BucketChange { history_s: Some(LIFETIME_S), ..BucketChange::default() };
        peer.change_bucket(format!("history{n}").parse()?, history).await?;
        put_small(peer.clone(), format!("history{n}/k")).await?;
        peer.remove(name(&format!("history{n}/k")), PutCondition::Always).await?;

        let source = name(&format!("live/s{n}"));
        let retention_ms = Some(LIFETIME_S * 1_000);
        let definition = LiveDefinition { retention_ms, ..LiveDefinition::new(LiveKind::Source, "") };
        peer.create_live(source.clone(), definition).await?;
        let rows = wire::encode(&vec![Event { origin: 0, number: 0, time_us: 0 }]);
        peer.append_rows(source, None, Some(RequestId::drawn(n as u64)), stream::iter([rows]).boxed()).await?;
    }
    put_small(peer.clone(), PACKAGE.into()).await?;
    let session = peer.session_record(&["session"])?.unwrap();
    session.replace(None, "label", "head".into(), Duration::from_secs(LIFETIME_S)).await?;
    let (_, token) = peer.create_key("key".parse()?, Rights::default(), Some(LIFETIME_S * 1_000)).await?;
    let words = stream::iter([Ok(Bytes::from(vec![7; 8_192]))]).boxed();
    peer.put(name("b/words"), None, PutCondition::Always, words).await?;
    Ok(Stored { token: token.reveal(), job: insert(&peer).await?.0 })
}

/// Returns how many things of each kind are left, and how many were stored.
async fn count_everything(peer: Peer, stored: Stored) -> Result<BTreeMap<&'static str, (usize, usize)>> {
    let mut counts = BTreeMap::<_, (usize, usize)>::new();
    let mut count = |kind, exists: bool| {
        let (found, of) = counts.entry(kind).or_default();
        *found += usize::from(exists);
        *of += 1;
    };
    for n in 0..BUCKETS {
        count("objects", peer.get(name(&format!("expiring{n}/k")), None).await.is_ok());
        count("uploads", !peer.uploads(&format!("expiring{n}").parse()?, "", None, 9).await?.0.is_empty());
        count("versions", !peer.versions(format!("history{n}/"), None, 9).await?.0.is_empty());
        count("rows", peer.live_value(name(&format!("live/s{n}"))).await?.unwrap().log.start.rows == 0);
    }
    count("packages", peer.get(name(PACKAGE), None).await.is_ok());
    count("sessions", peer.session_record(&["session"])?.unwrap().read().await?.is_some());
    count("keys", peer.authenticate(&stored.token, None).await.is_ok());
    count("job records", peer.job_details(stored.job).await.is_ok());
    count("request ids", insert(&peer).await?.1);
    Ok(counts)
}

/// Always sends the same request. Returns its job, and whether it was recognized as a repeat.
async fn insert(peer: &Peer) -> Result<(JobId, bool)> {
    let work = JobWork::Query(Query::new("input = 'b/words'\noutput = 'b/table'\ngroups = 4"));
    let keep_ms = Some(LIFETIME_S * 1_000);
    let options = JobOptions { request_id: Some(RequestId::drawn(99)), keep_ms, ..JobOptions::default() };
    let answer = peer.submit(work, options, Vec::new()).await?;
    answer.updates.try_collect::<Vec<_>>().await?;
    Ok((answer.job, answer.is_repeated))
}

/// Returns the object's timestamp.
async fn put_small(peer: Peer, object: String) -> Result<u64> {
    let body = stream::iter([Ok(Bytes::from_static(b"{}"))]).boxed();
    Ok(peer.put(name(&object), None, PutCondition::Always, body).await?.manifest.modified_ms)
}

fn mesh_with_guests(members: u32, guests: u32, test: impl AsyncFnOnce(Mesh)) {
    let world = move || {
        let world = World::build(1, config(), NetworkConfig::default(), specs((members + guests) as usize));
        world.make_guests(guests as _);
        world.form().unwrap();
        world.hosts().into_iter().for_each(|host| world.start(host));
        world
    };
    mesh_in(world, async move |mesh| {
        mesh.pass(5 * SECOND).await;
        test(mesh).await;
    });
}

impl Mesh {
    /// Returns as soon as the peer runs with that clock.
    async fn skew_clock(&self, host: u32, skew_ms: i64, onset: Onset) {
        self.world.set_clock(HostId(host), skew_ms, 0);
        if onset == Onset::Start {
            self.world.crash(HostId(host), Death::Kill);
            self.world.start(HostId(host));
        }
        while self.running(host).is_none() {
            self.pass(SECOND / 1_000).await;
        }
    }

    /// Whether a timestamp comes from a right clock.
    fn is_now(&self, stamp_ms: u64) -> bool {
        ClockConditions::default().wall_ms(self.world.now()).abs_diff(stamp_ms) < 60_000
    }
}
