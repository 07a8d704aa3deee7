//! Logging to stderr, filtered by `RUST_LOG`.

use std::io::{self, IsTerminal, Write};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, TrySendError, sync_channel};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use tracing_subscriber::EnvFilter;
use tracing_subscriber::filter::Directive;

/// A peer's default filter: Shoal's own events and other crates' warnings. It hides yamux's
/// warnings about connections that the other end closed first.
const PEER_FILTER: &str = "warn,yamux=error,shoal=info";
/// A client's default filter. It hides logs of untrusted certificates, which the command reports itself.
const CLIENT_FILTER: &str = "warn,rustls_platform_verifier=off";
/// Crates with services of the runtime. A filter for `shoal_runtime` covers them.
const RUNTIME_PARTS: [&str; 2] = ["shoal_cluster", "shoal_objects"];

/// The capacity of the log queue. Further lines are dropped and counted.
const LINES_MAX: usize = 4096;
/// The time limit for flushing the log at exit.
const END_TIME_MAX: Duration = Duration::from_secs(1);

/// Starts logging for the process.
pub fn start(peer: bool) {
    let wanted = std::env::var(EnvFilter::DEFAULT_ENV).unwrap_or_default();
    let default = if peer { PEER_FILTER } else { CLIENT_FILTER };
    let filter = if wanted.trim().is_empty() { default } else { wanted.as_str() };
    let filter = EnvFilter::try_new(with_runtime_parts(filter)).unwrap_or_else(|error| {
        say(format!("warning: RUST_LOG is not a filter and is ignored: {error}"));
        EnvFilter::new(default)
    });
    // s3s logs every refused request as an error, and at lower levels the signatures.
    let filter = "s3s=off".parse::<Directive>().into_iter().fold(filter, EnvFilter::add_directive);
    let lines = LogQueue::begin();
    let started = tracing_subscriber::fmt()
        .with_env_filter(filter)
        .with_writer(move || lines.clone())
        .with_ansi(io::stderr().is_terminal())
        .try_init();
    if let Err(error) = started {
        say(format!("warning: there will be no logs: {error}"));
    }
}

/// Flushes the log, waiting at most a second. Later lines are dropped: tasks that end with the process have not failed.
pub fn end() {
    HAS_ENDED.store(true, Ordering::SeqCst);
    if let Some(lines) = LOG_QUEUE.get() {
        let (done, written) = sync_channel(1);
        // The queue may be full, if stderr is blocked.
        if lines.queue.try_send(Entry::Flush(done)).is_ok() {
            let _: Result<(), RecvTimeoutError> = written.recv_timeout(END_TIME_MAX);
        }
    }
}

/// Copies the filter's directives for `shoal_runtime` to each crate of [`RUNTIME_PARTS`]. A
/// directive for such a crate itself comes later and wins.
fn with_runtime_parts(filter: &str) -> String {
    let levels = filter.split(',').filter_map(|directive| directive.strip_prefix("shoal_runtime="));
    let parts = levels.flat_map(|level| RUNTIME_PARTS.map(|part| format!("{part}={level},")));
    parts.collect::<String>() + filter
}

fn say(line: String) {
    let _ = writeln!(io::stderr(), "{line}");
}

static HAS_ENDED: AtomicBool = AtomicBool::new(false);

/// The log queue of the process.
static LOG_QUEUE: OnceLock<LogQueue> = OnceLock::new();

/// Queues log lines for a writer thread. Logging therefore never blocks on a stopped terminal, and
/// never fails on a closed pipe.
#[derive(Clone)]
struct LogQueue {
    queue: SyncSender<Entry>,
    left_out: Arc<AtomicU64>,
}

enum Entry {
    Line(Vec<u8>),
    Flush(SyncSender<()>),
}

impl LogQueue {
    fn begin() -> Self {
        let begin = || {
            let (queue, lines) = sync_channel(LINES_MAX);
            let left_out = Arc::new(AtomicU64::new(0));
            let count = Arc::clone(&left_out);
            let writer = std::thread::Builder::new().name("shoal-log".into());
            if let Err(error) = writer.spawn(move || write(&lines, &count, &mut io::stderr())) {
                say(format!("warning: there will be no logs: {error}"));
            }
            Self { queue, left_out }
        };
        LOG_QUEUE.get_or_init(begin).clone()
    }
}

/// Writes queued lines until the process ends. Lines that cannot be written are lost.
fn write(lines: &Receiver<Entry>, left_out: &AtomicU64, out: &mut impl Write) {
    for entry in lines {
        match entry {
            Entry::Line(line) => {
                let _ = out.write_all(&line);
                let missing = left_out.swap(0, Ordering::Relaxed);
                if missing > 0 {
                    let _ = writeln!(out, "… {missing} lines of the log are left out: nobody took them in time");
                }
            }
            Entry::Flush(done) => {
                let _ = done.send(());
            }
        }
    }
}

impl Write for LogQueue {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        if !HAS_ENDED.load(Ordering::SeqCst)
            && let Err(TrySendError::Full(_)) = self.queue.try_send(Entry::Line(line.to_vec()))
        {
            self.left_out.fetch_add(1, Ordering::Relaxed);
        }
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_filter_for_the_runtime_covers_its_parts_unless_it_names_them() {
        assert_eq!(with_runtime_parts("warn,yamux=error,shoal=info"), "warn,yamux=error,shoal=info");
        let filter = with_runtime_parts("warn,shoal_runtime=debug,shoal_cluster=info");
        assert_eq!(filter, "shoal_cluster=debug,shoal_objects=debug,warn,shoal_runtime=debug,shoal_cluster=info");
        assert_eq!(EnvFilter::new(filter).to_string().matches("shoal_cluster=info").count(), 1);
    }

    /// A pipe whose reader has gone.
    struct Broken;

    impl Write for Broken {
        fn write(&mut self, _: &[u8]) -> io::Result<usize> {
            Err(io::ErrorKind::BrokenPipe.into())
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    #[test]
    fn whoever_logs_neither_waits_nor_fails() {
        let (queue, lines) = sync_channel(2);
        let mut log = LogQueue { queue, left_out: Arc::default() };
        for line in ["one\n", "two\n", "three\n", "four\n"] {
            log.write_all(line.as_bytes()).unwrap();
        }
        let left_out = Arc::clone(&log.left_out);
        drop(log);
        let mut out = Vec::new();
        write(&lines, &left_out, &mut out);
        let out = String::from_utf8(out).unwrap();
        assert!(out.starts_with("one\n… 2 lines") && out.ends_with("two\n"), "{out}");

        let (queue, lines) = sync_channel(2);
        queue.send(Entry::Line(b"lost\n".to_vec())).unwrap();
        drop(queue);
        write(&lines, &AtomicU64::new(0), &mut Broken);
    }
}
