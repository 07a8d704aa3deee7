//! The scratch folder of a limited key, for its temporary tables and caches.
//!
//! Their rows may come from any bucket of the key, so none of these may hold them. The folder lies in a bucket that
//! only keys for all buckets reach, and the key is let into it here.

use std::borrow::Cow;
use std::sync::Arc;

use shoal_objects::objects::quota::{READER_PREFIX, SCRATCH_BUCKET};
use shoal_types::{Caller, Key, Rights};

/// Returns the folder in which a key keeps temporary rows. A key that writes all buckets needs none.
// The engine derives the same name in `temporary_root`.
pub fn scratch_folder(key: &Key) -> Option<String> {
    let payer = match key.rights.is_read_only {
        true => format!("{READER_PREFIX}{}", key.id),
        false => key.rights.buckets.as_ref()?.first()?.to_string(),
    };
    Some(format!("{SCRATCH_BUCKET}/{payer}/{}", key.id))
}

/// Whether a name, a prefix or a pattern lies below the caller's scratch folder.
pub(crate) fn is_own_scratch(caller: &Caller, place: &str) -> bool {
    let folder = caller.key().filter(|_| place.starts_with(SCRATCH_BUCKET)).and_then(scratch_folder);
    folder.and_then(|folder| place.strip_prefix(&folder)).is_some_and(|rest| rest.starts_with('/'))
}

/// Returns the caller to check this place for, and no other: its buckets do not limit it in its scratch folder.
pub(crate) fn caller_at<'a>(caller: &'a Caller, place: &str) -> Cow<'a, Caller> {
    let Some(key) = caller.key().filter(|_| is_own_scratch(caller, place)) else { return Cow::Borrowed(caller) };
    let rights = Rights { buckets: None, ..key.rights };
    Cow::Owned(Caller::Key(Arc::new(Key { rights, ..key.clone() })))
}
