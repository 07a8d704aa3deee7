//! The same answer from every peer, whoever dies.

use std::io::Read;
use std::process::{Child, Stdio};
use std::time::Duration;

use serde_json::Value;

use crate::mesh::{Mesh, Peer, SHOAL, alone, isolated, said, wait};

const JOIN: &str = "SELECT o.o_orderdate, c.c_mktsegment, count(*) AS lines, sum(l.l_extendedprice * (1 - l.l_discount)) AS revenue \
    FROM 'tpch/customer.parquet' c JOIN 'tpch/orders.parquet' o ON c.c_custkey = o.o_custkey \
    JOIN 'tpch/lineitem.parquet' l ON l.l_orderkey = o.o_orderkey \
    WHERE o.o_orderdate < DATE '1995-03-15' GROUP BY 1, 2 ORDER BY 1, 2";

/// TPC-H tables in a directory `tpch`, in many row groups.
fn tpch(mesh: &Mesh, sf: &str) -> String {
    let dir = mesh.path("tpch");
    let args = ["generate", "tpch", "--sf", sf, "--row-group-rows", "8192", &dir];
    said(&args, alone(mesh.dir.path(), &args, None));
    dir
}

/// Starts a command against a peer, with pipes for what it says.
pub(crate) fn begin(peer: &Peer, args: &[&str]) -> Child {
    let mut command = isolated(SHOAL);
    command.args(args).env("SHOAL_PEER", &peer.gateway);
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap()
}

/// The fingerprint of an answer, as a command prints it with `--stats`.
fn fingerprint(stderr: &[u8]) -> String {
    let text = String::from_utf8_lossy(stderr);
    let line =
        text.lines().find(|line| line.contains("fingerprint")).unwrap_or_else(|| panic!("no fingerprint: {text}"));
    line.split_whitespace().last().unwrap().to_owned()
}

#[test]
fn a_three_table_join_gives_the_rows_of_plain_datafusion_on_every_peer() {
    let mesh = Mesh::of(3);
    let dir = tpch(&mesh, "0.02");
    mesh.peers[0].ok(&["put", &dir, "tpch/"]);
    let sql = ["sql", JOIN, "--format", "csv"];
    // Where nobody runs, the same names are files; and plain DataFusion has no mesh in it at all.
    let local = said(&sql, alone(mesh.dir.path(), &["sql", "--local", JOIN, "--format", "csv"], None));
    assert!(local.lines().count() > 100, "{local}");
    let plain = plain_datafusion(mesh.dir.path());
    assert_eq!(sorted(&local), sorted(&plain), "embedded against plain DataFusion");
    for peer in &mesh.peers {
        assert_eq!(peer.ok(&sql), local, "{}", peer.name);
    }
}

/// The join's rows by DataFusion alone, as CSV.
fn plain_datafusion(dir: &std::path::Path) -> String {
    let runtime = tokio::runtime::Runtime::new().unwrap();
    runtime.block_on(async {
        let context = datafusion::prelude::SessionContext::new();
        let mut sql = JOIN.to_owned();
        for table in ["customer", "orders", "lineitem"] {
            let path = dir.join(format!("tpch/{table}.parquet"));
            context.register_parquet(table, path.to_str().unwrap(), Default::default()).await.unwrap();
            sql = sql.replace(&format!("'tpch/{table}.parquet'"), table);
        }
        let batches = context.sql(&sql).await.unwrap().collect().await.unwrap();
        let mut csv = Vec::new();
        let mut writer = arrow::csv::Writer::new(&mut csv);
        for batch in &batches {
            writer.write(batch).unwrap();
        }
        drop(writer);
        String::from_utf8(csv).unwrap()
    })
}

fn sorted(text: &str) -> Vec<&str> {
    let mut lines: Vec<&str> = text.lines().collect();
    lines.sort_unstable();
    lines
}

/// Text in which every word's count is known.
fn words(lines: usize) -> Vec<u8> {
    let mut text = Vec::new();
    for n in 0..lines {
        text.extend_from_slice(
            format!("the shoal turns as one, fish {} of many in line {}\n", n % 1000, n % 7).as_bytes(),
        );
    }
    text
}

