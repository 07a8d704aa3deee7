//! A scrub on demand, with progress.
//!
//! ```text
//!   asking peer                         each member
//!   Scrub { bytes_per_second } ──flow──▶ reads copy after copy
//!   ◀── progress, each second or so ───
//!   closes the flow ───────────────────▶ stops within a second or so
//! ```

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures::stream::{self, BoxStream};
use futures::{Stream, StreamExt};
use shoal_cluster::common::rpc::send_error;
use shoal_messages::FlowHeader;
use shoal_ports::{Flow, FlowReader, FlowWriter};
use shoal_types::{ChunkId, Error, LastScrub, PeerId, Result, ScrubProgress, wire};

use crate::repair::Repair;

/// How often progress is reported. The scrub can be stopped as often.
const SAID_EVERY: Duration = Duration::from_secs(1);

/// Members that scrub at once: each reads its own disk, and replacements come from the
/// others.
const MEMBERS_AT_ONCE: usize = 64;

/// How long a member may be silent: replacing a copy from slow holders takes long.
const SILENT_FOR: Duration = Duration::from_secs(600);

/// Progress of one member's scrub, or why it ended.
#[derive(Debug, Clone)]
pub struct ScrubUpdate {
    pub peer: PeerId,
    pub outcome: Result<ScrubProgress>,
}

impl Repair {
    /// Has members read all of their copies, at so many bytes a second at most. A
    /// member that cannot reports its error once, and the others go on. Dropping the
    /// stream stops all of them.
    pub fn scrub(self: &Arc<Self>, members: Vec<PeerId>, rate: u64) -> BoxStream<'static, ScrubUpdate> {
        let repair = self.clone();
        let of_one = move |peer| repair.clone().scrub_member(peer, rate).boxed();
        stream::iter(members).map(of_one).flatten_unordered(MEMBERS_AT_ONCE).boxed()
    }

    fn scrub_member(self: Arc<Self>, peer: PeerId, rate: u64) -> impl Stream<Item = ScrubUpdate> + Send {
        // `None` once it is over, `Some(None)` before it has begun.
        stream::unfold(Some(None), move |state: Option<Option<ScrubSource>>| {
            let repair = self.clone();
            async move {
                let source = match state? {
                    Some(source) => Ok(source),
                    None => ScrubSource::open(repair, peer, rate).await,
                };
                let (outcome, source) = match source {
                    Ok(mut source) => (source.next().await, Some(source)),
                    Err(error) => (Err(error), None),
                };
                let next = source.filter(|_| !is_over(&outcome)).map(Some);
                Some((ScrubUpdate { peer, outcome }, next))
            }
        })
    }

    /// Scrubs on behalf of another peer.
    pub async fn serve_scrub(self: &Arc<Self>, rate: u64, mut writer: Box<dyn FlowWriter>) -> Result<()> {
        let mut pass = match ScrubPass::begin(self.clone(), rate) {
            Ok(pass) => pass,
            Err(error) => return send_error(writer, error).await,
        };
        loop {
            let update = pass.step().await;
            if is_over(&update) {
                // A peer that learns that it is over may start the next one.
                drop(pass);
                writer.send(wire::named::encode(&update)?).await?;
                return writer.finish().await;
            }
            // The asking peer has gone: the scrub ends.
            writer.send(wire::named::encode(&update)?).await?;
        }
    }
}

fn is_over(update: &Result<ScrubProgress>) -> bool {
    update.as_ref().map_or(true, |progress| progress.is_done)
}

/// A running scrub, here or on another peer.
enum ScrubSource {
    Here(ScrubPass),
    There { repair: Arc<Repair>, peer: PeerId, reader: Box<dyn FlowReader> },
}

impl ScrubSource {
    async fn open(repair: Arc<Repair>, peer: PeerId, rate: u64) -> Result<Self> {
        if peer == repair.me {
            return ScrubPass::begin(repair, rate).map(Self::Here);
        }
        let header = FlowHeader::Scrub { bytes_per_second: rate }.encode()?;
        let open = repair.ports.transport.open(peer, header);
        let Flow { writer, reader } = repair.timeout("asking for a scrub", repair.config.timing.call, open).await?;
        writer.finish().await?;
        Ok(Self::There { repair, peer, reader })
    }

