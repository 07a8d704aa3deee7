//! Measures how fast the peers read and verify all their chunks.

use std::time::Instant;

use shoal_cli::failure::Failure;
use shoal_gateway::Client;

use crate::statistics;

/// The combined MB/s of an unthrottled scrub on all peers. `None` if there was nothing to read.
pub(super) async fn mb_per_second(clients: &[Client]) -> Result<Option<f64>, Failure> {
    let Some(first) = clients.first() else { return Ok(None) };
    let started = Instant::now();
    let report = first.scrub("all", u64::MAX).await?.report(|_| {}).await?;
    if !report.is_clean() {
        return Err(Failure::mesh("not every copy was read, and whole", "see: shoal scrub --all"));
    }
    Ok((report.bytes > 0).then(|| statistics::mb_per_second(report.bytes, started.elapsed())))
}
