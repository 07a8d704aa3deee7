use std::fs;
use std::process::Command;
use std::time::{Duration, SystemTime};

use shoal_types::ExecutablePlatform;
use tempfile::TempDir;

use super::*;

/// A small native executable. Giving it spares the tests from compressing their own.
const NATIVE: &str = "/bin/true";

fn shipping(paths: &[&Path]) -> Tasks {
    paths
        .iter()
        .fold(Tasks::new().build_name(std::process::id().to_string() + " of a test").into_shipped(), Tasks::executable)
}

fn packed(tasks: &Tasks) -> PackedShipment {
    pack(tasks).unwrap().unwrap()
}

fn refusal(paths: &[&Path]) -> String {
    pack(&shipping(paths)).err().unwrap().to_string()
}

#[test]
fn an_executable_still_runs_without_its_debug_information() {
    let dir = TempDir::new().unwrap();
    let source = dir.path().join("program.c");
    let program = dir.path().join("program");
    fs::write(&source, "char data[9 << 20] = {1}; char zeros[99]; int main() { return 6 + *data + *zeros; }").unwrap();
    assert!(Command::new("cc").args(["-g3", "-o"]).args([&program, &source]).status().unwrap().success());
    let PackedShipment { shipment, pieces } = packed(&shipping(&[&program]));
    let unpacked = pieces[0].iter().map(|piece| unpack_piece(piece).unwrap()).collect::<Vec<_>>().concat();
    let executable = executable_for_this_machine(&shipment).unwrap();
    assert_eq!(pieces[0].len(), 3);
    assert_eq!(blake3::hash(&unpacked).as_bytes(), executable.hash.as_bytes());
    assert!(executable.bytes < fs::metadata(&program).unwrap().len());
    assert_eq!(platform_of(&unpacked).as_ref(), Some(&executable.platform));
    fs::write(&program, unpacked).unwrap();
    assert_eq!(Command::new(&program).status().unwrap().code(), Some(7));
}

#[test]
fn an_executable_without_sources_needs_a_build_name_that_it_contains() {
    let unnamed = Tasks::new().into_shipped().executable(NATIVE);
    assert!(pack(&unnamed).err().unwrap().hint().contains("build_name"));
    assert!(pack(&unnamed.clone().build_name("a commit of the tests")).err().unwrap().to_string().contains("lacks"));
    assert!(pack(&unnamed.build_name("GLIBC_")).is_ok());
}

#[test]
fn the_id_follows_the_files_and_the_limits() {
    let dir = TempDir::new().unwrap();
    let mac = dir.path().join("mac");
    fs::write(&mac, b"\xcf\xfa\xed\xfe\x0c\0\0\x01").unwrap();
    let native = Path::new(NATIVE);
    let id = |tasks: Tasks| packed(&tasks).shipment.id;
    assert_eq!(id(shipping(&[native, &mac])), id(shipping(&[&mac, native])));
    assert_ne!(id(shipping(&[native])), id(shipping(&[native, &mac])));
    assert_ne!(id(shipping(&[native])), id(shipping(&[native]).worker_memory(1 << 30)));
    assert_ne!(id(shipping(&[native])), id(shipping(&[native]).env("TAX", "19")));
    let both = packed(&shipping(&[&mac, native])).shipment;
    assert_eq!(executable_for_this_machine(&both).unwrap().platform.system, "linux");
}

#[test]
fn a_machine_says_why_it_cannot_run_an_executable() {
    let reason = |change: fn(&mut ExecutablePlatform)| {
        let mut shipment = packed(&shipping(&[Path::new(NATIVE)])).shipment;
        change(&mut shipment.executables[0].platform);
        executable_for_this_machine(&shipment).unwrap_err().to_string()
    };
    assert!(reason(|platform| platform.processor = "riscv64".into()).contains("built for riscv64 linux"));
    assert!(reason(|platform| platform.system = "macos".into()).contains("macos"));
    assert!(reason(|platform| platform.loader = Some("/lib/missing.so".into())).contains("C library"));
    if cfg!(target_env = "gnu") {
        assert!(reason(|platform| platform.glibc.as_mut().unwrap().1 = 999).contains("needs 2.999"));
    }
}

#[test]
fn missing_foreign_truncated_repeated_and_stale_files_are_refused() {
    let dir = TempDir::new().unwrap();
    let file = dir.path().join("program");
    assert!(refusal(&[&file]).contains("cannot read"));
    let native = fs::read(NATIVE).unwrap();
    for content in [&b""[..], b"MZ", b"#!/bin/sh", &native[..20], &native[..2_000]] {
        fs::write(&file, content).unwrap();
        assert!(refusal(&[&file]).contains("is not an executable"));
    }
    fs::write(&file, native).unwrap();
    assert!(refusal(&[&file, &file]).contains("a second executable"));

    let source = File::create(dir.path().join("my rates.csv")).unwrap();
    fs::write(file.with_extension("d"), format!("program: gone.rs {}/my\\ rates.csv\n", dir.path().display())).unwrap();
    source.set_modified(UNIX_EPOCH).unwrap();
    packed(&shipping(&[&file]));
    source.set_modified(SystemTime::now() + Duration::from_secs(9)).unwrap();
    assert!(refusal(&[&file]).contains("older than its source"));
}