const WORD_COUNT: &str = "SELECT word, count(*) AS n FROM words('texts/*.txt') GROUP BY word ORDER BY n DESC, word";

/// Kills the other peer of two while a large answer is read, and reads on after `pause`.
fn check_answer_across_a_death(pause: impl Fn(&Peer)) {
    let mut mesh = Mesh::of(2);
    let lines: String = (0..750_000_u32).map(|n| format!("{}\n", blake3::hash(&n.to_le_bytes()))).collect();
    mesh.peers[0].ok(&["put", &mesh.file("noise.txt", lines.as_bytes()), "texts/noise.txt"]);
    let mut reader = begin(&mesh.peers[0], &["sql", "SELECT line FROM 'texts/noise.txt'", "--format", "csv"]);
    let mut first = vec![0; lines.len() / 4];
    reader.stdout.as_mut().unwrap().read_exact(&mut first).unwrap();
    mesh.peers[1].kill();
    pause(&mesh.peers[0]);
    let rest = said(&["sql"], reader.wait_with_output().unwrap());
    assert!(String::from_utf8(first).unwrap() + &rest == format!("line\n{lines}"), "another answer");
}

/// Parts from another peer were compressed otherwise than those made again here, and the query failed.
#[test]
fn an_answer_goes_on_when_a_holder_dies_while_it_is_read() {
    check_answer_across_a_death(|_| {});
}

/// A second stream of the answer began while the first still waited for the reader.
#[test]
fn an_answer_that_is_made_again_while_its_reader_pauses_arrives_once() {
    check_answer_across_a_death(|coordinator| {
        wait("the lost outputs to be made again", || {
            let id = coordinator.json(&["job", "ls", "--json"])[0]["id"].as_str()?.to_owned();
            let job = coordinator.json(&["job", "show", &id, "--json"]);
            let has_lost_peer = job["events"].as_array()?.iter().any(|event| event["event"] == "peer_lost");
            let is_complete = job["stages"].as_array()?.iter().all(|stage| stage["done"] == stage["tasks"]);
            (job["state"] != "running" || has_lost_peer && is_complete).then_some(())
        });
    });
}

#[test]
fn a_join_with_a_split_hot_key_goes_on_when_a_holder_dies() {
    const FACTS: usize = 400_000;
    let mut mesh = Mesh::of(2);
    let key_of = |id: usize| if id % 10 < 7 { 7 } else { id % 1000 };
    let name_of = |key: usize| blake3::hash(&key.to_le_bytes()).to_hex().repeat(2);
    for file in 0..4 {
        let facts: String = (file..FACTS).step_by(4).map(|id| format!("{id},{},unused\n", key_of(id))).collect();
        let name = format!("facts/{file}.csv");
        mesh.peers[0].ok(&["put", &mesh.file(&name, format!("id,k,note\n{facts}").as_bytes()), &name]);
    }
    let dims: String = (0..1000).map(|key| format!("{key},{}\n", name_of(key))).collect();
    mesh.peers[0].ok(&["put", &mesh.file("dims.csv", format!("k,name\n{dims}").as_bytes()), "dims/all.csv"]);
    // Without estimates no side is broadcast.
    let sql = "SELECT id, name FROM (SELECT unnest([k]) AS k, id FROM 'facts/*.csv') \
        JOIN (SELECT unnest([k]) AS k, name FROM 'dims/all.csv') USING (k)";
    let plan = mesh.peers[0].ok(&["sql", &format!("EXPLAIN {sql}"), "--format", "csv"]);
    assert!(plan.contains("tasks share a large one"), "{plan}");

    let mut reader = begin(&mesh.peers[0], &["sql", sql, "--format", "csv"]);
    let mut first = vec![0; 1 << 20];
    reader.stdout.as_mut().unwrap().read_exact(&mut first).unwrap();
    mesh.peers[1].kill();
    let answer = String::from_utf8(first).unwrap() + &said(&["sql"], reader.wait_with_output().unwrap());
    let (names, mut is_seen): (Vec<_>, _) = ((0..1000).map(name_of).collect(), vec![false; FACTS]);
    for (id, name) in answer.lines().skip(1).map(|line| line.split_once(',').unwrap()) {
        let id: usize = id.parse().unwrap();
        assert!(name == names[key_of(id)] && !std::mem::replace(&mut is_seen[id], true), "row {id}");
    }
    assert!(!is_seen.contains(&false));
}

