//! Parts the standard error of a process into its log and Hadoop's `reporter:` lines.

use shoal_types::ProgramReport;
use tokio::io::{AsyncRead, AsyncReadExt};

use crate::process::{STDERR_BYTES, Tail};

const REPORTER: &[u8] = b"reporter:";

/// A longer line is part of the log, whatever it begins with.
const REPORTER_LINE_BYTES_MAX: usize = 4 << 10;

/// So much of the beginning of a long log is kept besides its end: the first error is often the cause.
const HEAD_BYTES: usize = 4 << 10;

/// What a process has written to its standard error.
#[derive(Debug, Default)]
pub(crate) struct Stderr {
    head: Vec<u8>,
    tail: Tail,
    logged_bytes: usize,
    /// The unfinished line, while it may be a reporter line.
    line: Vec<u8>,
    /// Whether the unfinished line is known to be part of the log.
    is_logging: bool,
    /// Whether a reporter line has just ended with a carriage return, so that a newline is still part of it.
    is_after_reporter_return: bool,
    status: Option<String>,
    counters: ProgramReport,
}

impl Stderr {
    pub(crate) fn logging_to(tail: Tail) -> Self {
        Self { tail, ..Self::default() }
    }

    /// Reads to the end, or until it is dropped.
    pub(crate) async fn follow(&mut self, mut pipe: impl AsyncRead + Unpin) {
        let mut piece = [0; 4096];
        while let Ok(bytes @ 1..) = pipe.read(&mut piece).await {
            self.push(&piece[..bytes]);
        }
        self.end_line();
    }

    /// The log: all of it, or its beginning and its end.
    pub(crate) fn log(&self) -> String {
        let tail = self.tail.text();
        if self.logged_bytes <= STDERR_BYTES {
            return tail;
        }
        format!("{}\n[… cut: {} bytes in all …]\n{tail}", String::from_utf8_lossy(&self.head), self.logged_bytes)
    }

    /// The end of the log, for an error.
    pub(crate) fn last_words(&self) -> String {
        self.tail.last_words()
    }

    /// The counters, and the last status.
    pub(crate) fn into_report(mut self) -> ProgramReport {
        if let Some(status) = &self.status {
            self.counters.add_status(status, 1);
        }
        self.counters
    }

    /// Ends the line and the report of one task. The log goes on.
    pub(crate) fn take_report(&mut self) -> ProgramReport {
        self.end_line();
        let next = Self::logging_to(self.tail.clone());
        std::mem::replace(self, next).into_report()
    }

    pub(crate) fn push(&mut self, bytes: &[u8]) {
        let mut logged = Vec::new();
        // As in Hadoop, a carriage return ends a line too. Progress bars write those.
        for part in bytes.split_inclusive(|byte| matches!(*byte, b'\n' | b'\r')) {
            if std::mem::take(&mut self.is_after_reporter_return) && part == b"\n" {
                continue;
            }
            let is_whole = matches!(part.last(), Some(b'\n' | b'\r'));
            if self.is_logging {
                logged.extend_from_slice(part);
            } else {
                self.line.extend_from_slice(part);
                let may_report = self.line.len() <= REPORTER_LINE_BYTES_MAX
                    && (self.line.starts_with(REPORTER) || REPORTER.starts_with(&self.line));
                self.is_logging = !may_report || is_whole && self.take_reporter_line().is_none();
                if self.is_logging {
                    logged.append(&mut self.line);
                }
            }
            self.is_after_reporter_return = !self.is_logging && part.ends_with(b"\r");
            self.is_logging &= !is_whole;
        }
        self.add_to_log(&logged);
    }

    fn end_line(&mut self) {
        if self.take_reporter_line().is_none() {
            let line = std::mem::take(&mut self.line);
            self.add_to_log(&line);
        }
    }

    /// Takes `reporter:counter:GROUP,NAME,AMOUNT` or `reporter:status:TEXT`; leaves any other line.
    fn take_reporter_line(&mut self) -> Option<()> {
        let line = String::from_utf8_lossy(self.line.strip_prefix(REPORTER)?);
        match line.split_once(':')? {
            ("status", status) => self.status = Some(status.trim().to_owned()),
            ("counter", counter) => {
                let (names, amount) = counter.rsplit_once(',')?;
                let (group, name) = names.split_once(',')?;
                self.counters.count(group.trim(), name.trim(), amount.trim().parse().ok()?);
            }
            _ => return None,
        }
        self.line.clear();
        Some(())
    }

    fn add_to_log(&mut self, bytes: &[u8]) {
        self.head.extend_from_slice(&bytes[..bytes.len().min(HEAD_BYTES - self.head.len())]);
        self.tail.push(bytes);
        self.logged_bytes += bytes.len();
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    fn read(text: &[u8], piece_bytes: usize) -> Stderr {
        let mut stderr = Stderr::default();
        text.chunks(piece_bytes).for_each(|piece| stderr.push(piece));
        stderr.end_line();
        stderr
    }

    #[test]
    fn only_the_last_status_counts_and_the_last_line_needs_no_newline() {
        let report = read(b"reporter:status:begun\nreporter:counter:g,a b,2\r\nreporter:status:done", 5).into_report();
        assert_eq!(Vec::from_iter(report.statuses), [("done".to_owned(), 1)]);
        assert_eq!(Vec::from_iter(report.counters), [(("g".to_owned(), "a b".to_owned()), 2)]);
    }

    #[test]
    fn a_counter_after_a_progress_bar_counts() {
        for piece_bytes in [1, 7, 4096] {
            let stderr = read(b"50%\rreporter:counter:g,n,2\r\nreporter:counter:g,n,3\rdone", piece_bytes);
            assert_eq!(stderr.log(), "50%\rdone");
            assert_eq!(stderr.into_report().counters.values().sum::<i64>(), 5);
        }
    }

    #[test]
    fn a_long_log_keeps_its_beginning_and_its_end_and_says_that_it_is_cut() {
        let log = read(format!("cause\n{}end\n", "noise\n".repeat(50_000)).as_bytes(), 4096).log();
        assert!(log.starts_with("cause\n") && log.contains("cut: 300010 bytes") && log.ends_with("end"));
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..Default::default() })]

        #[test]
        fn counters_are_summed_and_all_other_lines_are_logged_however_they_are_cut(
            lines in prop::collection::vec(
                prop_oneof![
                    (-99..99_i64).prop_map(Ok),
                    "(rep|reporter:|reporter:counter:|reporter:counter:g,n,| reporter:status:)?[a-c,]{0,5}".prop_map(Err),
                ],
                0..30,
            ),
            piece_bytes in 1..40_usize,
        ) {
            let line = |line: &Result<i64, String>| match line {
                Ok(amount) => format!("reporter:counter:g,n,{amount}\n"),
                Err(other) => format!("{other}\n"),
            };
            let stderr = read(lines.iter().map(line).collect::<String>().as_bytes(), piece_bytes);
            let others: String = lines.iter().filter(|line| line.is_err()).map(line).collect();
            prop_assert_eq!(stderr.log(), others.trim());
            let sum: i64 = stderr.into_report().counters.values().sum();
            prop_assert_eq!(sum, lines.iter().flatten().sum::<i64>());
        }
    }
}
