//! The scheduling of shipped code, and the lifetime of its executables, under faults.

use std::collections::BTreeSet;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use futures::FutureExt;
use shoal_mesh::{Dataset, Function, Mesh, Pipeline, Sources, Tasks, this_mesh};
use shoal_runtime::Peer;
use shoal_tasks::{Submission, TaskRequest};
use shoal_types::{Caller, ChunkId, Error, Fitness, JobEvent, JobId, JobWait, Key, KeyId, PeerId, Result, Rights};

use crate::SimulatedMesh;
use crate::host::{Death, HostId};
use crate::network::{HostSet, Rule};
use crate::tasks::shipping::Role::{self, DoesNotShip, Fit, OtherProcessor, Ships, WithoutExec};
use crate::world::World;

const DOUBLE: Function<u64, u64> = Function::new("double");
const NESTED: Function<u64, u64> = Function::new("nested");
const COUNTS: Pipeline<(), (u64, u64)> = Pipeline::new("counts");
const EXPECTED_COUNTS: [(u64, u64); 2] = [(0, 200), (1, 200)];

const SECOND: Duration = Duration::from_secs(1);
const FIT: Role = Fit(Duration::from_millis(50));

fn counts(from: &Sources, (): ()) -> Dataset<(u64, u64)> {
    from.partitions(20).range(0..400).map(|n| (n % 2, 1)).reduce_by_key(|a, b| a + b).sort_by_key(|(key, _)| *key)
}

fn tasks() -> Tasks {
    let nested = |n| this_mesh()?.call(DOUBLE, n);
    Tasks::new().function(DOUBLE, |n| 2 * n).function(NESTED, nested).pipeline(COUNTS, counts)
}

/// The last role is that of the guest.
fn mesh_of(tasks: Tasks, roles: &[Role], seed: u64) -> SimulatedMesh {
    let mut mesh = SimulatedMesh::new(tasks, seed).peers(roles.len() as u32 - 1);
    mesh.shipping.roles = (0..).map(HostId).zip(roles.iter().copied()).collect();
    mesh
}

fn check_on<T: Send>(mesh: &SimulatedMesh, test: impl AsyncFnOnce(World, Arc<Mesh>) -> Result<T> + Send) -> T {
    let guest = HostId(mesh.peers);
    let run = mesh.simulate(Some(guest), async |world, _| {
        world.until_formed().await;
        world.sleep(5 * SECOND).await;
        let outcome = AssertUnwindSafe(test(world.clone(), world.mesh_of(guest).unwrap())).catch_unwind().await;
        outcome.unwrap_or_else(|_| Err(Error::bug(crate::panics::take().unwrap_or_default())))
    });
    run.unwrap().value
}

fn check(roles: &[Role], test: impl AsyncFnOnce(World, Arc<Mesh>) -> Result<()> + Send) {
    check_on(&mesh_of(tasks(), roles, 1), test);
}

fn peer(world: &World, host: usize) -> Peer {
    world.state().hosts[host].running.as_ref().unwrap().peer.clone().unwrap()
}

async fn restart(world: &World, host: u32, role: Role) -> Arc<Mesh> {
    world.state().shipping.roles.insert(HostId(host), role);
    world.crash(HostId(host), Death::Kill);
    world.sleep(SECOND).await;
    world.start(HostId(host));
    world.sleep(5 * SECOND).await;
    world.mesh_of(HostId(host)).unwrap()
}

/// Runs a job with many tasks. Returns it, and the hosts that got any.
async fn run_wide(world: &World, mesh: &Mesh) -> Result<(JobId, Vec<usize>)> {
    let job = mesh.submit(DOUBLE, 0..40).await?;
    let id = job.id();
    assert_eq!(job.await?, Vec::from_iter((0..80).step_by(2)));
    let events = peer(world, world.hosts().len() - 1).job(id).await?.events;
    let runner = |(_, event)| if let JobEvent::Started { peer, .. } = event { Some(peer) } else { None };
    let runners: BTreeSet<PeerId> = events.into_iter().filter_map(runner).collect();
    Ok((id, (0..world.hosts().len()).filter(|host| runners.contains(&peer(world, *host).id())).collect()))
}

async fn executable_of(program: &Peer) -> Result<ChunkId> {
    Ok(program.own_shipment().await?.unwrap().executables[0].chunks[0].id)
}

