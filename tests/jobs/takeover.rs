//! The coordinator dies, and the job goes on.

use std::io::Read;

use serde_json::Value;

use super::gate::Gate;
use super::{csv, detach, show};
use crate::mesh::{Mesh, Peer, SECRET, said, wait};
use crate::queries::begin;

fn id_of(peer: &Peer) -> Value {
    let status = peer.status().unwrap();
    status["members"].as_array().unwrap().iter().find(|member| member["self"] == true).unwrap()["id"].clone()
}

/// Waits for a running job whose title has these words.
fn running(peer: &Peer, title: &str) -> String {
    wait("the job to run", || {
        let jobs = peer.json(&["job", "ls", "--json"]);
        let is_it = |job: &&Value| job["state"] == "running" && job["title"].as_str().unwrap().contains(title);
        Some(jobs.as_array()?.iter().find(is_it)?["id"].as_str()?.to_owned())
    })
}

fn events<'a>(job: &'a Value, kind: &'a str) -> impl Iterator<Item = &'a Value> {
    job["events"].as_array().into_iter().flatten().filter(move |event| event["event"] == kind)
}

#[test]
fn a_write_of_several_stages_is_made_once_while_one_peer_after_the_other_is_killed() {
    const KILLS_MAX: usize = 4;
    let mut mesh = Mesh::of(4);
    for n in 0..6 {
        let text: String = (0..120_000).map(|line| format!("fish {} of shoal {n} turns\n", line % 5_000)).collect();
        mesh.peers[0].ok(&["put", &mesh.file("text", text.as_bytes()), &format!("texts/{n}.txt")]);
    }
    csv(&mesh.peers[1], "CREATE TABLE sea.words (word VARCHAR, n BIGINT)");
    let insert = "INSERT INTO sea.words SELECT word, count(*) FROM words('texts/*.txt') GROUP BY word";
    let mut client = begin(&mesh.peers[0], &["sql", insert]);
    let id = running(&mesh.peers[0], "INSERT");
    let mut victims = vec![0];
    for (kill, random) in id.bytes().take(KILLS_MAX).enumerate() {
        mesh.peers[victims[kill]].kill();
        mesh.restart(victims[kill]);
        mesh.settle();
        // Two deaths at the very start of one task would convict it.
        std::thread::sleep(std::time::Duration::from_secs(2));
        if client.try_wait().unwrap().is_some() {
            break;
        }
        victims.push(usize::from(random) % mesh.peers.len());
    }
    said(&["sql", &format!("with the victims {victims:?}")], client.wait_with_output().unwrap());
    let job = show(&mesh.peers[3], &id);
    assert!(job["state"] == "done" && job["takeovers"] != 0 && job["stages"][1].is_object(), "{job}");
    // The numbers 0 to 5 are also those of the shoals.
    let totals = "SELECT count(*) AS words, sum(n) AS total, count(*) FILTER (WHERE n = 144) AS numbers FROM sea.words";
    assert_eq!(csv(&mesh.peers[2], totals), "words,total,numbers\n5004,4320000,4994\n", "{victims:?}");
    assert_eq!(csv(&mesh.peers[1], "DESCRIBE HISTORY sea.words").lines().count(), 3, "a header and two commits");
}

#[test]
fn a_client_outlasts_three_of_its_peers_and_finished_programs_are_not_run_again() {
    const LINES: usize = 8;
    let mut mesh = Mesh::with(4, &["--allow-exec"]);
    let gate = Gate::new(&mesh, LINES, 4);
    let mut client = begin(&mesh.peers[0], &["run", "--each", &gate.lines, "--output", "out/", &gate.command]);
    let id = running(&mesh.peers[1], "");
    let first = id_of(&mesh.peers[0]);
    let job = wait("four tasks to finish", || {
        Some(show(&mesh.peers[0], &id)).filter(|job| events(job, "finished").count() == 4)
    });
    let lost = events(&job, "finished").filter(|event| event["peer"] == first).count();
    let mut stderr = client.stderr.take().unwrap();
    let mut victim = 0;
    for kill in 0..3 {
        // Deaths at the same point of a task are the sign of a task that kills its peer.
        std::thread::sleep(std::time::Duration::from_secs(kill));
        mesh.peers[victim].kill();
        let next = asked_next(&mut stderr);
        let other = mesh.peers.iter().position(|peer| peer.gateway == next).unwrap();
        let (name, join) = (mesh.peers[victim].name.clone(), mesh.peers[other].address.clone());
        mesh.peers[victim] = Peer::start(mesh.dir.path(), &name, SECRET, &["--join", &join, "--allow-exec"]);
        mesh.settle();
        wait("the job to run on", || {
            let job = show(&mesh.peers[other], &id);
            let waits_for_task = job["waits"].as_array()?.iter().any(|wait| wait["kind"] == "task");
            (job["takeovers"] != 0 && waits_for_task && job["stages"][0]["done"] == 4).then_some(())
        });
        if kill == 0 {
            let passed = gate.starts().into_iter().filter(|line| *line <= 4).count();
            assert!(passed <= 4 + lost, "only the {lost} outputs of the dead peer are made again: {:?}", gate.starts());
        }
        victim = other;
    }
    gate.open_all();
    let mut told = String::new();
    stderr.read_to_string(&mut told).unwrap();
    assert!(client.wait().unwrap().success(), "{told}");
    let lines = "SELECT count(*) AS n, sum(line::INT) AS total FROM read_text('out/*')";
    assert_eq!(csv(&mesh.peers[0], lines), "n,total\n8,36\n");
    assert_eq!(show(&mesh.peers[0], &id)["state"], "done");
}

