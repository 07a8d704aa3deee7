//! The processor time and memory of this process, where `/proc` tells them.

use std::fs::{self, File};
use std::io::{BufRead, BufReader};
use std::sync::LazyLock;

use shoal_types::ProcessUsage;

/// The unit of processor times in `/proc`, on every architecture that Shoal is built for.
const TICK_MS: u64 = 10;

/// The processor's model and the number of cores. They are read on first use, since a small query needs neither.
static PROCESSOR: LazyLock<(Option<String>, u32)> = LazyLock::new(|| {
    let model = File::open("/proc/cpuinfo").ok().and_then(|file| model(BufReader::new(file)));
    (model, u32::try_from(super::cores()).unwrap_or(u32::MAX))
});

/// Measures this process, whose peer may use so much memory; `u64::MAX` is no limit.
pub(crate) fn process_usage(memory_bytes_max: u64) -> ProcessUsage {
    let read = |file: &str| fs::read_to_string(format!("/proc/self/{file}")).unwrap_or_default();
    let mut usage = ProcessUsage::default();
    (usage.processor, usage.cores) = PROCESSOR.clone();
    usage.cpu_ms = cpu_ms(&read("stat"));
    usage.resident_bytes = resident_bytes(&read("status"));
    usage.memory_bytes_max = (memory_bytes_max < u64::MAX).then_some(memory_bytes_max);
    usage
}

fn model(cpuinfo: impl BufRead) -> Option<String> {
    let mut lines = cpuinfo.lines().map_while(Result::ok);
    lines.find_map(|line| Some(line.strip_prefix("model name")?.split_once(':')?.1.trim().to_owned()))
}

fn cpu_ms(stat: &str) -> Option<u64> {
    // The name, in brackets, may have spaces; utime and stime are fields 14 and 15.
    let mut ticks = stat.rsplit(')').next()?.split_whitespace().skip(11).map(|field| field.parse::<u64>().ok());
    Some((ticks.next()?? + ticks.next()??) * TICK_MS)
}

fn resident_bytes(status: &str) -> Option<u64> {
    let kib = status.lines().find_map(|line| line.strip_prefix("VmRSS:")?.trim().strip_suffix(" kB"))?;
    kib.parse::<u64>().ok().map(|kib| kib << 10)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_files_of_the_kernel_are_read_whatever_the_process_is_called() {
        assert_eq!(cpu_ms("7 (a) b c) S 1 7 7 0 -1 4194304 90 0 0 0 120 3 55 66 20 0"), Some(1_230));
        assert_eq!(resident_bytes("VmHWM:\t 9 kB\nVmRSS:\t  2048 kB\n"), Some(2 << 20));
        let cpuinfo = "model\t\t: 85\nmodel name\t: Some CPU @ 2.50GHz\n";
        assert_eq!(model(cpuinfo.as_bytes()).as_deref(), Some("Some CPU @ 2.50GHz"));
    }

    #[test]
    fn what_the_system_does_not_tell_is_unknown_and_not_zero() {
        assert_eq!((cpu_ms(""), resident_bytes(""), model(&b"processor\t: 0\n"[..])), (None, None, None));
        assert_eq!(process_usage(u64::MAX).memory_bytes_max, None);
    }
}
