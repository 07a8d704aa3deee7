//! Creates files and directories that only this user and the system can access.
//!
//! Each gets its access control list as it is created, and inherits nothing. A directory such as `C:\data` would
//! otherwise let every user read the mesh's secret.

use std::fs::File;
use std::io;
use std::os::windows::io::{AsRawHandle, FromRawHandle, OwnedHandle};
use std::path::Path;
use std::ptr::null_mut;

use windows_sys::Win32::Foundation::{
    ERROR_SHARING_VIOLATION, GENERIC_READ, GENERIC_WRITE, HLOCAL, INVALID_HANDLE_VALUE, LocalFree,
};
use windows_sys::Win32::Security::Authorization::{
    ConvertSidToStringSidA, ConvertStringSecurityDescriptorToSecurityDescriptorA, SDDL_REVISION_1,
};
use windows_sys::Win32::Security::{
    DACL_SECURITY_INFORMATION, GetTokenInformation, SECURITY_ATTRIBUTES, SetFileSecurityW, TOKEN_QUERY, TOKEN_USER,
    TokenUser,
};
use windows_sys::Win32::Storage::FileSystem::{
    CreateDirectoryW, CreateFileW, FILE_ATTRIBUTE_NORMAL, FILE_SHARE_DELETE, FILE_SHARE_READ, FILE_SHARE_WRITE,
    OPEN_ALWAYS,
};
use windows_sys::Win32::System::Threading::{GetCurrentProcess, OpenProcessToken};

use super::{check, retry_on, to_wide};

/// Memory that a system call has allocated for its caller.
struct LocalMemory(HLOCAL);

impl Drop for LocalMemory {
    fn drop(&mut self) {
        // SAFETY: this value owns the memory.
        unsafe { LocalFree(self.0) };
    }
}

/// Creates a private directory and its missing parents. An existing directory stays as it is.
pub fn create_private_dir(path: &Path) -> io::Result<()> {
    if path.is_dir() {
        return Ok(());
    }
    let path = std::path::absolute(path)?;
    path.parent().map_or(Ok(()), create_private_dir)?;
    let name = to_wide(&path)?;
    let descriptor = private_descriptor()?;
    // SAFETY: the name ends with a null, and the descriptor outlives the call.
    let created = check(unsafe { CreateDirectoryW(name.as_ptr(), &attributes_of(&descriptor)) });
    created.or_else(|error| if path.is_dir() { Ok(()) } else { Err(error) })
}

/// Opens a file for reading and writing. With `create`, a missing file is created as a private one.
pub fn open_private(path: &Path, create: bool) -> io::Result<File> {
    let open = || if create { open_or_create(path) } else { File::options().read(true).write(true).open(path) };
    retry_on(&[ERROR_SHARING_VIOLATION], open).map_err(|error| match error.kind() {
        io::ErrorKind::PermissionDenied if path.is_dir() => io::ErrorKind::IsADirectory.into(),
        _ => error,
    })
}

/// Makes an existing file or directory private.
pub fn make_private(path: &Path) -> io::Result<()> {
    let name = to_wide(path)?;
    let descriptor = private_descriptor()?;
    // SAFETY: the name ends with a null, and the descriptor outlives the call.
    check(unsafe { SetFileSecurityW(name.as_ptr(), DACL_SECURITY_INFORMATION, descriptor.0) })
}

fn open_or_create(path: &Path) -> io::Result<File> {
    let name = to_wide(path)?;
    let descriptor = private_descriptor()?;
    let attributes = attributes_of(&descriptor);
    let access = GENERIC_READ | GENERIC_WRITE;
    let sharing = FILE_SHARE_READ | FILE_SHARE_WRITE | FILE_SHARE_DELETE;
    // SAFETY: the name ends with a null, and the descriptor outlives the call.
    let handle = unsafe {
        CreateFileW(name.as_ptr(), access, sharing, &attributes, OPEN_ALWAYS, FILE_ATTRIBUTE_NORMAL, null_mut())
    };
    if handle == INVALID_HANDLE_VALUE {
        return Err(io::Error::last_os_error());
    }
    // SAFETY: the handle is open, and has no other owner.
    Ok(unsafe { File::from_raw_handle(handle) })
}

fn attributes_of(descriptor: &LocalMemory) -> SECURITY_ATTRIBUTES {
    let length = size_of::<SECURITY_ATTRIBUTES>() as u32;
    SECURITY_ATTRIBUTES { nLength: length, lpSecurityDescriptor: descriptor.0, bInheritHandle: 0 }
}

/// Builds a protected list (`P`) that gives full access (`FA`) to the user and the system (`SY`).
///
/// It names the user instead of the owner, because an elevated process creates files that the administrators own.
fn private_descriptor() -> io::Result<LocalMemory> {
    let text = format!("D:P(A;OICI;FA;;;{})(A;OICI;FA;;;SY)\0", user_sid()?);
    let mut descriptor = null_mut();
    // SAFETY: the text ends with a null, and the last result is optional.
    check(unsafe {
        ConvertStringSecurityDescriptorToSecurityDescriptorA(
            text.as_ptr(),
            SDDL_REVISION_1,
            &mut descriptor,
            null_mut(),
        )
    })?;
    Ok(LocalMemory(descriptor))
}

/// Returns the security identifier of this process's user, such as `S-1-5-21-…`.
fn user_sid() -> io::Result<String> {
    let mut token = null_mut();
    // SAFETY: on success the token is open, and has no other owner.
    let token = unsafe {
        check(OpenProcessToken(GetCurrentProcess(), TOKEN_QUERY, &mut token))?;
        OwnedHandle::from_raw_handle(token)
    };
    // The identifier follows the first element, and has at most 68 bytes.
    let mut buffer = [TOKEN_USER::default(); 16];
    let mut bytes = size_of_val(&buffer) as u32;
    let user = buffer.as_mut_ptr();
    let mut text = null_mut();
    // SAFETY: the first call writes at most `bytes`, and the second allocates a null-terminated string.
    unsafe {
        check(GetTokenInformation(token.as_raw_handle(), TokenUser, user.cast(), bytes, &mut bytes))?;
        check(ConvertSidToStringSidA((*user).User.Sid, &mut text))?;
        let text = LocalMemory(text.cast());
        Ok(std::ffi::CStr::from_ptr(text.0.cast()).to_string_lossy().into_owned())
    }
}
