//! Lists the Python files that the binary carries, and links a dev build at a fixed address.
//!
//! Unoptimised, the binary has a million relocations. Applying them costs each start
//! some 40 ms, and the tests start it thousands of times. Release builds stay position independent.

use std::path::{Path, PathBuf};
use std::{env, fs, io};

/// A link to `python/src/shoal/spark`. `cargo package` follows it.
const CLASSIC_SPARK: &str = "classic-spark";

fn main() -> io::Result<()> {
    println!("cargo::rerun-if-changed=build.rs");
    let is = |name, value: &str| env::var(name).is_ok_and(|found| found == value);
    if is("PROFILE", "debug") && is("CARGO_CFG_TARGET_OS", "linux") && is("CARGO_CFG_TARGET_ENV", "gnu") {
        println!("cargo::rustc-link-arg-bins=-no-pie");
    }
    println!("cargo::rerun-if-changed={CLASSIC_SPARK}");
    let mut entries = Vec::new();
    list_python_files(Path::new(""), &mut entries)?;
    entries.sort();
    let out = PathBuf::from(env::var_os("OUT_DIR").unwrap_or_default());
    fs::write(out.join("classic_spark.rs"), format!("&[{}]", entries.join(",\n")))
}

/// Adds an expression of the name and the text of each file.
fn list_python_files(folder: &Path, entries: &mut Vec<String>) -> io::Result<()> {
    for entry in fs::read_dir(Path::new(CLASSIC_SPARK).join(folder))? {
        let entry = entry?;
        let path = folder.join(entry.file_name());
        if entry.file_type()?.is_dir() {
            list_python_files(&path, entries)?;
        } else if path.extension().is_some_and(|extension| extension == "py") {
            let name = path.display();
            let file = format!(r#"concat!(env!("CARGO_MANIFEST_DIR"), "/{CLASSIC_SPARK}/{name}")"#);
            entries.push(format!(r#"("{name}", include_str!({file}))"#));
        }
    }
    Ok(())
}
