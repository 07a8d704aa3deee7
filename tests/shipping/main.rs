//! Rust programs ship their code to real processes of `shoal up`.
//!
//! The peers run the binary that `SHOAL` names, or else the one that `cargo test --workspace` has built. Sending an
//! executable costs more than anything else here, so each test checks several promises on one mesh.

#![cfg(test)]

mod processes;

use self::processes::{Gate, Mesh, wait};

const EXEC: &[&str] = &["--allow-exec"];

fn assert_mentions(text: &str, words: &[&str]) {
    assert!(words.iter().all(|word| text.contains(word)), "expected {words:?} in: {text}");
}

#[test]
fn work_skips_an_unfit_peer_and_survives_the_deaths_of_a_peer_and_its_submitter() {
    let mut mesh = Mesh::of(&[&[]]);
    let program = mesh.start(&mesh.build("probe", 1));
    assert_mentions(&program.ask("editions"), &["error", "peer-0", "--allow-exec"]);
    assert!(mesh.code_chunks().is_empty());
    assert_mentions(&program.ask("add logs/0"), &["error", "peer-0", "--allow-exec"]);

    mesh.add_peer(EXEC);
    mesh.add_peer(&["--allow-exec", "--gpus=1", "--label=site=lab"]);
    let add_to_each_actor = |expected: &str| {
        for number in 0..8 {
            assert_eq!(program.ask(&format!("add logs/{number}")), expected);
        }
    };
    std::fs::write(mesh.path("text"), "a\nb\na\n".repeat(20)).unwrap();
    mesh.ok(&["put", &mesh.path("text"), "texts/a.txt"]);
    assert_eq!(program.ask("wait-for-peers 4"), "done");
    assert_eq!(
        ["UNIT", "SHOAL_INVITE"].map(|name| program.ask(&format!("variable {name}"))),
        [r#"Some("km")"#, "None"]
    );
    assert_eq!(program.ask("on-gpu lab"), r#"[Some("0")]"#);
    assert_mentions(&program.ask("on-gpu roof"), &["error", "site=roof"]);
    assert_eq!(program.ask("store SELECT 4000 UNION ALL SELECT 242"), "1");
    assert_mentions(&mesh.ok(&["sql", "SELECT 'sum=' || value FROM 'sums/'"]), &["sum=4242"]);
    add_to_each_actor("[1]");
    let gate = Gate::new();
    program.send(&format!("count {}", gate.path()));
    wait("tasks on both fit peers", || gate.is_reached_by("peer-1") && gate.is_reached_by("peer-2"));
    mesh.kill(2);
    gate.open();
    assert_eq!(program.answer(), r#"[("a", 40), ("b", 20)] {"lines": 60}"#);
    assert!(!gate.is_reached_by("submitter"));
    add_to_each_actor("[1, 1]");

    let gate = Gate::new();
    assert_eq!(program.ask(&format!("copy-after {}", gate.path())), "[]");
    let job = program.ask(&format!("detach {}", gate.path()));
    wait("the detached job to start", || gate.is_reached_by("peer-1"));
    assert_mentions(&mesh.ok(&["job", "why", &job]), &["peer-0", "--allow-exec"]);
    let attached = program.ask(&format!("attach {}", gate.path()));
    let state = || mesh.json(&["job", "show", &attached, "--json"])["state"].clone();
    wait("the attached job to run", || state() == "running");
    program.kill();
    gate.open();
    wait("the attached job to end", || state() != "running");
    assert_eq!(state(), "failed");
    assert_mentions(&mesh.json(&["job", "show", &attached, "--json"]).to_string(), &["it is not detached"]);
    wait("the detached job to end", || mesh.json(&["job", "show", &job, "--json"])["state"] == "done");
    assert_mentions(&mesh.ok(&["job", "logs", &job]), &["waiting at the gate"]);
    wait("the alarm to send its letter", || mesh.ok(&["actor", "ls"]).contains("logs/copy"));
    let reader = mesh.start_reader();
    assert_eq!(reader.ask(&format!("follow {job}")), format!("{:?}", [1; 8]));
    wait("the letter to arrive", || reader.ask("read logs/copy") == "[1]");
    assert_eq!([0, 1, 2].map(|peer| mesh.fetches(peer)), [0, 1, 1]);
}

#[test]
fn each_build_is_sent_once_runs_its_own_code_and_is_collected_after_an_edit() {
    let mesh = Mesh::of(&[EXEC]);
    let executable = mesh.build("probe", 1);
    let first = mesh.start(&executable);
    assert_eq!(first.ask("editions"), "[1, 1, 1, 1]");
    let first_chunks = mesh.code_chunks();
    first.stop();
    let unchanged = mesh.start(&executable);
    assert_eq!(unchanged.ask("add-from-task logs/a"), "[1]");
    assert_eq!((mesh.fetches(0), &mesh.code_chunks()), (1, &first_chunks));

    // Another program has the same task names, and runs at the same time.
    let other = mesh.start(&mesh.build("other", 7));
    let edited = mesh.start(&mesh.build("probe", 2));
    let programs = [&unchanged, &other, &edited];
    for program in programs {
        program.send("editions");
    }
    assert_eq!(programs.map(|program| program.answer()), ["[1, 1, 1, 1]", "[7, 7, 7, 7]", "[2, 2, 2, 2]"]);
    assert_eq!(edited.ask("add logs/a"), "[1, 2]");
    assert_eq!(unchanged.ask("add logs/a"), "[1, 2, 2]");

    assert_mentions(&edited.ask("abort"), &["error", "SIGABRT"]);
    assert_mentions(&edited.ask("abort-actor logs/a"), &["error", "SIGABRT"]);
    assert_eq!(edited.ask("add-from-task logs/a"), "[1, 2, 2, 2]");
    assert_eq!(mesh.fetches(0), 3);

    // The editions differ in one chunk.
    unchanged.stop();
    wait("the first build to be collected", || {
        mesh.ok(&["gc"]);
        first_chunks.keys().filter(|chunk| !chunk.exists()).count() == 1
    });
}

#[test]
fn a_restored_actor_runs_its_code_until_it_is_removed() {
    let mut original = Mesh::of(&[EXEC]);
    let program = original.start(&original.build("probe", 5));
    assert_eq!(program.ask("add logs/a"), "[5]");
    program.stop();
    let backup = original.path("backup");
    original.ok(&["backup", &backup]);
    original.kill(0);

    let restored = Mesh::of(&[EXEC]);
    restored.ok(&["restore", &backup]);
    restored.ok(&["gc"]);
    let reader = restored.start_reader();
    assert_eq!(reader.ask("add logs/a"), "[5, 5]");
    assert!(!restored.code_chunks().is_empty());
    restored.ok(&["actor", "rm", "logs/a"]);
    wait("the executable to be collected", || {
        restored.ok(&["gc"]);
        restored.code_chunks().is_empty()
    });
}
