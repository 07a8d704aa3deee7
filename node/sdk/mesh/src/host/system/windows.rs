//! Queries Windows about the machine. It has the same functions as `posix.rs`.

#![allow(unsafe_code)] // The standard library has no wrappers for these calls.

use std::path::PathBuf;
use std::ptr::null_mut;

use windows_sys::Win32::Foundation::ERROR_SUCCESS;
use windows_sys::Win32::System::Registry::{HKEY_LOCAL_MACHINE, RRF_RT_REG_SZ, RegGetValueW};
use windows_sys::Win32::System::SystemInformation::{
    ComputerNamePhysicalDnsHostname, GetComputerNameExW, GlobalMemoryStatusEx, MEMORYSTATUSEX,
};
use windows_sys::w;

/// Does nothing, because Windows allows a process millions of handles.
pub(crate) fn raise_open_files_limit() {}

/// The directory in which this user's programs keep their data. It does not roam, so no identity is duplicated.
pub(crate) fn user_data_dir() -> Option<PathBuf> {
    std::env::var_os("LOCALAPPDATA").map(PathBuf::from).filter(|dir| dir.is_absolute())
}

pub(super) fn physical_memory_bytes() -> Option<u64> {
    let mut status = MEMORYSTATUSEX { dwLength: size_of::<MEMORYSTATUSEX>() as u32, ..Default::default() };
    // SAFETY: it writes one such structure.
    let is_read = unsafe { GlobalMemoryStatusEx(&mut status) } != 0;
    is_read.then_some(status.ullTotalPhys)
}

pub(super) fn host_name() -> Option<String> {
    let mut name = [0_u16; 256];
    let mut length = name.len() as u32;
    // SAFETY: it writes no more than the given length.
    let is_read = unsafe { GetComputerNameExW(ComputerNamePhysicalDnsHostname, name.as_mut_ptr(), &mut length) } != 0;
    decode(&name).filter(|_| is_read)
}

/// The id of this installation of Windows. WSL has the same host name, but other processes.
pub(super) fn machine_id() -> Option<String> {
    let key = w!(r"SOFTWARE\Microsoft\Cryptography");
    let name = w!("MachineGuid");
    let mut id = [0_u16; 64];
    let mut bytes = size_of_val(&id) as u32;
    // SAFETY: both names end with a null, and it writes no more than `bytes`.
    let status = unsafe {
        RegGetValueW(HKEY_LOCAL_MACHINE, key, name, RRF_RT_REG_SZ, null_mut(), id.as_mut_ptr().cast(), &mut bytes)
    };
    decode(&id).filter(|_| status == ERROR_SUCCESS)
}

/// Decodes null-terminated UTF-16.
fn decode(text: &[u16]) -> Option<String> {
    String::from_utf16(text.split(|unit| *unit == 0).next()?).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn windows_describes_the_machine() {
        assert!(physical_memory_bytes().unwrap() > 100 << 20);
        assert!(!host_name().unwrap().is_empty());
        assert_eq!(machine_id().unwrap().len(), 36);
        assert!(user_data_dir().unwrap().is_dir());
    }
}
