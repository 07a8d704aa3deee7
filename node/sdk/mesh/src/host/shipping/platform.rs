//! Matches executables with machines, by operating system, processor and C library.

use std::env::consts::{ARCH, OS};
use std::path::Path;

use shoal_types::{Error, Executable, ExecutablePlatform, Result, Shipment};

use super::elf;
use crate::host::executable::{MACH_O_MAGIC, elf_segments, integer};

/// Processors by the `e_machine` of ELF, and by the `cputype` of Mach-O.
const ELF_PROCESSORS: &[(usize, &str)] =
    &[(21, "powerpc64"), (62, "x86_64"), (183, "aarch64"), (243, "riscv64"), (258, "loongarch64")];
const MACH_O_PROCESSORS: &[(usize, &str)] = &[(0x0100_0007, "x86_64"), (0x0100_000c, "aarch64")];

/// Chooses the executable for this machine. The error is the reason why it can run none.
pub fn executable_for_this_machine(shipment: &Shipment) -> Result<&Executable> {
    let Some(executable) = shipment.executables.iter().find(|executable| is_native(&executable.platform)) else {
        let platforms: Vec<_> = shipment.executables.iter().map(|executable| describe(&executable.platform)).collect();
        let platforms = if platforms.is_empty() { "windows".to_owned() } else { platforms.join(" and ") };
        return Err(Error::invalid(
            format!("its processor and system are {ARCH} {OS}, and the program is built for {platforms}"),
            format!("build the program for {ARCH} {OS} too, and add that file with Tasks::executable"),
        ));
    };
    check_c_library(&executable.platform).map(|()| executable)
}

/// Reads the platform from a file's headers; `None` if no peer could run it.
pub(super) fn platform_of(file: &[u8]) -> Option<ExecutablePlatform> {
    let find = |known: &[(usize, &str)], code| Some(known.iter().find(|(its, _)| *its == code)?.1.to_owned());
    if file.starts_with(MACH_O_MAGIC) {
        let processor = find(MACH_O_PROCESSORS, integer(file, 4, 4)?)?;
        return Some(ExecutablePlatform { system: "macos".into(), processor, loader: None, glibc: None });
    }
    let loaded_end = elf_segments(file)?.iter().map(|it| it.offset.saturating_add(it.bytes)).max()?;
    let processor = find(ELF_PROCESSORS, integer(file, 18, 2)?)?;
    let loader = elf::loader(file).map(str::to_owned);
    let platform = ExecutablePlatform { system: "linux".into(), processor, loader, glibc: elf::needed_glibc(file) };
    (loaded_end <= file.len() as u64).then_some(platform)
}

pub(super) fn is_native(platform: &ExecutablePlatform) -> bool {
    platform.system == OS && platform.processor == ARCH
}

pub(super) fn describe(platform: &ExecutablePlatform) -> String {
    format!("{} {}", platform.processor, platform.system)
}

fn check_c_library(platform: &ExecutablePlatform) -> Result<()> {
    let Some(loader) = &platform.loader else { return Ok(()) };
    let hint = format!("build the program on a system like the peer's, or with --target {ARCH}-unknown-linux-musl");
    if !Path::new(loader).exists() {
        return Err(Error::invalid(format!("it lacks the program's C library, whose loader is {loader}"), hint));
    }
    // A loader in another place brings its own library.
    match platform.glibc.zip(own_glibc()).filter(|(needed, own)| needed > own && loader.starts_with("/lib")) {
        Some(((major, minor), own)) => {
            let what = format!("its C library is glibc {}.{}, and the program needs {major}.{minor}", own.0, own.1);
            Err(Error::invalid(what, hint))
        }
        None => Ok(()),
    }
}

#[cfg(all(target_os = "linux", target_env = "gnu", not(target_feature = "crt-static")))]
#[expect(unsafe_code, reason = "the standard library does not report the version of the C library")]
fn own_glibc() -> Option<(u32, u32)> {
    // SAFETY: the function has no preconditions, and returns a static string that ends with a zero byte.
    let version = unsafe { std::ffi::CStr::from_ptr(libc::gnu_get_libc_version()) };
    elf::parse_version(version.to_str().ok()?)
}

/// The loader then reports a missing version when the worker starts.
#[cfg(not(all(target_os = "linux", target_env = "gnu", not(target_feature = "crt-static"))))]
fn own_glibc() -> Option<(u32, u32)> {
    None
}
