//! Keys hold while several writers race and a peer dies.

use std::sync::atomic::{AtomicU64, Ordering::SeqCst};

use crate::mesh::{Mesh, run, wait};

const SEED: u64 = 7;
const STATEMENTS_OF_A_WRITER: usize = 20;
/// So few that the writers keep meeting.
const KEYS: u64 = 4;

const VIOLATIONS: &str = "SELECT (SELECT count(*) - count(DISTINCT id) FROM shop.carts) AS carts, \
     (SELECT count(*) - count(DISTINCT id) FROM shop.items) AS items, \
     (SELECT count(*) FROM shop.items WHERE cart NOT IN (SELECT id FROM shop.carts)) AS orphans";

fn statement(state: &mut u64) -> String {
    let mut draw = |bound: u64| {
        *state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (*state >> 33) % bound
    };
    let (cart, item) = (draw(KEYS), draw(2 * KEYS));
    match draw(8) {
        0 => format!("INSERT INTO shop.carts VALUES ({cart})"),
        1 => format!("INSERT INTO shop.carts VALUES ({cart}) ON CONFLICT DO NOTHING"),
        2 | 3 => format!("INSERT INTO shop.items VALUES ({item}, {cart})"),
        4 | 5 => format!("DELETE FROM shop.carts WHERE id = {cart}"),
        6 => format!(
            "BEGIN; INSERT INTO shop.carts VALUES ({cart}); INSERT INTO shop.items VALUES ({item}, {cart}); COMMIT"
        ),
        _ => format!(
            "BEGIN; DELETE FROM shop.items WHERE cart = {cart}; DELETE FROM shop.carts WHERE id = {cart}; COMMIT"
        ),
    }
}

#[test]
fn racing_writers_leave_no_duplicate_and_no_orphan_while_a_peer_is_killed() {
    let mut mesh = Mesh::of(3);
    let gateways: Vec<String> = mesh.peers.iter().map(|peer| peer.gateway.clone()).collect();
    mesh.peers[0].ok(&[
        "sql",
        "CREATE TABLE shop.carts (id INT PRIMARY KEY); \
         CREATE TABLE shop.items (id INT PRIMARY KEY, cart INT REFERENCES shop.carts)",
    ]);
    let violations = |gateway: &str| {
        let output = run(gateway, &["sql", VIOLATIONS, "--format", "csv"], None);
        output.status.success().then(|| String::from_utf8_lossy(&output.stdout).into_owned())
    };
    let (made, refused) = (&AtomicU64::new(0), &AtomicU64::new(0));
    std::thread::scope(|scope| {
        for (writer, gateway) in (0..).zip(&gateways) {
            scope.spawn(move || {
                let mut state = SEED + writer;
                for _ in 0..STATEMENTS_OF_A_WRITER {
                    let output = run(gateway, &["sql", &statement(&mut state)], None);
                    let is_refused = String::from_utf8_lossy(&output.stderr).contains("violates");
                    made.fetch_add(output.status.success().into(), SeqCst);
                    refused.fetch_add(is_refused.into(), SeqCst);
                    // The third writer ends with its peer.
                    if writer == 2 && !output.status.success() && !is_refused && made.load(SeqCst) >= 10 {
                        break;
                    }
                }
            });
        }
        wait("some commits", || (made.load(SeqCst) >= 10).then_some(()));
        mesh.peers[2].kill();
    });
    assert_eq!(wait("an answer", || violations(&gateways[0])), "carts,items,orphans\n0,0,0\n");
    assert!(refused.load(SeqCst) > 0);
}
