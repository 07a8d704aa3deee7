//! The mesh builds without the engine, and the binary reuses all of that build.

use std::collections::BTreeSet;
use std::process::Command;

/// Each crate that a package is built from, with its features: `tokio v1.54.1 bytes,fs,…`.
fn crates_of(package: &str) -> BTreeSet<String> {
    crates_in(&["--edges", "normal,build", "--package", package])
}

fn crates_in(selection: &[&str]) -> BTreeSet<String> {
    let output = Command::new(env!("CARGO"))
        .args(["tree", "--offline", "--prefix", "none", "--format", "{p} {f}"])
        .args(selection)
        .args(["--manifest-path", concat!(env!("CARGO_MANIFEST_DIR"), "/Cargo.toml")])
        // Without a target, the tree has a crate only once that both macros and the program use.
        .args(["--target", "host-tuple"])
        .output()
        .unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap().lines().map(|line| line.trim_end_matches(" (*)").to_owned()).collect()
}

#[test]
fn the_first_command_builds_no_engine_and_nothing_that_the_binary_builds_again() {
    let (first, whole) = (crates_of("word-count"), crates_of("shoal"));
    let is_engine = |it: &&String| ["arrow", "datafusion", "parquet"].iter().any(|name| it.starts_with(name));
    assert_eq!(first.iter().find(is_engine), None);
    let is_own = |it: &&String| it.starts_with("word-count ") || it.starts_with("shoal-features ");
    let differing: Vec<String> = (first.difference(&whole).filter(|it| !is_own(it)))
        .map(|ours| {
            let name = ours.split_inclusive(' ').take(2).collect::<String>();
            format!(
                "{ours}\n  the binary has {:?}",
                whole.iter().filter(|it| it.starts_with(&name)).collect::<Vec<_>>()
            )
        })
        .collect();
    assert!(differing.is_empty(), "give these the binary's features in node/sdk/features:\n{}", differing.join("\n"));
}

#[test]
fn the_tests_build_nothing_again_that_the_binary_has_built() {
    let (binary, tests) = (crates_of("shoal"), crates_in(&["--edges", "normal,build,dev", "--workspace"]));
    let differing = Vec::from_iter(binary.difference(&tests));
    assert!(differing.is_empty(), "give these the tests' features in node/shoal: {differing:#?}");
}