    async fn next(&mut self) -> Result<ScrubProgress> {
        match self {
            Self::Here(pass) => pass.step().await,
            Self::There { repair, peer, reader } => {
                match repair.timeout("a word of a scrub", SILENT_FOR, reader.next()).await? {
                    Some(frame) => wire::named::decode::<Result<ScrubProgress>>(&frame)?,
                    None => Err(Error::Unreachable { peer: *peer, why: "it ended a scrub without a word".into() }),
                }
            }
        }
    }
}

/// A running scrub of this peer. There is one at a time: two would compete for the
/// disk.
struct ScrubPass {
    repair: Arc<Repair>,
    rate: u64,
    began: Duration,
    /// When the next copy may be read.
    resume: Duration,
    after: Option<ChunkId>,
    found: LastScrub,
    /// Why the registers stay damaged. It is reported after the last counts.
    failure: Option<Error>,
}

impl ScrubPass {
    fn begin(repair: Arc<Repair>, rate: u64) -> Result<Self> {
        if repair.is_scrubbing.swap(true, Ordering::Relaxed) {
            let name = repair.info().name.clone();
            return Err(Error::invalid(
                format!("the copies of {name} are being scrubbed already"),
                "wait until that is done, or stop the command that asked for it",
            ));
        }
        let began = repair.ports.clock.now();
        Ok(Self {
            repair,
            rate: rate.max(1),
            began,
            resume: began,
            after: None,
            found: LastScrub::default(),
            failure: None,
        })
    }

    /// Continues until there is progress to report: after [`SAID_EVERY`], or at the
    /// end.
    async fn step(&mut self) -> Result<ScrubProgress> {
        if let Some(failure) = self.failure.take() {
            return Err(failure);
        }
        let clock = self.repair.ports.clock.clone();
        let until = clock.now() + SAID_EVERY;
        let mut is_done = false;
        while !is_done && clock.now() < until {
            let wait = self.resume.min(until).saturating_sub(clock.now());
            if !wait.is_zero() {
                clock.sleep(wait).await;
                continue;
            }
            let (before, read_at) = (self.found.bytes, clock.now());
            match self.repair.scrub_next(self.after, &mut self.found).await? {
                Some(chunk) => self.after = Some(chunk),
                None => is_done = true,
            }
            self.resume = read_at + time_of(self.found.bytes - before, self.rate);
        }
        if is_done {
            self.failure = self.repair.scrub_registers(&mut self.found).await.err();
            self.repair.note_scrub(self.found).await;
        }
        let store = self.repair.ports.store.clone();
        let usage = self.repair.blocking(move || store.usage()).await?;
        let LastScrub { copies, bytes, bad, mended, .. } = self.found;
        Ok(ScrubProgress {
            copies,
            copies_held: usage.chunks.max(copies),
            bytes,
            bytes_held: usage.chunk_bytes.max(bytes),
            bad,
            mended,
            since_ms: u64::try_from(clock.now().saturating_sub(self.began).as_millis()).unwrap_or(u64::MAX),
            is_done: is_done && self.failure.is_none(),
        })
    }
}

impl Drop for ScrubPass {
    fn drop(&mut self) {
        self.repair.is_scrubbing.store(false, Ordering::Relaxed);
    }
}

/// The time for so many bytes at so many a second.
fn time_of(bytes: u64, rate: u64) -> Duration {
    let ns = u128::from(bytes) * 1_000_000_000 / u128::from(rate.max(1));
    Duration::from_nanos(u64::try_from(ns).unwrap_or(u64::MAX))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_time_of_a_copy_follows_from_its_bytes_and_never_overflows() {
        assert_eq!(time_of(64 << 20, 128 << 20), Duration::from_millis(500));
        assert_eq!(time_of(0, 0), Duration::ZERO);
        assert_eq!(time_of(u64::MAX, 1), Duration::from_nanos(u64::MAX));
    }
}
