//! Peers behind different real NATs are one mesh through an open member.

use serde_json::Value;

use crate::lan::{Lan, Machine};
use crate::machines::settle;
use crate::mesh::{said, wait};

const JOIN: &str = "--join=10.77.0.1:7400";

fn ok(machine: &Machine, args: &[&str]) -> String {
    said(args, machine.shoal(args))
}

/// What `shoal doctor` says about relays.
fn relay_findings(machine: &Machine) -> Vec<String> {
    let findings: Vec<Value> = serde_json::from_slice(&machine.shoal(&["doctor", "--json"]).stdout).unwrap();
    findings.iter().filter(|finding| finding["about"] == "relay").map(Value::to_string).collect()
}

#[test]
#[ignore = "needs root and nft"]
fn two_behind_nats_store_a_table_and_join_it_while_one_guest_is_killed_and_another_is_frozen() {
    let mut lan = Lan::of(5).unwrap();
    let (members, guests) = lan.machines.split_at_mut(3);
    members[0].up_with(&["--new"]);
    // The first NAT keeps ports, and the second changes them.
    for (member, masquerade) in members[1..].iter_mut().zip(["masquerade", "masquerade fully-random"]) {
        member.hide_behind_nat(masquerade);
        member.up_with(&[JOIN]);
    }
    let layout = settle(members);

    let file = lan.dir.path().join("rows.csv");
    let rows: String = (0..200_000).map(|n| format!("{n},{}\n", n % 10)).collect();
    std::fs::write(&file, format!("n,digit\n{rows}")).unwrap();
    ok(&members[1], &["put", file.to_str().unwrap(), "data/rows.csv"]);
    assert_eq!(members[2].status().unwrap()["chunk_bytes"], members[1].status().unwrap()["chunk_bytes"]);
    ok(&members[1], &["sql", "CREATE TABLE data.rows AS FROM 'data/rows.csv'"]);
    let notice = "host-2 and host-3 talk through host-1; for a direct link, open TCP port 7400 of host-2 or";
    for member in &*members {
        wait("the pair to be named", || ok(member, &["status"]).contains(notice).then_some(()));
        assert_eq!(member.status().unwrap()["notices"].as_array().unwrap().len(), 1, "failed dials are no news");
    }

    for guest in &mut *guests {
        guest.hide_behind_nat("masquerade");
        guest.up_with(&[JOIN, "--guest"]);
    }
    let all = "host-3 reaches host-2, host-4, host-5 through host-1";
    let finding = wait("the guests", || relay_findings(&members[0]).into_iter().find(|it| it.contains(all)));
    assert!(finding.contains("TCP port 7400 of host-3"), "{finding}");
    // The frozen guest gets tasks, so the job still runs when the other one is killed.
    guests[0].freeze();
    let parts: Vec<_> = (0..20).map(|n| format!("FROM range({}, {})", n * 10_000, (n + 1) * 10_000)).collect();
    let sql = format!("SELECT sum(digit) FROM data.rows JOIN ({}) ON n = value", parts.join(" UNION ALL "));
    let job = ok(&members[2], &["sql", "--detach", &sql]);
    guests[1].kill();
    assert!(ok(&members[1], &["job", "result", job.trim()]).contains("900000"));
    assert_eq!(members[2].status().unwrap()["layout"]["version"], layout);
    guests[0].kill();

    // The advice works.
    members[2].kill();
    members[2].forward_port(7777);
    members[2].up_with(&["--advertise", "10.77.0.3:7777"]);
    settle(members);
    wait("a direct link", || {
        let is_linked = String::from_utf8_lossy(&members[1].shoal(&["doctor"]).stdout).contains("host-3 ");
        (is_linked && relay_findings(&members[1]).is_empty()).then_some(())
    });
}
