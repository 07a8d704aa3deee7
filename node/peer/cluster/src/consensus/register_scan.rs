//! Scans the registers of this peer, except those of layouts.

use std::collections::VecDeque;
use std::sync::Arc;

use shoal_ports::Store;
use shoal_types::{RegisterEntry, RegisterKind, RegisterPlace, RegisterSpan, Result};

use crate::common::disks::DiskCall;
use crate::consensus::Consensus;

/// Registers looked at in one step.
const PAGE: usize = 1_000;

/// Where a page of registers begins.
pub type ScanPosition = (RegisterKind, Option<RegisterPlace>);

/// Where all of them begin.
pub const FIRST: ScanPosition = (RegisterKind::ALL[0], None);

/// A page of the registers in a store, and where the next begins.
pub fn page(store: &dyn Store, (kind, after): ScanPosition) -> Result<(Vec<RegisterEntry>, Option<ScanPosition>)> {
    let entries = store.register_scan(&RegisterSpan::all(kind), after.as_ref(), PAGE)?;
    let last = entries.last().filter(|_| entries.len() == PAGE).and_then(|entry| entry.key.place());
    let next = match last {
        Some(last) => Some((kind, Some(last))),
        None => kind.next().map(|kind| (kind, None)),
    };
    Ok((entries, next))
}

/// The registers here, one after the other.
pub struct RegisterCursor {
    kind: RegisterKind,
    page: VecDeque<RegisterEntry>,
    next: Option<ScanPosition>,
}

impl RegisterCursor {
    /// Starts before the first register.
    pub fn begin() -> Self {
        Self { kind: FIRST.0, page: VecDeque::new(), next: Some(FIRST) }
    }

    /// The next register, unless it comes after `from`.
    pub async fn before(
        &mut self,
        consensus: &Arc<Consensus>,
        from: Option<&ScanPosition>,
    ) -> Result<Option<RegisterEntry>> {
        while self.page.is_empty() {
            let Some(begin) = self.next.take() else {
                return Ok(None);
            };
            self.kind = begin.0;
            let (page, next) = consensus.scan_registers(begin).await?;
            (self.page, self.next) = (page.into(), next);
        }
        let is_before = |entry: &RegisterEntry| from.is_none_or(|from| (self.kind, entry.key.place()) <= *from);
        Ok(if self.page.front().is_some_and(is_before) { self.page.pop_front() } else { None })
    }
}

impl Consensus {
    /// A page of the registers here.
    pub async fn scan_registers(&self, from: ScanPosition) -> Result<(Vec<RegisterEntry>, Option<ScanPosition>)> {
        self.require_stored_layout()?;
        let store = self.ports.store.clone();
        self.on_disk(DiskCall::RegisterRead, move || page(&*store, from)).await
    }
}
