//! DataFusion's own scripts: whatever plain DataFusion answers as they say,
//! the engine does too, but for what `sqllogictest/differs.txt` lists.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::{Report, Script};
use crate::mesh::Mesh;

/// Scripts that every run of the tests goes through.
const FEW: [&str; 3] = ["cast_extension_type_metadata.slt", "subquery.slt", "union.slt"];

#[tokio::test]
async fn some_scripts_of_datafusion_are_answered_as_it_answers_them() {
    let folder = scripts();
    check(&folder, FEW.iter().map(|name| folder.join(name)).collect()).await;
}

/// All of them, or those whose names have a word that `SCRIPTS` gives:
/// `SCRIPTS=decimal cargo test -p shoal -p shoal-engine --test engine every_script -- --ignored --nocapture`.
#[tokio::test]
#[ignore = "slow: some minutes"]
async fn every_script_of_datafusion_is_answered_as_it_answers_it() {
    let folder = scripts();
    let mut files = Vec::new();
    collect(&folder, &mut files);
    if let Ok(word) = std::env::var("SCRIPTS") {
        files.retain(|file| file.to_string_lossy().contains(&word));
    }
    check(&folder, files).await;
}

async fn check(folder: &Path, files: Vec<PathBuf>) {
    let listed = listed();
    let (mut right, mut odd, mut told) = (0, 0, String::new());
    for file in files {
        let name = file.strip_prefix(folder).unwrap().to_string_lossy().into_owned();
        let expected = listed.get(&name).copied().unwrap_or_default();
        if expected == Listed::Whole {
            continue;
        }
        // Scripts name files beside them, and some write into a folder of their own.
        let Report { right: answered, odd: refused, wrong } = Script::new(vec![Mesh::new(1)], true).run(&file).await;
        println!("{name}: {answered} as expected, {} otherwise, {refused} not by DataFusion either", wrong.len());
        (right, odd) = (right + answered, odd + refused);
        if matches!(expected, Listed::Some(most) if wrong.len() > most) {
            told += &format!("{name}: {} of its answers differ, {expected:?} are listed\n", wrong.len());
            for wrong in wrong {
                let sql = wrong.sql.split_whitespace().collect::<Vec<_>>().join(" ");
                told +=
                    &format!("  line {}: {sql}\n      {}\n", wrong.line, wrong.got.lines().next().unwrap_or_default());
            }
        }
    }
    println!("{right} answers as expected; {odd} queries that DataFusion, as it is built here, does not answer either");
    assert!(told.is_empty(), "\n{told}");
}

/// How much of a script is known to differ.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Listed {
    Some(usize),
    Whole,
}

impl Default for Listed {
    fn default() -> Self {
        Self::Some(0)
    }
}

/// The list: a script, how many of its answers differ or `all`, and why.
fn listed() -> BTreeMap<String, Listed> {
    let lines = include_str!("../../sqllogictest/differs.txt").lines();
    let entries = lines.filter(|line| !line.starts_with('#') && !line.is_empty()).map(|line| {
        let mut words = line.split_whitespace();
        let (name, count) = (words.next().unwrap(), words.next().unwrap());
        let count = if count == "all" { Listed::Whole } else { Listed::Some(count.parse().unwrap()) };
        assert!(words.next().is_some(), "no reason: {line}");
        (name.to_owned(), count)
    });
    entries.collect()
}

fn collect(folder: &Path, files: &mut Vec<PathBuf>) {
    let mut entries: Vec<_> = std::fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()).collect();
    entries.sort();
    for entry in entries {
        if entry.is_dir() {
            collect(&entry, files);
        } else if entry.extension().is_some_and(|ending| ending == "slt") {
            files.push(entry);
        }
    }
}

/// The folder of the scripts, which cargo brings from the registry.
fn scripts() -> PathBuf {
    let manifest = Path::new(env!("CARGO_MANIFEST_DIR")).join("sqllogictest/Cargo.toml");
    let cargo = std::env::var("CARGO").unwrap_or_else(|_| "cargo".into());
    let told =
        Command::new(cargo).args(["metadata", "--format-version", "1", "--manifest-path"]).arg(manifest).output();
    let told = told.unwrap();
    assert!(told.status.success(), "{}", String::from_utf8_lossy(&told.stderr));
    let metadata: serde_json::Value = serde_json::from_slice(&told.stdout).unwrap();
    let packages = metadata["packages"].as_array().unwrap();
    let package = packages.iter().find(|package| package["name"] == "datafusion-sqllogictest").unwrap();
    Path::new(package["manifest_path"].as_str().unwrap()).with_file_name("test_files")
}