#[test]
fn a_worker_that_is_killed_in_the_middle_of_a_query_changes_nothing_in_the_answer() {
    let mut mesh = Mesh::of(5);
    for n in 0..6 {
        let file = mesh.file(&format!("texts/{n}.txt"), &words(300_000));
        mesh.peers[n % 5].ok(&["put", &file, &format!("texts/{n}.txt")]);
    }
    let undisturbed = mesh.peers[0].shoal(&["sql", WORD_COUNT, "--format", "csv", "--stats"]);
    let wanted = said(&["sql"], undisturbed.clone());
    assert!(wanted.contains("\nshoal,1800000\n"), "{}", &wanted[..400.min(wanted.len())]);

    let disturbed = begin(&mesh.peers[0], &["sql", WORD_COUNT, "--format", "csv", "--stats"]);
    let ids: Vec<String> = mesh
        .peers
        .iter()
        .map(|peer| {
            let status = peer.status().unwrap();
            let own = status["members"].as_array().unwrap().iter().find(|m| m["self"] == true).unwrap();
            own["id"].as_str().unwrap().to_owned()
        })
        .collect();
    // As soon as a peer other than the coordinator runs a task, it is killed.
    let victim = wait("a task to run elsewhere", || {
        let jobs = mesh.peers[0].json(&["job", "ls", "--json"]);
        let job = jobs.as_array()?.iter().find(|job| job["state"] == "running")?["id"].as_str()?.to_owned();
        let job = mesh.peers[0].json(&["job", "show", &job, "--json"]);
        let busy = busy_peer(&job, &ids[0])?;
        ids.iter().position(|id| *id == busy)
    });
    mesh.peers[victim].kill();
    let output = disturbed.wait_with_output().unwrap();
    let stats = output.stderr.clone();
    let got = said(&["sql"], output);
    assert!(got == wanted, "another answer");
    assert_eq!(fingerprint(&stats), fingerprint(&undisturbed.stderr));
    let job = &mesh.peers[0].json(&["job", "ls", "--json"])[0];
    let job = mesh.peers[0].json(&["job", "show", job["id"].as_str().unwrap(), "--json"]);
    let is_lost = |event: &Value| event["event"] == "peer_lost" && event["peer"] == ids[victim].as_str();
    assert!(job["events"].as_array().unwrap().iter().any(is_lost), "the job saw the peer die: {job}");
    let reruns: u64 = job["stages"].as_array().unwrap().iter().filter_map(|stage| stage["reruns"].as_u64()).sum();
    assert!(reruns > 0, "what it ran was run again");
}

/// A peer that runs a task now, other than `not`.
pub(crate) fn busy_peer(job: &Value, not: &str) -> Option<String> {
    let events = job["events"].as_array()?;
    let over: Vec<&Value> = events.iter().filter(|e| e["event"] != "started").map(|e| &e["attempt"]).collect();
    events
        .iter()
        .filter(|event| event["event"] == "started" && !over.contains(&&event["attempt"]))
        .filter_map(|event| event["peer"].as_str())
        .find(|peer| *peer != not)
        .map(str::to_owned)
}

#[test]
fn a_cancelled_query_stops_and_says_so() {
    let mesh = Mesh::of(2);
    let file = mesh.file("texts/0.txt", &words(200_000));
    mesh.peers[0].ok(&["put", &file, "texts/0.txt"]);
    // Hours of work, if it were let.
    let endless = "SELECT count(*) FROM words('texts/*.txt') a, words('texts/*.txt') b WHERE a.word < b.word";
    let query = begin(&mesh.peers[0], &["sql", endless]);
    let id = wait("the job to run", || {
        let jobs = mesh.peers[1].json(&["job", "ls", "--json"]);
        let job = jobs.as_array()?.iter().find(|job| job["state"] == "running")?;
        Some(job["id"].as_str()?.to_owned())
    });
    mesh.peers[1].ok(&["job", "cancel", &id]);
    let output = query.wait_with_output().unwrap();
    assert!(!output.status.success());
    assert!(String::from_utf8_lossy(&output.stderr).contains("cancelled"));
    wait("the job to be over", || {
        let job = mesh.peers[1].json(&["job", "show", &id, "--json"]);
        (job["state"] == "cancelled").then_some(())
    });
}

