//! Figures as people read them.

use std::time::Duration;

pub(super) use shoal_types::units::{bytes, count};

/// `12.4 s`, with as much as one wants to know.
pub(super) fn time(time: Duration) -> String {
    let seconds = time.as_secs_f64();
    let whole = time.as_secs();
    match seconds {
        0.0 => "0 s".to_owned(),
        ..0.001 => format!("{} µs", time.as_micros()),
        ..1.0 => format!("{:.0} ms", seconds * 1e3),
        ..300.0 => format!("{seconds:.1} s"),
        ..10_800.0 if whole.is_multiple_of(60) => format!("{} min", whole / 60),
        ..10_800.0 => format!("{} min {:02} s", whole / 60, whole % 60),
        _ => format!("{} h {:02} min", whole / 3600, whole / 60 % 60),
    }
}

/// A count with its noun: `1 job`, `2 jobs`.
pub(super) fn counted(number: usize, noun: &str) -> String {
    let plural = if number == 1 { "" } else { "s" };
    format!("{} {noun}{plural}", count(number as u64))
}

/// At most `width` characters, on one line, without control characters.
pub(super) fn shortened(text: &str, width: usize) -> String {
    let mut line: String = text.chars().map(|c| if c.is_control() { ' ' } else { c }).take(width + 1).collect();
    if line.chars().count() > width {
        line = line.chars().take(width.saturating_sub(1)).collect();
        line.truncate(line.trim_end().len());
        line.push('…');
    }
    line
}
