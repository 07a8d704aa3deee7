//! File operations on Windows. `docs/design/portability.md` explains how they keep writes durable.

#![allow(unsafe_code)] // The standard library has no wrappers for these calls.

mod private;

use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::os::windows::ffi::OsStrExt;
use std::os::windows::fs::{FileExt, OpenOptionsExt};
use std::os::windows::io::AsRawHandle;
use std::path::{Component, Path, PathBuf, Prefix};
use std::ptr::null_mut;
use std::time::Duration;

use windows_sys::Win32::Foundation::{
    ERROR_ACCESS_DENIED, ERROR_CRC, ERROR_DATA_CHECKSUM_ERROR, ERROR_DEVICE_HARDWARE_ERROR, ERROR_DISK_CORRUPT,
    ERROR_FILE_CORRUPT, ERROR_IO_DEVICE, ERROR_LOCK_VIOLATION, ERROR_READ_FAULT, ERROR_SECTOR_NOT_FOUND,
    ERROR_SHARING_VIOLATION, WIN32_ERROR,
};
use windows_sys::Win32::Storage::FileSystem::{
    BY_HANDLE_FILE_INFORMATION, FILE_FLAG_BACKUP_SEMANTICS, GetDiskFreeSpaceExW, GetFileInformationByHandle,
    LOCKFILE_EXCLUSIVE_LOCK, LOCKFILE_FAIL_IMMEDIATELY, LockFileEx,
};
use windows_sys::Win32::System::IO::OVERLAPPED;
use windows_sys::core::BOOL;

use super::{DirectoryId, LockMode};

pub use private::{create_private_dir, make_private, open_private};

/// The error codes that report a damaged medium.
pub(crate) const MEDIUM_ERRORS: &[i32] = &[
    ERROR_CRC as i32,
    ERROR_SECTOR_NOT_FOUND as i32,
    ERROR_READ_FAULT as i32,
    ERROR_DATA_CHECKSUM_ERROR as i32,
    ERROR_DEVICE_HARDWARE_ERROR as i32,
    ERROR_IO_DEVICE as i32,
    ERROR_FILE_CORRUPT as i32,
    ERROR_DISK_CORRUPT as i32,
];

/// The pauses between attempts on a file that is in use double from 1 ms, so they add up to two seconds.
const RETRIES_MAX: u32 = 11;

/// Others cannot read locked bytes, so a lock covers one byte far beyond the file's content.
const LOCKED_OFFSET: u32 = 1 << 30;

/// Renames a file, and replaces `to` if it exists.
pub fn rename(from: &Path, to: &Path) -> io::Result<()> {
    retry_on(&[ERROR_SHARING_VIOLATION, ERROR_ACCESS_DENIED], || fs::rename(from, to))
}

pub fn remove_file(path: &Path) -> io::Result<()> {
    retry_on(&[ERROR_SHARING_VIOLATION, ERROR_ACCESS_DENIED], || fs::remove_file(path))
}

/// Makes the entries of a directory durable. `FlushFileBuffers` needs a handle with write access.
pub fn sync_dir(path: &Path) -> io::Result<()> {
    let open = || File::options().write(true).custom_flags(FILE_FLAG_BACKUP_SEMANTICS).open(path);
    retry_on(&[ERROR_SHARING_VIOLATION], open)?.sync_all()
}

/// Returns the absolute path, with links resolved if the volume can tell. Some RAM disks cannot.
pub(crate) fn resolve(path: &Path) -> io::Result<PathBuf> {
    path.canonicalize().or_else(|_| std::path::absolute(path))
}

/// Access control lists are not evaluated, so any directory may be shared.
pub(crate) fn may_be_shared(_: &Path) -> bool {
    true
}

pub(crate) fn directory_id(path: &Path) -> io::Result<DirectoryId> {
    let dir = File::options().access_mode(0).custom_flags(FILE_FLAG_BACKUP_SEMANTICS).open(path)?;
    let mut found = BY_HANDLE_FILE_INFORMATION::default();
    // SAFETY: the handle is open, and the call writes one such structure.
    check(unsafe { GetFileInformationByHandle(dir.as_raw_handle(), &mut found) })?;
    let index = u64::from(found.nFileIndexHigh) << 32 | u64::from(found.nFileIndexLow);
    Ok(DirectoryId { volume: found.dwVolumeSerialNumber.into(), index })
}

