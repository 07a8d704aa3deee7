//! The scripts in `.ci` fail when one of their phases does.

use std::process::Command;

/// Runs a script that has the functions of `.ci/lib/phases.sh`. Returns whether it passed, and the rows of its table.
fn run(script: &str) -> (bool, Vec<String>) {
    let library = concat!(env!("CARGO_MANIFEST_DIR"), "/../../.ci/lib/phases.sh");
    let script = format!("set -euo pipefail; source \"$0\"; {script}");
    let output = Command::new("bash").args(["-c", &script, library]).output().unwrap();
    let printed = String::from_utf8(output.stdout).unwrap();
    let rows = printed.lines().skip_while(|line| !line.starts_with("minutes")).skip(1);
    let words = |row: &str| {
        let words: Vec<_> = row.split_whitespace().filter(|word| word.parse::<f64>().is_err()).collect();
        words.join(" ")
    };
    (output.status.success(), rows.map(words).collect())
}

#[test]
fn phases_that_pass_are_listed_by_name() {
    let (passed, rows) = run("phase one true; phase 'in three words' sh -c 'echo 1 2 3 4 >&2'");
    assert!(passed, "{rows:?}");
    assert_eq!(rows[..2], ["one", "in three words"]);
}

#[test]
fn a_phase_that_fails_midway_fails_the_script_and_the_next_still_runs() {
    let (passed, rows) = run("midway() { false; true; }; phase 'two words' midway; phase next true");
    assert!(!passed);
    assert_eq!(rows[..2], ["two words FAILED", "next"]);
}

#[test]
fn a_phase_that_fails_in_the_background_fails_the_script() {
    let (passed, rows) = run("first() { phase behind false; }; side_by_side first true");
    assert!(!passed);
    assert_eq!(rows[0], "behind FAILED");
}

#[test]
fn lanes_run_every_call_and_one_that_fails_fails_the_script() {
    let (passed, mut rows) = run("each() { [ $1 != early ]; phase $1 $1; }; in_lanes 3 each false early true");
    assert!(!passed);
    rows[..3].sort();
    assert_eq!(rows[..3], ["early FAILED", "false FAILED", "true"]);
}
