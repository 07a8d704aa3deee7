//! Machines with addresses of their own find each other; cut off from each
//! other, a minority decides nothing, and afterwards there is one mesh again.

use crate::lan::{Lan, Machine};
use crate::mesh::{SHOAL, isolated, said, wait};

fn members(machine: &Machine, state: &str) -> Option<usize> {
    let status = machine.status()?;
    Some(status["members"].as_array()?.iter().filter(|member| member["state"] == state).count())
}

fn layout(machine: &Machine) -> Option<(u64, usize, bool)> {
    let layout = &machine.status()?["layout"];
    Some((layout["version"].as_u64()?, layout["members"].as_array()?.len(), layout["joint"] == true))
}

/// Waits until all are one mesh; gives the version of its layout.
pub(crate) fn settle(machines: &[Machine]) -> u64 {
    wait("all machines to be one mesh", || {
        let all: Option<Vec<_>> = machines.iter().map(layout).collect();
        let all = all?;
        let alive = machines.iter().all(|machine| members(machine, "alive") == Some(machines.len()));
        let same = all.iter().all(|layout| *layout == all[0]);
        (alive && same && all[0].1 == machines.len() && !all[0].2).then_some(all[0].0)
    })
}

#[test]
#[ignore = "needs root"]
fn five_machines_find_each_other_are_cut_in_two_and_become_one_again() {
    let mut lan = Lan::of(5).expect("network namespaces");
    // Nothing but the secret: they find each other on the local network.
    lan.machines.iter_mut().for_each(Machine::up);
    let before = settle(&lan.machines);
    let file = lan.dir.path().join("f");
    std::fs::write(&file, vec![7u8; 2_000_000]).unwrap();
    let file = file.to_str().unwrap();
    let put = |machine: &Machine, name: &str| machine.shoal(&["put", file, name]);
    said(&["put"], put(&lan.machines[4], "b/before"));

    lan.cut(&[3, 4]);
    wait("the three to miss the two", || (members(&lan.machines[0], "dead") == Some(2)).then_some(()));
    wait("the two to miss the three", || (members(&lan.machines[4], "dead") == Some(3)).then_some(()));
    said(&["put"], put(&lan.machines[0], "b/during"));
    said(&["put"], put(&lan.machines[1], "b/before"));
    // Whether a name is among those that the two keep the most of is a matter of its hash.
    let names: Vec<String> = (0..6).map(|n| format!("b/cut-off-{n}")).collect();
    let outcomes: Vec<bool> = names.iter().map(|name| put(&lan.machines[3], name).status.success()).collect();
    assert_eq!(outcomes, [false; 6], "a minority decides no name");
    let now = wait("a status", || layout(&lan.machines[4]));
    assert_eq!(now, (before, 5, false), "a minority decides no layout");

    lan.cut(&[]);
    settle(&lan.machines);
    for machine in &lan.machines {
        for name in ["b/before", "b/during"] {
            assert_eq!(said(&["get"], machine.shoal(&["get", name, "-"])).len(), 2_000_000, "{}", machine.name);
        }
    }
    // Nor is anything half there: each sees the same names.
    let listed: Vec<String> = lan.machines.iter().map(|machine| said(&["ls"], machine.shoal(&["ls", "b/"]))).collect();
    assert!(listed.iter().all(|names| *names == listed[0]), "{listed:?}");
    said(&["put"], put(&lan.machines[3], "b/after"));
}

#[test]
#[ignore = "needs root"]
fn a_machine_with_a_new_address_tells_clients_and_has_a_certificate_for_it() {
    let mut lan = Lan::of(1).expect("network namespaces");
    lan.machines[0].up_with(&["--new", "--no-mdns", "--https", "0.0.0.0:7443"]);
    settle(&lan.machines);
    let (machine, authority) = (&lan.machines[0], lan.dir.path().join("mesh.pem"));
    std::fs::write(&authority, said(&["cert"], machine.shoal(&["cert"]))).unwrap();
    let exports = said(&["key"], machine.shoal(&["key", "new", "guest", "--env"]));
    let key = exports.lines().find_map(|line| line.strip_prefix("export SHOAL_KEY=")).unwrap();
    let invite = || said(&["invite"], machine.shoal(&["invite"]));
    let old_invite = invite();

    machine.move_to("10.77.0.13");
    let url = "https://10.77.0.13:7443";
    wait("the new URL", || (machine.status()?["members"][0]["faces"]["https"] == url).then_some(()));
    wait("a new invite", || (invite() != old_invite).then_some(()));
    // A client that is not pinned compares the certificate's names with the URL.
    machine.enter();
    let mut client = isolated(SHOAL);
    client.args(["status", "--peer", url]).env("SHOAL_KEY", key).env("SHOAL_CA_FILE", &authority);
    wait("a certificate for the new address", || client.output().unwrap().status.success().then_some(()));
}

#[test]
#[ignore = "slow: minutes on a bad line, with root and python3"]
fn writes_and_joins_hold_on_a_line_with_delay_and_loss() {
    let mut lan = Lan::of(5).expect("network namespaces");
    lan.cut(&[2, 4]);
    lan.join_by_long_line(0.075, 0.02);
    let join = ["--no-mdns", "--join", "10.77.0.1:7400"];
    let (first, latecomers) = lan.machines.split_at_mut(3);
    first[0].up_with(&["--no-mdns", "--new"]);
    first[1..].iter_mut().for_each(|machine| machine.up_with(&join));
    settle(first);
    let sql = |machine: &Machine, sql: &str| said(&[sql], machine.shoal(&["sql", "--format", "csv", sql]));
    sql(
        &first[0],
        "CREATE TABLE shop.orders (id BIGINT); CREATE TABLE shop.items AS SELECT value AS id FROM range(50000)",
    );

    std::thread::scope(|scope| {
        for (writer, machine) in first.iter().enumerate() {
            scope.spawn(move || {
                for id in writer * 10..writer * 10 + 10 {
                    let (request, insert) = (format!("order-{id}"), format!("INSERT INTO shop.orders VALUES ({id})"));
                    wait("an insert", || {
                        machine.shoal(&["sql", "--request-id", &request, &insert]).status.success().then_some(())
                    });
                }
            });
        }
        latecomers.iter_mut().for_each(|machine| machine.up_with(&join));
    });

    settle(&lan.machines);
    let joined = "SELECT count(*) AS n, count(DISTINCT id) AS ids FROM shop.orders JOIN shop.items USING (id)";
    for machine in &lan.machines {
        assert_eq!(sql(machine, joined), "n,ids\n30,30\n", "{}", machine.name);
    }
    wait("all replicas", || lan.machines[4].shoal(&["health"]).status.success().then_some(()));
}

#[test]
#[ignore = "needs root"]
fn a_machine_on_a_point_to_point_link_announces_its_own_end() {
    let mut lan = Lan::of(1).expect("network namespaces");
    let peer_file = lan.dir.path().join("host-1/peer.json");
    let announces_only = |address: &str| {
        let told: serde_json::Value = serde_json::from_slice(&std::fs::read(&peer_file).ok()?).ok()?;
        let listen = told["listen"].as_array()?.iter().filter_map(|it| it.as_str());
        listen.filter(|it| it.starts_with("10.")).eq([address]).then_some(())
    };
    let machine = &mut lan.machines[0];
    machine.move_to("10.8.0.10 peer 10.9.0.1");
    machine.up_with(&["--no-mdns"]);
    wait("its own address", || announces_only("10.8.0.10:7400"));
    machine.move_to("10.8.0.11 peer 10.9.0.1");
    wait("its next address", || announces_only("10.8.0.11:7400"));
}
