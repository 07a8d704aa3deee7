//! An operator's commands work through a guest as they do through a member.

use futures::{FutureExt, StreamExt};
use shoal_runtime::{Meters, RecoveryCommand, StopReason};
use shoal_types::{Error, Result, RoleChange};

use super::asking::{CHUNKS, Mesh, SECOND, content, mesh_in};
use super::disaster::{cut, ids, recover};
use super::*;
use crate::host::Death;

const PREVIEW: RecoveryCommand = RecoveryCommand::Preview { lost: None };

/// Runs a test on members that store `b/x`. The host after them is a guest, which is not started.
fn mesh_of(members: u32, test: impl AsyncFnOnce(Mesh)) {
    let world = move || {
        let world = World::build(1, config(), NetworkConfig::default(), specs(members as usize + 1));
        world.make_guests(1);
        world.form().unwrap();
        (0..members).for_each(|host| world.start(HostId(host)));
        world
    };
    mesh_in(world, async move |mesh| {
        mesh.pass(3 * SECOND).await;
        mesh.put(0, "b/x", 1).await;
        test(mesh).await;
    });
}

async fn start(mesh: &Mesh, host: u32) {
    mesh.world.start(HostId(host));
    mesh.pass(2 * SECOND).await;
}

async fn kill(mesh: &Mesh, hosts: &[u32]) {
    hosts.iter().for_each(|host| mesh.world.crash(HostId(*host), Death::Kill));
    mesh.pass(15 * SECOND).await;
}

async fn remove_lost(mesh: &Mesh, guest: u32, lost: u32) -> Result<()> {
    let peer = mesh.peer(guest);
    let lost = ids(mesh, &[lost])[0];
    mesh.ask(async move { peer.remove_lost_member(lost).await }).await
}

async fn change_role(mesh: &Mesh, guest: u32, member: u32, change: RoleChange) {
    let peer = mesh.peer(guest);
    let member = ids(mesh, &[member])[0];
    mesh.ask(async move { peer.change_role(member, change).await }).await.unwrap();
}

fn confirm(mesh: &Mesh, lost: &[u32]) -> RecoveryCommand {
    RecoveryCommand::Confirm { lost: ids(mesh, lost) }
}

fn members(mesh: &Mesh, host: u32) -> usize {
    mesh.peer(host).layout().unwrap().everyone().len()
}

/// Returns the host that a guest asks first.
fn first_asked(mesh: &Mesh, hosts: &[u32]) -> u32 {
    *hosts.iter().min_by_key(|host| ids(mesh, &[**host])).unwrap()
}

#[track_caller]
fn assert_refused<T: std::fmt::Debug>(result: Result<T>, cause: &str) {
    let error = result.unwrap_err();
    assert!(error.to_string().contains(cause), "{error}");
}

#[test]
fn a_guest_inspects_and_changes_a_healthy_mesh() {
    mesh_of(4, async |mesh| {
        start(&mesh, 4).await;
        mesh.get(0, "b/x").await.unwrap();
        assert!(mesh.checkup(4, false).await.is_full());
        let guest = mesh.peer(4);
        let member = mesh.peer(0);
        let all = ids(&mesh, &[0, 1, 2, 3]);
        mesh.ask(async move {
            let metrics = guest.metrics_of(member.id()).await.unwrap();
            let meters = Meters::from_snapshot(&metrics.meters);
            assert_eq!(format!("{meters:?}"), format!("{:?}", member.meters()));
            assert_ne!(metrics.meters, guest.meters().snapshot());
            assert_eq!(metrics.condition.chunks, member.condition().await.unwrap().chunks);
            assert_eq!(metrics.loops.len(), member.background_loops().len());

            let scrubs: Vec<_> = guest.scrub(all, 1 << 30).collect().await;
            assert_eq!(scrubs.iter().filter(|update| update.outcome.as_ref().unwrap().is_done).count(), 4);
            assert_eq!(guest.examine().await.iter().filter(|it| it.outcome.is_ok()).count(), 4);
            assert_eq!(guest.collect_garbage().await.unwrap().len(), 4);
            guest.set_repair_delay(600).await.unwrap();
            guest.rotate_secret().await.unwrap();
        })
        .await;
        let role = RoleChange { weight: Some(50), zone: Some("b".into()), ..RoleChange::default() };
        change_role(&mesh, 4, 0, role).await;
        // The simulator would otherwise restart the peer that has left, which would then join again.
        mesh.world.hold(HostId(3));
        change_role(&mesh, 4, 3, RoleChange { leaves: Some(true), ..RoleChange::default() }).await;
        let secret = mesh.peer(4).secrets().1.current;

        // The members finish every change without the guest.
        kill(&mesh, &[4]).await;
        mesh.pass(15 * SECOND).await;
        let member = mesh.peer(0);
        let layout = member.layout().unwrap();
        let role = layout.member(member.id()).unwrap();
        assert_eq!((members(&mesh, 0), role.weight, role.zone.as_str()), (3, 50, "b"));
        let secrets = member.secrets().1;
        assert!(secrets.current == secret && secrets.previous.is_none());
        let settings = mesh.ask(async move { member.settings().await }).await.unwrap();
        assert_eq!(settings.repair_delay(), 600 * SECOND);
        assert_eq!(mesh.checkup(0, false).await.copies, 3 * CHUNKS as u64);
    });
}

