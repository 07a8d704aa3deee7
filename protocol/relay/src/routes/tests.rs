use super::*;

const SECOND: Duration = Duration::from_secs(1);
const FAR: PeerId = id(200);

const fn id(n: u8) -> PeerId {
    PeerId::from_bytes([n; 32])
}

fn info(id: PeerId) -> PeerInfo {
    PeerInfo {
        id,
        name: String::new(),
        zone: String::new(),
        weight: 100,
        addresses: Vec::new(),
        version: "0.4.0".into(),
        incarnation: 5,
        machine: 0,
        pid: 0,
        slots: 1,
        gateway: None,
        leaves: false,
        revision: 0,
        mesh: None,
        replicas: None,
        is_guest: false,
    }
}

/// Links to these peers, and none to [`FAR`], which is alive.
fn linked_to(neighbours: impl IntoIterator<Item = PeerInfo>) -> Routes {
    let mut routes = Routes::new(0);
    for info in neighbours {
        routes.set_health(info.id, Health::Alive, Duration::ZERO);
        routes.link_up(info.id, info.into());
    }
    routes.set_health(FAR, Health::Alive, Duration::ZERO);
    routes.take_actions();
    routes
}

/// Links to the peers 1 and 2, and a route to [`FAR`] through the first.
fn relayed() -> Routes {
    let mut routes = linked_to([info(id(1)), info(id(2))]);
    routes.greeted(info(FAR).into(), id(1), 7, Duration::ZERO);
    routes.take_actions();
    routes
}

/// The search among the actions, none of which may report [`FAR`] as lost.
fn search_of(routes: &mut Routes) -> Option<(u64, Vec<PeerId>)> {
    let actions = routes.take_actions();
    assert!(!actions.contains(&Action::Down { peer: FAR }));
    actions.into_iter().find_map(|action| match action {
        Action::Search { search, candidates, .. } => Some((search, candidates)),
        _ => None,
    })
}

fn search_after_dial(routes: &mut Routes, peer: PeerId) -> Option<(u64, Vec<PeerId>)> {
    routes.send(peer, || SECOND);
    routes.tick(10 * SECOND);
    search_of(routes)
}

#[test]
fn a_dial_has_a_head_start_and_no_search_follows_if_it_succeeds() {
    let mut routes = linked_to([info(id(1))]);
    assert_eq!(routes.send(FAR, || SECOND), Way::Undecided);
    routes.tick(SECOND + HEAD_START / 2);
    routes.link_up(FAR, info(FAR).into());
    routes.tick(10 * SECOND);
    assert_eq!((search_of(&mut routes), routes.way(FAR)), (None, Way::Direct));
}

#[test]
fn a_peer_that_has_died_is_not_looked_for_and_leaves_nothing_behind() {
    let mut routes = linked_to([info(id(1)), info(id(2))]);
    routes.link_down(id(2), SECOND);
    assert_eq!(routes.send(id(2), || SECOND), Way::Direct);
    routes.set_health(id(2), Health::Suspected, SECOND);
    assert_eq!(search_after_dial(&mut routes, id(2)), None);
    routes.set_health(id(2), Health::Dead, SECOND);
    assert!(!routes.unlinked.contains_key(&id(2)) && routes.searches_due.is_empty());
}

#[test]
fn searches_widen_until_all_are_asked() {
    let guest = info(id(102)).into_guest();
    let mut routes = linked_to((1..=60).map(id).map(info).chain([guest]));
    let mut asked = BTreeSet::new();
    for width in [4, 9, 17, 33, 33, 33, 33] {
        let (search, candidates) = search_after_dial(&mut routes, FAR).unwrap();
        assert_eq!(candidates.len(), width);
        asked.extend(candidates);
        routes.search_ended(FAR, search, None, SECOND);
    }
    assert_eq!(asked.len(), 61);
}

#[test]
fn a_peer_is_lost_with_its_last_relay_and_not_before() {
    let mut routes = relayed();
    routes.link_down(id(1), SECOND);
    let (search, candidates) = search_of(&mut routes).unwrap();
    assert_eq!((routes.way(FAR), candidates), (Way::Rerouting, vec![id(2)]));
    routes.search_ended(FAR, search, Some((id(2), info(FAR).into())), SECOND);
    assert_eq!(routes.take_actions(), [Action::Use { relay: id(2), peer: FAR, is_used: true }]);
    routes.route_lost(FAR, id(2), SECOND);
    let (search, _) = search_of(&mut routes).unwrap();
    routes.search_ended(FAR, search, None, SECOND);
    assert_eq!(routes.take_actions(), [Action::Down { peer: FAR }]);
}

#[test]
fn a_suspected_relay_stays_unless_another_answers() {
    for other in [None, Some(id(2))] {
        let mut routes = relayed();
        routes.set_health(id(1), Health::Suspected, SECOND);
        let (search, _) = search_of(&mut routes).unwrap();
        routes.search_ended(FAR, search, other.map(|relay| (relay, info(FAR).into())), SECOND);
        assert_eq!(routes.way(FAR), Way::Relayed(other.unwrap_or(id(1))));
    }
}

#[test]
fn a_restart_behind_a_relay_is_reported_and_a_late_greeting_is_not() {
    let (mut routes, later) = (relayed(), Arc::new(PeerInfo { incarnation: 6, ..info(FAR) }));
    routes.greeted(info(FAR).into(), id(2), 7, SECOND);
    assert_eq!(routes.take_actions(), []);
    routes.greeted(later.clone(), id(1), 8, SECOND);
    assert_eq!(routes.take_actions()[1..3], [Action::Down { peer: FAR }, Action::Up { peer: FAR, info: later }]);
    routes.greeted(info(FAR).into(), id(2), 9, SECOND);
    assert_eq!(routes.take_actions(), []);
}

#[test]
fn a_relayed_peer_is_dialled_ever_more_rarely_until_a_link_replaces_the_route() {
    let mut routes = relayed();
    let dials = (1..200).filter(|second| {
        routes.tick(*second * SECOND);
        routes.take_actions() == [Action::Dial { peer: FAR }]
    });
    assert_eq!(dials.collect::<Vec<u32>>(), [1, 2, 4, 8, 16, 32, 64, 124, 184]);
    routes.link_up(FAR, info(FAR).into());
    assert_eq!((search_of(&mut routes), routes.way(FAR)), (None, Way::Direct));
}
