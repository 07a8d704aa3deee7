//! Guests come, sleep and go: the layout stays, garbage goes, and what they use is kept.

use futures::TryStreamExt;
use shoal_runtime::PutCondition;
use shoal_types::{Error, Format, RoleChange};

use super::asking::{CHUNKS, GRACE, Mesh, SECOND, content, mesh_in, name, slowly};
use super::disaster::cut;
use super::*;
use crate::host::Death;

/// Runs a test on the members 0 to 2, and the guests 3 to 6.
fn office(grace: Duration, test: impl AsyncFnOnce(Mesh)) {
    let world = move || {
        let mut config = config();
        config.timing.grace = grace;
        let world = World::build(1, config, NetworkConfig::default(), specs(7));
        world.make_guests(4);
        world.form().unwrap();
        world.hosts().into_iter().for_each(|host| world.start(host));
        world
    };
    mesh_in(world, async move |mesh| {
        mesh.pass(5 * SECOND).await;
        test(mesh).await;
    });
}

async fn collect(mesh: &Mesh, host: u32) {
    let peer = mesh.peer(host);
    mesh.ask(async move { peer.collect_garbage().await }).await.unwrap();
}

#[test]
fn while_all_guests_are_away_garbage_goes_and_the_layout_changes_only_for_members() {
    office(GRACE, async |mesh| {
        mesh.put(3, "b/goes", 1).await;
        assert_eq!(mesh.get(4, "b/goes").await.unwrap(), content(1));
        assert!((3..7).all(|guest| mesh.world.state().ledger.copies.on(HostId(guest)) == 0));
        mesh.remove(5, "b/goes").await;
        mesh.world.pause(HostId(3), 80 * SECOND);
        (4..7).for_each(|guest| mesh.world.crash(HostId(guest), Death::Power));
        mesh.pass(70 * SECOND).await;
        assert_eq!((mesh.copies(), mesh.peer(0).layout().unwrap().version), (0, 1));
        mesh.give_role(0, RoleChange { weight: Some(200), ..RoleChange::default() }).await;
        mesh.pass(30 * SECOND).await;
        let layout = mesh.peer(3).layout().unwrap();
        assert_eq!((layout.version, layout.members.len()), (3, 3), "a guest that wakes follows");
        mesh.put(3, "b/later", 2).await;
    });
}

#[test]
fn what_a_guest_reads_or_has_not_named_yet_is_kept_from_both_kinds_of_collection() {
    office(GRACE, async |mesh| {
        mesh.put(0, "b/read", 1).await;
        let peer = mesh.peer(3);
        let reading = mesh.ask(async move { peer.get(name("b/read"), None).await }).await.unwrap().1;
        mesh.remove(1, "b/read").await;
        let (peer, body) = (mesh.peer(4), slowly(&mesh.world, 2, GRACE * 3 / 4));
        let put =
            tokio::spawn(async move { peer.put(name("b/slow"), Format::Bytes, PutCondition::Always, body).await });
        mesh.pass(3 * GRACE).await;
        collect(&mesh, 5).await;
        let read = mesh.ask(reading.try_fold(0, async |sum, piece| Ok(sum + piece.len()))).await;
        assert_eq!(read, Ok(content(1).len()));
        mesh.ask(put).await.unwrap().unwrap();
        collect(&mesh, 0).await;
        assert_eq!((mesh.copies(), mesh.get(2, "b/slow").await), (3 * CHUNKS, Ok(content(2))));
    });
}

#[test]
fn a_guest_that_stalls_again_and_again_is_declared_dead_only_once() {
    office(3_600 * SECOND, async |mesh| {
        let (guest, mut deaths) = (mesh.peer(3).id(), Vec::new());
        for _ in 0..4 {
            mesh.world.pause(HostId(3), 11 * SECOND);
            mesh.pass(SECOND * 21 / 2).await;
            deaths.push((0..3).any(|member| !mesh.peer(member).live().contains(&guest)));
            mesh.pass(10 * SECOND).await;
            assert!((0..3).all(|member| mesh.peer(member).live().contains(&guest)));
        }
        assert_eq!(deaths, [true, false, false, false]);
    });
}

