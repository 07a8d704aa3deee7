//! Operations on single names go on while no listing can be proved complete.

use object_store::ObjectStoreExt;

use crate::faces::s3_client;
use crate::http::ask;
use crate::mesh::{Mesh, Peer, SECRET};

/// Starts five members, of which three keep each name. The last two weigh a millionth of the others. Without them a
/// listing cannot be proved complete, yet fewer than one name in a billion loses its quorum.
fn lopsided_mesh() -> Mesh {
    let dir = tempfile::tempdir().unwrap();
    let mut peers = Vec::<Peer>::new();
    for (at, weight) in ["1000000", "1000000", "1000000", "1", "1"].into_iter().enumerate() {
        let name = format!("peer-{at}");
        let mut options = vec!["--zone", &name, "--weight", weight, "--s3", "127.0.0.1:0"];
        match peers.first() {
            None => options.extend(["--new", "--replicas", "2"]),
            Some(first) => options.extend(["--join", &first.address]),
        }
        let peer = Peer::start(dir.path(), &name, SECRET, &options);
        peers.push(peer);
    }
    let mesh = Mesh { peers, dir };
    mesh.settle();
    mesh.peers[0].ok(&["settings", "--repair-delay", "1h"]);
    mesh
}

#[tokio::test]
async fn objects_tables_and_keys_need_no_listing_and_the_guard_holds() {
    let mut mesh = lopsided_mesh();
    let rows = mesh.file("rows.csv", b"id\n7\n");
    let first = &mesh.peers[0];
    let key = first.json(&["key", "new", "team", "--json"]);
    let [id, secret] = ["access_key_id", "secret_access_key"].map(|part| key[part].as_str().unwrap());
    first.ok(&["put", &rows, "trips/plain/"]);
    first.ok(&[
        "sql",
        "CREATE TABLE shop.orders AS SELECT 1 AS id; CREATE VIEW shop.doubled AS SELECT 2 * id AS id FROM shop.orders; \
         CREATE SOURCE shop.events (id BIGINT); \
         CREATE MATERIALIZED VIEW shop.total AS SELECT sum(id) AS id FROM shop.events; \
         CREATE TABLE shop.old AS SELECT 5 AS id; ALTER TABLE shop.old RENAME TO shop.renamed",
    ]);
    mesh.peers.truncate(3);
    // It then knows no table and no key.
    mesh.peers[1].kill();
    let options = ["--join", &mesh.peers[0].address, "--s3", "127.0.0.1:0"];
    mesh.peers[1] = Peer::start(mesh.dir.path(), "peer-1", SECRET, &options);
    let peer = &mesh.peers[1];
    crate::mesh::wait("the restarted peer to reach the others", || {
        (ask(&peer.gateway, "GET", "/v1/survey?folder=trips", &[], b"").status == 200).then_some(())
    });

    check_objects(peer, &rows);
    check_queries(peer, &rows);

    let s3 = s3_client(peer, id, secret);
    s3.put(&"whole".into(), "bytes".into()).await.unwrap();
    s3.delete(&"whole".into()).await.unwrap();
    let mut upload = s3.put_multipart(&"parts".into()).await.unwrap();
    upload.put_part("one part".into()).await.unwrap();
    upload.complete().await.unwrap();
    assert_eq!(s3.get(&"parts".into()).await.unwrap().bytes().await.unwrap(), "one part");

    assert!(peer.fails(3, &["ls", "trips/"]).contains("no quorum"));
}

fn check_objects(peer: &Peer, rows: &str) {
    peer.ok(&["put", rows, "trips/new/"]);
    peer.ok(&["append", rows, "trips/new/rows.csv"]);
    assert_eq!(peer.ok(&["cat", "trips/new/rows.csv"]), "id\n7\n7\n");
    peer.ok(&["rm", "trips/new/rows.csv"]);
    peer.ok(&["append", rows, "trips/bare"]);

    assert!(peer.fails(1, &["put", rows, "shop/orders/"]).contains("folder of a table"));
    assert!(peer.fails(1, &["put", rows, "shop/doubled"]).contains("has this name"));
    peer.fails(3, &["rm", "shop/orders/_delta_log/00000000000000000000.json", "trips/bare"]);
    for (name, status) in [("trips/by/http", 201), ("shop/orders/x", 400), ("shop/orders", 400)] {
        let answer = ask(&peer.gateway, "PUT", &format!("/v1/objects/{name}"), &["x-shoal-guard: folders"], b"x");
        assert_eq!(answer.status, status, "{name}");
    }
}

fn check_queries(peer: &Peer, rows: &str) {
    peer.ok(&["sql", "USE shop; INSERT INTO orders VALUES (2); INSERT INTO events VALUES (3)"]);
    peer.ok(&["append", rows, "shop.orders"]);
    for (table, sum) in [
        ("shop.orders", 10),
        ("shop.orders VERSION AS OF 1", 3),
        ("shop.doubled", 20),
        ("shop.renamed", 5),
        ("shop.events", 3),
        ("shop.total", 3),
        ("'trips/plain/rows.csv'", 7),
        ("read_csv('trips/bare')", 7),
    ] {
        let query = format!("SELECT sum(id) AS n FROM {table}");
        assert_eq!(peer.ok(&["sql", "--format", "csv", &query]), format!("n\n{sum}\n"), "{table}");
    }
    assert!(peer.fails(3, &["sql", "FROM trips.plain"]).contains("no quorum"));
}