/// Reads what a client says until it names the gateway that it turns to.
fn asked_next(stderr: &mut impl Read) -> String {
    let (mut told, mut byte) = (String::new(), [0]);
    loop {
        assert_eq!(stderr.read(&mut byte).unwrap(), 1, "the client has ended: {told}");
        if let (b'\n', Some((_, gateway))) = (byte[0], told.split_once("asking the one at ")) {
            return gateway.to_owned();
        }
        told.push(char::from(byte[0]));
    }
}

#[test]
fn a_detached_job_outlives_its_coordinator_and_its_answer_a_restart_of_all_peers() {
    let mut mesh = Mesh::with(3, &["--allow-exec"]);
    let query = detach(&mesh.peers[0], &["sql", "SELECT value AS n FROM range(3) ORDER BY n"]);
    assert_eq!(mesh.peers[1].ok(&["job", "result", &query, "--format", "csv"]), "n\n0\n1\n2\n");
    let gate = Gate::new(&mesh, 3, 0);
    let programs = detach(&mesh.peers[0], &["run", "--each", &gate.lines, &gate.command]);
    wait("a program to start", || gate.starts().pop());
    mesh.peers[0].kill();
    gate.open_all();
    assert_eq!(mesh.peers[2].ok(&["job", "result", &programs]), "1\n2\n3\n");

    mesh.peers[1..].iter_mut().for_each(Peer::kill);
    (0..3).for_each(|at| mesh.restart(at));
    mesh.settle();
    let file = mesh.path("answer.jsonl");
    mesh.peers[2].ok(&["job", "result", &query, "-o", &file]);
    assert_eq!(std::fs::read_to_string(file).unwrap(), "{\"n\":0}\n{\"n\":1}\n{\"n\":2}\n");
    assert_eq!(mesh.peers[0].ok(&["job", "result", &programs]), "1\n2\n3\n");
    let listed = mesh.peers[1].ok(&["job", "ls"]);
    assert!(listed.contains(&query) && listed.contains(&programs), "{listed}");
    assert_eq!(show(&mesh.peers[1], &programs)["takeovers"], 1);
}

#[test]
fn an_answer_goes_on_at_another_peer_from_the_middle() {
    let mut mesh = Mesh::of(3);
    // More than the sockets between peer and client hold.
    let lines: String = (0..500_000_u32).map(|n| format!("{}\n", blake3::hash(&n.to_le_bytes()))).collect();
    mesh.peers[0].ok(&["put", &mesh.file("noise.txt", lines.as_bytes()), "texts/noise.txt"]);
    let mut reader = begin(&mesh.peers[0], &["sql", "SELECT line FROM 'texts/noise.txt'", "--format", "csv"]);
    let mut first = vec![0; lines.len() / 16];
    reader.stdout.as_mut().unwrap().read_exact(&mut first).unwrap();
    mesh.peers[0].kill();
    let output = reader.wait_with_output().unwrap();
    let told = String::from_utf8_lossy(&output.stderr).into_owned();
    let rest = said(&["sql"], output);
    assert!(told.contains("asking the one at"), "{told}");
    assert!(String::from_utf8(first).unwrap() + &rest == format!("line\n{lines}"), "another answer");
}

#[test]
fn a_program_that_kills_its_peer_is_tried_again_and_fails_by_name() {
    let mesh = Mesh::with(5, &["--allow-exec"]);
    // A process runs below the directory of its peer.
    let kill = |peer: &Peer| format!("*/{}/*) kill -9 {};;", peer.name, peer.pid());
    let command = format!(": {{}}; case $PWD in {} esac; sleep 100", mesh.peers.iter().map(kill).collect::<String>());
    let output = mesh.peers[0].shoal(&["run", "--each", &mesh.file("lines", b"one\n"), &command]);
    let told = String::from_utf8_lossy(&output.stderr);
    assert!(!output.status.success() && told.contains("task 0.0"), "{told}");
    // Three survive, unless the machine is so busy that the program seems to run for a while.
    let survivors = mesh.peers.iter().filter(|peer| peer.status().is_some()).count();
    assert!((1..=3).contains(&survivors), "{survivors} survive: {told}");
}
