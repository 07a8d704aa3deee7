//! Asks the [`TableGuard`] before a request writes an object.

use axum::http::HeaderMap;
use futures::future::join_all;
use shoal_runtime::Peer;
use shoal_table_guard::TableGuard;
use shoal_types::{Error, Format, ObjectName, Result};

use crate::GUARD_HEADER;

/// Every Delta table has its first commit or a checkpoint, and a view has its definition.
const TABLE_FILES: [&str; 3] =
    ["_delta_log/00000000000000000000.json", "_delta_log/_last_checkpoint", "_shoal_view.json"];

/// Refuses a name that is a table's, or with the header `x-shoal-guard: folders` one that lies in a table.
pub(crate) async fn check_write(peer: &Peer, name: &ObjectName, headers: &HeaderMap) -> Result<()> {
    let (guard, names) = (TableGuard(peer.clone()), [name.as_str()]);
    match headers.get(GUARD_HEADER).map_or(&b"name"[..], |value| value.as_bytes()) {
        b"none" => Ok(()),
        // No table is named like a file of rows, so most writes pay nothing.
        b"name" if Format::of_name(name.as_str()) != Format::Bytes => Ok(()),
        b"name" if !may_be_table(peer, name).await => Ok(()),
        b"name" => guard.check_names(&names).await,
        b"folders" => guard.check_writes(&names).await,
        _ => Err(Error::invalid(format!("the header {GUARD_HEADER} is not understood"), "it is name, folders or none")),
    }
}

/// Reads single names. A listing would ask every member, and make each write wait for one that is frozen.
async fn may_be_table(peer: &Peer, name: &ObjectName) -> bool {
    let files = TABLE_FILES.iter().filter_map(|file| ObjectName::new(format!("{name}/{file}")).ok());
    let reads: Vec<_> =
        files.filter(|file| peer.caller().check_read(file.as_str()).is_ok()).map(|file| peer.stat(file)).collect();
    // A file without a quorum may exist.
    join_all(reads).await.iter().any(|read| matches!(read, Ok(_) | Err(Error::NoQuorum { .. })))
}