#[test]
fn a_guest_that_wakes_names_no_chunks_that_were_collected_meanwhile() {
    office(3_600 * SECOND, async |mesh| {
        let (peer, body) = (mesh.peer(3), slowly(&mesh.world, 1, SECOND));
        let put =
            tokio::spawn(async move { peer.put(name("b/slow"), Format::Bytes, PutCondition::Always, body).await });
        mesh.pass(SECOND * 9 / 2).await;
        assert!(mesh.copies() > 0);
        let asleep = mesh.world.now();
        mesh.world.pause(HostId(3), 60 * SECOND);
        collect(&mesh, 0).await;
        assert_eq!(mesh.copies(), 0);
        assert!(mesh.world.now() >= asleep + 15 * SECOND, "the collection waits for the end of the lease");
        assert!(mesh.ask(put).await.unwrap().is_err());
        assert!(matches!(mesh.get(0, "b/slow").await, Err(Error::NotFound { .. })));
    });
}

#[test]
fn a_member_without_weight_that_returns_as_a_guest_is_dropped_and_gets_no_weight() {
    office(GRACE, async |mesh| {
        let restart = async |is_guest| {
            mesh.world.crash(HostId(3), Death::Kill);
            mesh.world.state().hosts[3].is_guest = is_guest;
            mesh.world.start(HostId(3));
            mesh.pass(15 * SECOND).await;
            mesh.peer(0).layout().unwrap().members.len()
        };
        assert_eq!(restart(false).await, 4);
        mesh.give_role(3, RoleChange { weight: Some(0), ..RoleChange::default() }).await;
        mesh.pass(10 * SECOND).await;
        assert_eq!(restart(true).await, 3);
        let (peer, change) = (mesh.peer(3), RoleChange { weight: Some(100), ..RoleChange::default() });
        let refused = mesh.ask(async move { peer.change_role(peer.id(), change).await }).await;
        assert!(refused.unwrap_err().hint().contains("--forget guest"));
    });
}

/// A guest wakes with broken links, and took that for a mesh without a quorum.
#[test]
fn a_listing_a_put_and_a_read_go_on_when_their_guest_wakes() {
    office(3_600 * SECOND, async |mesh| {
        mesh.put(0, "b/read", 2).await;
        let reader = mesh.peer(5);
        let reading = mesh.ask(async move { reader.get(name("b/read"), None).await }).await.unwrap().1;
        let (lister, writer, body) = (mesh.peer(3), mesh.peer(4), slowly(&mesh.world, 1, SECOND));
        let put = tokio::spawn(async move { writer.put(name("b/x"), Format::Bytes, PutCondition::Always, body).await });
        mesh.pass(SECOND * 5 / 2).await;
        // The network goes before the machine sleeps.
        let mend = cut(&mesh, &[3, 4, 5], &[0, 1, 2, 6]);
        let read = tokio::spawn(reading.try_fold(0, async |sum, piece| Ok(sum + piece.len())));
        let list = tokio::spawn(async move { lister.list("b/".into(), None, 10).await });
        mesh.pass(SECOND).await;
        (3..6).for_each(|guest| mesh.world.pause(HostId(guest), 40 * SECOND));
        mesh.pass(40 * SECOND).await;
        mend();
        assert_eq!([mesh.ask(list).await.unwrap().err(), mesh.ask(put).await.unwrap().err()], [None, None]);
        assert_eq!(mesh.ask(read).await.unwrap(), Ok(content(2).len()));
        assert_eq!(mesh.get(0, "b/x").await, Ok(content(1)));
    });
}

/// Each death left a task that slept for a day.
#[test]
fn a_guest_that_sleeps_often_leaves_no_tasks() {
    let world = || {
        let world = World::build(1, config(), NetworkConfig::default(), specs(2));
        world.make_guests(1);
        world.form().unwrap();
        world.hosts().into_iter().for_each(|host| world.start(host));
        world
    };
    mesh_in(world, async |mesh| {
        let timers = || mesh.world.state().hosts[0].running.as_ref().unwrap().incarnation.running()["swim timer"];
        mesh.pass(5 * SECOND).await;
        let before = timers();
        for _ in 0..12 {
            mesh.world.pause(HostId(1), 12 * SECOND);
            mesh.pass(20 * SECOND).await;
        }
        assert!(timers() < before + 6, "{} after {before}", timers());
    });
}