#[test]
fn a_query_whose_client_goes_away_is_cancelled() {
    let mesh = Mesh::of(1);
    let file = mesh.file("texts/0.txt", &words(100_000));
    mesh.peers[0].ok(&["put", &file, "texts/0.txt"]);
    let endless = "SELECT count(*) FROM words('texts/*.txt') a, words('texts/*.txt') b WHERE a.word < b.word";
    let mut query = isolated(SHOAL)
        .args(["sql", endless])
        .env("SHOAL_PEER", &mesh.peers[0].gateway)
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()
        .unwrap();
    let state = |wanted: &str| {
        let jobs = mesh.peers[0].json(&["job", "ls", "--json"]);
        jobs.as_array()?.iter().any(|job| job["state"] == wanted).then_some(())
    };
    wait("the job to run", || state("running"));
    query.kill().unwrap();
    query.wait().unwrap();
    wait("the job to be cancelled", || state("cancelled"));
    std::thread::sleep(Duration::from_millis(10));
}

#[test]
fn lines_are_found_by_grep_in_sql() {
    let mesh = Mesh::of(3);
    let file = mesh.file("a.log", b"all is well\nan error came\nall is well again\nthe last error\n");
    mesh.peers[0].ok(&["put", &file, "logs/a.log"]);
    let found = mesh.peers[2].ok(&[
        "sql",
        "SELECT line FROM 'logs/*.log' WHERE line LIKE '%error%' ORDER BY line",
        "--format",
        "csv",
    ]);
    assert_eq!(found, "line\nan error came\nthe last error\n");
}

#[test]
fn when_the_peer_that_took_a_query_dies_the_command_asks_another() {
    let mut mesh = Mesh::of(3);
    for n in 0..3 {
        let file = mesh.file(&format!("texts/{n}.txt"), &words(300_000));
        mesh.peers[n].ok(&["put", &file, &format!("texts/{n}.txt")]);
    }
    let wanted = mesh.peers[1].ok(&["sql", WORD_COUNT, "--format", "csv"]);
    let answer = mesh.path("answer.csv");
    let query = begin(&mesh.peers[0], &["sql", WORD_COUNT, "-o", &answer]);
    wait("the query to run", || {
        let jobs = mesh.peers[1].json(&["job", "ls", "--json"]);
        jobs.as_array()?.iter().any(|job| job["state"] == "running").then_some(())
    });
    mesh.peers[0].kill();
    let output = query.wait_with_output().unwrap();
    let told = String::from_utf8_lossy(&output.stderr).into_owned();
    said(&["sql"], output);
    assert!(told.contains("asking"), "it says that it asks another: {told}");
    assert!(std::fs::read_to_string(answer).unwrap() == wanted, "another answer");
}

