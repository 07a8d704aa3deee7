//! A query that is too large for a peer does not end the peer.

use crate::mesh::Mesh;

#[test]
fn a_query_too_large_for_a_peer_fails_by_name_and_works_as_the_hint_says() {
    let mesh = Mesh::with(1, &["--memory", "512MiB"]);
    let peer = &mesh.peers[0];
    // 300 MB of groups.
    let sql = "SELECT count(*) AS n FROM (SELECT DISTINCT value || repeat('x', 500) FROM generate_series(1, 600000))";
    let error = peer.fails(1, &["sql", sql]);
    assert!(error.contains("out of memory") && error.contains("--task-memory 64MiB"), "{error}");
    assert_eq!(peer.ok(&["sql", "--format", "csv", "--task-memory", "64MiB", sql]), "n\n600000\n");
    assert!(peer.memory("VmHWM") < 512 << 20, "{}", peer.memory("VmHWM"));
}
