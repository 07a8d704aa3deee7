//! The processor, memory and links of each peer.

use std::process::Command;

use serde_json::{Value, json};

use super::{get, members, page_of};
use crate::browser::Browser;
use crate::http::ask;
use crate::mesh::{Mesh, wait};

#[test]
fn one_peer_tells_the_usage_and_links_of_all_and_leaves_out_a_frozen_one() {
    let mesh = Mesh::with(3, &["--memory", "2GiB"]);
    let peer = &mesh.peers[0];
    let list = |path: &str| get(peer, path).as_array().unwrap().clone();
    let status = get(peer, "/v1/status");
    let id = |at: usize| &status["members"][at]["id"];
    let usage = wait("all peers to tell of two links", || {
        Some(list("/v1/usage")).filter(|all| all.len() == 3 && all.iter().all(|usage| usage["linked"] == 2))
    });
    for usage in &usage {
        assert!(usage["cores"].as_u64() > Some(0) && usage["cpu_seconds"].is_f64(), "{usage}");
        assert!(usage["memory_bytes"].as_u64() > Some(1 << 20), "{usage}");
        assert_eq!((&usage["memory_bytes_max"], &usage["unlinked"]), (&json!(2u64 << 30), &json!(0)));
    }
    let links = wait("peer-2 to measure its links", || {
        Some(list("/v1/members/peer-2/links")).filter(|all| all.iter().all(|link| link["round_trip_ms"].is_f64()))
    });
    assert!(
        links.len() == 2 && links.iter().all(|link| link["route"] == "direct" && link["id"] != *id(1)),
        "{links:?}"
    );
    assert_eq!(ask(&peer.gateway, "GET", "/v1/members/nobody/links", &[], b"").status, 404);

    assert!(Command::new("kill").args(["-STOP", &mesh.peers[2].pid().to_string()]).status().unwrap().success());
    wait("the frozen peer alone to be left out", || {
        let all = list("/v1/usage");
        (all.len() == 2 && all.iter().all(|usage| usage["id"] != *id(2))).then_some(())
    });
    let links = list("/v1/members/self/links");
    assert!(links.iter().all(|link| link["id"] != *id(2) || link["round_trip_ms"].is_null()), "{links:?}");
}

#[test]
#[ignore = "needs chromedriver"]
fn a_browser_shows_the_processor_memory_and_links_of_each_peer() {
    let browser = Browser::start();
    let mesh = Mesh::with(2, &["--memory", "2GiB"]);
    browser.open(&page_of(&mesh.peers[0]));
    browser.reads("#peers tbody tr:last-child", &["peer-2", "% of ", " core", " of 2.0 GiB", "1 of 1"]);
    browser.reads("#links", &["Links of peer-1", "peer-2", "direct, ", " ms"]);
    browser.click("#peers tbody tr:last-child a[href^='#mesh/']");
    browser.reads("#links", &["Links of peer-2", "peer-1", "direct, ", " ms"]);

    let sample = |uptime: f64, cpu: Value| {
        json!([{
            "id": "id-1", "processor": "<b>x</b>", "cores": 4, "cpu_seconds": cpu, "uptime_seconds": uptime,
            "memory_bytes": null, "memory_bytes_max": null, "linked": 1, "unlinked": 2,
        }])
    };
    // The peer restarts before the third sample, and its system tells no time in the fourth.
    let samples =
        json!([sample(10.0, json!(5)), sample(12.0, json!(7)), sample(1.0, json!(0)), sample(2.0, json!(null))]);
    let seen = browser.value(&format!(
        "Promise.all([import('/page/usage.js'), import('/page/mesh.js')]).then(([usage, mesh]) => {samples}.map((sample) => {{
            usage.record(sample);
            mesh.draw({{ status: {{ members: {}, notices: [] }}, jobs: [], details: new Map() }});
            const processor = document.querySelector('#peers .processor');
            return [processor.innerText, processor.parentNode.querySelector('a.warn').innerText].join(', ');
        }}))",
        members(1)
    ));
    assert_eq!(seen, json!(["4 cores, 1 of 3", "25% of 4 cores, 1 of 3", "4 cores, 1 of 3", "4 cores, 1 of 3"]));
}
