//! Measures a listing of many names.

use std::time::{Duration, Instant};

use futures::stream::{self, StreamExt, TryStreamExt};
use shoal_cli::failure::Failure;
use shoal_cli::listing;
use shoal_gateway::Client;
use shoal_runtime::PutCondition;
use shoal_types::ObjectName;

use super::small;

const PREFIX: &str = "names/";

/// Concurrent puts while the names are created, which is not timed. There are enough that many share a sync.
const PUTS_AT_ONCE: usize = 64;

/// Creates `count` objects of 1 KiB, and times a paged listing of them through one peer.
pub(super) async fn list(clients: &[Client], count: u32) -> Result<Duration, Failure> {
    let Some(first) = clients.first() else { return Err(Failure::mesh("there is no peer to ask", "")) };
    stream::iter(clients.iter().cycle().zip(0..count))
        .map(async |(client, number)| {
            let name = ObjectName::new(format!("{PREFIX}{number:07}"))?;
            small::put(client, &name, &PutCondition::Always, number.into()).await?;
            Ok::<_, Failure>(())
        })
        .buffer_unordered(PUTS_AT_ONCE)
        .try_collect::<()>()
        .await?;
    let started = Instant::now();
    let listed = listing::objects(first, PREFIX).try_fold(0, async |count, _| Ok(count + 1)).await?;
    let elapsed = started.elapsed();
    if listed != count {
        return Err(Failure::mesh(format!("{listed} names of {count} were listed"), ""));
    }
    Ok(elapsed)
}
