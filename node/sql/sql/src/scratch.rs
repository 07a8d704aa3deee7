//! Names the hidden folders in which sessions keep files.

use shoal_types::Caller;

/// The folder that holds them, beside the tables.
pub const SCRATCH_FOLDER: &str = "_shoal-pending";

/// How long a folder is kept if its session does not delete it.
pub const SCRATCH_LIFETIME_MS: u64 = 7 * 86_400_000;

/// Returns the last part of the name of a new folder. It begins with the time when the folder expires.
pub fn scratch_id(now_ms: u64, random: u128) -> String {
    format!("{}-{random:032x}", now_ms + SCRATCH_LIFETIME_MS)
}

/// Returns the folder that holds those of temporary tables and caches.
///
/// For a limited key it lies in the runtime's `scratch_folder`, which names the bucket whose quota it counts against.
pub fn temporary_root(caller: &Caller) -> String {
    let of_key = caller.key().and_then(|key| {
        let payer = match key.rights.is_read_only {
            true => format!("_shoal-reader-{}", key.id),
            false => key.rights.buckets.as_ref()?.first()?.to_string(),
        };
        Some(format!("_shoal-scratch/{payer}/{}/{SCRATCH_FOLDER}", key.id))
    });
    of_key.unwrap_or_else(|| SCRATCH_FOLDER.to_owned())
}