// The same name was a table of the mesh or a file of the folder, by whether a
// peer ran, and nothing said so.
#[test]
fn it_is_told_whether_the_mesh_or_the_folder_was_read() {
    let mesh = Mesh::of(1);
    let peer = &mesh.peers[0];
    let in_mesh = mesh.file("in mesh.csv", b"d\n1\n");
    peer.ok(&["put", &in_mesh, "days/x.csv"]);
    std::fs::create_dir(mesh.dir.path().join("here")).unwrap();
    mesh.file("here/days/x.csv", b"d\n7\n");
    mesh.file("here/only.csv", b"d\n8\n");
    let here = |args: &[&str]| {
        let mut command = isolated(SHOAL);
        // By its directory the peer is found, also where --local leaves it unasked.
        command.args(args).current_dir(mesh.dir.path().join("here")).env("SHOAL_PEER", "");
        command.env("SHOAL_DIR", &peer.dir).stdin(Stdio::null()).output().unwrap()
    };
    let sum = "SELECT sum(d) AS d FROM 'days/*.csv'";
    for (more, expected, told) in [(None, "d\n1\n", "--local"), (Some("--local"), "d\n7\n", "files here")] {
        let args: Vec<&str> = ["sql", sum, "--format", "csv", "--stats"].into_iter().chain(more).collect();
        let output = here(&args);
        let stats = String::from_utf8_lossy(&output.stderr).into_owned();
        assert!(stats.lines().any(|line| line.starts_with("tables") && line.contains(told)), "{stats}");
        assert_eq!(said(&args, output), expected);
    }
    let missing = |args: &[&str]| crate::mesh::complained(1, args, here(args));
    assert!(missing(&["sql", "SELECT * FROM 'only.csv'"]).contains("--local"));
    assert!(missing(&["sql", "--local", "SELECT * FROM 'days/y.csv'"]).contains("no file"));
    std::fs::remove_file(mesh.dir.path().join("here/days/x.csv")).unwrap();
    assert!(missing(&["sql", "--local", "SELECT * FROM 'days/x.csv'"]).contains("leave out --local"));
}

#[test]
fn the_tables_of_a_mesh_are_shown_and_what_comes_through_a_pipe_is_read_beside_it() {
    let mesh = Mesh::of(2);
    let file = mesh.file("a.csv", b"d\n1\n");
    for name in ["b/a.csv", "b/deep/er/a.csv", "b/deep/er/b.csv"] {
        mesh.peers[0].ok(&["put", &file, name]);
    }
    let shown = mesh.peers[1].ok(&["sql", "SHOW TABLES", "--format", "csv"]);
    assert_eq!(shown, "name,format,files,bytes\nb/a.csv,csv,1,4\nb/deep/,csv,2,8\n");
    let args = ["sql", "SELECT sum(d) AS d FROM stdin", "--format", "csv"];
    let output = crate::mesh::run(&mesh.peers[0].gateway, &args, Some(b"d,e\n5,0\n"));
    assert_eq!(said(&args, output), "d\n5\n");
    let summary = mesh.peers[1].ok(&["sql", "SUMMARIZE 'b/deep/'", "--format", "json"]);
    assert!(summary.contains("\"count\":2"), "{summary}");
}

#[test]
fn few_groups_of_a_large_table_start_few_final_tasks() {
    let mesh = Mesh::of(2);
    let (peer, file) = (&mesh.peers[0], mesh.path("part.parquet"));
    let pads = Vec::from_iter((0..16).map(|n| format!("random() AS pad{n}"))).join(", ");
    peer.ok(&["sql", "--local", &format!("SELECT n % 3 AS k, {pads} FROM range(300000) r (n)"), "-o", &file]);
    peer.ok(&["put", &file, "t/0/"]);
    // Copies share their chunks, so 32 of them are over a gigabyte at no cost.
    for round in 0..5 {
        peer.ok(&["cp", "-r", "t/", "copy/"]);
        peer.ok(&["mv", "-r", "copy/", &format!("t/{}/", round + 1)]);
    }
    for (order, most) in [("", 1), (" ORDER BY k", 2)] {
        let answer =
            peer.ok(&["sql", &format!("SELECT k, count(*) AS n FROM 't/' GROUP BY k{order}"), "--format", "csv"]);
        assert_eq!(sorted(&answer), ["0,3200000", "1,3200000", "2,3200000", "k,n"]);
        let stages = &peer.json(&["job", "ls", "--json"])[0]["stages"];
        assert!(stages[0]["tasks"].as_u64() >= Some(32) && stages[1]["tasks"] == most, "{stages}");
    }
    // The totals of the idle tasks take these rows just beyond the share of one task.
    let rows = "SELECT unnest(range(c - 9600000 + 32766)) u FROM (SELECT count(*) c FROM 't/' GROUP BY k / 10)";
    let rollup =
        format!("SELECT s, count(*) FROM (SELECT lpad(u::VARCHAR, 160, 'x') s FROM ({rows})) GROUP BY ROLLUP (s)");
    assert!(peer.ok(&["sql", &format!("SELECT count(*) FROM ({rollup})")]).contains(" 32767 "));
}
