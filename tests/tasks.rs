//! Programs with Rust tasks, in one mesh with peers of `shoal up`. Each kind keeps to its own work.

use std::time::Duration;

use shoal_mesh::{Chunk, Function, MapReduce, Mesh as TaskPeer, MeshBuilder, Tasks, is_cancelled};
use tokio::runtime::Runtime;

use crate::mesh::{Mesh, Peer, run, said, wait};

const QUOTES: MapReduce<String, usize> = MapReduce::new("quotes");
const ENDLESS: Function<(), ()> = Function::new("endless");

fn program(mesh: &Mesh) -> MeshBuilder {
    let quotes = |chunk: &Chunk| chunk.text().map(|text| [(chunk.object().to_owned(), text.matches('"').count())]);
    let endless = |()| {
        while !is_cancelled() {
            std::thread::sleep(Duration::from_millis(10));
        }
    };
    let tasks = Tasks::new().map_reduce(QUOTES, quotes, |a, b| a + b).function(ENDLESS, endless);
    let invite = mesh.peers[0].ok(&["invite", "--dir", &mesh.path("peer-1")]);
    TaskPeer::builder().tasks(tasks).invite(invite).temporary().listen(([127, 0, 0, 1], 0))
}

fn rows(peer: &Peer, sql: &str) -> Vec<String> {
    peer.ok(&["sql", sql, "--format", "csv"]).lines().skip(1).map(str::to_owned).collect()
}

#[test]
fn sql_reads_what_a_program_has_put_and_stored_and_a_program_cannot_damage_a_table() {
    let (mesh, runtime) = (Mesh::of(1), Runtime::new().unwrap());
    let (engine, member) = (&mesh.peers[0], runtime.block_on(program(&mesh).start()).unwrap());
    runtime.block_on(member.wait_for_peers(2)).unwrap();
    // Two chunks. Nearly every line's end is inside quotes, and the delimiter must be sniffed.
    let note = "a line; and more\n".repeat(1_000);
    let csv: String = (0..1_100).map(|n| format!("{n};\"{note}\"\n")).collect();
    let file = mesh.file("notes.csv", format!("id;note\n{csv}").as_bytes());
    runtime.block_on(member.put("by-program/", &file)).unwrap();
    engine.ok(&["put", &file, "by-shoal/"]);
    let chunks = |name| engine.json(&["stat", name, "--json"])["chunk_list"].clone();
    assert_eq!(chunks("by-program/notes.csv").as_array().unwrap().len(), 2);
    assert_eq!(chunks("by-program/notes.csv"), chunks("by-shoal/notes.csv"));
    let sql = "SELECT count(*), sum(id), min(octet_length(note)) FROM 'by-program/notes.csv'";
    assert_eq!(rows(engine, sql), ["1100,604450,17000"]);

    let job = runtime.block_on(member.submit(QUOTES, "by-shoal/").store_in("out/quotes").into_future()).unwrap();
    let id = job.id().to_string();
    runtime.block_on(job.into_future()).unwrap();
    assert_eq!(rows(engine, "SELECT key, value FROM 'out/quotes/'"), ["by-shoal/notes.csv,2200"]);
    let listed = engine.ok(&["job", "ls"]);
    assert!(listed.lines().any(|line| line.contains(&id) && line.contains("quotes over by-shoal/")), "{listed}");
    assert!(engine.ok(&["job", "show", &id]).contains("reduce quotes"));
    assert!(engine.fails(1, &["job", "result", &id]).contains("its results are Rust values"));
    assert!(!said(&["doctor"], engine.shoal(&["doctor"])).contains("runs version"));

    engine.ok(&["sql", "CREATE TABLE shop.t AS SELECT 1 AS n"]);
    let log = "shop/t/_delta_log/00000000000000000000.json";
    let refusals = runtime.block_on(async {
        let overwritten = member.submit(QUOTES, "by-shoal/").overwrite("shop").await.unwrap().await;
        [member.put_bytes(log, "x").await.err(), member.remove(log).await.err(), overwritten.err()]
    });
    assert!(
        refusals.iter().all(|it| it.as_ref().is_some_and(|it| it.to_string().contains("'shop/t'"))),
        "{refusals:?}"
    );
    assert_eq!(rows(engine, "FROM shop.t"), ["1"]);
    let refusal = runtime.block_on(member.run(QUOTES, "shop/")).unwrap_err().to_string();
    assert!(refusal.contains("is a part of a table"), "{refusal}");
}

#[test]
fn streams_stay_with_the_one_engine_among_many_members() {
    // With one replica, one member in four is the only acceptor of a name.
    let (mesh, runtime) = (Mesh::with(1, &["--replicas", "1"]), Runtime::new().unwrap());
    let members = [(); 3].map(|()| runtime.block_on(program(&mesh).weight(10_000).start()).unwrap());
    runtime.block_on(members[0].wait_for_peers(4)).unwrap();
    mesh.peers[0].ok(&["sql", "CREATE SOURCE live.events (n BIGINT)"]);
    let engine = &mesh.peers[0];
    let views = ["live/a", "live/b", "live/c", "live/d", "live/e", "live/f"];
    for view in views {
        engine.ok(&["sql", &format!("CREATE MATERIALIZED VIEW '{view}' AS SELECT sum(n) AS total FROM live.events")]);
    }
    said(&["append"], run(&engine.gateway, &["append", "live/events"], Some(b"{\"n\":3}\n{\"n\":4}\n")));
    for view in views {
        let stat = || Some(engine.json(&["stat", view, "--json"])).filter(|it| it["behind_rows"] == 0);
        assert!(!wait("a view to catch up", stat)["keeper"].is_null());
        assert_eq!(rows(engine, &format!("FROM '{view}'")), ["7"]);
    }
}

#[test]
fn an_engine_leaves_the_job_of_a_guest_to_its_kind_and_can_cancel_it() {
    let (mesh, runtime) = (Mesh::of(1), Runtime::new().unwrap());
    let submit = || {
        let guest = runtime.block_on(program(&mesh).guest().start()).unwrap();
        let id = runtime.block_on(guest.submit(ENDLESS, [()]).detached().into_future()).unwrap().id();
        runtime.block_on(guest.stop());
        id
    };
    let state = |id: &str| mesh.peers[0].json(&["job", "show", id, "--json"])["state"].clone();
    let stranded = submit().to_string();
    assert_ne!(state(&stranded), "failed");
    mesh.peers[0].ok(&["job", "cancel", &stranded]);
    assert_eq!(state(&stranded), "cancelled");

    let revived = submit();
    let later = runtime.block_on(program(&mesh).guest().start()).unwrap();
    wait("a later guest to go on", || runtime.block_on(later.progress(revived)).ok().filter(|it| it.running == 1));
}