pub(crate) fn free_bytes(dir: &Path) -> io::Result<u64> {
    // The name of a network share must end with a backslash.
    let dir = to_wide(&dir.join(""))?;
    let mut available = 0;
    // SAFETY: the name ends with a null, and the last two results are optional.
    check(unsafe { GetDiskFreeSpaceExW(dir.as_ptr(), &mut available, null_mut(), null_mut()) })?;
    Ok(available)
}

/// Locks a file until it is closed, and leaves it readable. Returns `false` if another lock is in the way.
pub(crate) fn try_lock(file: &File, mode: LockMode) -> io::Result<bool> {
    let flags = match mode {
        LockMode::Shared => LOCKFILE_FAIL_IMMEDIATELY,
        LockMode::Exclusive => LOCKFILE_FAIL_IMMEDIATELY | LOCKFILE_EXCLUSIVE_LOCK,
    };
    let mut position = OVERLAPPED::default();
    position.Anonymous.Anonymous.Offset = LOCKED_OFFSET;
    // SAFETY: the handle is open and synchronous, so `position` is not used after the call.
    match check(unsafe { LockFileEx(file.as_raw_handle(), flags, 0, 1, 0, &mut position) }) {
        Err(error) if has_code(&error, &[ERROR_LOCK_VIOLATION]) => Ok(false),
        locked => locked.map(|()| true),
    }
}

pub(crate) fn read_at(file: &File, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
    let mut done = 0;
    while done < buffer.len() {
        match file.seek_read(&mut buffer[done..], offset + done as u64)? {
            0 => return Err(ErrorKind::UnexpectedEof.into()),
            read => done += read,
        }
    }
    Ok(())
}

pub(crate) fn read_to_vec(file: &File, offset: u64, length: usize) -> io::Result<Vec<u8>> {
    let mut bytes = vec![0; length];
    read_at(file, offset, &mut bytes).map(|()| bytes)
}

pub(crate) fn write_at(file: &File, offset: u64, bytes: &[u8]) -> io::Result<()> {
    let mut done = 0;
    while done < bytes.len() {
        match file.seek_write(&bytes[done..], offset + done as u64)? {
            0 => return Err(ErrorKind::WriteZero.into()),
            written => done += written,
        }
    }
    Ok(())
}

/// Retries an operation while its file is in use. Virus scanners and indexers briefly hold each new file.
fn retry_on<T>(codes: &[WIN32_ERROR], operation: impl Fn() -> io::Result<T>) -> io::Result<T> {
    for attempt in 0..RETRIES_MAX {
        match operation() {
            Err(error) if has_code(&error, codes) => std::thread::sleep(Duration::from_millis(1 << attempt)),
            outcome => return outcome,
        }
    }
    operation()
}

fn has_code(error: &io::Error, codes: &[WIN32_ERROR]) -> bool {
    error.raw_os_error().is_some_and(|code| codes.contains(&code.cast_unsigned()))
}

fn check(succeeded: BOOL) -> io::Result<()> {
    if succeeded == 0 { Err(io::Error::last_os_error()) } else { Ok(()) }
}

/// Encodes a path as null-terminated UTF-16, in the verbatim form that may exceed 260 characters.
fn to_wide(path: &Path) -> io::Result<Vec<u16>> {
    let path = std::path::absolute(path)?;
    let (prefix, skipped) = match path.components().next() {
        Some(Component::Prefix(it)) if matches!(it.kind(), Prefix::Disk(_)) => (r"\\?\", 0),
        Some(Component::Prefix(it)) if matches!(it.kind(), Prefix::UNC(..)) => (r"\\?\UNC", 1),
        _ => ("", 0),
    };
    let mut wide: Vec<u16> = prefix.encode_utf16().chain(path.as_os_str().encode_wide().skip(skipped)).collect();
    if wide.contains(&0) {
        return Err(ErrorKind::InvalidFilename.into());
    }
    wide.push(0);
    Ok(wide)
}
