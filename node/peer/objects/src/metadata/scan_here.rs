//! Answers a member that lists registers.

use bytes::Bytes;
use shoal_cluster::common::disks::DiskCall;
use shoal_messages::{Response, ScanDetail};
use shoal_types::{Error, LayoutId, NameValue, PeerId, RegisterEntry, RegisterPlace, RegisterSpan, Result, wire};

use crate::metadata::Metadata;

/// Entries of one page: a full page of S3, and the entry that tells whether more follow.
pub(super) const ENTRIES_MAX: u32 = 1_001;

/// Bytes of an entry beside its name and its value, at most.
const ENTRY_BYTES: usize = 128;

/// Bytes of entries in one page, so that it fits a frame.
const BYTES_MAX: usize = wire::FRAME_BYTES_MAX / 2;

impl Metadata {
    /// A page of the registers here, with the given detail of each value.
    ///
    /// # Errors
    /// [`Error::StaleLayout`] unless both peers have the same layout. Under another
    /// one, these registers may belong to other acceptors, or be from before a rejoin.
    pub async fn scan_here(
        &self,
        detail: ScanDetail,
        from: PeerId,
        layout: LayoutId,
        span: RegisterSpan,
        after: Option<RegisterPlace>,
        limit: u32,
    ) -> Result<Response> {
        let ours = self.require_layout()?.id();
        if ours.mesh != layout.mesh {
            return Err(self.not_ready("it is a member of another mesh"));
        }
        if ours.version != layout.version {
            self.layouts.fetch_if_newer(from, layout)?;
            return Err(Error::StaleLayout { theirs: layout.version, ours: ours.version });
        }
        self.require_stored_layout()?;
        let store = self.ports.store.clone();
        let limit = limit.clamp(1, ENTRIES_MAX) as usize;
        let scan = move || {
            let mut entries = store.register_scan(&span, after.as_ref(), limit)?;
            let shorten = match detail {
                ScanDetail::Whole => return Ok(entries),
                ScanDetail::WithoutContents => without_contents,
                ScanDetail::Abridged => NameValue::abridged,
            };
            entries.iter_mut().for_each(|entry| replace_value(entry, shorten));
            Ok(entries)
        };
        let mut entries = self.on_disk(DiskCall::RegisterRead, scan).await?;
        let mut more = entries.len() == limit;
        let mut bytes = 0;
        let fits = entries
            .iter()
            .take_while(|entry| {
                bytes += entry.value.as_ref().map_or(0, Bytes::len)
                    + entry.key.placed_by().map_or(0, str::len)
                    + ENTRY_BYTES;
                bytes <= BYTES_MAX
            })
            .count()
            .max(1);
        if fits < entries.len() {
            entries.truncate(fits);
            more = true;
        }
        Ok(Response::Entries { entries, more })
    }
}

/// An unreadable value stays as it is: the member that lists reports it, if it is the newest.
fn replace_value(entry: &mut RegisterEntry, shorten: fn(NameValue) -> NameValue) {
    if let Some(Ok(value)) = entry.value.as_deref().map(|value| shoal_stored::name::change(value, shorten)) {
        entry.value = Some(value);
    }
}

fn without_contents(mut value: NameValue) -> NameValue {
    if let NameValue::Object { manifest, .. } = &mut value {
        manifest.inline = None;
    }
    value
}