#[test]
fn only_fit_peers_get_tasks_and_each_is_asked_once() {
    check(&[FIT, Fit(SECOND / 2), OtherProcessor, WithoutExec, DoesNotShip, Ships], async |world, mesh| {
        for _ in 0..2 {
            let (job, runners) = run_wide(&world, &mesh).await?;
            assert_eq!(runners, [0, 1]);
            let warnings = mesh.warnings(job).await?.join("\n");
            assert!(warnings.contains("processor") && warnings.contains("--allow-exec"), "{warnings}");
        }
        assert_eq!(world.state().shipping.preparations.load(Relaxed), 3);
        assert_eq!(mesh.call(NESTED, 4).await?, 8);
        restart(&world, 0, WithoutExec).await;
        restart(&world, 3, FIT).await;
        assert_eq!(run_wide(&world, &mesh).await?.1, [1, 3]);
        Ok(())
    });
}

#[test]
fn a_job_that_no_peer_can_run_is_refused_with_each_reason() {
    check(&[OtherProcessor, WithoutExec, Ships], async |_, mesh| {
        let error = mesh.submit(COUNTS, ()).detached().await.err().unwrap().to_string();
        assert!(error.contains("processor") && error.contains("--allow-exec"), "{error}");
        Ok(())
    });
}

#[test]
fn a_job_waits_for_a_slow_peer_only_if_it_has_no_other_and_says_so() {
    check(&[Fit(20 * SECOND), Fit(900 * SECOND), WithoutExec, Ships], async |world, mesh| {
        let job = mesh.submit(DOUBLE, [1]).await?;
        world.sleep(SECOND).await;
        let waits = peer(&world, 2).job_details(job.id()).await?.waits;
        assert!(waits.iter().any(|wait| matches!(wait, JobWait::Needs { fitness: Fitness::Preparing, .. })));
        assert!(waits.iter().any(|wait| matches!(wait, JobWait::Needs { fitness: Fitness::Unfit(_), .. })));
        assert_eq!(job.await?, [2]);
        assert_eq!(run_wide(&world, &mesh).await?.1, [0]);
        assert_eq!(world.state().shipping.preparations.load(Relaxed), 2);
        Ok(())
    });
}

#[test]
fn a_program_runs_tasks_itself_on_request_without_stock_peers_or_if_it_does_not_ship() {
    for (tasks, roles, expected, warnings) in [
        (tasks().also_in_process(), [FIT, Ships], &[0, 1][..], 0),
        (tasks().also_in_process(), [WithoutExec, Ships], &[1], 1),
        (tasks(), [Ships, Ships], &[0, 1], 0),
        (tasks(), [FIT, DoesNotShip], &[1], 1),
    ] {
        check_on(&mesh_of(tasks, &roles, 1), async |world, mesh| {
            let (job, runners) = run_wide(&world, &mesh).await?;
            assert_eq!(runners, expected, "{roles:?}");
            assert_eq!(mesh.warnings(job).await?.len(), warnings, "{roles:?}");
            Ok(())
        });
    }
}

#[test]
fn results_are_right_while_peers_die_and_are_cut_off() {
    for seed in crate::seeds::sample_of(2, 0..20) {
        let run = mesh_of(tasks(), &[FIT, FIT, WithoutExec, Ships], seed).drive(async |mesh| {
            for _ in 0..3 {
                assert_eq!(mesh.run(COUNTS, ()).await?, EXPECTED_COUNTS);
                assert_eq!(mesh.run(NESTED, [1, 2]).await?, [2, 4]);
            }
            Ok(())
        });
        assert!(run.as_ref().is_ok_and(|run| run.deaths + run.partitions > 0), "seed {seed}: {run:?}");
    }
}

#[test]
fn a_job_waits_for_its_only_fit_peer_even_if_that_is_away_at_the_submission() {
    check(&[FIT, WithoutExec, WithoutExec, Ships], async |world, mesh| {
        mesh.call(DOUBLE, 1).await?;
        world.crash(HostId(0), Death::Kill);
        world.sleep(SECOND).await;
        let detached = mesh.submit(DOUBLE, [2]).detached().await?;
        assert!(mesh.call(DOUBLE, 1).await.unwrap_err().to_string().contains("no peer can run"));
        world.start(HostId(0));
        assert_eq!(detached.await?, [4]);
        Ok(())
    });
}

