//! Formats and parses sizes, counts and times for people.

use chrono::DateTime;
pub use shoal_types::units::{bytes, count};

/// Formats seconds in one rough unit: `45 s`, `12 min`, `3 h`, `9 d`.
pub fn age(seconds: f64) -> String {
    const UNITS: [(f64, &str); 4] = [(86_400.0, "d"), (3_600.0, "h"), (60.0, "min"), (1.0, "s")];
    // A unit is used from a value of two on: 90 s, 119 min.
    let (size, unit) = UNITS.into_iter().find(|(size, _)| seconds >= 2.0 * size).unwrap_or((1.0, "s"));
    format!("{:.0} {unit}", (seconds / size).floor())
}

/// Parses a size such as `1536`, `1.5KiB`, `2 GiB` or `64M`. `K`, `M`, `G` and `T` are powers of 1024.
pub fn parse_bytes(text: &str) -> Result<u64, String> {
    shoal_types::units::parse_bytes(text)
        .ok_or_else(|| format!("'{text}' is not a size between 1 byte and 8 EiB, such as 512MiB or 2GiB"))
}

/// Formats a number with its noun: `1 member`, `1,234 members`.
pub fn counted(number: u64, one: &str, several: &str) -> String {
    format!("{} {}", count(number), if number == 1 { one } else { several })
}

/// Formats milliseconds as `12 ms`, `3.4 s`, `2 min 5 s` or `1 h 2 min`.
pub fn duration(ms: u64) -> String {
    match ms {
        0..1000 => format!("{ms} ms"),
        1000..60_000 => format!("{:.1} s", ms as f64 / 1000.0),
        60_000..3_600_000 => format!("{} min {} s", ms / 60_000, ms / 1000 % 60),
        _ => format!("{} h {} min", ms / 3_600_000, ms / 60_000 % 60),
    }
}

/// Formats milliseconds since the epoch in UTC: `2026-03-01 14:05:09`.
pub fn time(ms: u64) -> String {
    match i64::try_from(ms).ok().and_then(DateTime::from_timestamp_millis) {
        Some(time) => time.format("%Y-%m-%d %H:%M:%S").to_string(),
        None => format!("{ms} ms after 1970"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counts_are_cut_into_thousands() {
        assert_eq!([0, 999, 1000, 1_234_567].map(count), ["0", "999", "1,000", "1,234,567"]);
    }

    #[test]
    fn sizes_read_back_what_they_say() {
        assert_eq!(bytes(0), "0 B");
        assert_eq!(bytes(1023), "1023 B");
        assert_eq!(bytes(1536), "1.5 KiB");
        assert_eq!(bytes((1 << 20) - 1), "1.0 MiB");
        assert_eq!(bytes(u64::MAX), "16.0 EiB");
        for (text, size) in [("7", 7), ("1.5KiB", 1536), ("2 GiB", 2 << 30), ("64m", 64 << 20)] {
            assert_eq!(parse_bytes(text), Ok(size), "{text}");
        }
        for bad in ["", "x", "0", "-1", "1.2.3", "5 furlongs", "9999999TiB"] {
            assert!(parse_bytes(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn times_are_those_of_the_calendar() {
        assert_eq!(time(0), "1970-01-01 00:00:00");
        assert_eq!(time(951_782_400_000), "2000-02-29 00:00:00");
        assert_eq!(time(1_772_373_909_999), "2026-03-01 14:05:09");
        assert_eq!(time(u64::MAX), "18446744073709551615 ms after 1970");
        assert_eq!(duration(999), "999 ms");
        assert_eq!(duration(61_000), "1 min 1 s");
        assert_eq!(duration(3_720_000), "1 h 2 min");
    }
}
