//! Writers that meet: of one table without a transaction, and of two tables while a peer dies.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::SeqCst};

use crate::mesh::{Mesh, run, said, wait};

fn csv(gateway: &str, sql: &str) -> String {
    said(&[sql], run(gateway, &["sql", sql, "--format", "csv"], None))
}

#[test]
fn single_updates_of_one_table_all_succeed() {
    let mesh = Mesh::of(1);
    let gateway = &mesh.peers[0].gateway;
    csv(gateway, "CREATE TABLE shop.loads AS SELECT value AS id, 0 AS runs FROM range(3)");
    std::thread::scope(|scope| {
        for id in 0..3 {
            scope.spawn(move || {
                csv(gateway, &format!("UPDATE shop.loads SET runs = runs + 1 WHERE id = {id};").repeat(3))
            });
        }
    });
    assert_eq!(csv(gateway, "SELECT sum(runs) AS n FROM shop.loads"), "n\n9\n");
}

#[test]
fn a_bank_over_two_tables_keeps_its_sum_while_a_peer_is_killed() {
    const TRANSFER: &str = "BEGIN; INSERT INTO bank.a VALUES (-1); INSERT INTO bank.b VALUES (1); COMMIT";
    const TOTAL: &str = "SELECT (SELECT sum(n) FROM bank.a) + (SELECT sum(n) FROM bank.b) AS total";
    let mut mesh = Mesh::of(3);
    let gateways: Vec<String> = mesh.peers.iter().map(|peer| peer.gateway.clone()).collect();
    csv(&gateways[0], "CREATE TABLE bank.a AS SELECT 100 AS n; CREATE TABLE bank.b AS SELECT 0 AS n");
    let (made, failed, is_done) = (AtomicU64::new(0), AtomicU64::new(0), AtomicBool::new(false));
    let mut totals = Vec::new();
    std::thread::scope(|scope| {
        for gateway in &gateways[1..] {
            scope.spawn(|| {
                while !is_done.load(SeqCst) {
                    if run(gateway, &["sql", TRANSFER], None).status.success() {
                        made.fetch_add(1, SeqCst);
                    } else if failed.fetch_add(1, SeqCst) > 20 || *gateway == gateways[2] {
                        break;
                    }
                }
            });
        }
        let mut read_until = |transfers: u64| {
            while made.load(SeqCst) < transfers && failed.load(SeqCst) <= 20 {
                totals.push(run(&gateways[0], &["sql", TOTAL, "--format", "csv"], None));
            }
        };
        read_until(4);
        mesh.peers[2].kill();
        read_until(8);
        is_done.store(true, SeqCst);
    });
    totals.retain(|output| output.status.success());
    assert!(!totals.is_empty() && totals.iter().all(|output| output.stdout == b"total\n100\n"), "{totals:?}");
    let moved = wait("an answer", || {
        let output = run(&gateways[0], &["sql", "SELECT sum(n) FROM bank.b", "--format", "csv"], None);
        String::from_utf8(output.stdout).ok()?.lines().nth(1)?.parse::<u64>().ok()
    });
    let (made, failed) = (made.into_inner(), failed.into_inner());
    assert!(made >= 8 && (made..=made + failed).contains(&moved), "{made} made, {failed} failed, {moved} moved");
    assert_eq!(csv(&gateways[1], TOTAL), "total\n100\n");
}
