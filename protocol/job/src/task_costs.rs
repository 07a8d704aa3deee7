//! What the finished tasks of a stage have cost, on average.

use shoal_types::TaskReport;

#[derive(Debug, Default)]
pub(crate) struct TaskCosts {
    seconds: Mean,
    scanned: Mean,
    output: Mean,
    /// 1 for a task that has read no byte of a file, and else 0.
    unread: Mean,
}

impl TaskCosts {
    /// The time of an offloaded task does not count: it includes its transfer.
    pub(crate) fn add(&mut self, report: &TaskReport, is_offloaded: bool) {
        if !is_offloaded {
            self.seconds.add(report.elapsed_ms as f64 / 1e3);
        }
        self.scanned.add(report.scanned_local_bytes as f64 + report.scanned_remote_bytes as f64);
        self.unread.add(f64::from(report.scanned_local_bytes == 0 && report.scanned_remote_bytes == 0));
        self.output.add(report.bytes.iter().map(|bytes| *bytes as f64).sum());
    }

    /// In seconds.
    pub(crate) fn duration(&self) -> Option<f64> {
        self.seconds.get()
    }

    pub(crate) fn scanned_bytes(&self) -> Option<f64> {
        self.scanned.get()
    }

    /// Whether at least half of a scan's tasks have found all their columns decoded.
    pub(crate) fn are_cached(&self) -> Option<bool> {
        self.unread.get().map(|share| share >= 0.5)
    }

    pub(crate) fn output_bytes(&self) -> Option<f64> {
        self.output.get()
    }
}

#[derive(Debug, Default)]
struct Mean {
    sum: f64,
    count: u32,
}

impl Mean {
    fn add(&mut self, value: f64) {
        (self.sum, self.count) = (self.sum + value, self.count + 1);
    }

    fn get(&self) -> Option<f64> {
        (self.count > 0).then(|| self.sum / f64::from(self.count))
    }
}