#[test]
fn even_an_unfit_standby_finishes_a_detached_job_before_and_after_its_planning() {
    let is_finished_by_unfit_peer = |seed, delay| {
        check_on(&mesh_of(tasks(), &[FIT, WithoutExec, OtherProcessor, Ships], seed), async |world, mesh| {
            let job = mesh.submit(COUNTS, ()).detached().request_id("once").await?.id();
            world.sleep(delay).await;
            world.crash(HostId(3), Death::Kill);
            world.sleep(120 * SECOND).await;
            let details = peer(&world, 0).job_details(job).await?;
            assert!(details.has_answer && details.takeovers == 1, "{details:?}");
            let again = restart(&world, 3, Ships).await.submit(COUNTS, ()).detached().request_id("once").await?;
            assert_eq!(again.id(), job);
            assert_eq!(again.await?, EXPECTED_COUNTS);
            Ok(details.summary.coordinator != peer(&world, 0).id())
        })
    };
    for delay in [Duration::ZERO, 4 * SECOND] {
        assert!((0..10).any(|seed| is_finished_by_unfit_peer(seed, delay)));
    }
}

#[test]
fn a_detached_job_keeps_its_executable_until_it_ends_although_all_peers_die() {
    check(&[FIT, Ships], async |world, mesh| {
        let job = mesh.submit(COUNTS, ()).detached().await?.id();
        let executable = executable_of(&peer(&world, 1)).await?;
        world.hosts().into_iter().for_each(|host| world.crash(host, Death::Power));
        world.start(HostId(0));
        world.sleep(SECOND).await;
        let member = peer(&world, 0);
        member.collect_garbage().await?;
        world.sleep(120 * SECOND).await;
        assert!(member.job_details(job).await?.has_answer);
        world.sleep(400 * SECOND).await;
        assert!(member.temporary_store().is_deleted(executable).await?);
        Ok(())
    });
}

#[test]
fn a_program_that_was_cut_off_beyond_its_lease_stores_its_executable_again() {
    check(&[FIT, Ships], async |world, mesh| {
        mesh.call(DOUBLE, 1).await?;
        let executable = executable_of(&peer(&world, 1)).await?;
        let block = |(from, to)| Rule::Block { from: HostSet::of([HostId(from)]), to: HostSet::of([HostId(to)]) };
        let rules = [(0, 1), (1, 0)].map(|link| world.impose(block(link)));
        world.sleep(400 * SECOND).await;
        assert!(peer(&world, 0).temporary_store().is_deleted(executable).await?);
        rules.into_iter().for_each(|rule| world.lift(rule));
        restart(&world, 0, FIT).await;
        world.sleep(60 * SECOND).await;
        assert_eq!(mesh.call(DOUBLE, 2).await?, 4);
        Ok(())
    });
}

#[test]
fn a_limited_key_cannot_submit_shipped_code() {
    check(&[FIT, Ships], async |world, _| {
        for may_exec in [false, true] {
            let rights = Rights { may_exec, ..Rights::default() };
            let id = KeyId::from_bytes(Default::default());
            let key = Key { id, name: "app".parse().unwrap(), rights, created_ms: 0, expires_ms: None };
            let client = peer(&world, 1).as_caller(Caller::Key(Arc::new(key)));
            let submitted = Submission::new(&client, TaskRequest::new(DOUBLE, [1])).await;
            assert!(matches!(submitted, Err(Error::Forbidden { .. })));
        }
        assert_eq!(world.state().shipping.preparations.load(Relaxed), 0);
        Ok(())
    });
}

#[test]
fn the_guest_of_an_operator_takes_neither_jobs_nor_actors_from_library_peers() {
    check(&[Ships, WithoutExec], async |world, _| {
        let mesh = world.mesh_of(HostId(0)).unwrap();
        assert_eq!(mesh.call(DOUBLE, 1).await?, 2);
        assert_eq!(peer(&world, 0).own_shipment().await?, None);
        world.crash(HostId(1), Death::Kill);
        world.sleep(60 * SECOND).await;
        assert_eq!(mesh.call(DOUBLE, 2).await?, 4);
        Ok(())
    });
}
