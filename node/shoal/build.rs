//! Links a dev build at a fixed address.
//!
//! Unoptimised, the binary has a million relocations. Applying them costs each start
//! some 40 ms, and the tests start it thousands of times. Release builds stay position independent.

use std::env;

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    let is = |name, value: &str| env::var(name).is_ok_and(|found| found == value);
    if is("PROFILE", "debug") && is("CARGO_CFG_TARGET_OS", "linux") && is("CARGO_CFG_TARGET_ENV", "gnu") {
        println!("cargo::rustc-link-arg-bins=-no-pie");
    }
}
