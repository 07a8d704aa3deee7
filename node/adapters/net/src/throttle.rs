//! Holds all sockets of a process to the rate of one line, so that a benchmark on loopback meets a network's limit.

use std::pin::Pin;
use std::sync::LazyLock;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::{Instant, Sleep, sleep_until};

/// The variable with the bytes a second that a process sends, and as many that it receives.
pub const LINK_RATE_VAR: &str = "SHOAL_BENCH_LINK_RATE";

/// A line that has stood idle passes at once what it carries in this time. Timers count milliseconds.
const BURST: Duration = Duration::from_millis(3);

static LINES: LazyLock<Option<[Line; 2]>> = LazyLock::new(|| {
    let rate = std::env::var(LINK_RATE_VAR).ok()?.parse::<u64>().ok().filter(|rate| *rate > 0)?;
    Some([(); 2].map(|()| Line { bytes_per_second: rate as f64, free_at: Mutex::new(Instant::now()) }))
});

/// One direction of the line.
struct Line {
    bytes_per_second: f64,
    free_at: Mutex<Instant>,
}

/// One direction of one socket.
pub(crate) struct Throttle {
    line: Option<&'static Line>,
    pause: Option<Pin<Box<Sleep>>>,
}

impl Throttle {
    /// Returns those for reading and for writing. Without the variable they do nothing.
    pub(crate) fn pair() -> [Self; 2] {
        [0, 1].map(|direction| Self { line: LINES.as_ref().map(|lines| &lines[direction]), pause: None })
    }

    /// Waits until the line has carried the earlier bytes of this socket.
    pub(crate) fn poll_turn(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        if let Some(pause) = &mut self.pause {
            ready!(pause.as_mut().poll(cx));
            self.pause = None;
        }
        Poll::Ready(())
    }

    pub(crate) fn charge(&mut self, bytes: usize) {
        let Some(line) = self.line else { return };
        let (now, mut free_at) = (Instant::now(), line.free_at.lock());
        *free_at = now.max(*free_at) + Duration::from_secs_f64(bytes as f64 / line.bytes_per_second);
        self.pause = (*free_at > now + BURST).then(|| Box::pin(sleep_until(*free_at - BURST)));
    }
}
