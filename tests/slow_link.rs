//! A query uses a slow link only if that pays.

use serde_json::Value;

use crate::mesh::{Mesh, Peer, SECRET};

/// Runs a query, and returns its answer and its job.
fn run(peer: &Peer, sql: &str) -> (String, Value) {
    let answer = peer.ok(&["sql", "--no-reuse", "--format", "csv", sql]);
    let jobs = peer.json(&["job", "ls", "--json"]);
    (answer, peer.json(&["job", "show", jobs[0]["id"].as_str().unwrap(), "--json"]))
}

fn peers_of<'a>(job: &'a Value, kind: &str) -> Vec<&'a Value> {
    let events = job["events"].as_array().unwrap().iter();
    events.filter(|event| event["event"] == kind).map(|event| &event["peer"]).collect()
}

#[test]
fn a_large_shuffle_stays_on_one_peer_and_gives_the_same_answer() {
    let mut mesh = Mesh::of(2);
    for part in 0..2 {
        let rows: String = (0..5_000).map(|id| format!("{part},{}\n", format!("k{:09}", id * 7).repeat(100))).collect();
        let file = mesh.file("part.csv", format!("part,name\n{rows}").as_bytes());
        mesh.peers[0].ok(&["put", &file, &format!("data/{part}.csv")]);
    }
    let shuffle = "SELECT count(*), sum(n) FROM (SELECT name, count(*) AS n FROM 'data/*.csv' GROUP BY name)";
    let (expected, job) = run(&mesh.peers[0], shuffle);
    assert!(expected.ends_with("\n5000,10000\n"), "{expected}");
    assert!(peers_of(&job, "confined").is_empty(), "the peers share a machine: {job}");

    mesh.peers[1].terminate();
    let elsewhere = [("SHOAL_BENCH_HOST_NAME", "elsewhere"), ("SHOAL_BENCH_LINK_RATE", "2000000")];
    mesh.peers[1] =
        Peer::start_among(mesh.dir.path(), "peer-2", SECRET, &["--join", &mesh.peers[0].address], &elsewhere);
    mesh.settle();
    let (answer, job) = run(&mesh.peers[0], shuffle);
    assert_eq!(answer, expected);
    let confined = peers_of(&job, "confined");
    assert_eq!(confined.len(), 1, "{job}");
    assert_eq!(peers_of(&job, "started")[0], confined[0]);
    let shown = mesh.peers[0].ok(&["job", "show", job["id"].as_str().unwrap()]);
    assert!(shown.contains("kept on peer-1"), "{shown}");

    // The first run shows that this query exchanges almost nothing.
    let small = "SELECT part, count(*) FROM 'data/*.csv' GROUP BY part ORDER BY part";
    let [(first, _), (second, job)] = [(); 2].map(|()| run(&mesh.peers[0], small));
    assert_eq!(first, second);
    assert!(peers_of(&job, "confined").is_empty(), "{job}");
}