#[test]
fn a_lost_member_is_removed_although_the_guest_and_the_member_that_it_asked_crash() {
    mesh_of(3, async |mesh| {
        kill(&mesh, &[2]).await;
        start(&mesh, 3).await;
        assert_refused(remove_lost(&mesh, 3, 1).await, "is alive");
        remove_lost(&mesh, 3, 2).await.unwrap();
        assert_eq!(mesh.peer(0).layout().unwrap().version, 1, "the crashes come before the proposal");
        let asked = first_asked(&mesh, &[0, 1]);
        mesh.world.crash(HostId(3), Death::Kill);
        mesh.world.crash(HostId(asked), Death::Kill);
        start(&mesh, asked).await;
        mesh.pass(30 * SECOND).await;
        assert_eq!(members(&mesh, asked), 2);
        start(&mesh, 3).await;
        assert_eq!(remove_lost(&mesh, 3, 2).await, Ok(()), "a repeat changes nothing");
    });
}

#[test]
fn a_guest_that_joins_after_the_majority_was_lost_recovers_the_mesh() {
    mesh_of(3, async |mesh| {
        kill(&mesh, &[0, 1, 2]).await;
        start(&mesh, 0).await;
        start(&mesh, 3).await;
        assert!(matches!(remove_lost(&mesh, 3, 2).await, Err(Error::NoQuorum { .. })));
        assert_eq!(recover(&mesh, 3, PREVIEW).await.unwrap(), recover(&mesh, 0, PREVIEW).await.unwrap());
        assert!(matches!(mesh.get(0, "b/x").await, Err(Error::NoQuorum { .. })), "a preview changes nothing");

        assert!(recover(&mesh, 3, confirm(&mesh, &[1, 2])).await.unwrap().is_done);
        assert_eq!(members(&mesh, 3), 1);
        assert_eq!(mesh.get(3, "b/x").await.unwrap(), content(1));
        mesh.put(3, "b/y", 2).await;

        let heal = cut(&mesh, &[1], &[0, 3]);
        start(&mesh, 1).await;
        mesh.pass(3 * SECOND).await;
        let lost = mesh.peer(1);
        heal();
        assert!(matches!(mesh.ask(async move { lost.stopped().await }).await, StopReason::Refused(_)));
    });
}

#[test]
fn a_recovery_through_a_guest_keeps_every_safety_check() {
    mesh_of(3, async |mesh| {
        start(&mesh, 3).await;
        mesh.pass(5 * SECOND).await;
        assert_refused(recover(&mesh, 3, PREVIEW).await, "has its quorum");
        mesh.world.crash(HostId(1), Death::Kill);
        mesh.world.crash(HostId(2), Death::Kill);
        assert_refused(recover(&mesh, 3, confirm(&mesh, &[1, 2])).await, "still takes it for alive");
        mesh.pass(15 * SECOND).await;
        assert_refused(recover(&mesh, 3, confirm(&mesh, &[0, 1, 2])).await, "is alive");
        assert_refused(recover(&mesh, 3, confirm(&mesh, &[1])).await, "is not named as lost");

        change_role(&mesh, 3, 0, RoleChange { weight: Some(0), ..RoleChange::default() }).await;
        let error = recover(&mesh, 3, PREVIEW).await.unwrap_err();
        assert!(error.hint().contains("shoal weight 100"), "{error}");
        change_role(&mesh, 3, 0, RoleChange { weight: Some(100), ..RoleChange::default() }).await;
        recover(&mesh, 3, PREVIEW).await.unwrap();

        kill(&mesh, &[0]).await;
        assert_refused(recover(&mesh, 3, PREVIEW).await, "reaches no member");
    });
}

#[test]
fn a_partition_never_makes_a_guest_give_up_a_running_member() {
    mesh_of(3, async |mesh| {
        start(&mesh, 3).await;
        // First only the guest reaches the two members, and then only the other member does.
        for isolated in [0, 3] {
            let heal = cut(&mesh, &[isolated], &[1, 2]);
            mesh.pass(15 * SECOND).await;
            assert_refused(recover(&mesh, 3, confirm(&mesh, &[1, 2])).await, "is alive");
            assert!(matches!(remove_lost(&mesh, 3, 2).await, Err(Error::Invalid { .. })));
            heal();
            mesh.pass(10 * SECOND).await;
        }
        assert_eq!(mesh.peer(0).layout().unwrap().version, 1);
    });
}

#[test]
fn a_recovery_outlives_its_guest_and_can_be_repeated_after_its_leader_loses_power() {
    for is_guest_lost in [true, false] {
        mesh_of(4, async |mesh| {
            start(&mesh, 4).await;
            kill(&mesh, &[2, 3]).await;
            let leader = first_asked(&mesh, &[0, 1]);
            let mut updates = mesh.peer(4).recover(confirm(&mesh, &[2, 3]));
            // The leader reports progress before it starts its survey.
            while updates.next().now_or_never().is_none() {
                mesh.pass(Duration::from_micros(200)).await;
            }
            assert_eq!(members(&mesh, leader), 4, "the recovery is under way");
            if is_guest_lost {
                kill(&mesh, &[4]).await;
            } else {
                mesh.world.crash(HostId(leader), Death::Power);
                assert_refused(mesh.ask(updates.collect::<Vec<_>>()).await.pop().unwrap(), "run it again");
                start(&mesh, leader).await;
                mesh.pass(10 * SECOND).await;
                recover(&mesh, 4, confirm(&mesh, &[2, 3])).await.unwrap();
            }
            assert_eq!([members(&mesh, 0), members(&mesh, 1)], [2, 2]);
            assert_eq!(mesh.get(0, "b/x").await.unwrap(), content(1));
        });
    }
}
